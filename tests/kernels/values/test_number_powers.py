"""The table of powers of ten is the one that its generator writes, and its roundings change no result.

Multiplying by a rounded power is wrong if a border lies between the true product and the computed one. There are up
to 2**64 factors for each power, but all products are multiples of one number. An algorithm like Euclid's finds the
first of them that comes close to a border. So these tests are proofs.
"""

import math
import runpy
from fractions import Fraction
from pathlib import Path

import pytest

CSRC = Path(__file__).parents[3] / "csrc" / "values"
GENERATOR = runpy.run_path(str(CSRC / "generate_powers.py"))
LOWEST = GENERATOR["LOWEST"]
HIGHEST = GENERATOR["HIGHEST"]
exponent = GENERATOR["exponent"]


def first_between(step, modulus, low, high):
    """The smallest n >= 0 with low <= n * step % modulus <= high, or None."""
    if low == 0:
        return 0
    step %= modulus
    if step == 0:
        return None
    if 2 * step > modulus:
        return first_between(modulus - step, modulus, modulus - high, modulus - low)
    n = -(-low // step)
    if n * step <= high:
        return n
    rounds = first_between(modulus % step, step, -high % step, -low % step)
    return None if rounds is None else -(-(low + modulus * rounds) // step)


def all_between(factor, modulus, low, high, numbers):
    """The numbers of a range whose product with the factor is, modulo the modulus, above low and below high."""
    step = factor.numerator
    modulus = modulus * factor.denominator
    low = math.floor(low * factor.denominator) + 1
    high = math.ceil(high * factor.denominator) - 1
    start = numbers.start
    while low <= high and start < numbers.stop:
        before = start * step % modulus
        if low <= before <= high:
            n = 0
        else:
            n = first_between(step, modulus, (low - before) % modulus, (high - before) % modulus)
        if n is None or start + n >= numbers.stop:
            return
        yield start + n
        start += n + 1


def true_power(e):
    """10**e in units of the table's number."""
    return Fraction(10) ** e / Fraction(2) ** (exponent(e) - 127)


def test_the_search_finds_the_first_number():
    for modulus in range(1, 14):
        for step in range(modulus):
            for low in range(modulus):
                for high in range(low, modulus):
                    found = [n for n in range(modulus) if low <= n * step % modulus <= high]
                    assert first_between(step, modulus, low, high) == (found[0] if found else None)
                    between = all_between(Fraction(step), modulus, low - 1, high + 1, range(3, modulus))
                    assert list(between) == [n for n in found if n >= 3]


def test_the_files_are_what_the_generator_writes(tmp_path):
    GENERATOR["write"](tmp_path)
    for name in ("mr_powers.c", "mr_powers.h"):
        assert (CSRC / name).read_bytes() == (tmp_path / name).read_bytes()


def test_the_powers_are_rounded_up():
    for e in range(LOWEST, HIGHEST + 1):
        assert 2**127 <= GENERATOR["power"](e) == math.ceil(true_power(e)) < 2**128


@pytest.mark.exhaustive
def test_no_rounded_power_leads_to_another_double():
    """``nearest`` in csrc/values/mr_number.c: borders are half a unit of the fraction apart, which is bit 137 or
    138.
    """
    factors = range(2**63, 2**64)
    for e in range(LOWEST, 309):
        for border in (2**137, 2**138):
            assert list(all_between(true_power(e), border, border - 2**64, border, factors)) == []


@pytest.mark.exhaustive
def test_no_rounded_power_leads_to_another_text():
    """``multiply`` in csrc/values/mr_number_format.c: borders are the multiples of 2**128.

    If a product is less than 2**64 above a border, the function does not see the rest, and does not set the lowest
    bit of the result. This does no harm if that bit is 1 anyway.
    """
    factors = range(1, 2**55 + 3)
    for binary in range(-1074, 972):
        for distance in (1, 0.75):
            e = -math.floor(binary * math.log10(2) + math.log10(distance))
            scaled = true_power(e) * 2 ** (binary + exponent(e) + 1)
            assert list(all_between(scaled, 2**128, 2**128 - 2**60, 2**128, factors)) == []
            for factor in all_between(scaled, 2**128, 0, 2**64, factors):
                assert math.floor(factor * scaled / 2**128) % 2 == 1
