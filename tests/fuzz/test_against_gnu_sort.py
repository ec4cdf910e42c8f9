"""The key kernel, the check, the merge and the parser of options agree with GNU sort 9.1 on seeded random cases.

tests/e2e/test_sort_against_gnu.py does the same for the whole command. A seed that shows a defect goes to
``sort_seeds.txt``, and the defect gets a test of its own, because a change of the generator changes a seed's case.
"""

from __future__ import annotations

import itertools
import random

import pytest
from random_lines import gnu_sort, has_oracle, kept_seeds, random_lines, random_options, soak, text_of

from mrcore.errors import UsageError
from mrcore.formats.text.sort_options import line_order
from mrcore.kernels.shuffle.line_key import LineKeys
from mrcore.kernels.shuffle.line_merge import first_disorder, merge_streams

pytestmark = pytest.mark.skipif(not has_oracle(), reason="needs sort of GNU Coreutils 9.1 on x86-64")


def check(seed: int) -> None:
    draw = random.Random(seed)
    options = random_options(draw)
    order = options.order
    lines = random_lines(draw, options, 150)
    keys = LineKeys(order)
    terminator = bytes([order.terminator])
    case = f"seed {seed}: sort {options.arguments}"
    text = text_of(draw, order, lines)
    expected = gnu_sort(*options.arguments, stdin=text).stdout
    ours = sorted(lines, key=keys.full_key)
    parts = [sorted(lines[start : start + 40], key=keys.full_key) for start in range(0, len(lines), 40)]
    kept = [next(group) for _, group in itertools.groupby(ours, keys.full_key)] if order.unique else ours
    assert kept == expected.split(terminator)[:-1], case
    assert b"".join(merge_streams(order, [[text_of(draw, order, part)] for part in parts])) == expected, case

    distinct = sorted({keys.key(line) for line in lines})
    assert not any(b.startswith(a) for a, b in itertools.pairwise(distinct)), case
    assert all(len(keys.key(line)) <= keys.bound(len(line)) for line in lines), case

    kept.insert(draw.randrange(len(kept)), kept.pop(draw.randrange(len(kept))))
    text = text_of(draw, order, kept)
    found = first_disorder(order, [text])
    message = b"" if found is None else b"sort: -:%d: disorder: %s%s" % (*found, terminator)
    assert message == gnu_sort("-c", *options.arguments, stdin=text).stderr, case


def test_sort_matches_gnu_on_fixed_and_regression_seeds():
    for seed in (*range(120), *kept_seeds("kernel")):
        check(seed)


def test_different_nans_have_the_same_order():
    payloads = [b"", b"(1)", b"(010)", b"(9)", b"(256)", b"(0x101)", b"(0XFF00)", *(b"(%d)" % 2**n for n in (61, 70))]
    lines = [sign + b"nan" + payload for payload in payloads for sign in (b"", b"-")]
    expected = gnu_sort("-g", stdin=b"\n".join(lines)).stdout.splitlines()
    assert sorted(lines, key=LineKeys(line_order(letters="g")).key) == expected


def test_the_same_options_are_refused_in_the_same_words():
    draw = random.Random(1)
    refused = 0
    for _ in range(150):
        key = "".join(draw.choices(["1,2", "1.2", *"012.,+-bdfighnMVrx"], k=draw.randrange(4)))
        keys = draw.choice([[], [key], [f"1{key}"], [f"1,2{key}"]])
        letters = "".join(draw.sample("bdfghiMnrV", draw.randrange(4)))
        done = gnu_sort(*(f"-{letter}" for letter in letters), *(f"--key={key}" for key in keys))
        try:
            line_order(keys, letters)
            assert done.returncode == 0, (keys, letters)
        except UsageError as error:
            refused += 1
            assert done.returncode == error.exit_code, (keys, letters)
            assert f"sort: {error}".startswith(done.stderr.decode().rstrip("\n") + ": "), (keys, letters)
    assert 30 < refused < 120


@pytest.mark.soak
@pytest.mark.timeout(0)
def test_sort_matches_gnu_on_new_seeds(record_property):
    record_property("soak", soak(check, minutes=5))
