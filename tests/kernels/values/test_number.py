"""Decimal text to int64 and float64 and back, against int(), float(), str() and repr()."""

import itertools
import math
import random
import struct
from array import array
from fractions import Fraction

import pytest
import reference
from each import each
from hypothesis import given
from hypothesis import strategies as st

from mrcore.kernels.values import number
from mrcore.kernels.values.number import format_float, format_int, parse_float, parse_floats, parse_int, parse_ints

LARGEST = 1.7976931348623157e308
SMALLEST = 5e-324
BEFORE = [b"\n", b'"', b"-", b"+", b".", b",7.5,", b"1234567890123456", b"-.5e+0,1.2.3.4.5", b"\0\xff/:" * 4]
DIGITS = b"9081726354091827364558273"


def outcome(parse, *arguments):
    """The bits of what is parsed, or the error."""
    try:
        value = parse(*arguments)
    except (ValueError, OverflowError) as error:
        return type(error)
    return struct.pack("d", value) if isinstance(value, float) else value


def check(text, kind, before=b"\n"):
    """The text alone and behind other bytes is the number that Python finds."""
    expected = outcome(reference.number, text, kind)
    alone, many = (parse_int, parse_ints) if kind is int else (parse_float, parse_floats)
    assert outcome(alone, text) == expected
    line = b"x" * 16 + before + text
    span = array("Q", [len(line) - len(text)]), array("Q", [len(line)])
    for words in (False, True):
        found = outcome(many, line, *span, words)
        assert (found if isinstance(found, type) else outcome(found.__getitem__, 0)) == expected


def spans(texts):
    """The arguments of ``parse_floats`` for numbers with a comma between them."""
    ends = list(itertools.accumulate(map(len, texts), lambda end, size: end + 1 + size, initial=number.BEFORE - 1))
    line = " " * number.BEFORE + ",".join(texts)
    return line.encode(), array("Q", [end + 1 for end in ends[:-1]]), array("Q", ends[1:])


def next_float(value, steps=1):
    """The float that is so many above a positive one."""
    return struct.unpack("d", struct.pack("q", struct.unpack("q", struct.pack("d", value))[0] + steps))[0]


# ---- parsing ----------------------------------------------------------------------------------------


@each("before", BEFORE)
def test_numbers_of_any_length_and_point_position_parse_after_any_bytes(before):
    for size in range(26):
        for sign in (b"", b"-", b"+"):
            check(sign + DIGITS[:size], int, before)
            check(sign + b"0" * size, int, before)
            for place in range(size + 1):
                check(sign + DIGITS[:place] + b"." + DIGITS[place:size], float, before)


@each(
    "text",
    [
        b"",
        b"-",
        b"+",
        b".",
        b"-.",
        b"+.",
        b" 1",
        b"1 ",
        b"1\0",
        b"\xb9",
        b"--1",
        b"+-1",
        b"-+1",
        b"1-",
        b"1_0",
        b"0x1",
        b"1/2",
        b"1:2",
        b"1,5",
        b"1..5",
        b"1.5.2",
        b".1.",
        b"..",
        b"e5",
        b".e5",
        b"1e",
        b"1e+",
        b"1e-",
        b"1e5.",
        b"1e5e5",
        b"1e 5",
        b"1e--5",
        b"1f",
        b"in",
        b"infi",
        b"infinit",
        b"infinityx",
        b"na",
        b"nann",
        b"nan1",
        b"1inf",
        b"i",
        b"n",
        b"123456789012345a",
        b"a123456789012345",
        b"1234567a",
        b"a1234567",
        b"1234567.a",
        b"1234567890123456789012345a",
    ],
)
def test_non_numeric_text_is_refused(text):
    for kind in (int, float):
        for before in BEFORE:
            check(text, kind, before)
        assert outcome(reference.number, text, kind) is ValueError


@each("text", [b"inf", b"Infinity", b"NAN", b"iNf", b"5.", b".5", b"1E5", b"1e+05", b"1e-5", b"0e999999999999"])
def test_unusual_float_spellings_parse_as_in_python(text):
    for sign in (b"", b"-", b"+"):
        check(sign + text, float)
        check(sign + text, int)


