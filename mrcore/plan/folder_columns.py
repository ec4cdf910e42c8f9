"""Infers Hive partition columns from ``name=value`` directories, and prunes files by conditions on them."""

from __future__ import annotations

import glob
import itertools
import math
import os
import re

import msgspec

from mrcore.base.shell import quote_option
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
from mrcore.storage.inputs.remote_files import read_at, sidecar_file_exists, size_of, split_host_path

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.discovery.paths import Paths

_DISABLE_HIVE_HINT = "--hive-partitioning off, in Python hive_partitioning=False"
_MANIFEST_BYTES = 64 << 20


def find_folder_columns(
    paths: Iterable[str | bytes], inputs: Sequence[Input], types: Mapping[str, str], file_columns: Iterable[Column] = ()
) -> tuple[Column, ...]:
    """Returns a partition column for each ``name=value`` level below an input directory or within a glob pattern.

    A column gets the type that mrcore wrote it with, or the type that the files declare. Otherwise its type is inferred
    as for CSV, unless that would lose digits. A text column is marked ``guessed`` unless the user declared it, so steps
    may coerce it to booleans or times like a CSV column. A column is marked ``optional`` if a column of the same name
    in the files takes precedence over it.

    Args:
        types: the types that the user declared, by column name.
        file_columns: the columns stored in Parquet or Arrow files.

    Raises:
        InputError: a file has different partition columns than the first file.
        UsageError: a declared type is ``binary``; directory names are text.
    """
    options = options_of(paths)
    encoded_paths = [os.fsencode(path) for path in paths]
    first_files: dict[bytes, bytes] = {}  # by directory
    for source in inputs:
        first_files.setdefault(source.path[: source.path.rfind(b"/") + 1], source.path)
    if options.hive_partitioning is False or not any(b"=" in folder for folder in first_files):
        return ()
    roots = (
        [b""] if options.hive_partitioning else [os.path.join(path, b"") for path in encoded_paths if _is_folder(path)]
    )
    definite_values = _columns_below(first_files.values(), roots)
    if (mismatch := _describe_mismatch(definite_values)) is not None:
        raise InputError(
            f"files have different partition columns: {mismatch}: read them separately, or add {_DISABLE_HIVE_HINT}"
        )
    values_by_file = _columns_below(first_files.values(), [*roots, *_roots_of_patterns(encoded_paths, options)])
    if (mismatch := _describe_mismatch(values_by_file)) is not None:
        options.note_once(
            f"name=value directories are not read as partition columns, because their names differ: {mismatch}"
        )
        values_by_file = definite_values
    names = tuple(next(iter(values_by_file.values())))
    for name in names:
        if types.get(name) == "binary":
            raise UsageError(f"partition column {name!r} cannot be binary: state its type as string")
    recorded_columns = _written_columns(first_files)
    required_names = {*next(iter(definite_values.values())), *types}
    typed_columns = [
        stored
        for stored in file_columns
        if stored.type in PLAIN_TYPES and stored.type != "binary" and not stored.is_empty
    ]
    recorded_columns = {
        stored.name: Column(stored.name, stored.type, arrow=stored.arrow) for stored in typed_columns
    } | recorded_columns
    columns = []
    for name in names:
        texts = list(dict.fromkeys([values[name] for values in values_by_file.values()]))
        if name in types:
            column = _infer_column(name, texts, {name: types[name]})
        elif name in recorded_columns and _all_parse_as(texts, recorded_columns[name].type):
            column = _with_markers(recorded_columns[name], texts)
        else:
            column = _as_text_if_lossy(_infer_column(name, texts, {}), texts, options)
        is_guessed = column.type == "string" and name not in types
        columns.append(
            msgspec.structs.replace(
                column, guessed=is_guessed, optional=name not in required_names, unseen=False, in_path=True
            )
        )
    return tuple(columns)


