"""Seeded cases for a comparison with GNU sort: lines, and options that order them.

Each seed enables its own subset of corpora and options (swarm testing), so that rare combinations get dense cases.
"""

from __future__ import annotations

import functools
import os
import random
import re
import shutil
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

from mrcore.formats.text.line_order import LineOrder
from mrcore.formats.text.sort_options import line_order


def gnu_sort(*arguments, stdin=b"", cwd=None) -> subprocess.CompletedProcess:
    environment = {"LC_ALL": "C", "PATH": os.environ["PATH"]}
    return subprocess.run(["sort", *arguments], input=stdin, capture_output=True, env=environment, cwd=cwd, check=False)


@functools.cache
def has_oracle() -> bool:
    """Whether `sort` is the release whose behaviour mrcore follows. Other releases differ in -h, -V and -n."""
    is_release = shutil.which("sort") and gnu_sort("--version").stdout.startswith(b"sort (GNU coreutils) 9.1\n")
    return bool(is_release) and os.uname().machine == "x86_64"


def kept_seeds(kind: str) -> list[int]:
    text = (Path(__file__).parent / "sort_seeds.txt").read_text()
    return [int(seed) for seed in re.findall(rf"^{kind} (\d+)", text, re.MULTILINE)]


def soak(check, minutes: float) -> str:
    """Checks new seeds for `minutes` or MRCORE_FUZZ_MINUTES, from MRCORE_FUZZ_SEED on. Returns a summary."""
    end = time.monotonic() + 60 * float(os.environ.get("MRCORE_FUZZ_MINUTES", minutes))
    seed = int(os.environ.get("MRCORE_FUZZ_SEED", random.SystemRandom().randrange(1 << 32)))
    first = seed
    failures = {}
    while (seed == first or time.monotonic() < end) and len(failures) < 10:
        try:
            check(seed)
        except Exception as error:  # reported below, with its seed
            failures[seed] = error
            print(f"seed {seed} failed: {error!s:.2000}", flush=True)
        seed += 1
    summary = f"{seed - first:,} cases from seed {first} on, against GNU sort; failing seeds: {[*failures] or 'none'}"
    print(summary)
    if failures:
        raise AssertionError(summary) from next(iter(failures.values()))
    return summary


def pieces(text: bytes, most: int):
    """Returns a corpus of up to `most` random pieces, which `text` separates by bars."""
    choices = text.split(b"|")
    return lambda draw: b"".join(draw.choices(choices, k=draw.randint(0, most)))


def digits(draw) -> bytes:
    count = draw.choice([0, 1, 1, 1, 2, 2, 3, 8, 9, 19, 20, 21, 40, draw.choice([125, 126, 127, 254, 255, 256])])
    return bytes(draw.choices(draw.choice([b"0123456789", b"01", b"09", b"0", b"9"]), k=count))


def number(draw) -> bytes:
    return draw.choice([b"", b"", b"", b"-", b"-", b"+"]) + digits(draw) + draw.choice([b"", b"." + digits(draw)])


def scientific(draw) -> bytes:
    exponent = draw.choice([0, 1, 5, 19, 27, 28, 38, 39, 308, 4931, 4932, 4933, 4950, 4951, 10**22])
    return number(draw) + draw.choice([b"e", b"E", b"e-", b"e-", b"e+"]) + b"%d" % exponent


def near_one(draw) -> bytes:
    """Around the value halfway between 1 and the next long double, which only the last of many digits may decide."""
    half = b"1.%064d" % 5**64
    return half[: draw.randint(18, 80)] + b"0" * draw.choice([0, 0, 0, 12_000]) + draw.choice([b"", b"1", b"9"])


def size(draw) -> bytes:
    return number(draw)[:6] + draw.choice(b"|K|k|Ki|M|m|G|g|T|P|E|e|Z|Y|R|Q|B| K".split(b"|"))


def date(draw) -> bytes:
    return b"%d-%02d-%02d" % (draw.randint(1998, 2001), draw.randint(1, 12), draw.randint(1, 31))


def address(draw) -> bytes:
    return b".".join(b"%d" % draw.choice([0, 1, 2, 10, 19, 100, 255]) for _ in range(4))


