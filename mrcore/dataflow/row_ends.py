"""The ends of datasets that write rows: as CSV, JSON lines, Parquet and Arrow."""

from __future__ import annotations

from typing import Any, Literal, TypeVar, overload

from mrcore.dataflow.arguments import Path
from mrcore.dataflow.ends import Ends, Writing
from mrcore.dataflow.executors import Executor
from mrcore.dataflow.sink import Sink

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from typing_extensions import Unpack

    from mrcore.dataflow.ends import WrittenCells, WrittenRows
    from mrcore.dataflow.results import Result
    from mrcore.dataflow.streams import StreamOptions
    from mrcore.streaming.runner.run import StreamResult

    Names = str | Sequence[str]

T_co = TypeVar("T_co", covariant=True)


class RowEnds(Ends[T_co]):
    """A part of :class:`mrcore.Dataset`."""

    __slots__ = ()

    @overload
    def write_csv(
        self, path: Path, *, reducers: int | None = None, split: int | str | None = None, single: bool = False,
        partition_by: Names = (), overwrite: bool = False, resume: bool = False, executor: Executor | None = None,
        run: Literal[True] = True, compression: str = "auto", escape_formulas: bool = False,
    ) -> Result[T_co]: ...  # fmt: skip
    @overload
    def write_csv(
        self, path: Path, *, run: Literal[False], partition_by: Names = (), **how: Unpack[WrittenCells]
    ) -> Sink: ...
    @overload
    def write_csv(
        self, path: Path, *, state: Path, executor: Executor | None = None,
        compression: str = "auto", escape_formulas: bool = False, **stream: Unpack[StreamOptions],
    ) -> StreamResult: ...  # fmt: skip
    def write_csv(
        self, path: Path, *, reducers: int | None = None, split: int | str | None = None, single: bool = False,
        partition_by: Names = (), overwrite: bool = False, resume: bool = False, executor: Executor | None = None,
        run: bool = True, compression: str = "auto", escape_formulas: bool = False, **stream: Any,
    ) -> Result[T_co] | Sink | StreamResult:  # fmt: skip
        """Writes rows as CSV. Each file begins with a line of the columns' names.

        A null is a field without bytes, and the empty string is ``""``. A float is the shortest text that reads back.
        Values are written exactly, so a spreadsheet runs text such as ``=1+1`` unless you pass ``escape_formulas``.
        Other arguments, result and errors are those of :meth:`write_tsv`.

        Args:
            partition_by: a column, or several, whose values become folders: ``country=DE/part-00000.csv``. The files do
                not have these columns, but whoever reads the whole folder gets them back.
            stream: ``state=DIR`` and more, for rows that come out of files with ``follow=True``; see
                :class:`mrcore.dataflow.streams.StreamOptions`. The call then runs until it is interrupted.

        Raises:
            UsageError: the elements are no rows whose columns are known.
        """
        how = Writing(reducers, single, overwrite, resume, compression, escape_formulas, partition_by)
        return self._write(self._sink("write_csv", "csv", path, how), executor, split, stream, run=run)

    @overload
    def write_parquet(
        self, path: Path, *, reducers: int | None = None, split: int | str | None = None, single: bool = False,
        partition_by: Names = (), overwrite: bool = False, resume: bool = False, executor: Executor | None = None,
        run: Literal[True] = True, plain_types: bool = False,
    ) -> Result[T_co]: ...  # fmt: skip
    @overload
    def write_parquet(
        self, path: Path, *, run: Literal[False], reducers: int | None = None, single: bool = False,
        partition_by: Names = (), overwrite: bool = False, resume: bool = False, plain_types: bool = False,
        **stream: Unpack[StreamOptions],
    ) -> Sink: ...  # fmt: skip
    @overload
    def write_parquet(
        self, path: Path, *, state: Path, executor: Executor | None = None,
        plain_types: bool = False, **stream: Unpack[StreamOptions],
    ) -> StreamResult: ...  # fmt: skip
    def write_parquet(
        self, path: Path, *, reducers: int | None = None, split: int | str | None = None, single: bool = False,
        partition_by: Names = (), overwrite: bool = False, resume: bool = False, executor: Executor | None = None,
        run: bool = True, plain_types: bool = False, **stream: Any,
    ) -> Result[T_co] | Sink | StreamResult:  # fmt: skip
        """Writes rows as Parquet: a directory of part files, or one file. It needs the extra ``arrow``.

        Columns keep the types that they have in Parquet or Arrow input, and JSON objects and arrays of one shape become
        structs and lists. Other arguments, result and errors are those of :meth:`write_csv`.

        Args:
            plain_types: write int64, double, timestamps without a zone and JSON text instead.

        Raises:
            UsageError: the elements are no rows whose columns are known, or pyarrow is missing.
        """
        how = Writing(reducers, single, overwrite, resume, partition_by=partition_by, plain_types=plain_types)
        return self._write(self._sink("write_parquet", "parquet", path, how), executor, split, stream, run=run)

    @overload
    def write_ipc(
        self, path: Path, *, reducers: int | None = None, split: int | str | None = None, single: bool = False,
        partition_by: Names = (), overwrite: bool = False, resume: bool = False, executor: Executor | None = None,
        run: Literal[True] = True, plain_types: bool = False,
    ) -> Result[T_co]: ...  # fmt: skip
    @overload
    def write_ipc(
        self, path: Path, *, run: Literal[False], reducers: int | None = None, single: bool = False,
        partition_by: Names = (), overwrite: bool = False, resume: bool = False, plain_types: bool = False,
        **stream: Unpack[StreamOptions],
    ) -> Sink: ...  # fmt: skip
    @overload
    def write_ipc(
        self, path: Path, *, state: Path, executor: Executor | None = None,
        plain_types: bool = False, **stream: Unpack[StreamOptions],
    ) -> StreamResult: ...  # fmt: skip
    def write_ipc(
        self, path: Path, *, reducers: int | None = None, split: int | str | None = None, single: bool = False,
        partition_by: Names = (), overwrite: bool = False, resume: bool = False, executor: Executor | None = None,
        run: bool = True, plain_types: bool = False, **stream: Any,
    ) -> Result[T_co] | Sink | StreamResult:  # fmt: skip
        """Writes rows as files of Apache Arrow (Feather), which other programs can map into memory.

        Arguments, result and errors are those of :meth:`write_parquet`.
        """
        how = Writing(reducers, single, overwrite, resume, partition_by=partition_by, plain_types=plain_types)
        return self._write(self._sink("write_ipc", "arrow", path, how), executor, split, stream, run=run)

    @overload
    def write_jsonl(
        self, path: Path, *, reducers: int | None = None, split: int | str | None = None, single: bool = False,
        partition_by: Names = (), overwrite: bool = False, resume: bool = False, executor: Executor | None = None,
        run: Literal[True] = True, compression: str = "auto",
    ) -> Result[T_co]: ...  # fmt: skip
    @overload
    def write_jsonl(
        self, path: Path, *, run: Literal[False], partition_by: Names = (), **how: Unpack[WrittenRows]
    ) -> Sink: ...
    @overload
    def write_jsonl(
        self, path: Path, *, state: Path, executor: Executor | None = None,
        compression: str = "auto", **stream: Unpack[StreamOptions],
    ) -> StreamResult: ...  # fmt: skip
    def write_jsonl(
        self, path: Path, *, reducers: int | None = None, split: int | str | None = None, single: bool = False,
        partition_by: Names = (), overwrite: bool = False, resume: bool = False, executor: Executor | None = None,
        run: bool = True, compression: str = "auto", **stream: Any,
    ) -> Result[T_co] | Sink | StreamResult:  # fmt: skip
        """Writes each element as a line of JSON: a row as an object, a pair as an array.

        NaN and infinities, which JSON has not, are null. Bytes are written in base64 where the columns of the rows are
        known, and else as text in UTF-8. Arguments, result and errors are those of :meth:`write_csv`.

        Raises:
            UserCodeError: JSON cannot express an element.
        """
        how = Writing(reducers, single, overwrite, resume, compression, partition_by=partition_by)
        return self._write(self._sink("write_jsonl", "jsonl", path, how), executor, split, stream, run=run)
