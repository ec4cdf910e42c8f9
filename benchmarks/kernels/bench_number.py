"""Numbers in text: ns to parse and to write one, beside what Python takes.

The texts are those of a CSV file: whole numbers below 100,000, three decimals, and floats as ``repr`` writes them. The
digest is that of the parsed values. Writing one number is a call from Python, which costs more than the number.

Run: pytest -o addopts= --import-mode=importlib -s benchmarks/kernels/bench_number.py
"""

import itertools
import random
from array import array

import pytest
import xxhash

from mrcore.kernels.values.number import BEFORE, format_float, format_int, parse_floats, parse_ints

ROWS = 100_000
DRAWN = {
    "whole": lambda draw: str(draw.randrange(100_000)),
    "3 decimals": lambda draw: f"{draw.gauss(100, 40):.3f}",
    "repr": lambda draw: repr(draw.random()),
}


def make_texts(kind):
    draw = random.Random(1009)
    return [DRAWN[kind](draw) for _ in range(ROWS)]


@pytest.mark.parametrize("way", ["16 bytes", "words", "python"])
@pytest.mark.parametrize(("kind", "type_"), [("whole", int), ("whole", float), ("3 decimals", float), ("repr", float)])
def test_parse(benchmark, report, kind, type_, way):
    benchmark.group = f"parse {kind} as {type_.__name__}"
    texts = make_texts(kind)
    ends = array("Q", itertools.accumulate(map(len, texts), lambda end, size: end + 1 + size, initial=BEFORE - 1))
    text = (" " * BEFORE + ",".join(texts)).encode()
    starts = array("Q", [end + 1 for end in ends[:-1]])
    code = "q" if type_ is int else "d"

    def parse():
        if way == "python":
            return array(code, map(type_, texts))
        return (parse_ints if type_ is int else parse_floats)(text, starts, ends[1:], way == "words")

    values = benchmark.pedantic(parse, rounds=20, warmup_rounds=1)
    report(xxhash.xxh3_64_hexdigest(values), ROWS)


@pytest.mark.parametrize("way", ["mrcore", "python"])
@pytest.mark.parametrize(("kind", "type_"), [("whole", int), ("whole", float), ("3 decimals", float), ("repr", float)])
def test_format(benchmark, report, kind, type_, way):
    benchmark.group = f"write {kind} as {type_.__name__}"
    values = list(map(type_, make_texts(kind)))
    write = {"python": repr, "mrcore": format_int if type_ is int else format_float}[way]
    texts = benchmark.pedantic(lambda: list(map(write, values)), rounds=10, warmup_rounds=1)
    joined = b"".join(texts) if way == "mrcore" else "".join(texts).encode()
    report(xxhash.xxh3_64_hexdigest(joined), ROWS)
