"""Members of enums count in fingerprints and survive pickling, however this release of Python pickles them."""

import enum

import pytest

from mrcore.engine.python.fingerprint import fingerprint_of
from mrcore.engine.python.literals import dump_by_name
from mrcore.engine.value_pickles import dumps, loads

ENUMS = {
    "value": "class A(enum.Enum):\n X = 'NUMBER'",
    "pickled by name": "class A(enum.Enum):\n X = NUMBER\n __reduce_ex__ = lambda self, _: (getattr, (A, self.name))",
    "attribute": "class A(enum.Enum):\n def __new__(cls, value, label):\n  member = object.__new__(cls)\n"
    "  member._value_, member.label = value, label\n  return member\n X = 0, NUMBER",
    "flag": "class A(enum.IntFlag):\n X = NUMBER",
}


@pytest.mark.parametrize("kind", ENUMS)
def test_a_changed_member_changes_the_fingerprint(kind):
    def fingerprint(number):
        script = {"__name__": "script", "enum": enum}
        exec(ENUMS[kind].replace("NUMBER", number), script)
        return fingerprint_of(script["A"])

    assert fingerprint("1") == fingerprint("1") != fingerprint("2")


class Kept(enum.Flag, boundary=enum.KEEP):
    A = 1
    B = 2


@pytest.mark.parametrize("dump", [dumps, dump_by_name])
def test_every_flag_survives_pickling(dump):
    flags = [Kept(value) for value in range(16)]
    assert loads(dump(flags)) == flags
