"""Finds the columns that the folders of files stand for, and files that a condition on these columns leaves out."""

from __future__ import annotations

import glob
import itertools
import math
import os
import re

import msgspec

from mrcore.base.urls import is_url
from mrcore.engine.expr.expressions import Col, Lit, literal_of
from mrcore.engine.scan.pruning import UNKNOWN, may_be_true, may_fail, substituted
from mrcore.errors import InputError, StoreUnavailableError, UsageError, shown
from mrcore.formats.discovery.folders import columns_in, value_of
from mrcore.formats.discovery.inputs import OUTPUT_MANIFEST
from mrcore.formats.discovery.paths import options_of
from mrcore.formats.discovery.patterns import find_matches
from mrcore.formats.row_form import NUMBERS, PLAIN_TYPES, POSITION_PATH, Column, Csv
from mrcore.storage.inputs.mapped import open_input
from mrcore.storage.inputs.remote_files import host_and_place, is_beside_output, read_at, size_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.discovery.paths import Paths

_OFF = "--hive-partitioning off, in Python hive_partitioning=False"
_MANIFEST_BYTES = 64 << 20


def find_folder_columns(
    paths: Iterable[str | bytes], inputs: Sequence[Input], types: Mapping[str, str], inside: Iterable[Column] = ()
) -> tuple[Column, ...]:
    """Returns a column for each folder ``name=value`` below a folder that the user names, or in a pattern.

    A column has the type with which mrcore wrote it, or that the files state for it; else one by the rules of CSV,
    unless that loses digits. Text is ``guessed`` unless the user states that type, so steps take it for truth values or
    times where they would take such a column of CSV. A column is ``optional`` if it gives way to one of the same name
    in the files.

    Args:
        types: by column, those that the user states.
        inside: the columns of Parquet or Arrow files.

    Raises:
        InputError: a file is in other such folders than the first one.
        UsageError: a type is ``binary``, because names of folders are text.
    """
    options = options_of(paths)
    given = [os.fsencode(path) for path in paths]
    folders: dict[bytes, bytes] = {}  # each with its first file
    for source in inputs:
        folders.setdefault(source.path[: source.path.rfind(b"/") + 1], source.path)
    if options.hive_partitioning is False or not any(b"=" in folder for folder in folders):
        return ()
    roots = [b""] if options.hive_partitioning else [os.path.join(path, b"") for path in given if _is_folder(path)]
    sure = _columns_below(folders.values(), roots)
    if (odd := _odd_one(sure)) is not None:
        raise InputError(f"files have different partition columns: {odd}: read them separately, or add {_OFF}")
    found = _columns_below(folders.values(), [*roots, *_roots_of_patterns(given, options)])
    if (odd := _odd_one(found)) is not None:
        options.tell(f"name=value directories are not read as partition columns, because their names differ: {odd}")
        found = sure
    names = tuple(next(iter(found.values())))
    for name in names:
        if types.get(name) == "binary":
            raise UsageError(f"partition column {name!r} cannot be binary: state its type as string")
    written = _written_columns(folders)
    firm = {*next(iter(sure.values())), *types}
    typed = [one for one in inside if one.type in PLAIN_TYPES and one.type != "binary" and not one.is_empty]
    written = {one.name: Column(one.name, one.type, arrow=one.arrow) for one in typed} | written
    columns = []
    for name in names:
        texts = list(dict.fromkeys([values[name] for values in found.values()]))
        if name in types:
            column = _inferred(name, texts, {name: types[name]})
        elif name in written and _fit(texts, written[name].type):
            column = _with_markers(written[name], texts)
        else:
            column = _lossless(_inferred(name, texts, {}), texts, options)
        is_guessed = column.type == "string" and name not in types
        columns.append(
            msgspec.structs.replace(column, guessed=is_guessed, optional=name not in firm, unseen=False, in_path=True)
        )
    return tuple(columns)


