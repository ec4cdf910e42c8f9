"""Makes one part file of several that have the same columns, with their rows in the same order.

Text is copied as it is, without a look at its rows. Parquet and Arrow are read and written anew, by pyarrow alone: this
runs in a thread beside a stream, and must not hold up Python code there.
"""

from __future__ import annotations

from mrcore.errors import InputError, shown
from mrcore.formats.arrow_library import import_pyarrow
from mrcore.formats.csv_header import head_of
from mrcore.formats.registry import COLUMNAR
from mrcore.storage.mapped import open_input
from mrcore.storage.partfile import PartWriter, pieces_of_part

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from mrcore.formats.row_form import TableForm


class _Unwanted(Exception):
    """Ends the writing of a file."""


def merge_parts(
    parts: Sequence[bytes], path: bytes, head: bytes, table: TableForm | None, is_over: Callable[[], bool]
) -> bool:
    """Writes a file, which is durable when this returns. Returns whether it is complete.

    Args:
        parts: paths of the files.
        head: the text with which each file of text begins, unless ``table`` says it.
        table: the form of files that are not the text of the rows itself.
        is_over: whether the file is not wanted any more; it is asked again and again.

    Raises:
        InputError: one of them cannot be read, or is damaged.
        DiskFullError: no space is left.
    """
    pieces = _pieces_of_text(parts, head, table)
    if table is not None and table.form in COLUMNAR:
        pieces = _pieces_of_tables(parts, table)
    try:
        with PartWriter(path) as made:
            for piece in pieces:
                if is_over():
                    raise _Unwanted
                made.write(piece)
    except _Unwanted:  # so the file was removed, and nobody had to wait for a sync
        return False
    return True


def _pieces_of_text(parts: Sequence[bytes], head: bytes, table: TableForm | None) -> Iterator[bytes]:
    head = head if table is None else head_of(table.form, table.columns)
    yield head
    for part in parts:
        yield from pieces_of_part(part, len(head))


def _pieces_of_tables(parts: Sequence[bytes], table: TableForm) -> Iterator[bytes]:
    arrow, written = import_pyarrow(), list[bytes]()
    writer = COLUMNAR[table.form].create(written.append, table.columns)
    try:
        for part in parts:
            with open_input(part) as fd:
                try:
                    for batch in COLUMNAR[table.form].open(fd, part).all_batches():
                        writer.add_batch(batch)
                        yield b"".join(written)
                        written.clear()
                except (arrow.ArrowException, OSError) as error:
                    reason = str(error).partition("\n")[0]
                    raise InputError(f"a part of a stream is damaged: {shown(part)}: {reason}") from error
        writer.close()
        yield b"".join(written)
    except BaseException:
        writer.abandon()
        raise
