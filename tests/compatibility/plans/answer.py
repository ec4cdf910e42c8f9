"""Runs programs with the mrcore of this interpreter, and prints what each one gives as a line of JSON.

``python -P answer.py PROGRAMS.json`` runs in the folder of the inputs. Earlier releases run it too, so it uses only
the public API and imports nothing of the tests.

An answer maps aspects, such as ``error``, ``files``, ``counter records_out`` and ``content result/part-00000``, to
values. An aspect that depends on the version of a library ends with that version in brackets.
"""

import faulthandler
import functools
import hashlib
import inspect
import json
import lzma
import os
import re
import shutil
import sys
import traceback
import zlib
from importlib.metadata import version
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq

import mrcore as mr

OUTPUT = Path("out")
SECONDS_MAX = 240  # of one plan; then the process ends with a traceback
CODECS = {
    b"\x1f\x8b": "gzip",
    b"\x28\xb5\x2f\xfd": "zstd",
    b"\x04\x22\x4d\x18": "lz4",
    b"BZh": "bz2",
    b"\xfd7zXZ": "xz",
}
LIBRARIES = {"parquet": "pyarrow", "arrow": "pyarrow", "lz4": "lz4", "gzip": "deflate"}


def answer_of(program):
    OUTPUT.mkdir()
    variables = {"__name__": "__main__"}
    try:
        exec(program, variables)
        answer = {"error": None}
    except Exception as error:
        answer = {"error": type(error).__name__, "message": "".join(traceback.format_exception_only(error))[:600]}
    move_reports_into_outputs()
    ignored = ("_identity", ".huggingface.yaml")  # the first differs in each run, and earlier releases lack the second
    paths = sorted(path for path in OUTPUT.rglob("*") if path.is_file() and path.name not in ignored)
    answer["files"] = [str(path.relative_to(OUTPUT)) for path in paths]
    if answer["error"] is None:
        # Sizes and checksums of encoded files are in manifests and counters too.
        encodings = sorted({encoding_of(path.read_bytes()) for path in paths} - {None})
        libraries = "".join(f" [{library_of(encoding)}]" for encoding in encodings)
        answer |= describe_result(variables["result"], libraries)
        answer["schema"] = schema_of(variables.get("rows"))
        for path in paths:
            answer |= describe_file(path, libraries)
        has_headers = answer["schema"] not in (None, "unknown") and bool(re.search(r"write_(csv|tsv)\(", program))
        answer |= describe_parts([path for path in paths if path.name.startswith("part-")], has_headers)
    shutil.rmtree(OUTPUT)
    return answer


def move_reports_into_outputs():
    """Puts each report where the releases up to 0.13.0 wrote it, so that its content is compared."""
    for folder in list(OUTPUT.glob("*.report")):
        for path in folder.iterdir():
            if path.name not in ("_SUCCESS", "_manifest.json", "_mrcore_report"):
                path.rename(folder.with_suffix("") / path.name)
        shutil.rmtree(folder)


def describe_result(result, libraries):
    if isinstance(result, mr.JobResults):
        described = [describe_result(sink_result, libraries) for sink_result in result]
        return {
            f"sink {index} {key}": value for index, aspects in enumerate(described) for key, value in aspects.items()
        }
    if isinstance(result, pa.Table):
        return {"arrow schema": show_schema(result.schema), "elements": show_elements(result.to_pylist())}
    if not isinstance(result, mr.JobResult):
        return {"elements": show_elements(result) if isinstance(result, list) else result}
    answer = {f"counter {name}{libraries if name == 'bytes_out' else ''}": n for name, n in result.counters.items()}
    answer["outputs"] = [os.path.relpath(path, OUTPUT) for path in result.outputs]
    answer["number"] = result.number
    answer["skipped"] = [without_wording(record) for record in result.skipped]
    if result.elements is not None:
        answer["elements"] = show_elements(list(result.elements))
    return answer


def describe_file(path, libraries):
    name = path.relative_to(OUTPUT)
    content = path.read_bytes()
    if path.name in ("_manifest.json", "_report.json"):
        leaves = flatten(json.loads(content), f"key {name} ")
        return {key + (libraries if key.endswith((".bytes", ".xxh3")) else ""): leaf for key, leaf in leaves.items()}
    if path.name == "_skipped.jsonl":
        return {f"content {name}": [without_wording(json.loads(line)) for line in content.splitlines()]}
    encoding = encoding_of(content)
    if encoding is None:
        return {f"content {name}": show_bytes(content)}
    answer = {f"encoding {name}": encoding, f"bytes {name} [{library_of(encoding)}]": digest(content)}
    decoded = decode(content)
    if isinstance(decoded, pa.Table):
        answer[f"arrow schema {name}"] = show_schema(decoded.schema)
        answer[f"content {name}"] = show_elements(decoded.to_pylist())
    else:
        answer[f"content {name}"] = show_bytes(decoded)
    return answer


