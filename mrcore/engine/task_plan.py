"""The part of a stage that its tasks get: operators, and which of them the kernels run. It travels in a file.

The file is MessagePack with two parts: the plan, in which each object of the user's is a number, and the pickle of the
list of these objects. A plan without such objects has no pickle. Each task reads the file anew, so that nothing that a
function keeps in its object or closure passes from one task to the next. Globals do: see
:mod:`mrcore.engine.udf.definitions`.
"""

from __future__ import annotations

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
    """What the map tasks of one source do, and the reduce tasks of its stage.

    Attributes:
        operators: of a map task, behind its scan.
        reducer: None if the stage has no shuffle.
        partitioner: ``partitioner(key, partitions)``; None: keys are hashed.
        after: the operators of a reduce task, behind the reducer.
        encoding: of the text; None: its lines are bytes.
        verify: test whether aggregates and combiners have the properties that they declare.
        columns: how many the lines of a text output have; -1: the operators make whole lines.
        writing, pairing, feeding: at most one of them: what the kernels do in place of ``operators``.
        row_shuffle: if the records of the shuffle are flat rows, their layouts.
        merging: what the kernels do in place of ``after``.
        sources: if map tasks are to translate ``operators``, one for each; None for a function that is built in.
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
    sources: tuple[FunctionSource | None, ...] = ()

    @property
    def row_batches(self) -> MapRowBatches | None:
        """The function that gets the scanned rows as record batches, if there is one."""
        first = self.operators[0] if self.operators else None
        return first if isinstance(first, MapRowBatches) else None

    @property
    def has_batches(self) -> bool:
        """Whether a function gets what is scanned in batches, of rows or of lines."""
        return any(operator.method == "map_batches" for operator in self.operators[:1])

    @property
    def calls_user(self) -> bool:
        """Whether a map or a reduce task runs code of the user's."""
        operators = [*self.operators, *filter(None, [self.reducer]), *self.after]
        return self.partitioner is not None or any(operator.calls_user for operator in operators)

    @property
    def steps_behind_hooks(self) -> int:
        """How many last steps of a map task get the elements that ``teardown`` yields."""
        hooked = self._hooked_index()
        return 0 if hooked is None else len(self.operators) - hooked - 1

    def compile(self) -> Program:
        """Returns the Python implementation of all operators, with the hooks of map tasks."""
        steps = [python_step(operator) for operator in self.operators]
        batches = steps.pop(0)[1] if steps and steps[0][0] == "batches" else None
        setup = None
        teardown = None
        if (hooked := self._hooked_index()) is not None:
            function = cast("PythonFunction", self.operators[hooked])
            setup = function.setup
            teardown = function.teardown
        elif self.reducer is not None and self.reducer.combine is not None:  # whose map() has run in an earlier stage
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

    def _hooked_index(self) -> int | None:
        """Returns the position of the ``map`` of a class with hooks. The planner gives a task at most one."""
        for index, operator in enumerate(self.operators):
            if isinstance(operator, PythonFunction) and (operator.setup or operator.teardown):
                return index
        return None

    def _shuffle(self) -> Shuffle | None:
        if (reducer := self.reducer) is None:
            return None
        aggregate: Any = None if reducer.aggregate is None else python_step(reducer.aggregate)[1]
        reduce = unwrap(reducer.reduce)
        place = unwrap(self.partitioner)
        if fields := reducer.order.grouping_fields:
            from mrcore.engine.python.secondary_sort import OfOneKey
            from mrcore.kernels.python.key_groups import GroupPartitioner

            reduce = None if reduce is None else OfOneKey(reduce, fields)
            place = GroupPartitioner(fields, place)
        return Shuffle(aggregate, unwrap(reducer.combine), reduce, reducer.is_ungrouped, place)


class EncodedPlan:
    """A plan as MessagePack, and the objects of the user's that it refers to by their positions."""

    def __init__(self, plan: TaskPlan) -> None:
        self.user_objects: list[Any] = []
        fields = msgspec.to_builtins(plan, builtin_types=(bytes,), enc_hook=self._number_of)
        try:
            self.data = msgspec.msgpack.encode(fields)
        except UnicodeEncodeError:
            self.data = msgspec.msgpack.encode(_escape_surrogates(fields))

    def _number_of(self, held: UserObject) -> int:
        self.user_objects.append(held.value)
        return len(self.user_objects) - 1

    def write(self, path: bytes, pickler: ProgramPickler | None) -> Code:
        """Writes the file, and returns what a task must know of it.

        Args:
            pickler: the same for all stages of a job; None if the job has no object of the user's.

        Raises:
            SerializationError: something cannot be pickled; the error names it.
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
    """Turns the strs in lists and dicts into extensions. MessagePack has no lone surrogates, as file names may."""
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
        SerializationError: a module of the user's is missing here.
        CorruptionError: the file is damaged.
    """
    data, pickled = msgspec.msgpack.decode(read_part(path, code.size, code.check), type=tuple[bytes, bytes])
    user_objects: list[Any] = []
    if pickled:
        from mrcore.engine.udf.module_files import find_modules
        from mrcore.engine.udf.pickling import load_program

        find_modules(code.places)
        user_objects = load_program(pickled, definitions)

    def decode(wanted: type, value: Any) -> Any:
        if wanted is UserObject:
            return UserObject(user_objects[value])
        module, _, name = OPERATORS[value[0]].struct.rpartition(".")  # a struct is a list that begins with its tag
        return msgspec.convert(value, getattr(importlib.import_module(module), name), dec_hook=decode)

    fields = msgspec.msgpack.decode(data, ext_hook=lambda _, text: str(text, "utf-8", "surrogatepass"))
    return msgspec.convert(fields, TaskPlan, dec_hook=decode)
