"""Merges of more inputs than can be open at once."""

import functools
import os

import pytest

from mrcore.engine.text import sorted_lines
from mrcore.engine.text.sorted_lines import merge_sorted
from mrcore.errors import InputError, OutputExistsError
from mrcore.formats.text.sort_options import line_order


class Inputs:
    """Input n has the lines "0 n" to "9 n". Counts how many are open."""

    def __init__(self, count, failing=None):
        self.open = 0
        self.open_max = 0
        self.failing = failing
        self.all = [functools.partial(self.read, index) for index in range(count)]

    def read(self, index):
        self.open += 1
        self.open_max = max(self.open_max, self.open)
        try:
            for key in range(10):
                if index == self.failing and key == 5:
                    raise InputError("cannot read")
                yield b"%d %d\n" % (key, index)
        finally:
            self.open -= 1


@pytest.mark.parametrize("unique", [False, True])
@pytest.mark.parametrize(("descriptors", "memory_bytes"), [(22, 1 << 30), (1024, 6 << 20)])
def test_passes_keep_the_limits_and_the_order_of_inputs(tmp_path, monkeypatch, unique, descriptors, memory_bytes):
    monkeypatch.setattr(sorted_lines, "descriptors", lambda: descriptors)
    inputs = Inputs(40)
    order = line_order(["1,1"], stable=True, unique=unique)
    merged = b"".join(merge_sorted(order, inputs.all, str(tmp_path), memory_bytes))
    assert merged == b"".join(b"%d %d\n" % (key, index) for key in range(10) for index in range(1 if unique else 40))
    assert (inputs.open_max, inputs.open, os.listdir(tmp_path)) == (3, 0, [])


def test_the_temporary_directory_matters_only_if_it_is_needed(tmp_path):
    missing = str(tmp_path / "missing")
    assert b"".join(merge_sorted(line_order(), Inputs(2).all, missing, 0)).count(b"\n") == 20
    with pytest.raises(OutputExistsError, match=r"cannot write: .*missing"):
        list(merge_sorted(line_order(), Inputs(3).all, missing, 0))


@pytest.mark.parametrize("count", [2, 5])
def test_all_inputs_are_closed_after_an_error(tmp_path, count):
    inputs = Inputs(count, failing=1)
    with pytest.raises(InputError) as kept:
        list(merge_sorted(line_order(), inputs.all, str(tmp_path), 0))
    assert (str(kept.value), inputs.open) == ("cannot read", 0)
