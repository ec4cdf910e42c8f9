"""Leaves the keys of a native stage, with their counts or files, as rows in a column file."""

from __future__ import annotations

from mrcore.engine.rows.column_part import ColumnPart
from mrcore.engine.spec import IndexKeys, PartWrite, TaskResult
from mrcore.errors import BadRecordError
from mrcore.kernels.key_rows import read_rows
from mrcore.storage.documents import read_documents, unescape

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.shuffle.bucket_sorting import BucketSorting
    from mrcore.engine.shuffle.merging import Merging
    from mrcore.engine.spec import TaskSpec
    from mrcore.formats.row_form import Column
    from mrcore.kernels.merge import Merge

SHOWN_BYTES = 60


def not_utf8(column: str, value: bytes) -> BadRecordError:
    """Returns the error for bytes that a column of text cannot hold."""
    remedy = "give read_text() the encoding of the files, or encoding='utf-8' and errors='replace'"
    if column == "file":
        remedy = "rename it"
    shown = f"{value[:SHOWN_BYTES]!r}{'...' * (len(value) > SHOWN_BYTES)}"
    return BadRecordError(f"a {column} is not UTF-8, which columns need: {shown}: {remedy}")


def run_rows(
    spec: TaskSpec, env: TaskEnv, chunks: Iterable[bytes | memoryview], merging: Merging, merge: Merge | BucketSorting
) -> TaskResult:  # fmt: skip
    """Finishes a reduce task whose output is ``chunks``. Those of an index have the numbers of its files."""
    target, operator = spec.target, spec.operator
    assert isinstance(target, PartWrite) and target.columns is not None
    files = None
    if isinstance(operator, IndexKeys):
        files = [_checked(unescape(name)) for name in read_documents(env.file(operator.documents))]
    with ColumnPart(
        env.output, target.columns, sync=spec.sync, disk=env.disk, measures_text=target.measures_text
    ) as part:
        write_rows(part, chunks, target.columns, files, env.progress)
    return TaskResult(
        spec.task, env.output, merging.bytes_in, part.size, merge.records_in, part.rows, part.check,
        passes=merging.passes, merged_bytes=merging.merged_bytes, memory=merging.memory_peak,
        payload=part.text_bytes or part.raw_bytes, raw_bytes=part.raw_bytes,
    )  # fmt: skip


def write_rows(
    part: ColumnPart, chunks: Iterable[bytes | memoryview], columns: tuple[Column, ...],
    files: list[bytes] | None = None, progress: Callable[[int], None] = lambda count: None,
) -> None:  # fmt: skip
    """Writes the rows of lines that come in chunks of any length, and finishes the file.

    Raises:
        BadRecordError: a key is not UTF-8.
    """
    held: list[bytes] = []  # the beginning of a line
    for chunk in chunks:
        held.append(bytes(chunk))
        if (end := held[-1].rfind(b"\n")) >= 0:
            text, held = b"".join(held), [held[-1][end + 1 :]]
            try:
                for batch in read_rows(text, columns[-1].type == "int", files):
                    part.add(batch)
            except UnicodeError as error:
                raise not_utf8(columns[0].name, error.args[0]) from None
        progress(0)
    part.finish()


def _checked(name: bytes) -> bytes:
    try:
        name.decode()
    except UnicodeDecodeError:
        raise not_utf8("file", name) from None
    return name