def may_have_folder_columns(paths: Iterable[str | bytes]) -> bool:
    """Whether the paths may have partition columns, so that listing them is worthwhile. They need not exist yet."""
    for path in map(os.fsencode, paths):
        if os.path.isdir(path) and any(b"=" in name for name in os.listdir(path)):
            return True
        if is_url(path) or split_host_path(path) or (b"=" in path and os.path.lexists(path)):
            return True
        if glob.has_magic(path) and next(find_matches(path), None) is not None:
            return True
    return False


def _is_folder(path: bytes) -> bool:
    return is_url(path) or os.path.isdir(path) or split_host_path(path) is not None


def _roots_of_patterns(paths: Sequence[bytes], options: Paths) -> list[bytes]:
    """Returns, for each glob pattern, the directory below which partition columns are recognized.

    This is the prefix before the first wildcard, without its trailing ``name=value`` directories. Several paths from a
    shell are treated as one expanded pattern.
    """
    patterns = [path for path in paths if glob.has_magic(path) and not os.path.lexists(path)]
    prefixes = [
        list(itertools.takewhile(lambda name: not glob.has_magic(name), pattern.split(b"/"))) for pattern in patterns
    ]
    if options.is_from_shell and len(paths) > 1:
        levels = zip(*[path.rstrip(b"/").split(b"/")[:-1] for path in paths], strict=False)
        prefixes.append([names[0] for names in itertools.takewhile(lambda names: len(set(names)) == 1, levels)])
    for names in prefixes:
        while names and b"=" in names[-1]:
            names.pop()
    return [b"".join([name + b"/" for name in names]) for names in prefixes]


def _columns_below(files: Iterable[bytes], roots: Sequence[bytes]) -> dict[bytes, dict[str, str | None]]:
    """Returns each file's partition values by column name, taken from below the outermost root that contains it."""
    root_set = set(roots)
    values_by_file = {}
    for file in files:
        names = file.split(b"/")[:-1]
        prefixes = itertools.accumulate(names, lambda path, name: path + name + b"/", initial=b"")
        root_depth = next((depth for depth, path in enumerate(prefixes) if path in root_set), len(names))
        values_by_file[file] = columns_in(names[root_depth:])
    return values_by_file


def _describe_mismatch(values_by_file: Mapping[bytes, Mapping[str, str | None]]) -> str | None:
    """Returns message text naming a file whose partition columns differ from the first file's, or None if all agree."""
    first, names = next(iter(values_by_file.items()))
    different_file = next((file for file, columns in values_by_file.items() if list(columns) != list(names)), None)
    return None if different_file is None else f"{shown(different_file)}, unlike {shown(first)}"


def _written_columns(folders: Iterable[bytes]) -> dict[str, Column]:
    """Returns the partition columns recorded in mrcore's output manifests above these directories.

    A column whose type differs between manifests becomes text.
    """
    outputs: dict[bytes, None] = {}
    for folder in folders:
        while b"=" in os.path.basename(folder := os.path.dirname(folder)):
            # In an object store, each candidate costs a request.
            if not is_url(folder) or b"=" not in os.path.basename(os.path.dirname(folder)):
                outputs[os.path.dirname(folder)] = None
    columns: dict[str, Column] = {}
    for path in [os.path.join(output, OUTPUT_MANIFEST) for output in outputs]:
        for column in _partition_columns(path) if sidecar_file_exists(path) else ():
            is_same = columns.get(column.name, column).type == column.type
            columns[column.name] = columns.get(column.name, column) if is_same else Column(column.name, "string")
    return columns


def _partition_columns(manifest: bytes) -> list[Column]:
    """Returns the partition columns listed in a manifest file, or ``[]`` if it is unreadable or lists none."""
    import json

    try:
        with open_input(manifest) as fd:
            entries = json.loads(read_at(fd, min(size_of(fd), _MANIFEST_BYTES), 0))["job"]["partition_by"]
        columns = [
            Column(str(entry["name"]), str(entry["type"]), arrow=str(entry.get("arrow", ""))) for entry in entries
        ]
    except StoreUnavailableError:
        raise
    except InputError, OSError, ValueError, KeyError, TypeError, AttributeError, RecursionError:
        return []  # written by another program, or by a release that did not record partition columns
    return [column for column in columns if column.type in PLAIN_TYPES and column.type != "binary"]


