"""The garbage collector is as it was after mrcore has loaded or planned."""

import gc
import sys
import types
import weakref

import pytest

from mrcore.gc_pause import PausedGC


@pytest.mark.parametrize("was_enabled", [True, False])
def test_the_state_is_restored_after_nested_pauses_and_errors(was_enabled):
    gc.enable() if was_enabled else gc.disable()
    try:
        with pytest.raises(KeyError), PausedGC():
            with PausedGC():
                pass
            assert not gc.isenabled()
            raise KeyError
        assert gc.isenabled() == was_enabled
    finally:
        gc.enable()


def test_garbage_is_still_collected_and_nothing_is_frozen_or_unfrozen(monkeypatch):
    garbage, frozen = types.ModuleType("garbage"), gc.get_freeze_count()
    garbage.cycle, reference = garbage, weakref.ref(garbage)
    with PausedGC():
        monkeypatch.setitem(sys.modules, "loaded_in_a_pause", sys)
        del garbage
    assert bool(gc.get_freeze_count()) == bool(frozen)
    gc.collect()
    assert reference() is None