def decode(content):
    """Returns the table or the text in the bytes of a file."""
    encoding = encoding_of(content)
    if encoding == "parquet":
        return pq.ParquetFile(pa.BufferReader(content)).read()
    if encoding == "arrow":
        return pa.ipc.open_file(content).read_all()
    if encoding == "xz":
        return lzma.decompress(content)
    return content if encoding is None else pa.CompressedInputStream(pa.BufferReader(content), encoding).read()


def describe_parts(paths, has_headers):
    """Returns what the part files of each folder have together, however the rows are divided among them."""
    rows = {}
    columns = {}
    for path in paths:
        folder = path.parent.relative_to(OUTPUT)
        decoded = decode(path.read_bytes())
        if isinstance(decoded, pa.Table):
            heads = [show_schema(decoded.schema)]
            records = [show_elements([row]) for row in decoded.to_pylist()]
        else:
            records = [repr(line) for line in decoded.splitlines()]
            heads = records[:1] if has_headers else []
            records = records[len(heads) :]
        if records:
            rows.setdefault(folder, []).extend(records)
            columns.setdefault(folder, set()).update(heads)
    answer = {}
    for folder, records in rows.items():
        answer[f"columns of {folder}"] = sorted(columns[folder])
        answer[f"rows of {folder}"] = show_elements(sorted(records))
        answer[f"order of {folder}"] = show_elements(records)
    return answer


def schema_of(rows):
    try:
        return None if rows is None else ", ".join(f"{name} {kind}" for name, kind in rows.schema.items())
    except mr.UsageError:
        return "unknown"


def encoding_of(content):
    signatures = {b"PAR1": "parquet", b"ARROW1": "arrow", **CODECS}
    return next((encoding for signature, encoding in signatures.items() if content.startswith(signature)), None)


def library_of(encoding):
    if encoding == "gzip" and mr.__version__ in ("0.10.0", "0.11.0"):
        return f"zlib {zlib.ZLIB_RUNTIME_VERSION}"
    library = LIBRARIES.get(encoding)
    if library is None:
        return f"Python {sys.version}"
    return f"{library} {version(library)}"


def without_wording(skipped_record):
    """The text of a reason is not public, and the folder differs between runs."""
    return skipped_record | {"reason": None, "file": os.path.basename(skipped_record["file"] or "")}


def flatten(value, prefix):
    """Returns the leaves of a JSON value by their paths."""
    if not value or not isinstance(value, dict | list):
        return {prefix: value}
    leaves = {}
    for key, child in value.items() if isinstance(value, dict) else enumerate(value):
        leaves |= flatten(child, f"{prefix}.{key}")
    return leaves


def digest(content):
    return hashlib.sha256(content).hexdigest()[:12]


def show_bytes(content):
    return f"{len(content.splitlines())} lines, {digest(content)}"


def show_elements(elements):
    # A time zone is a class of pytz or of zoneinfo, depending on what is installed.
    shown = repr(elements) if "tzinfo=" not in repr(elements) else repr(json.loads(json.dumps(elements, default=str)))
    return f"{len(elements)} elements, {digest(shown.encode())}"


def show_schema(schema):
    return ", ".join(f"{field.name} {field.type}{'' if field.nullable else ' not null'}" for field in schema)


def write_exact_cells():
    """Makes the default that of the releases up to 0.13.0, so that the content of a single CSV file is compared."""
    for name in ("write_csv", "write_tsv", "write_files", "run"):
        method = getattr(mr.Dataset, name, None)
        if method is not None and "escape_formulas" in inspect.signature(method).parameters:
            setattr(mr.Dataset, name, functools.partialmethod(method, escape_formulas=False))


def main():
    write_exact_cells()
    for program in json.loads(Path(sys.argv[1]).read_text()):
        faulthandler.dump_traceback_later(SECONDS_MAX, exit=True)
        print(json.dumps(answer_of(program)), flush=True)


if __name__ == "__main__":
    main()