def _all_parse_as(texts: Iterable[str | None], kind: str) -> bool:
    """Whether all strings parse as values of type ``kind``."""
    try:
        for text in texts:
            value_of(text, kind)
    except ValueError:
        return False
    return True


def _infer_column(name: str, texts: Iterable[str | None], types: Mapping[str, str]) -> Column:
    """Returns the column that CSV schema inference derives from these values and the declared ``types``."""
    from mrcore.formats.csv.csv_header import encode_row
    from mrcore.formats.csv.csv_sample import Sample

    sample = Sample((name,), Csv(), types)
    sample.read(b"".join([encode_row([text]) for text in texts]), (name,), 0, is_whole=True)
    return sample.columns()[0]


def _with_markers(column: Column, texts: Iterable[str | None]) -> Column:
    """Marks a text column as numeric text if it holds numbers and missing-value markers, as in ``9, NA, 100``.

    Directory names preserve such markers. Any other column is returned unchanged.
    """
    if column.type != "string":
        return column
    inferred = _infer_column(column.name, texts, {})
    return inferred if inferred.output_type in NUMBERS else column


def _as_text_if_lossy(column: Column, texts: Iterable[str | None], options: Paths) -> Column:
    """Returns the column, changed to text if a numeric type would merge values or alter their digits.

    An example is the version 3.10 next to 3.9. The user is notified of the change.
    """
    from decimal import Decimal

    values = [text for text in texts if text is not None]
    if column.numbers == "float" and not column.markers:  # inference already chose text; recurse only to print the note
        _as_text_if_lossy(Column(column.name, "float"), values, options)
    if column.type not in NUMBERS or not values:
        return column
    numbers = {text: value_of(text, column.type) for text in values} if _all_parse_as(values, column.type) else {}
    decimal_places = {len(text.partition(".")[2]) for text in values}
    first_spelling: dict[float, str] = {}  # by number
    for text in values:
        number = numbers.get(text)
        # Trailing zeros are harmless if all values have equally many places, as prices do.
        is_padded = len(decimal_places) > 1 and re.fullmatch(r".*\.[0-9]+0", text) is not None
        is_code = re.fullmatch(r"[0-9]+[eE][0-9]+", text) is not None
        is_exact = number is not None and (not math.isfinite(number) or Decimal(text) == Decimal(repr(number)))
        exceeds_int64 = isinstance(number, int) and not -(1 << 63) <= number < 1 << 63
        if (
            number is None
            or is_padded
            or is_code
            or exceeds_int64
            or not is_exact
            or first_spelling.setdefault(number, text) != text
        ):
            options.note_once(
                f"partition column {column.name} is text, because as a number {text!r} would lose digits or equal "
                f"another value: for numbers, state its type: {quote_option('--type', f'{column.name}=float')}, "
                "or in a schema"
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
    """Returns the directories whose partition values may satisfy all conditions."""
    return {folder for folder in folders if _is_wanted(columns_in(folder.split(b"/")), columns, where)}


def _is_wanted(texts: Mapping[str, str | None], columns: Sequence[Column], where: Sequence[Expression]) -> bool:
    """Whether a directory with these partition values may hold a row that satisfies all conditions."""
    values: dict[str, Col | Lit] = {}
    for column in columns:
        try:
            value = literal_of(value_of(texts.get(column.name, ""), column.type))
        except ValueError:  # the task that reads the file reports the error
            return True
        values[column.name] = value or Col(UNKNOWN)
    for condition in where:
        bound_condition = substituted(condition, values)
        if may_fail(bound_condition):  # keep the directory, so that pruning does not hide the error
            return True
        if not may_be_true(bound_condition, {}):
            return False
    return True


def folder_texts(inputs: Iterable[Input], name: str) -> list[str]:
    """Returns the distinct non-null values of partition column ``name`` in the paths of the inputs."""
    folders = dict.fromkeys([source.path.rpartition(b"/")[0] for source in inputs])
    texts = dict.fromkeys([columns_in(folder.split(b"/")).get(name) for folder in folders])
    return [text for text in texts if text is not None]
