"""``text.tokens`` in native code and in Python, against a model."""

import random
import re

import pytest
from msgspec import UNSET

from mrcore.engine.expr.expressions import Col, function_of
from mrcore.engine.expr.text_operations import tokens_call
from mrcore.engine.operators.row_spec import Select
from mrcore.engine.operators.row_steps import RowProgram
from mrcore.engine.scan.csv_pieces import CsvPieces
from mrcore.engine.spec import KeyExtraction
from mrcore.formats.csv.csv_header import encode_row
from mrcore.formats.row_form import Column

PATTERNS = {"whitespace": r"[^\t-\r ]+", "ascii": r"(?a)\w+", "unicode": r"[^\W_]+", r"regex:\w\w+": r"\w\w+"}
PIECES = ["the", "The", "Über", "über", "a_b", 'q"\\', "\x01", "日本", " ", " ", " ", "\n", "\n\n", ",", "x"]


def model(text, keys):
    if keys.lower:
        is_ascii = keys.tokenizer in ("whitespace", "ascii")
        text = text.encode().lower().decode() if is_ascii else text.lower()
    stop = [word.decode() for word in keys.stop_words or ()]
    lines = [[w for w in re.findall(PATTERNS[keys.tokenizer], line) if w not in stop] for line in text.split("\n")]
    lines = [[word for line in lines for word in line]] if keys.cross_lines else lines
    return [
        " ".join(line[at : at + n])
        for line in lines
        for at in range(len(line))
        for n in range(keys.n_min, keys.n_max + 1)
        if at + n <= len(line)
    ]


@pytest.mark.parametrize("tokenizer", PATTERNS)
@pytest.mark.parametrize("ngrams", [(1, 1, False), (1, 2, False), (3, 3, True)])
@pytest.mark.parametrize(("lower", "stop_words"), [(False, UNSET), (True, (b"the", "über".encode()))])
def test_both_tiers_list_the_tokens(tokenizer, ngrams, lower, stop_words):
    rng = random.Random(2)
    texts = [None, "", *["".join(rng.choices(PIECES, k=size)) for size in (*range(40), 25_000)], "\x01" * 70_000]
    keys = KeyExtraction(tokenizer, lower, *ngrams, stop_words, tokenizer.startswith("regex:") or UNSET)
    call = tokens_call(Col("text"), keys)
    wanted = [None if text is None else model(text, keys) for text in texts]
    program = RowProgram((Column("text", "string"), Column("n", "int")), (Select((("words", call),)),))
    batches = CsvPieces(["string", "int"]).read_all([b"".join(encode_row([text, 1], b",") for text in texts)])
    assert [words for batch in batches for words in program.run(batch).values(0)] == wanted
    compute = function_of(call, dict.get)
    assert [compute({"text": text}) for text in texts] == wanted
