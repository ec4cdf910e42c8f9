"""What equality means for the datetimes and Decimals in keys."""

from datetime import UTC, datetime, timedelta, timezone, tzinfo
from decimal import Decimal, localcontext

import pytest

from mrcore.kernels.python.codec import decode_key, encode_key
from tests.support.random_keys import NOON, ZONES


def test_equal_keys_come_back_in_one_form():
    def again(key):
        return repr(decode_key(*encode_key(key)))

    assert {again(NOON.astimezone(zone)) for zone in ZONES} == {repr(NOON)}
    with localcontext(prec=2):
        forms = [again(Decimal(text)) for text in ("123.450", "1E+2", "100.0", "-0.00")]
    assert forms == [f"Decimal('{text}')" for text in ("123.45", "100", "100", "0")]


class Autumn(tzinfo):
    """A zone whose clocks go back by an hour."""

    def utcoffset(self, moment):
        return timedelta(hours=1 - moment.fold)


class NoOffset(tzinfo):
    def utcoffset(self, moment):
        return None


def test_datetimes_with_a_zone_are_instants():
    first = datetime(2026, 10, 25, 1, 30, tzinfo=Autumn())
    decoded = [decode_key(*encode_key(key)) for key in (first, first.replace(fold=1))]
    assert decoded == [datetime(2026, 10, 25, hour, 30, tzinfo=UTC) for hour in (0, 1)]
    assert encode_key(first.replace(tzinfo=NoOffset())) == encode_key(first.replace(tzinfo=None))
    with pytest.raises(ValueError, match="outside of the years"):
        encode_key(datetime.min.replace(tzinfo=timezone(timedelta(hours=1))))


@pytest.mark.parametrize("key", [float("nan"), Decimal("nan"), (1, Decimal("snan"))], ids=repr)
def test_nan_is_refused(key):
    with pytest.raises(ValueError, match="NaN"):
        encode_key(key)