@given(st.text("0123456789.-+eE", max_size=20).map(str.encode) | st.binary(max_size=3))
def test_any_text_is_a_number_or_refused_as_by_python(text):
    check(text, float)
    check(text, int)


@given(
    st.integers(-(2**65), 2**65) | st.integers(0, 40).map(lambda n: 10**n) | st.integers(-99999, 99999),
    st.integers(0, 30),
)
def test_integers_with_leading_zeros_are_parsed(value, zeros):
    sign = "-" if value < 0 else ""
    check(f"{sign}{'0' * zeros}{abs(value)}".encode(), int)


def test_integers_parse_only_within_the_bounds_of_int64():
    for value in (2**63 - 1, 2**63, -(2**63), -(2**63) - 1, 2**64, 2**64 + 5, 10**19, 10**40):
        check(b"%d" % value, int)


@given(st.from_regex(r"[0-9]{1,25}(\.[0-9]{0,25})?(e-?[0-9]{1,3})?", fullmatch=True))
def test_any_decimal_is_rounded_as_by_python(text):
    check(text.encode(), float)


@each(
    "value",
    [
        1.0,
        0.1,
        2.0**53,
        2.0**53 - 1,
        2.0**-30,
        1e22,
        1e23,
        123456.789,
        SMALLEST,
        3 * SMALLEST,
        1e-310,
        2.0**-1022,
        next_float(2.0**-1022, -1),
        next_float(2.0**-1021, -1),
        next_float(LARGEST, -1),
        LARGEST,
    ],
)
def test_decimals_at_and_near_the_midpoint_of_two_floats_are_rounded_correctly(value):
    """Middles have up to 767 digits, and the last of them decides, or one far behind it."""
    ulp = Fraction(math.ulp(value))
    for middle in (Fraction(value) - ulp / 2, Fraction(value) + ulp / 2):
        places = max(middle.denominator.bit_length() - 1, 1)
        digits = int(middle * 10**places)
        for changed in (digits, digits - 1, digits + 1):
            text = f"{changed:0{places + 1}d}"
            for tail in ("", "0" * 900, "0" * 900 + "1"):
                check(f"{text[:-places]}.{text[-places:]}{tail}".encode(), float)
                check(f"{text}{tail}e-{places + len(tail)}".encode(), float)


@each(
    "text",
    [
        "9007199254740993",
        "9007199254740992.99999999999999999999",
        "9007199254740993.00000000000000000001",
        "1.7976931348623158e308",
        "1.7976931348623159e308",
        "-1.7976931348623159e308",
        "1e308",
        "1e309",
        "-1e400",
        "2.4703282292062327e-324",
        "2.4703282292062328e-324",
        "1e-400",
        "-1e-400",
        "0e400",
        "1" + "0" * 400 + "e-400",
        "0." + "0" * 400 + "1e401",
        "1e-" + "9" * 40,
        "1e" + "9" * 40,
        "0e" + "9" * 40,
        "1e" + "0" * 40 + "5",
        "0" * 30 + "1.5",
        "0" * 30 + ".0" + "0" * 30,
        "9" * 19,
        "9" * 20,
        "0." + "9" * 800,
        "18446744073709551615e-10",
        "7.2057594037927933e+16",
        "2.2250738585072011e-308",
        "6.631236846766476e-316",
        "1" * 5000 + "e-4800",
    ],
)
def test_hard_cases_of_floats_are_rounded_correctly(text):
    check(text.encode(), float)


def test_a_million_digits_are_parsed_in_linear_time():
    """As one integer they would take minutes."""
    assert parse_float(b"3." + b"1" * 1_000_000) == parse_float(b"3." + b"1" * 100)
    assert parse_float(b"0" * 1_000_000 + b"1") == 1.0


# ---- many numbers -----------------------------------------------------------------------------------


@each("words", [False, True])
def test_many_numbers_are_parsed_from_one_text(words):
    draw = random.Random(7)
    integers = [draw.randrange(-(10 ** draw.randrange(1, 19)), 10 ** draw.randrange(1, 19)) for _ in range(5000)]
    assert list(parse_ints(*spans(list(map(str, integers))), words)) == integers
    floats = [round(draw.gauss(0, 1000), draw.randrange(12)) for _ in range(5000)]
    assert list(parse_floats(*spans(list(map(repr, floats))), words)) == floats


