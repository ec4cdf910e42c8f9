"""Translates reader arguments of Polars, and suggests replacements for those of pandas and Spark.

Readers import this module only for a call that declares types or has an unknown keyword.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Mapping, Sequence
from typing import Any

from mrcore.base.notes import rewritten_notes
from mrcore.dataflow.arguments import explains_calls, types_of, whole_number
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.dataflow.dataset import Dataset

# The size of the sample in which try_parse_dates detects dates: the number of files, and the bytes per file.
DATE_FILES = 8
DATE_BYTES = 1 << 20
_DATE = r"(?:\d{4}[-/.]\d\d?[-/.]\d\d?|\d\d?[-/.]\d\d?[-/.]\d{4})"
_TIMESTAMP = rf"{_DATE}(?:[T ]\d\d?:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)?)?"

_OTHER_TYPES = {
    "int": r"(?i)u?int(8|16|32|64)|integer|long|bigint", "float": r"(?i)float(32|64)|double", "bool": r"(?i)boolean",
    "string": r"String|Utf8|Categorical.*|large_string|category|object", "date": r"Date|date32\[day\]",
    "binary": "Binary", "timestamp": r"datetime|datetime64.*",
}  # fmt: skip
_RENAMED = {
    "separator": "delimiter", "has_header": "header", "quote_char": "quote", "comment_prefix": "comment",
    "skip_rows": "skip_lines", "null_values": "nulls", "schema_overrides": "types", "dtypes": "types",
}  # fmt: skip
_POST_READ_OPTIONS = ("columns", "n_rows", "row_index_name", "row_index_offset")
_POLARS_CSV_OPTIONS = ("new_columns", "try_parse_dates", "infer_schema", "decimal_comma")
_HINTS = ("low_memory", "rechunk", "cache", "parallel", "use_statistics", "memory_map", "batch_size", "n_threads")
"""Arguments that only tune the performance of Polars. They are ignored."""

_SKIP = "pass executor=mr.Local(skip_bad='1%') to the action or the sink, which skips malformed rows"
_CAST = "the column types come from the files: cast afterwards, as in .with_columns(mr.col('a').cast(float))"
_REMEDIES = {
    **dict.fromkeys(("ignore_errors", "on_bad_lines", "mode", "error_bad_lines", "skip_bad"), _SKIP),
    **dict.fromkeys(
        ("chunksize", "iterator", "blocksize", "engine", "use_pyarrow", "use_threads", "dtype_backend"),
        "remove it, because a dataset is lazy, and jobs read it in batches",
    ),
    **dict.fromkeys(("storage_options", "credential_provider", "filesystem"), "call mr.configure_store() first"),
    **dict.fromkeys(("filepath_or_buffer", "path", "path_or_buf"), "pass the path as the first argument"),
    "usecols": "call .select('a', 'b') on the result",
    "nrows": "call .head(n) on the result",
    "filters": "call .filter(mr.col('a') > 1) on the result; the filter is pushed down into the scan",
    "index_col": "rows have no index: remove it, and use the column",
    "include_file_paths": "it is not supported: read each file, add its name with mr.lit(), and call union()",
    "encoding_errors": "write errors='replace'",
    "recursiveFileLookup": "remove it, because subdirectories are read",
    "mergeSchema": "remove it, because the columns of Parquet and Arrow files are merged by name",
}
_TYPES = "write types={'id': int, 'price': float}"
_CSV_REMEDIES = {
    "sep": "write delimiter=",
    "delim_whitespace": "write delimiter=' ' for single spaces, or use extract()",
    "names": "write header=['a', 'b'], with skip_lines=1 if the files have a header line",
    "skiprows": "write skip_lines=n",
    "skip_rows_after_header": "call .with_row_index() and .filter() on the result",
    **dict.fromkeys(("na_values", "nullValue", "keep_default_na"), "write nulls=['NA'] for the texts that mean null"),
    **dict.fromkeys(("dtype", "converters"), _TYPES),
    **dict.fromkeys(
        ("parse_dates", "date_format", "dayfirst", "dateFormat", "timestampFormat"),
        "write types={'at': 'timestamp'}, or with a format, as in 'date(%d/%m/%Y)'",
    ),
    "inferSchema": "remove it, because types are inferred",
    "multiLine": "remove it: quoted values may span lines",
    "quotechar": 'write quote="\'"',
    "quoting": "write quote='' to read quotes as ordinary characters",
    "escapechar": "write escape=",
    **dict.fromkeys(("skipinitialspace", "ignoreLeadingWhiteSpace"), "write skip_spaces=True"),
    "truncate_ragged_lines": f"write fill=True for short rows; for long ones, {_SKIP}",
    **dict.fromkeys(("eol_char", "lineterminator"), "remove it, because LF, CR LF and CR are detected"),
}
_JSON_REMEDIES = {
    **dict.fromkeys(("lines", "orient", "multiLine"), "remove it: lines of objects and arrays of objects are detected"),
    **dict.fromkeys(("errors", "encoding", "encoding_errors"), f"JSON is UTF-8: convert the files, or {_SKIP}"),
    "dtype": _TYPES,
    "convert_dates": "write types={'at': 'timestamp'}",
}
_COLUMNAR_REMEDIES = dict.fromkeys(("types", "schema_overrides", "dtypes", "dtype"), _CAST)
_BY_READER = {
    "read_csv": _CSV_REMEDIES,
    "read_jsonl": _JSON_REMEDIES,
    "read_parquet": _COLUMNAR_REMEDIES,
    "read_ipc": _COLUMNAR_REMEDIES,
    "read_files": dict.fromkeys(
        (*_RENAMED, *_RENAMED.values(), *_CSV_REMEDIES, "encoding", "errors"), "call read_csv() or read_jsonl()"
    ),
    "read_text": {
        **dict.fromkeys(("minPartitions", "files_per_partition"), "remove it, because mrcore chooses the splits"),
        **dict.fromkeys(("lineSep", "linedelimiter"), "write mr.read_text(path, delimiter='|')"),
        "wholetext": "write mr.read_whole_files(path)",
        "include_path": "write mr.read_text(path).map(lambda line: (line, mr.context().input.file))",
        "use_unicode": "write encoding='utf-8'",
    },
}


def read_translated(reader: Callable[..., Dataset[Any]], arguments: Sequence[Any], keywords: Mapping[str, Any]) -> Any:
    """Calls a reader with Polars arguments translated to its own, and applies the rest to the resulting dataset.

    Raises:
        UsageError: an argument has no equivalent, or is given under both of its names.
    """
    name = reader.__name__
    supported = reader.__kwdefaults__ or {}
    options = {key: value for key, value in keywords.items() if key in supported or key not in _HINTS}
    if not arguments and "source" in options:
        arguments = (options.pop("source"),)
    for key in "ignore_errors", "truncate_ragged_lines", "try_parse_dates":
        if not options.get(key, True):
            del options[key]
    is_csv = name == "read_csv"
    is_text = name == "read_text"
    post_read_options = {
        key: options.pop(key) for key in (("n_rows",) if is_text else _POST_READ_OPTIONS) if key in options
    }
    csv_options = {key: options.pop(key) for key in _POLARS_CSV_OPTIONS if is_csv and key in options}
    if "types" in supported and options.get("infer_schema_length") == 0:
        csv_options["infer_schema"] = False
    if "errors" in supported and options.get("encoding") == "utf8-lossy":
        options |= {"encoding": "utf-8", "errors": "replace"}
    csv_options["numbers_columns"] = options.get("has_header") is False and options.get("schema") is None
    for old, new in _RENAMED.items():
        if old in options and new in supported:
            if new in options:
                raise UsageError(
                    f"{name}() got both {old}= and {new}=, which are two names for the same option: remove one"
                )
            options[new] = _value_of(old, options.pop(old))
    read = explains_calls(**{**_REMEDIES, **_BY_READER[name]})(reader)
    rows = _read_csv(read, arguments, options, **csv_options) if is_csv else read(*arguments, **options)
    return _apply_post_read_options(name, rows, **post_read_options)


def types_translated(types: Any) -> dict[str, str]:
    """Returns mrcore's type name for each column. Polars, NumPy and Arrow types are recognized by name.

    Raises:
        UsageError: ``types`` is neither a mapping nor an Arrow schema.
    """
    if hasattr(types, "names") and hasattr(types, "types"):  # a schema of pyarrow
        types = dict(zip(types.names, types.types, strict=True))
    if not isinstance(types, Mapping):
        raise UsageError(f"types and schema must map column names to types, such as {{'id': int}}, got {types!r}")
    return {name: _type_of(kind) for name, kind in types.items()}


def _type_of(kind: Any) -> str:
    """Returns mrcore's name for a type. An unknown type keeps its name, for the reader to reject."""
    name = types_of({"": kind})[""] if isinstance(kind, str | type) else kind
    name = getattr(name, "__name__", None) or str(name)
    if not isinstance(kind, str) and name.startswith(("Decimal", "decimal")) and hasattr(kind, "precision"):
        return f"decimal({kind.scale})"
    if not isinstance(kind, str) and name.startswith(("Datetime", "timestamp", "List", "list", "Struct", "struct")):
        return "timestamp" if name.startswith(("Datetime", "timestamp")) else "json"
    is_wide = name == "uint64" and isinstance(kind, str)  # the string "uint64" is a type of its own in Parquet schemas
    return (
        name
        if is_wide
        else next((mrcore_name for mrcore_name, pattern in _OTHER_TYPES.items() if re.fullmatch(pattern, name)), name)
    )


