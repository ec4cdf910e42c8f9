"""Outputs on the shared disk: what is written is durable or an error, and publishing can be done again."""

from __future__ import annotations

import pytest

from mrcore.testing.stories.outputs import FINAL, SHARED, Outputs
from mrcore.testing.world.host import read_file, write_durably
from mrcore.testing.world.world import World


@pytest.fixture
def world():
    return World(4)


@pytest.fixture
def outputs(world):
    return Outputs(world)


@pytest.mark.parametrize("operations", range(4))
def test_a_power_cut_while_writing_is_an_error(world, outputs, operations):
    outputs.disk.cut_power_after(operations)
    with pytest.raises(OSError, match="Input/output error"):
        outputs.write(SHARED, "a", b"text")
    outputs.write(SHARED, "a", b"text")
    assert read_file(outputs.disk, SHARED, "a", 100) == b"text"
    assert world.coverage["shared.power_cut"] == 1


@pytest.mark.parametrize("operations", [None, 0, 1])
def test_publishing_is_done_again_until_it_is_durable(outputs, operations):
    outputs.write(FINAL, "source", b"text")
    if operations is not None:
        outputs.disk.cut_power_after(operations)
        with pytest.raises(OSError, match="Input/output error"):
            outputs.publish("source", "target")
    outputs.publish("source", "target")
    outputs.publish("source", "target")
    outputs.disk.crash()
    assert read_file(outputs.disk, FINAL, "target", 100) == b"text"
    assert read_file(outputs.disk, FINAL, "source", 100) is None


def test_a_missing_committed_output_ends_the_simulation(outputs):
    with pytest.raises(AssertionError, match="was committed, but its output file is missing"):
        outputs.publish("source", "target")


def test_a_power_cut_while_removing_is_no_error(outputs):
    write_durably(outputs.disk, SHARED, "a", b"text")
    outputs.disk.cut_power_after(0)
    outputs.remove("a")
    outputs.remove("a")
    assert not outputs.disk.holds(f"{SHARED}/a")