def test_parsing_no_spans_gives_an_empty_array():
    assert parse_ints(b"", array("Q"), array("Q")) == array("q")


@each(("start", "end"), [(15, 17), (16, 21), (18, 17), (21, 21), (2**63, 2**63)])
def test_offsets_outside_the_text_are_refused(start, end):
    with pytest.raises(ValueError, match="number 0 is from"):
        parse_floats(b" " * 16 + b"1234", array("Q", [start]), array("Q", [end]))


def test_unequal_numbers_of_starts_and_ends_are_refused():
    with pytest.raises(ValueError, match="2 starts and 1 ends"):
        parse_ints(b" " * 16 + b"1234", array("Q", [16, 17]), array("Q", [18]))


# ---- writing ----------------------------------------------------------------------------------------


@given(st.floats() | st.integers(-(2**60), 2**60).map(float) | st.floats(-1e6, 1e6).map(lambda value: round(value, 3)))
def test_any_float_is_written_as_by_repr(value):
    assert format_float(value) == repr(value).encode()


def test_powers_and_their_neighbours_are_written_as_by_repr():
    """A power of two is nearer to its lower neighbour; a power of ten may be written with another number of digits."""
    powers = [2.0**e for e in range(-1074, 1024)] + [float(f"1e{e}") for e in range(-323, 309)]
    values = [next_float(power, steps) for power in powers for steps in range(-2, 3) if power > 2 * SMALLEST]
    assert [value for value in [*values, 0.0, -0.0, SMALLEST] if format_float(-value) != repr(-value).encode()] == []


@given(st.integers(-(2**63), 2**63 - 1) | st.integers(-99999, 99999))
def test_any_integer_is_written_as_by_str(value):
    assert format_int(value) == b"%d" % value


def test_integers_of_all_lengths_are_formatted_correctly():
    values = [sign * (10**size + more) for size in range(19) for more in (-1, 0, 1) for sign in (1, -1)]
    values += [2**63 - 1, -(2**63)]
    assert [value for value in values if format_int(value) != b"%d" % value] == []


def test_an_integer_outside_of_int64_is_not_written():
    with pytest.raises(OverflowError):
        format_int(2**63)


# ---- very many --------------------------------------------------------------------------------------


def draw_any(draw, n):
    """Floats of any 64 bits, as ``repr`` writes them."""
    return [repr(value) for value in array("d", draw.randbytes(8 * n))]


def draw_decimals(draw, n):
    """1 to 25 digits with a point among them and an exponent, from below the smallest float to near the largest."""
    digits = draw.randbytes(25 * n).translate(b"0123456789" * 25 + b"012345").decode()
    texts = []
    for at in range(0, 25 * n, 25):
        size = draw.randrange(1, 26)
        place = draw.randrange(25)
        text = digits[at : at + size]
        texts.append(f"{text[:place]}.{text[place:]}e{draw.randrange(-350, 284)}")
    return texts


def draw_measurements(draw, n):
    """Three decimals, some negative."""
    return [f"{draw.gauss(100, 40):.3f}" for _ in range(n)]


@pytest.mark.exhaustive
@pytest.mark.soak
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("draw_texts", [draw_any, draw_decimals, draw_measurements])
def test_millions_of_random_floats_parse_as_in_python(draw_texts, record_property):
    rounds = 333
    n = 100_000
    for seed in range(rounds):
        texts = draw_texts(random.Random(seed), n)
        text, starts, ends = spans(texts)
        expected = array("d", map(float, texts))
        for words in (False, True):
            values = parse_floats(text, starts, ends, words)
            if values.tobytes() != expected.tobytes():
                pairs = zip(texts, values, expected, strict=True)
                pytest.fail(f"seed {seed}: {[pair for pair in pairs if pair[1] != pair[2]][:9]}")
        assert [value for value in values if format_float(value) != repr(value).encode()] == []
    record_property("soak", f"{rounds * n:,} texts, all parsed and written as by Python")
