"""A CSV row with more fields than the native reader accepts gets an error of mrcore."""

import pytest

import mrcore as mr
from mrcore.kernels.formats.csv import FIELDS_MAX


@pytest.mark.parametrize(
    ("text", "options"),
    [
        ("1," * FIELDS_MAX + "1\n", {"header": False}),
        ("a,b" + "," * (FIELDS_MAX + 1) + "\n1,2" + "," * (FIELDS_MAX + 1) + "\n", {}),
    ],
    ids=["fields", "trailing delimiters"],
)
def test_too_many_fields_are_an_input_error(tmp_path, text, options):
    (tmp_path / "wide.csv").write_text(text)
    with pytest.raises(mr.InputError, match=r"too many fields: .*wide\.csv: a row has 1,048,577") as failure:
        mr.read_csv(tmp_path / "wide.csv", **options)
    assert isinstance(failure.value, ValueError)