def _value_of(argument: str, value: Any) -> Any:
    """Converts the value of a Polars argument to the form that the equivalent mrcore argument takes."""
    if argument == "null_values" and isinstance(value, Mapping):
        raise UsageError("null_values cannot differ by column: write nulls=['NA'], which holds for all columns")
    if argument == "null_values":
        return [value] if isinstance(value, str) else value or ()
    return "" if argument == "quote_char" and value is None else value


def _read_csv(
    read: Callable[..., Dataset[Any]],
    arguments: Sequence[Any],
    given: dict[str, Any],
    *,
    numbers_columns: bool,
    new_columns: Sequence[str] | None = None,
    try_parse_dates: bool = False,
    infer_schema: bool = True,
    decimal_comma: bool = False,
) -> Dataset[Any]:
    """Reads CSV with Polars options. If they depend on the columns, it samples the files a first time to find those.

    Args:
        given: the keyword arguments for ``read``.
        numbers_columns: name the columns ``column_0``, ``column_1`` and so on.
    """
    if decimal_comma:
        given["decimal"] = ","
    if new_columns is not None:
        if given.get("header") is not False:
            given["skip_lines"] = whole_number(given.get("skip_lines") or 0, 0, "skip_rows") + 1
        given["header"] = new_columns
        numbers_columns = False
    if given.get("schema") is not None or not (numbers_columns or try_parse_dates or not infer_schema):
        return read(*arguments, **given)
    with rewritten_notes(lambda text: ""):
        table: Any = read(*arguments, **{**given, "types": None, "follow": False}).plan
    columns = [column for column in table.columns if not column.in_path]
    names = [f"column_{index}" if numbers_columns else column.name for index, column in enumerate(columns)]
    column_types = ["string"] * len(names) if not infer_schema else _dates_in(table, columns) if try_parse_dates else []
    types = {name: kind for name, kind in zip(names, column_types, strict=False) if kind}
    types |= types_translated(given.get("types") or {})
    return read(table.paths, **{**given, "types": types, **({"header": names} if numbers_columns else {})})