CORPORA = [
    number,
    scientific,
    near_one,
    size,
    date,
    address,
    lambda draw: b"%d" % draw.randint(-20, 120),
    lambda draw: draw.randbytes(draw.randint(0, 20)),
    lambda draw: b"p" * draw.choice([6, 7, 8, 16, 200]) + bytes(draw.choices(b"abp", k=draw.randint(0, 3))),
    pieces(b"-|+|0|0|1|5|.|,|e|K|M|\x80| |\0", 6),
    pieces(b"-|+|0x|0x|0X|1|f|A|8|0|.|p|P-|p+|e|16383|inf|INFINITY|in|\v|\f|\r", 6),
    pieces(b"-|nan|nan(|NaN(|0x|0|1|8|256|f|_|)|)|99999999999999999999", 5),
    pieces(b"JAN|jan|Feb|mar|March|APR|may|jun|JUL|aug|Sep|oct|nov|DEC|ja|j|x|1| |\t|\n", 2),
    pieces(b"1|9|10|010|0|.|.|.|~|~rc1|-|_|a|b|Z|.a|.tar|.gz|.7z|..|\xe9|\0", 6),
    pieces(b".|.|a|0|1|~|-", 5),
    pieces(b"a|A|b|B|z|Z|_|[|`|{|@|-| |\t|\r|\n|\0|\x01|\x09|\x0b|\x7f|\x80|\xff", 5),
    pieces(b" |\t", 3),
    pieces(b"a|b", 2),
]


@dataclass(frozen=True)
class Options:
    """Valid ordering options."""

    keys: tuple[str, ...]
    letters: str
    separator: bytes | None
    stable: bool
    unique: bool
    zero_terminated: bool

    @property
    def order(self) -> LineOrder:
        return line_order(**vars(self))

    @property
    def arguments(self) -> list[str]:
        flags = (
            self.letters
            + ("s" if self.stable else "")
            + ("u" if self.unique else "")
            + ("z" if self.zero_terminated else "")
        )
        separator = [] if self.separator is None else ["-t", os.fsdecode(self.separator.replace(b"\0", b"\\0"))]
        return [*(f"-{flag}" for flag in flags), *separator, *(f"-k{key}" for key in self.keys)]


def random_options(draw: random.Random) -> Options:
    orderings = draw.sample(["", "", "", "n", "n", "g", "g", "h", "M", "V", "V"], draw.randint(1, 3))
    chances = {letter: draw.choice([0, 0, 0.5]) for letter in "bdfir."}

    def letters() -> str:
        ordering = draw.choice(orderings)
        allowed = "bdfir" if ordering in ("", "V") else "bfr"
        return ordering + "".join(letter for letter in allowed if draw.random() < chances[letter])

    def position(field: int, least_char: int) -> str:
        return f"{field}.{draw.randint(least_char, 6)}" if draw.random() < chances["."] else str(field)

    def key() -> str:
        field = draw.choice([1, 1, 1, 2, 2, 2, 3, 4, 9])
        own = letters() if draw.random() < 0.7 else ""
        if draw.random() < 0.25:
            return position(field, 1) + own
        cut = draw.randint(0, len(own))
        end = position(max(1, field + draw.choice([0, 0, 0, 0, 1, 2, -1])), 0)
        return f"{position(field, 1)}{own[cut:]},{end}{own[:cut]}{'b' if draw.random() < chances['b'] else ''}"

    return Options(
        keys=tuple(key() for _ in range(draw.choice([0, 0, 1, 1, 1, 2, 3]))),
        letters=letters(),
        separator=draw.choice([b",", b":", b"\t", b" ", b".", b"-", b"0", b"\0", b"\n", b"\xff", *[None] * 10]),
        stable=draw.random() < 0.35,
        unique=draw.random() < 0.25,
        zero_terminated=draw.random() < 0.15,
    )


def random_lines(draw: random.Random, options: Options, count: int) -> list[bytes]:
    """Returns lines without terminators. Fields repeat, so that later keys and the last resort decide."""
    order = options.order
    corpora = draw.sample(CORPORA, draw.choice([1, 1, 2, 3, len(CORPORA)]))
    values = [draw.choice(corpora)(draw) for _ in range(draw.choice([2, 10, 100, 300, 300]))]
    gaps = [options.separator] if options.separator else draw.choice([[b" "], [b" ", b"\t", b"  ", b" \t", b"\n"]])
    fields_max = draw.choice([1, 1, 2, 3, 5])
    ending = draw.choice([b"", b"", b"", b"", b"\r", gaps[0]])
    lines = []
    for _ in range(count):
        line = draw.choice(gaps).join(draw.choices(values, k=draw.randint(1, fields_max))) + ending
        lines.append(line.replace(bytes([order.terminator]), b""))
    return without_equal_nans(order, lines)


def without_equal_nans(order: LineOrder, lines: list[bytes]) -> list[bytes]:
    """GNU sort compares equal NaNs by uninitialized padding bytes, so their order is undefined. This keeps one line."""
    if all(key.ordering != "general-numeric" for key in order.keys):
        return lines
    nans = [index for index, line in enumerate(lines) if re.search(rb"(?i)nan", line)]
    dropped = set(nans[1:])
    return [line for index, line in enumerate(lines) if index not in dropped]


def text_of(draw: random.Random, order: LineOrder, lines: list[bytes]) -> bytes:
    """Returns the lines with their terminators, sometimes without the last."""
    text = b"".join(line + bytes([order.terminator]) for line in lines)
    return text[:-1] if lines and lines[-1] and draw.random() < 0.3 else text
