"""Runs a chain of functions on text with and without the mapper machine, and compares all that the shuffle gets."""

import linecache
import pickle
import traceback
import warnings
import weakref
from typing import NamedTuple

from mrcore.engine.operators.user_functions import PythonFunction, UserObject
from mrcore.engine.translation.chain import Translation
from mrcore.kernels.python.chain import Chain
from mrcore.kernels.python.codec import TAG_INT, KeyCodec, ValueCodec
from mrcore.kernels.python.groups import read_stored
from mrcore.kernels.python.mapper import Machine
from mrcore.kernels.python.mapper_feed import MapperFeed
from mrcore.kernels.python.pairs import PairWriter, RecordFeed
from mrcore.kernels.shuffle.sort_buffer import SortBuffer

LEAST_MEMORY = 8 << 20


class Outcome(NamedTuple):
    groups: list  # the encoded values of each encoded key, in their order
    errors: list  # each with the offset of its record, and the pairs before it
    key_type: str
    pairs: int
    records: int
    last_offset: int


def defined(text, name="<cell>"):
    """Returns the globals of a text that was run as a notebook runs a cell."""
    linecache.cache[name] = (len(text), None, [f"{line}\n" for line in text.split("\n")], name)
    namespace = {"__name__": "__main__"}
    with warnings.catch_warnings(action="ignore"):
        exec(compile(text, name, "exec"), namespace)
    return namespace


def translation_of(steps):
    operators = [PythonFunction(kind, UserObject(function)) for kind, function in steps]
    return Translation(operators, Translation(operators).sources.to_send)  # as a task does after the driver


def machine_of(steps, memory=LEAST_MEMORY):
    program = translation_of(steps).program
    return Machine(program.instructions(), program.initial_values, memory)


class Task:
    """Owns a writer as a map task does, but goes on with the next line after an error."""

    def __init__(self, steps, machine=None, encoding=None, descending=(), bindings=None, **writer_options):
        self._buffer = SortBuffer(4 << 20, 1, None, kind="values", tag=TAG_INT)
        codecs = KeyCodec("", descending), ValueCodec(pickle.dumps, pickle.loads)
        self._writer = PairWriter(weakref.proxy(self), *codecs, self._buffer, **writer_options)
        self._groups = []
        chain = Chain(steps, self._writer)
        if machine is None:
            self.feed = RecordFeed(chain, encoding=encoding)
        else:
            recheck = bindings and bindings.complete_comparison()[0]
            self.feed = MapperFeed(chain, encoding=encoding, machine=machine, is_current=lambda: True, recheck=recheck)

    def spill(self):
        while self._buffer.begin_run():
            self._groups += read_stored([bytes(block) for block in self._buffer.blocks(0, 1 << 16)])
        self._buffer.clear()

    def run(self, text):
        errors = []
        start = 0
        while start < len(text):
            try:
                start = self.feed.feed(text, start, len(text), True)
            except Exception as error:
                frames = traceback.walk_tb(error.__traceback__)
                lines = [line for frame, line in frames if not frame.f_code.co_filename.endswith(".pyx")]
                errors.append((self.feed.offset, self._writer.pairs, repr(error), getattr(error, "place", None), lines))
                start = text.find(b"\n", self.feed.offset) + 1 or len(text)
        self.spill()
        writer = self._writer
        return Outcome(self._groups, errors, writer.keys.type, writer.pairs, self.feed.records, self.feed.offset)


def compared(steps, text, encoding=None, memory=LEAST_MEMORY, fresh_steps=None, **writer_options):
    """Checks that the machine changes nothing. Returns the outcome, and the number of records that fell back.

    Functions that have state need a second copy for the run in CPython, ``fresh_steps``.
    """
    translation = translation_of(steps)
    machine = Machine(translation.program.instructions(), translation.program.initial_values, memory)
    task = Task(steps, machine, encoding, bindings=translation.bindings, **writer_options)
    outcome = task.run(text)
    expected = Task(fresh_steps or steps, None, encoding, **writer_options).run(text)
    for name, actual, wanted in zip(Outcome._fields, outcome, expected, strict=True):
        assert actual == wanted, f"{name} differ: {_first_difference(actual, wanted)}"
    return outcome, outcome.records - task.feed.translated


def _first_difference(actual, wanted):
    if not isinstance(actual, list):
        return actual, wanted
    return next(items for items in zip([*actual, None], [*wanted, None], strict=False) if items[0] != items[1])
