"""The task plan: the operators that a stage's tasks run, and their native replacements. It is sent as a file.

The file is MessagePack with two parts: the plan, in which each user object is replaced by an index, and the pickled
list of those objects. A plan without user objects has no pickle. Each task reads the file again, so state that a
function keeps in its object or closure does not carry over to the next task. Globals do carry over; see
:mod:`mrcore.engine.udf.definitions`.
"""

from __future__ import annotations

import functools
import importlib
from typing import Any, cast

import msgspec

from mrcore.engine.functions import OPERATORS, python_step
from mrcore.engine.operators import Operator
from mrcore.engine.operators.pairs import GroupPairs
from mrcore.engine.operators.program import Program, RowFeeding, RowMerging, RowPairing, RowShuffle, RowWriting, Shuffle
from mrcore.engine.operators.user_functions import FunctionSource, MapRowBatches, PythonFunction, UserObject, unwrap
from mrcore.engine.spec import Code
from mrcore.storage.outputs.partfile import PartWriter, read_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.udf.loaded_definitions import LoadedDefinitions
    from mrcore.engine.udf.pickling import ProgramPickler


class TaskPlan(msgspec.Struct, frozen=True, omit_defaults=True):
    """The operators of one source's map tasks, and of its stage's reduce tasks.

    Attributes:
        operators: the operators that a map task runs after its scan.
        reducer: the operator that reduces each key; None if the stage has no shuffle.
        partitioner: a function ``partitioner(key, partitions)``; None for hash partitioning.
        after: the operators that a reduce task runs after the reducer.
        encoding: the text encoding; None if lines are bytes.
        decoding_remedy: see :class:`mrcore.formats.discovery.paths.Paths`.
        verify: test whether aggregates and combiners have the properties that they declare.
        columns: the number of columns in each line of a text output; -1 if the operators produce whole lines.
        writing, pairing, feeding: native replacements for ``operators``. At most one is set.
        row_shuffle: the layouts of the shuffled records, if they are flat rows.
        merging: the native replacement for ``after``.
        function_sources: the source code of the user's functions if map tasks should translate them, and else None.
    """

    operators: tuple[Operator, ...] = ()
    reducer: GroupPairs | None = None
    partitioner: UserObject | None = None
    after: tuple[Operator, ...] = ()
    encoding: str | None = None
    verify: bool = False
    columns: int = 2
    writing: RowWriting | None = None
    pairing: RowPairing | None = None
    feeding: RowFeeding | None = None
    row_shuffle: RowShuffle | None = None
    merging: tuple[RowMerging, RowWriting] | None = None
    function_sources: tuple[FunctionSource, ...] | None = None
    decoding_remedy: str = ""

    @property
    def row_batches(self) -> MapRowBatches | None:
        """The function that gets the scanned rows as record batches, if there is one."""
        first = self.operators[0] if self.operators else None
        return first if isinstance(first, MapRowBatches) else None

    @property
    def has_batches(self) -> bool:
        """Whether the first function receives the scanned rows or lines in batches."""
        return any(operator.method == "map_batches" for operator in self.operators[:1])

    @property
    def calls_user(self) -> bool:
        """Whether a map or a reduce task runs user code."""
        operators = [*self.operators, *filter(None, [self.reducer]), *self.after]
        return self.partitioner is not None or any(operator.calls_user for operator in operators)

    @property
    def has_teardown(self) -> bool:
        """Whether a map or a reduce task calls a class's ``teardown``."""
        operators = filter(None, (*self.operators, self.reducer))
        return any(operator.user_calls and operator.user_calls.teardown for operator in operators)

    @property
    def steps_after_hooks(self) -> int:
        """The number of trailing map steps that also receive the elements yielded by ``teardown``."""
        hooked_index = self._hooked_index()
        return 0 if hooked_index is None else len(self.operators) - hooked_index - 1

    def compile(self) -> Program:
        """Returns the Python implementation of all operators, with the hooks of map tasks."""
        steps = [python_step(operator) for operator in self.operators]
        batches = steps.pop(0)[1] if steps and steps[0][0] == "batches" else None
        setup = None
        teardown = None
        if (hooked_index := self._hooked_index()) is not None:
            function = cast("PythonFunction", self.operators[hooked_index])
            setup = function.setup
            teardown = function.teardown
        # The class's map() ran in an earlier stage, but its combiner still needs setup().
        elif self.reducer is not None and self.reducer.combine is not None:
            setup = self.reducer.setup
        return Program(
            steps=tuple(steps),
            batches=batches,
            shuffle=self.row_shuffle or self._shuffle(),
            after=tuple([python_step(operator) for operator in self.after]),
            setup=unwrap(setup),
            teardown=unwrap(teardown),
            encoding=self.encoding,
            verify=self.verify,
            columns=self.columns,
            rows=self.writing or self.pairing or self.feeding,
            merging=self.merging,
        )

    def compile_map_task(self) -> Program:
        """Like :meth:`compile`, but the mapper of a class with a ``teardown`` may return None instead of pairs.

        Such a mapper may only accumulate what ``teardown`` emits. :meth:`compile` leaves this out, because stored
        fingerprints are hashes of its result.
        """
        program = self.compile()
        if program.teardown is None:
            return program
        index = len(program.steps) - self.steps_after_hooks - 1
        if index < 0:  # the class defines map_batches(), which precedes the steps
            return program._replace(batches=functools.partial(_pairs_or_nothing, program.batches))
        steps = list(program.steps)
        if steps[index][0] == "map_record":
            steps[index] = "map_record_or_none", steps[index][1]
        return program._replace(steps=tuple(steps))

    def _hooked_index(self) -> int | None:
        """Returns the index of the operator with setup or teardown hooks, or None. A task has at most one."""
        for index, operator in enumerate(self.operators):
            if isinstance(operator, PythonFunction) and (operator.setup or operator.teardown):
                return index
        return None

    def _shuffle(self) -> Shuffle | None:
        """Returns the Python functions of the stage's shuffle, or None if it has no shuffle."""
        if (reducer := self.reducer) is None:
            return None
        aggregate: Any = None if reducer.aggregate is None else python_step(reducer.aggregate)[1]
        reduce = unwrap(reducer.reduce)
        partitioner = unwrap(self.partitioner)
        if fields := reducer.order.grouping_fields:
            from mrcore.engine.python.secondary_sort import OfOneKey
            from mrcore.kernels.python.key_groups import GroupPartitioner

            reduce = None if reduce is None else OfOneKey(reduce, fields)
            partitioner = GroupPartitioner(fields, partitioner)
        return Shuffle(aggregate, unwrap(reducer.combine), reduce, reducer.is_ungrouped, partitioner)


