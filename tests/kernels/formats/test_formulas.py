"""The native search for spreadsheet formulas against the rules written as regular expressions."""

import random
import re
from pathlib import Path

import pytest

from mrcore.kernels.base import cpu
from mrcore.kernels.formats.formulas import MARKS, find_formulas

HEADER = Path(__file__).parents[3] / "csrc/formats/mr_spreadsheet_functions.h"
FUNCTIONS, MATHEMATICAL = (re.findall(rb'"(.+?)"', table) for table in HEADER.read_bytes().split(b"static const")[1:])
SPACE = rb"(?:\s|\xc2[\x85\xa0]|\xe2\x80[\x80-\x8b\xa8\xa9\xaf]|\xe3\x80\x80|\xef\xbb\xbf)"
SIGN = rb"(?:[=+\-@]|\xef\xbc[\x9d\x8b\x8d\xa0])"
NUMBER = rb"-(?:(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][+-]?[0-9]+)?|inf)"
PIECES = [
    *',,,\t\t\n\n\r"""===---+@((|  .1e_\'>',
    *("sum", "SUM(", "log(", "LOG", "ann", "inf", "_xlfn.", "\xa0", "\u2003", "\ufeff", "\uff1d", "\xe9", "x" * 70),
]


@pytest.fixture(params=cpu.available(), autouse=True)
def level(request):
    with cpu.forced(request.param):
        yield


def is_function(name):
    return name.upper() in FUNCTIONS and (name == name.upper() or name.upper() not in MATHEMATICAL)


def has_call(text):
    for match in re.finditer(rb"([\w.]++)(\s*)\(", text):
        follows_word = re.search(rb"[A-Za-z0-9]\s*\Z", text[: match.start()])
        names = [match[1].split(b".", dots)[-1] for dots in range(match[1].count(b".") + 1)]
        if any(map(is_function, names)) and not (match[2] and follows_word):
            return True
    return False


def is_formula(cell, is_strict):
    if is_strict:
        return re.match(rb"%s*(?:%s|[\t\r])" % (SPACE, SIGN), cell) and not re.fullmatch(NUMBER, cell)
    if re.match(rb"""%s*=[\s+\-@({\[.$_!#'\\]*(?:[A-Za-z0-9\x80-\xff]|"(?s:.))""" % SPACE, cell):
        return True
    return re.match(rb"%s*%s" % (SPACE, SIGN), cell) and (b"|" in cell or has_call(cell))


def reference(text, delimiter, has_quotes, is_strict):
    separators = {delimiter, *b"\n"} if has_quotes else {delimiter, *b"\n\r"}
    offsets = []
    start = 0
    is_in_quotes = False
    for end, byte in enumerate(text):
        is_in_quotes ^= has_quotes and byte == ord('"')
        if byte in separators and not is_in_quotes:
            start += text[start] == ord('"')
            if is_formula(text[start:end], is_strict):
                offsets.append(start)
            start = end + 1
    return offsets, start


@pytest.mark.parametrize("is_strict", [False, True])
@pytest.mark.parametrize(("delimiter", "has_quotes"), [(ord(","), True), (ord("\t"), True), (ord("\t"), False)])
def test_random_text_of_every_size_around_a_lane_and_a_block(delimiter, has_quotes, is_strict):
    dice = random.Random(126)
    total = 0
    for size in [0, 1, 63, 64, 65, 127, 128, 129, 1023, 1024, 1025, 2200] * 8:
        text = "".join(dice.choices(PIECES, k=size)).encode()[:size]
        offsets, end = find_formulas(text, delimiter, has_quotes, is_strict)
        assert (offsets, end) == reference(text, delimiter, has_quotes, is_strict), text
        total += len(offsets)
    assert total > 30


def test_a_formula_is_found_at_every_position_and_however_far_its_mark_is():
    for padding in range(130):
        text = b"x" * padding + b',"-' + b"1" * padding + b',\n|",-5\n'
        assert find_formulas(text, ord(","), True, False) == ([padding + 2], len(text))


def test_every_listed_function_is_found_and_has_a_mark():
    rows = [b"@%s(A1)\n" % name for name in FUNCTIONS]
    assert len(find_formulas(b"".join(rows), ord(","), True, False)[0]) == len(FUNCTIONS) > 512
    assert find_formulas(b"".join(b"-%s(p)\n" % name.lower() for name in MATHEMATICAL), ord(","), True, False)[0] == []
    assert sorted(MARKS) == sorted(b"=(|")


def test_another_delimiter_is_refused():
    with pytest.raises(ValueError, match="comma or TAB"):
        find_formulas(b"", 0, True, False)


def test_an_empty_string_is_an_operand_but_a_closing_quote_is_not():
    assert find_formulas(b'"=""""&A1","=(,"\n', ord(","), True, False)[0] == [1]
