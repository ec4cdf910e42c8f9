"""Writes the keys of a native stage, with their counts or files, as rows of a column file."""

from __future__ import annotations

from mrcore.errors import BadRecordError
from mrcore.kernels.text.key_rows import read_rows
from mrcore.storage.outputs.documents import read_documents, unescape

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from mrcore.engine.parts import Part

SHOWN_BYTES = 60  # the maximum bytes of a value quoted in an error message


def not_utf8(column: str, value: bytes) -> BadRecordError:
    """Returns the error for a value that a string column cannot hold because it is not UTF-8."""
    remedy = "give read_text() the encoding of the files, or encoding='utf-8' and errors='replace'"
    if column == "file":
        remedy = "rename it"
    excerpt = f"{value[:SHOWN_BYTES]!r}{'...' if len(value) > SHOWN_BYTES else ''}"
    return BadRecordError(f"a {column} is not UTF-8, which a string column requires: {excerpt}: {remedy}")


def file_names(path: bytes) -> list[bytes]:
    """Returns the names in an index's list of documents.

    Raises:
        BadRecordError: a name is not UTF-8.
    """
    return [_checked(unescape(name)) for name in read_documents(path)]


def write_rows(
    part: Part,
    chunks: Iterable[bytes | memoryview],
    files: list[bytes] | None = None,
    progress: Callable[[int], None] = lambda count: None,
) -> None:
    """Parses lines of keys, which may be split across chunks, and writes them to the part as rows.

    Args:
        files: for the lines of an index, the file names to which their file numbers refer.

    Raises:
        BadRecordError: a key is not UTF-8.
    """
    columns = part.target.columns
    assert columns is not None
    pending: list[bytes] = []  # the chunks of an incomplete line
    for chunk in chunks:
        pending.append(bytes(chunk))
        if (end := pending[-1].rfind(b"\n")) >= 0:
            text = b"".join(pending)
            pending = [pending[-1][end + 1 :]]
            try:
                for batch in read_rows(text, columns[-1].type == "int", files, columns[0].type == "binary"):
                    part.add(batch)
            except UnicodeError as error:
                raise not_utf8(columns[0].name, error.args[0]) from None
        progress(0)


def _checked(name: bytes) -> bytes:
    """Returns a file name after checking that it is UTF-8."""
    try:
        name.decode()
    except UnicodeDecodeError:
        raise not_utf8("file", name) from None
    return name
