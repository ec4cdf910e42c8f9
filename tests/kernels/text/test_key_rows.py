"""Reading the lines of counts and indexes as rows."""

import pytest

from mrcore.kernels.text.key_rows import read_rows


def rows(text, counts, files=None):
    batches = read_rows(text, counts, files)
    return [row for batch in batches for row in zip(*map(batch.values, range(batch.count)), strict=True)]


def test_keys_may_be_empty_or_have_tabs():
    text = "\t1\na\tb\t\t9223372036854775807\né\r\t20\nunfinished\t".encode()
    assert rows(text, True) == [("", 1), ("a\tb\t", 2**63 - 1), ("é\r", 20)]
    assert rows(text, False) == [("",), ("a\tb\t",), ("é\r",)]
    assert rows(b"", True) == []


def test_a_line_of_an_index_may_fill_several_batches():
    files = [b"f%d" % number for number in range(2500)]
    text = b"a\t%s\nb\t7:1\n" % b",".join(b"%d:%d" % (number, number + 1) for number in range(2500))
    assert rows(text, True, files) == [*[("a", f"f{number}", number + 1) for number in range(2500)], ("b", "f7", 1)]
    assert rows(b"a\t0,12\nb\t3\n", False, files) == [("a", "f0"), ("a", "f12"), ("b", "f3")]


@pytest.mark.parametrize(
    ("text", "error"), [(b"\xff\t0\n", UnicodeError), (b"\n", ValueError), (b"a\t1\n", IndexError)]
)
def test_malformed_lines_are_refused(text, error):
    with pytest.raises(error):
        rows(text, False, [b"only"])