def _pairs_or_nothing(map_batches: Any, data: object, offsets: object) -> Any:
    """Calls the ``map_batches`` of a class, and returns an empty list in place of None."""
    pairs = map_batches(data, offsets)
    return [] if pairs is None else pairs


class EncodedPlan:
    """A plan encoded as MessagePack, and the list of user objects that it refers to by index."""

    def __init__(self, plan: TaskPlan) -> None:
        self.user_objects: list[Any] = []
        fields = msgspec.to_builtins(plan, builtin_types=(bytes,), enc_hook=self._number_of)
        try:
            self.data = msgspec.msgpack.encode(fields)
        except UnicodeEncodeError:
            self.data = msgspec.msgpack.encode(_escape_surrogates(fields))

    def _number_of(self, user_object: UserObject) -> int:
        """Adds a user object to the list, and returns the index that represents it in the encoded plan."""
        self.user_objects.append(user_object.value)
        return len(self.user_objects) - 1

    def write(self, path: bytes, pickler: ProgramPickler | None) -> Code:
        """Writes the plan file, and returns the reference with which a task loads it.

        Args:
            pickler: the pickler shared by all stages of the job; None if the job has no user objects.

        Raises:
            SerializationError: an object cannot be pickled; the error names it.
        """
        pickled = b""
        places: tuple[bytes, ...] = ()
        if pickler is not None:
            from mrcore.engine.udf.module_files import places_of_modules

            pickled = pickler.dump(self.user_objects)
            places = places_of_modules()
        with PartWriter(path, sync=False) as part:
            part.write(msgspec.msgpack.encode((self.data, pickled)))
        return Code(path, part.size, part.check, places)


def _escape_surrogates(value: Any) -> Any:
    """Recursively replaces strings with MessagePack extension values.

    File names may contain lone surrogates, which MessagePack strings cannot represent.
    """
    if isinstance(value, str):
        return msgspec.msgpack.Ext(0, value.encode("utf-8", "surrogatepass"))
    if isinstance(value, dict):
        return {key: _escape_surrogates(item) for key, item in value.items()}
    return [_escape_surrogates(item) for item in value] if isinstance(value, list | tuple) else value


def write_plan(path: bytes, plan: TaskPlan) -> Code:
    """Writes the only plan of a job; see :meth:`EncodedPlan.write`."""
    encoded = EncodedPlan(plan)
    if not encoded.user_objects:
        return encoded.write(path, None)
    from mrcore.engine.udf.pickling import ProgramPickler

    return encoded.write(path, ProgramPickler([encoded.user_objects]))


def read_plan(code: Code, path: bytes, definitions: LoadedDefinitions | None = None) -> TaskPlan:
    """Returns a plan from its file, with fresh copies of the user's objects.

    Args:
        definitions: see :func:`mrcore.engine.udf.pickling.load_program`.

    Raises:
        SerializationError: one of the user's modules is missing on this machine.
        CorruptionError: the file is corrupt.
    """
    data, pickled = msgspec.msgpack.decode(read_part(path, code.size, code.check), type=tuple[bytes, bytes])
    user_objects: list[Any] = []
    if pickled:
        from mrcore.engine.udf.module_files import set_module_path
        from mrcore.engine.udf.pickling import load_program

        set_module_path(code.places)
        user_objects = load_program(pickled, definitions)

    def decode(expected_type: type, value: Any) -> Any:
        if expected_type is UserObject:
            return UserObject(user_objects[value])
        module, _, name = OPERATORS[value[0]].struct.rpartition(".")  # a struct is a list that begins with its tag
        return msgspec.convert(value, getattr(importlib.import_module(module), name), dec_hook=decode)

    fields = msgspec.msgpack.decode(data, ext_hook=lambda _, text: str(text, "utf-8", "surrogatepass"))
    return msgspec.convert(fields, TaskPlan, dec_hook=decode)
