"""Parses the output lines of a Python job back into objects. The writer is :mod:`mrcore.kernels.python.output`."""

from __future__ import annotations

import base64
import importlib
import os
import pickle
import re
from typing import Any

from mrcore.errors import CorruptionError, InputError, MrcoreError, SerializationError, shown
from mrcore.storage.filesystem.files import reading
from mrcore.storage.filesystem.ownership import others_may_write, why_not_own

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

# The text shows whether a value is an int or a float. Before version 3, each of these types held both.
NUMBERS = frozenset({"int", "float", "number"})
LITERALS = frozenset({"literal", "repr"})  # "repr" also allows calls such as datetime.date(2026, 1, 31)
CALLS = frozenset({"date", "datetime", "time", "decimal", "repr"})  # types of the first column, from version 7 on
LINES = frozenset({"str line", "bytes line"})  # types of a single column, whose text has no escapes

_ESCAPED = re.compile(rb"\\(.)", re.DOTALL)
PICKLE_MARK = rb"\!"
_UNESCAPED_BYTES = {b"t": b"\t", b"n": b"\n"}


def read_typed(path: bytes, types: tuple[str | None, ...], copy: bytes = b"") -> Iterator[Any]:
    """Yields the elements of a part file: ``(key, value)`` pairs, or the values if there is only one column.

    Args:
        types: the types of the columns, as the manifest lists them.
        copy: the path of a decompressed copy, if the file at ``path`` is compressed.

    Raises:
        CorruptionError: a line is not valid job output for these types.
        SerializationError: a pickled object cannot be loaded in this process.
        InputError: the file cannot be read, or it contains a pickle and is owned or writable by another user.
    """
    offset = 0
    with reading(path), open(path, "rb") as original, open(copy, "rb") if copy else original as file:
        distrust_reason = _why_not_trusted(path, original.fileno())
        for line in file:
            if distrust_reason and any(text.startswith(PICKLE_MARK) for text in line.split(b"\t")):
                raise InputError(
                    f"refusing to load a pickle, which runs code when it is read: {shown(path)}, byte {offset}: "
                    f"{distrust_reason}"
                )
            try:
                yield parse_line(line, types)
            except SerializationError as error:
                raise SerializationError(f"{error}: {shown(path)}, byte {offset}") from error
            except (ValueError, SyntaxError, KeyError) as error:
                raise CorruptionError(
                    f"not a line of a job's output: {shown(path)}, byte {offset}: {error}: check its manifest"
                ) from error
            offset += len(line)


def _why_not_trusted(path: bytes, fd: int) -> str:
    """Returns why pickles in this file are unsafe to load, with a remedy, or empty if the file is trusted."""
    status = os.fstat(fd)
    if reason := why_not_own(status, os.path.dirname(path) or b"."):
        return f"the file is not yours, {reason}: read a copy of it, if you trust it"
    return "others may write the file: chmod go-w it first, if you trust it" if others_may_write(status, fd) else ""


def parse_line(line: bytes, types: tuple[str | None, ...], load: Callable[[bytes], Any] | None = None) -> Any:
    """Parses one output line, with or without its LF, into a single value or a tuple of values.

    Args:
        load: a function to call instead of unpickling.

    Raises:
        ValueError, SyntaxError, KeyError: the line is not valid for these types.
        SerializationError: a pickled object cannot be loaded in this process.
    """
    line = line.removesuffix(b"\n")
    if len(types) == 1 and types[0] in LINES:
        return line if types[0] == "bytes line" else line.decode()
    columns = line.split(b"\t")
    if len(columns) != len(types):
        raise ValueError(f"expected {len(types)} columns, got {len(columns)}")
    values = tuple(_parse(text, kind, load or _load) for text, kind in zip(columns, types, strict=True))
    return values[0] if len(values) == 1 else values


def _parse(text: bytes, kind: str | None, load: Callable[[bytes], Any]) -> Any:
    """Parses one field as type ``kind``, unless a prefix marks it as a pickle or as a Python literal."""
    if text.startswith(PICKLE_MARK):
        return load(base64.b64decode(text[2:], validate=True))
    if text.startswith(rb"\:"):
        return _literal(_unescape(text[2:]))
    if kind in NUMBERS:  # only an int is written as digits alone
        return int(text) if text.removeprefix(b"-").isdigit() else float(text)
    plain = _unescape(text)
    if kind == "bytes":
        return plain
    if kind in CALLS and kind != "repr":
        from mrcore.formats.typed_calls import parse_plain

        return parse_plain(kind, plain.decode())
    return plain.decode() if kind == "str" else _literal(plain)


def _literal(text: bytes) -> Any:
    """Evaluates a Python literal, which may contain datetime and Decimal constructor calls."""
    import ast

    if b"datetime." in text or b"Decimal(" in text:
        from mrcore.formats.typed_calls import parse_repr

        return parse_repr(text.decode())
    return ast.literal_eval(text.decode())


def _load(data: bytes) -> Any:
    """Unpickles an object.

    Raises ValueError for a corrupt pickle, and SerializationError if the object fails to load.
    """
    try:
        return pickle.loads(data)
    except (EOFError, pickle.UnpicklingError) as error:
        raise ValueError(f"cannot unpickle: {error}") from error
    except MrcoreError:
        raise
    except Exception as error:  # unpickling runs code of the object's class, which may raise anything
        cause = f"{type(error).__name__}: {shown(str(error))}"
        raise SerializationError(f"cannot load an object: {cause}") from error


def find_named(module: str, name: str) -> Any:
    """Imports a user's class or function by name. The pickles in output files call this function.

    Raises:
        SerializationError: the module or the name does not exist in this process.
    """
    try:
        target: Any = importlib.import_module(module)
        for part in name.split("."):
            target = getattr(target, part)
    except (ImportError, AttributeError) as error:
        raise SerializationError(
            f"cannot load an object: there is no {name} in module {module}: import the job's file first"
        ) from error
    return target


def _unescape(text: bytes) -> bytes:
    if b"\\" not in text:
        return text
    return _ESCAPED.sub(lambda match: _UNESCAPED_BYTES.get(match[1], match[1]), text)
