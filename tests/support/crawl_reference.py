"""Crawls, a model and a tokenizer that are small enough to work out by hand, and a plain reader of token shards."""

import array
import csv
import gzip
import itertools
import json
import random
import struct
from pathlib import Path

import pytest

END = "<|endoftext|>"
END_ID = 256
VOCABULARIES = {
    "en": ["the", "and", "with", "house", "garden", "water", "bread", "street", "window", "morning"],
    "de": ["der", "und", "mit", "Haus", "Gärten", "Wasser", "Brot", "Straße", "Fenster", "Morgen"],
    "ru": ["это", "или", "при", "дом", "сад", "вода", "хлеб", "улица", "окно", "утро"],
}  # fmt: skip


def prose(language, seed, length=60):
    """Returns a text that passes Gopher's rules if it is English, and resembles no other."""
    chance = random.Random(f"{language} {seed}")
    words = VOCABULARIES[language][:2]
    for _ in range(length // 2 - 1):
        words += [chance.choice(VOCABULARIES[language]), "".join(chance.choices("bcdfghjklmnpq", k=5))]
    return "\n".join([" ".join(words[start : start + 12]) + "." for start in range(0, len(words), 12)])


def multilingual(count):
    """Returns texts and their languages."""
    languages = list(itertools.islice(itertools.cycle(["en", "de", "en", "ru"]), count))
    return [prose(language, number) for number, language in enumerate(languages)], languages


def write_model(path="languages.bin"):
    """Writes a fastText model in which each word of VOCABULARIES votes for its language."""
    size = len(VOCABULARIES)
    words = [(word, column) for column, known in enumerate(VOCABULARIES.values()) for word in known]
    entries = [(word, 0) for word, _ in words] + [(f"__label__{language}", 1) for language in VOCABULARIES]

    def matrix(columns, weight):
        values = [(weight if column == other else 0) for column in columns for other in range(size)]
        return struct.pack(f"<Bqq{len(values)}f", 0, len(columns), size, *values)

    header = struct.pack("<14id", 793712314, 12, size, 5, 5, 1, 5, 1, 3, 3, 0, 0, 0, 100, 1e-4)
    header += struct.pack("<3i2q", len(entries), len(words), size, 1000, -1)
    dictionary = b"".join([text.encode() + struct.pack("<xqB", 1, is_label) for text, is_label in entries])
    Path(path).write_bytes(header + dictionary + matrix([column for _, column in words], 1) + matrix(range(size), 4))
    return path


def write_tokenizer(folder="tokenizer", entries=257, eos=END):
    """Writes a tokenizer whose ids are the bytes of a text. Further entries are never used."""
    pytest.importorskip("tokenizers")
    printable = [*range(33, 127), *range(161, 173), *range(174, 256)]
    others = [byte for byte in range(256) if byte not in printable]
    vocabulary = {chr(byte): byte for byte in printable} | {chr(256 + at): byte for at, byte in enumerate(others)}
    vocabulary |= {END: END_ID} | {f"unused{number}": number for number in range(257, entries)}
    flags = dict.fromkeys(["single_word", "lstrip", "rstrip", "normalized"], False)
    byte_level = {"type": "ByteLevel", "add_prefix_space": False, "trim_offsets": True, "use_regex": True}
    definition = {
        "version": "1.0",
        "truncation": None,
        "padding": None,
        "normalizer": None,
        "post_processor": None,
        "added_tokens": [{"id": END_ID, "content": END, "special": True, **flags}],
        "pre_tokenizer": byte_level,
        "decoder": byte_level,
        "model": {"type": "BPE", "vocab": vocabulary, "merges": []},
    }
    Path(folder).mkdir()
    Path(folder, "tokenizer.json").write_text(json.dumps(definition))
    if eos:
        Path(folder, "tokenizer_config.json").write_text(json.dumps({"eos_token": eos}))
    return folder


def record(kind, content, url="https://a.example/", *, length=None, media_type="text/plain"):
    """Returns a WARC record, whose id is its URL."""
    header = (
        f"WARC/1.0\r\nWARC-Type: {kind}\r\nWARC-Target-URI: {url}\r\nWARC-Date: 2024-01-02T03:04:05Z\r\n"
        f"WARC-Record-ID: <{url}>\r\nContent-Type: {media_type}\r\nContent-Length: {length or len(content)}\r\n\r\n"
    )
    return header.encode() + content + b"\r\n\r\n"


def response(body, url="https://a.example/", status="200 OK", headers=("Content-Type: text/html",)):
    http = "\r\n".join([f"HTTP/1.1 {status}", *headers, "", ""]).encode() + body
    return record("response", http, url, media_type="application/http; msgtype=response")


def url_of(number):
    return f"https://site{number % 5}.example/{number}"


def write_crawl(folder, texts, files=3):
    """Writes WET files with a gzip member for each record, as Common Crawl does."""
    Path(folder).mkdir(parents=True)
    records = [record("conversion", text.encode(), url_of(number)) for number, text in enumerate(texts)]
    bounds = itertools.pairwise(len(records) * end // files for end in range(files + 1))
    for number, (start, stop) in enumerate(bounds):
        members = map(gzip.compress, [record("warcinfo", b"software: none\r\n"), *records[start:stop]])
        Path(folder, f"{number:04}.warc.wet.gz").write_bytes(b"".join(members))
    return folder


def rows_in(folder):
    """Returns the rows of an output of JSON lines."""
    rows = []
    for path in sorted(Path(folder).rglob("[!_]*.jsonl*")):
        lines = gzip.decompress(path.read_bytes()) if path.suffix == ".gz" else path.read_bytes()
        rows += map(json.loads, lines.splitlines())
    return rows


def shards_in(folder, ending=".bin", typecode="H"):
    """Returns for each shard its documents: their ids, and the id, the file and the row that the map gives."""
    shards = []
    for path in sorted(Path(folder).glob(f"part-*{ending}")):
        ids = array.array(typecode, path.read_bytes()).tolist()
        with gzip.open(path.with_suffix(".csv.gz"), "rt", newline="") as file:
            lines = list(csv.reader(file))
        assert [int(line[0]) for line in lines] + [len(ids)] == [0] + [int(line[1]) for line in lines]
        shards.append([(ids[int(start) : int(end)], name, file, int(row)) for start, end, name, file, row in lines])
    return shards


def texts_in(folder, *layout):
    """Returns the texts of shards that were made with write_tokenizer() and its end token."""
    documents = [ids for shard in shards_in(folder, *layout) for ids, *_ in shard]
    assert all(ids[-1] == END_ID for ids in documents)
    return [bytes(ids[:-1]).decode() for ids in documents]
