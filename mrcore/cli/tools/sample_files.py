"""The sample files that the examples of the manual read.

They are small enough to check each answer by eye. The manual shows those answers, and its tests compare them.
"""

from __future__ import annotations

import gzip
import json
from collections.abc import Iterable, Mapping

_BOOK = """\
The river ran past the mill, and the mill ran all night.
The miller slept, and the river did not.
In the morning the miller thanked the river.
"""
_VISITS = """\
ann /home 120
bob /about 80
ann /about 45
cid /home 300
bob /home 15
ann /home 60
"""
_SALES = """\
country,year,amount
DE,2025,40.0
FR,2025,7.25
DE,2026,12.5
DE,2026,8.0
"""
_CLICKS = """\
ts,user
2026-03-02T10:00:01,ann
2026-03-02T10:00:20,bob
2026-03-02T10:00:45,ann
2026-03-02T10:01:10,ann
2026-03-02T10:02:30,bob
"""
_EVENTS = """\
{"user": {"name": "ann", "country": "DE"}, "amount": 40.0}
{"user": {"name": "cid", "country": "FR"}, "amount": 7.25}
{"user": {"name": "bob", "country": "DE"}, "amount": 12.5}
{"user": {"name": "bob", "country": "DE"}, "amount": null}
"""

# Gopher's rules keep a document of 50 words or more.
_BREAD = (
    "Good bread needs only flour, water, salt and time. Mix the dough in the evening, cover it with a cloth, and leave "
    "it in a cool room. By morning it will have doubled in size. Fold it twice, let it rest for another hour, and bake "
    "it in a hot iron pot until the crust turns dark brown and sounds hollow."
)
_TIDES = (
    "The moon pulls on the oceans, and so the sea rises and falls twice a day. When the sun stands in line with the "
    "moon, their forces add up and the tides are strongest. Harbours print tables of these times, because a ship that "
    "arrives at low water may have to wait several hours before it can reach the quay."
)
_BEES = (
    "A bee that has found flowers returns to the hive and dances on the comb. The angle of her dance tells the others "
    "which way to fly, and its length tells them how far. Within minutes dozens of workers leave the garden, cross two "
    "fields, and come back with pollen from the very same patch of clover beside the road."
)
_GERMAN = "Der Zug fährt am Morgen durch das Tal und hält an jedem Dorf, wo die Kinder mit ihren Taschen warten."
_RUSSIAN = "Это старый дом возле реки, где утро начинается рано и сад выходит прямо к воде."

# A corpus job removes the first as a near duplicate of the fourth, the second as a test example, and the last as short.
_CRAWL = (_BREAD, _TIDES, _BEES, f"{_BREAD} Enjoy!", "Login")
_QUIZ = {"question": _TIDES.partition(".")[0], "answer": "True"}

# Two pages are not English, one is a copy, and the last is on the blocked domain.
_PAGES = (_BREAD, _GERMAN, _RUSSIAN, _BREAD, _BEES)


def sample_files() -> dict[str, bytes]:
    """Returns the content of each file by its relative path."""
    documents = [{"id": f"p{number}", "text": text, "source": "web"} for number, text in enumerate(_CRAWL, 1)]
    texts = {
        "book.txt": _BOOK,
        "corpus/bees.txt": f"{_BEES}\n",
        "corpus/bread.txt": f"{_BREAD}\n",
        "corpus/tides.txt": f"{_TIDES}\n",
        "visits.txt": _VISITS,
        "sales.csv": _SALES,
        "events.jsonl": _EVENTS,
        "clicks/monday.csv": _CLICKS,
        "crawl/a.jsonl": _json_lines(documents),
        "evals/quiz.jsonl": _json_lines([_QUIZ]),
        "blocked.txt": f"site{len(_PAGES) - 1}.example\n",
    }
    return {path: text.encode() for path, text in texts.items()} | {"wet/a.warc.wet.gz": _wet_file(_PAGES)}


def _json_lines(rows: Iterable[Mapping[str, str]]) -> str:
    return "".join([f"{json.dumps(row)}\n" for row in rows])


def _wet_file(pages: Iterable[str]) -> bytes:
    """Returns a WET file with one gzip member for each page, as Common Crawl writes them."""
    members = []
    for number, page in enumerate(pages):
        content = page.encode()
        header = (
            "WARC/1.0\r\n"
            "WARC-Type: conversion\r\n"
            f"WARC-Target-URI: https://site{number}.example/{number}\r\n"
            "WARC-Date: 2024-01-02T03:04:05Z\r\n"
            f"WARC-Record-ID: <urn:sample:{number}>\r\n"
            "Content-Type: text/plain\r\n"
            f"Content-Length: {len(content)}\r\n\r\n"
        )
        members.append(gzip.compress(header.encode() + content + b"\r\n\r\n", mtime=0))
    return b"".join(members)
