"""Jobs with reports, which releases up to 0.13.0 wrote into their outputs. Add cases, and change none."""

import json

from tests.compatibility import batch_cases
from tests.compatibility.archives import write_input

EXAMPLES = [batch_cases.EXAMPLE, {"question": "Why?", "answer": "no"}]  # the second is too short to be checked
LETTERS = [
    {"id": "first", "lang": "en", "text": "Write to ann@example.org"},
    {"id": "second", "lang": None, "text": "Write to bob@example.org"},
]
MALFORMED_LINE = '{"id": "third", "text": "Write to eve@example.org'
WITHOUT_COPY = [name for name in batch_cases.DOCUMENTS if name != "copy"]
CASES = {
    "page": ("dedup crawl --html -o page/", WITHOUT_COPY),
    "lists": (
        "decontaminate crawl --against examples.jsonl --against-field question,answer --html -o lists/",
        [name for name in batch_cases.DOCUMENTS if name != "quoting"],
    ),
    "apart": ("dedup crawl --html --report apart-report -o apart/", WITHOUT_COPY),
    "single.jsonl": ("dedup crawl --report single-report -o single.jsonl", WITHOUT_COPY),
    "skipped": ("mask letters.jsonl --skip-bad 1 -o skipped/", ["first", "second"]),
    "partitions": ("dedup letters.jsonl --skip-bad 1 --partition-by lang -o partitions/", ["second", "first"]),
}
"""For each output, its command and the IDs of its documents."""


def write_inputs(folder):
    batch_cases.write_newer_inputs(folder)
    write_input(folder / "examples.jsonl", "".join(json.dumps(example) + "\n" for example in EXAMPLES))
    write_input(folder / "letters.jsonl", "\n".join([*map(json.dumps, LETTERS), MALFORMED_LINE, ""]))