def may_have_folder_columns(paths: Iterable[str | bytes]) -> bool:
    """Whether it is worth a listing to look for such columns. The paths need not exist yet."""
    for path in map(os.fsencode, paths):
        if os.path.isdir(path) and any(b"=" in name for name in os.listdir(path)):
            return True
        if is_url(path) or host_and_place(path) or (b"=" in path and os.path.lexists(path)):
            return True
        if glob.has_magic(path) and next(find_matches(path), None) is not None:
            return True
    return False


def _is_folder(path: bytes) -> bool:
    return is_url(path) or os.path.isdir(path) or host_and_place(path) is not None


def _roots_of_patterns(given: Sequence[bytes], options: Paths) -> list[bytes]:
    """Returns where the columns of patterns begin: at the first wildcard, or at the folders name=value before it."""
    patterns = [path for path in given if glob.has_magic(path) and not os.path.lexists(path)]
    heads = [list(itertools.takewhile(lambda name: not glob.has_magic(name), one.split(b"/"))) for one in patterns]
    if options.is_from_shell and len(given) > 1:
        levels = zip(*[path.rstrip(b"/").split(b"/")[:-1] for path in given], strict=False)
        heads.append([names[0] for names in itertools.takewhile(lambda names: len(set(names)) == 1, levels)])
    for names in heads:
        while names and b"=" in names[-1]:
            names.pop()
    return [b"".join([name + b"/" for name in names]) for names in heads]


def _columns_below(files: Iterable[bytes], roots: Sequence[bytes]) -> dict[bytes, dict[str, str | None]]:
    """Returns for each file the columns below the outermost root that it is in."""
    known = set(roots)
    found = {}
    for file in files:
        names = file.split(b"/")[:-1]
        inside = itertools.accumulate(names, lambda path, name: path + name + b"/", initial=b"")
        found[file] = columns_in(names[next((at for at, path in enumerate(inside) if path in known), len(names)) :])
    return found


def _odd_one(found: Mapping[bytes, Mapping[str, str | None]]) -> str | None:
    """Returns, for a message, a file in folders of other columns than the first one."""
    first, names = next(iter(found.items()))
    odd = next((file for file, columns in found.items() if list(columns) != list(names)), None)
    return None if odd is None else f"{shown(odd)}, unlike {shown(first)}"


def _written_columns(folders: Iterable[bytes]) -> dict[str, Column]:
    """Returns the columns that the manifests of mrcore above these folders name. Those that differ in type are text."""
    outputs: dict[bytes, None] = {}
    for folder in folders:
        while b"=" in os.path.basename(folder := os.path.dirname(folder)):
            if not is_url(folder) or b"=" not in os.path.basename(os.path.dirname(folder)):  # each costs a request
                outputs[os.path.dirname(folder)] = None
    found: dict[str, Column] = {}
    for path in [os.path.join(output, OUTPUT_MANIFEST) for output in outputs]:
        for column in _partition_columns(path) if is_beside_output(path) else ():
            is_same = found.get(column.name, column).type == column.type
            found[column.name] = found.get(column.name, column) if is_same else Column(column.name, "string")
    return found


def _partition_columns(manifest: bytes) -> list[Column]:
    import json

    try:
        with open_input(manifest) as fd:
            listed = json.loads(read_at(fd, min(size_of(fd), _MANIFEST_BYTES), 0))["job"]["partition_by"]
        columns = [Column(str(one["name"]), str(one["type"]), arrow=str(one.get("arrow", ""))) for one in listed]
    except StoreUnavailableError:
        raise
    except (InputError, OSError, ValueError, KeyError, TypeError, AttributeError, RecursionError):
        return []  # another program's, or that of a release that did not record them
    return [column for column in columns if column.type in PLAIN_TYPES and column.type != "binary"]


def _fit(texts: Iterable[str | None], kind: str) -> bool:
    try:
        for text in texts:
            value_of(text, kind)
    except ValueError:
        return False
    return True