def _dates_in(table: Any, columns: Sequence[Any]) -> list[str]:
    """Detects the text columns whose sampled values are all dates or timestamps in digits, such as ``2026-01-31``.

    Returns ``date``, ``timestamp`` or ``""`` for each of ``columns``.
    """
    from mrcore.formats.discovery.inputs import find_inputs
    from mrcore.formats.schemas.column_sample import texts_of

    text_columns = [column for column in columns if column.type == "string"]
    inputs = find_inputs(table.paths, raw=table.raw, look=True)[: DATE_FILES if text_columns else 0]
    batches = [batch for source in inputs for batch in texts_of(source, table.form, text_columns, DATE_BYTES)]
    time_types = {}
    for index, column in enumerate(text_columns):
        values = [text for text in itertools.chain.from_iterable(batch[index] for batch in batches) if text]
        if values and all(map(re.compile(_TIMESTAMP).fullmatch, values)):
            time_types[column.name] = "date" if all(map(re.compile(_DATE).fullmatch, values)) else "timestamp"
    return [time_types.get(column.name, "") for column in columns]


def _apply_post_read_options(
    name: str,
    rows: Dataset[Any],
    *,
    columns: Any = None,
    n_rows: int | None = None,
    row_index_name: str | None = None,
    row_index_offset: int = 0,
) -> Dataset[Any]:
    """Applies the Polars options that select columns, limit rows or add a row index after the reader ``name``."""
    if columns is not None:
        from mrcore.plan.properties import columns_of

        names = [column.name for column in columns_of(rows.plan) or ()]
        chosen = [columns] if isinstance(columns, str) or not isinstance(columns, Sequence) else columns
        if invalid := [
            selector for selector in chosen if not isinstance(selector, str) and selector not in range(len(names))
        ]:
            raise UsageError(f"{name}(): columns= needs names, or indices below {len(names)}, got {invalid[0]!r}")
        rows = rows.select(*[selector if isinstance(selector, str) else names[selector] for selector in chosen])
    if n_rows is not None:
        rows = rows.limit(whole_number(n_rows, 0, "n_rows"))
    return rows if row_index_name is None else rows.with_row_index(row_index_name, row_index_offset)
