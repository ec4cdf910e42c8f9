"""Values as names of folders."""

from __future__ import annotations

from mrcore.formats.discovery.folders import NULL, columns_in, folder_of


def test_a_text_that_looks_like_the_name_of_null_is_no_null():
    values = [None, NULL, "", "a/b", "%2F"]
    names = [folder_of(["k"], [value]) for value in values]
    assert names[0] == f"k={NULL}/" and len({*names}) == len(values)
    assert [columns_in([name[:-1].encode()])["k"] for name in names] == values