def _inferred(name: str, texts: Iterable[str | None], types: Mapping[str, str]) -> Column:
    from mrcore.formats.csv.csv_header import encode_row
    from mrcore.formats.csv.csv_sample import Sample

    found = Sample((name,), Csv(), types)
    found.read(b"".join([encode_row([text]) for text in texts]), (name,), 0, is_whole=True)
    return found.columns()[0]


def _with_markers(column: Column, texts: Iterable[str | None]) -> Column:
    """Returns a written column as numbers in text if it has ``9, NA, 100``, whose markers the folders have kept."""
    if column.type != "string":
        return column
    inferred = _inferred(column.name, texts, {})
    return inferred if inferred.output_type in NUMBERS else column


def _lossless(column: Column, texts: Iterable[str | None], options: Paths) -> Column:
    """Returns a column as text if numbers would merge its values or change their digits, as 3.10 beside 3.9."""
    from decimal import Decimal

    values = [text for text in texts if text is not None]
    if column.numbers == "float" and not column.markers:  # the sample has made it text, and the user is told here
        _lossless(Column(column.name, "float"), values, options)
    if column.type not in NUMBERS or not values:
        return column
    numbers = {text: value_of(text, column.type) for text in values} if _fit(values, column.type) else {}
    places = {len(text.partition(".")[2]) for text in values}
    first: dict[float, str] = {}  # spelling of each number
    for text in values:
        number = numbers.get(text)
        is_padded = len(places) > 1 and re.fullmatch(r".*\.[0-9]+0", text) is not None  # unlike prices
        is_code = re.fullmatch(r"[0-9]+[eE][0-9]+", text) is not None
        is_exact = number is not None and (not math.isfinite(number) or Decimal(text) == Decimal(repr(number)))
        is_long = isinstance(number, int) and not -(1 << 63) <= number < 1 << 63
        if number is None or is_padded or is_code or is_long or not is_exact or first.setdefault(number, text) != text:
            options.tell(
                f"partition column {column.name} is text, because as a number {text!r} would lose digits or equal "
                f"another value: for numbers, state its type: --type {column.name}=float, or in a schema"
            )
            return Column(column.name, "string")
    return column


def wanted_inputs(inputs: list[Input], columns: Iterable[Column], where: Sequence[Expression]) -> list[Input]:
    """Returns the inputs that may have a row for which all conditions are true."""
    by_folder = [column for column in columns if column.in_path and column.path != POSITION_PATH]
    if not by_folder or not where:
        return inputs
    wanted = wanted_folders({source.path.rpartition(b"/")[0] for source in inputs}, by_folder, where)
    return [source for source in inputs if source.path.rpartition(b"/")[0] in wanted]


def wanted_folders(folders: Iterable[bytes], columns: Sequence[Column], where: Sequence[Expression]) -> set[bytes]:
    """Returns the folders whose values of some partition columns may make all conditions true."""
    return {folder for folder in folders if _is_wanted(columns_in(folder.split(b"/")), columns, where)}


def _is_wanted(texts: Mapping[str, str | None], columns: Sequence[Column], where: Sequence[Expression]) -> bool:
    values: dict[str, Col | Lit] = {}
    for column in columns:
        try:
            value = literal_of(value_of(texts.get(column.name, ""), column.type))
        except ValueError:  # the task that reads it says so
            return True
        values[column.name] = value or Col(UNKNOWN)
    for condition in where:
        computed = substituted(condition, values)
        if may_fail(computed):  # as before
            return True
        if not may_be_true(computed, {}):
            return False
    return True


def folder_texts(inputs: Iterable[Input], name: str) -> list[str]:
    """Returns the different texts that the folders of some files have for a column, without null."""
    folders = dict.fromkeys([source.path.rpartition(b"/")[0] for source in inputs])
    texts = dict.fromkeys([columns_in(folder.split(b"/")).get(name) for folder in folders])
    return [text for text in texts if text is not None]
