"""Makes the dataset of followed files of rows, with the schema that the state of its stream has kept.

The command names the state before the reader is called (:func:`stream_state`). A Python program names it at the end of
the dataset, when the steps have been checked against the columns already. So if a stream of this user has kept other
columns for the files, or if they are empty JSON, the reader returns a
:class:`mrcore.dataflow.unbounded.deferred.Deferred`.
"""

from __future__ import annotations

import contextlib
import contextvars
import os
from typing import Any

from mrcore.dataflow.dataset import Dataset
from mrcore.dataflow.unbounded.deferred import Deferred
from mrcore.errors import InputError, Unavailable, UsageError
from mrcore.formats.discovery.inputs import walk_folder
from mrcore.formats.discovery.paths import followed_paths
from mrcore.formats.discovery.skipping import Skipping
from mrcore.formats.row_form import file_format
from mrcore.plan.nodes import FollowedTable, Table
from mrcore.storage.job_history.stream_records import list_records
from mrcore.streaming.planner.kept_schema import with_kept_schema
from mrcore.streaming.runner.state_folder import read_begun
from mrcore.streaming.runner.stream_inputs import inputs_of, is_same_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from mrcore.formats.discovery.paths import Paths
    from mrcore.streaming.planner.kept_schema import KeptSchema
    from mrcore.streaming.runner.state_folder import Identity

_STATE = contextvars.ContextVar[bytes | None]("state", default=None)


@contextlib.contextmanager
def stream_state(state: bytes | None) -> Iterator[None]:
    """Tells the readers that are called in a block which state their stream has."""
    token = _STATE.set(state)
    try:
        yield
    finally:
        _STATE.reset(token)


def followed(table: Table, stated: Mapping[str, str], arguments: str) -> Dataset[Any]:
    """Returns the dataset that follows the files of a table."""
    given = tuple(sorted(stated.items()))
    return Dataset(
        FollowedTable(table.paths, table.form, table.columns, table.raw, table.inner, given=given, arguments=arguments)
    )


class InferredTable:
    """Followed files for which the user states no schema.

    Args:
        infer: looks at the files.
        form: the name of their format.
        stated: types that the user gives.
        arguments: see :class:`mrcore.streaming.planner.kept_schema.KeptSchema`.
    """

    def __init__(
        self,
        paths: Paths,
        infer: Callable[[], Table],
        form: str,
        stated: Mapping[str, str],
        arguments: str,
        *,
        raw: bool = False,
    ) -> None:
        self._paths = paths
        self._form = form
        self._stated = stated
        self._arguments = arguments
        self._raw = raw
        self._inferred: Table | InputError | UsageError | Unavailable
        try:
            self._inferred = infer()
        except (InputError, UsageError, Unavailable) as error:
            self._inferred = error
        self._kept: KeptSchema | None = None

    def dataset(self) -> Dataset[Any]:
        """Returns the dataset, or what stands in for it."""
        if (state := _STATE.get()) is not None:
            return self._read(state)
        found = self._inferred
        differing = [kept for kept in self._kept_by_streams() if not isinstance(found, Table) or self._differs(kept)]
        has_columns = isinstance(found, Table) and any(one.name not in self._stated for one in found.columns)
        if not differing and (has_columns or not isinstance(found, Table) or not self._is_empty()):
            return self._read(None)
        self._kept = differing[-1] if differing and not has_columns else None
        return self.deferred()

    def deferred(self) -> Dataset[Any]:
        """Returns what stands in for the dataset until the state is known, which another machine may have written."""
        if (state := _STATE.get()) is not None:
            return self._read(state)
        deferred: Any = Deferred(self._read)
        return deferred  # type: ignore[no-any-return]

    def _read(self, state: bytes | None) -> Dataset[Any]:
        if state is not None:
            self._kept = self._kept_in(state)
        return followed(self._table(self._kept), self._stated, self._arguments)

    def _table(self, kept: KeptSchema | None) -> Table:
        found = self._inferred
        if isinstance(found, Table):
            return found if kept is None else with_kept_schema(found, kept, self._stated, self._arguments)
        if kept is None or kept.arguments not in ("", self._arguments):
            raise found
        return Table(self._paths, kept.form, kept.columns, self._raw, kept.inner)

    def _differs(self, kept: KeptSchema) -> bool:
        table = self._table(kept)
        found = self._table(None)
        return (table.form, table.columns, table.inner) != (found.form, found.columns, found.inner)

    def _kept_in(self, state: bytes) -> KeptSchema | None:
        begun = read_begun(state)
        if begun is None:
            return None
        numbers = self._sources_in(begun) or [*begun.places][: len(begun.places) == 1]  # whose inputs may have changed
        kept = begun.kept_schema(numbers[0]) if numbers else None
        return kept if kept is not None and file_format(kept.form).name == self._form else None

    def _sources_in(self, begun: Identity) -> list[int]:
        """Returns the numbers of a stream's sources that have read one of these paths."""
        inputs = inputs_of(self._paths)
        return [
            number
            for number, places in begun.places.items()
            if any(is_same_input(old, new) for old in places for new in inputs)
        ]

    def _kept_by_streams(self) -> Iterator[KeptSchema]:
        """Yields the schemas of the streams that have read one of these paths, the latest last."""
        records = []
        with contextlib.suppress(OSError):
            records = list_records()
        for state in [os.fsencode(record.state) for record in records]:
            begun = read_begun(state)
            if begun is not None and self._sources_in(begun) and (kept := self._kept_in(state)) is not None:
                yield kept

    def _is_empty(self) -> bool:
        """Whether the paths exist and hold no byte, as after log rotation."""
        skipping = Skipping(followed_paths(self._paths, ()))
        try:
            paths = [os.fsencode(path) for path in self._paths]
            files = [one for path in paths for one in (walk_folder(path, skipping) if os.path.isdir(path) else [path])]
            return not any(map(os.path.getsize, files))
        except (OSError, InputError):
            return False
