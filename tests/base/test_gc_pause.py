"""The garbage collector is as it was after mrcore has loaded or planned."""

import gc
import importlib.util
import sys
import types
import weakref

import pytest

from mrcore.base.importing import PackageFinder, PausedGC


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


def test_the_collector_is_paused_while_any_of_our_modules_loads(tmp_path):
    (tmp_path / "probe.py").write_text("import gc\nwas_enabled = gc.isenabled()\n")
    spec = PackageFinder().find_spec("mrcore.probe", [str(tmp_path)])
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    assert not module.was_enabled
    assert gc.isenabled()


def test_garbage_is_still_collected_and_nothing_is_frozen_or_unfrozen(monkeypatch):
    garbage = types.ModuleType("garbage")
    frozen = gc.get_freeze_count()
    garbage.cycle = garbage
    reference = weakref.ref(garbage)
    with PausedGC():
        monkeypatch.setitem(sys.modules, "loaded_in_a_pause", sys)
        del garbage
    assert bool(gc.get_freeze_count()) == bool(frozen)
    gc.collect()
    assert reference() is None


def test_frozen_objects_are_counted_only_once(monkeypatch):
    counts = [1]
    monkeypatch.setattr(PausedGC, "_has_seen_frozen", False)
    monkeypatch.setattr(gc, "get_freeze_count", counts.pop)  # a second call fails
    for name in "first_in_a_pause", "second_in_a_pause":
        with PausedGC():
            monkeypatch.setitem(sys.modules, name, sys)
    assert counts == []
