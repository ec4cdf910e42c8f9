"""Object store support for tasks: read-ahead of the input, and upload of the result's parts.

After the upload, the task's output is a *receipt*, a small file that lists the objects::

    file := "mrstaged" msgpack         an array of FolderPart, each named by its URL

Executors treat a receipt like any other output: they commit one attempt's receipt, keep it for ``--resume``, and
deliver it to the driver. Each attempt uploads under new names, so a losing attempt never affects the committed objects.
"""

from __future__ import annotations

import contextlib
import os

import msgspec

from mrcore.engine.minimum_memory import READ_AHEAD_LEAST, read_ahead_bytes
from mrcore.engine.spec import RowSource, TextSource
from mrcore.errors import CorruptionError, shown
from mrcore.formats.row_form import Columnar
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.remote_files import find_object
from mrcore.storage.intermediate.work_files import remove_output
from mrcore.storage.outputs.part_list import FolderPart, listed_part_path, read_list
from mrcore.storage.outputs.partfile import PartWriter
from mrcore.storage.stores import access
from mrcore.storage.stores.object_reader import clear_cache
from mrcore.storage.stores.read_ahead import announced, prefetching
from mrcore.storage.stores.request_threads import in_parallel

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.base.urls import StoredObject
    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskResult, TaskSpec
    from mrcore.formats.parquet.parquet_footer import Footer, RowGroup
    from mrcore.formats.parquet.parquet_schema import Leaf
    from mrcore.storage.stores.read_ahead import Range

MARK = b"mrstaged"
MARGIN = 65 << 10  # extra bytes fetched on each side of a span, to find its first and last record boundaries
WHOLE_BYTES = 256 << 10  # a columnar object up to this size is fetched in one request
# Footers get a quarter of the read-ahead memory; column chunks get half, and may exceed that by the last quarter.
FOOTERS_SHARE = 4
_PARALLEL_BYTES = 512 << 10  # a task's parts are uploaded in parallel if none is larger than this


def run_with_stores(run: Callable[[TaskSpec, TaskEnv], TaskResult], spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a task that reads objects, or uploads its output, or both."""
    rows = spec.source.rows if isinstance(spec.source, TextSource) else spec.source
    is_columnar = isinstance(rows, RowSource) and isinstance(rows.form, Columnar)
    ranges = _ranges_of(spec, is_columnar=is_columnar)
    reserved_bytes = read_ahead_bytes(spec.memory) if ranges else 0
    window = reserved_bytes // FOOTERS_SHARE if is_columnar else reserved_bytes
    try:
        with prefetching([[byte_range] for byte_range in ranges], window):
            sync = spec.sync and not spec.upload
            result = run(msgspec.structs.replace(spec, memory=spec.memory - reserved_bytes, sync=sync), env)
    finally:
        clear_cache()
    if not spec.upload or not result.check or result.doubt:
        return result
    env.drop()  # free memory for the upload
    try:
        return _upload(spec, result, env)
    except BaseException:
        remove_output(env.output)
        raise


def _ranges_of(spec: TaskSpec, *, is_columnar: bool) -> list[Range]:
    """Returns the byte ranges to prefetch from each object: the whole span for text, or a columnar file's footer."""
    ranges: list[Range] = []
    for span in spec.spans:
        if (stored := find_object(span.copy)) is None:
            continue
        start, stop = (0, stored.size) if span.packing else (span.start - MARGIN, span.stop + MARGIN)
        if is_columnar:
            from mrcore.formats.parquet.parquet_footer import TAIL_BYTES

            start = stored.size - (WHOLE_BYTES if stored.size <= WHOLE_BYTES else TAIL_BYTES)
            stop = stored.size
        # Merge with the previous range if they overlap.
        if ranges and ranges[-1][0] == stored and ranges[-1][1] <= start <= ranges[-1][2]:
            start = ranges.pop()[1]
        ranges.append((stored, start, stop))
    return ranges


def expect_chunks(
    stored: StoredObject, footer: Footer, groups: Sequence[RowGroup], leaves: Sequence[Leaf]
) -> contextlib.AbstractContextManager[None]:
    """Returns a context that prefetches the given columns' chunks in the given row groups of a Parquet object."""
    if stored.size <= WHOLE_BYTES:
        return contextlib.nullcontext()
    window = 2 * min([ahead.window for ahead in announced.get()], default=0)
    chunks = [[footer.chunk(group, leaf) for leaf in leaves] for group in groups]
    ranges = [[(stored, chunk.start, chunk.start + chunk.size) for chunk in group_chunks] for group_chunks in chunks]
    return prefetching(ranges, window or READ_AHEAD_LEAST)


def _upload(spec: TaskSpec, result: TaskResult, env: TaskEnv) -> TaskResult:
    """Uploads a task's output files, and returns the updated result.

    The local output is replaced with a receipt: a small file that lists the uploaded objects.
    """
    single_part = FolderPart(os.path.basename(env.output), "", result.records_out, result.bytes_out, result.check)
    parts = read_list(env.output) if getattr(spec.target, "is_list", False) else [single_part]

    def upload(part: FolderPart) -> FolderPart:
        return upload_part(listed_part_path(env.output, part), part, spec.upload)

    is_small = all(part.size <= _PARALLEL_BYTES for part in parts)
    staged = []
    for part in in_parallel(upload, parts) if is_small else map(upload, parts):
        staged.append(part)
        env.progress(0)
    remove_output(env.output)
    with PartWriter(env.output, sync=spec.sync) as receipt:
        receipt.write(MARK + msgspec.msgpack.encode(staged))
    uploaded = sum(part.size for part in parts)
    return msgspec.structs.replace(result, bytes_out=receipt.size, check=receipt.check, uploaded=uploaded)


def upload_part(path: bytes, part: FolderPart, prefix: str) -> FolderPart:
    """Uploads a file under a random name below the URL ``prefix``, and returns the part with its URL as its name."""
    url = f"{prefix}{os.urandom(16).hex()}.tmp"  # the .tmp suffix keeps globs for data files from matching it
    with contextlib.ExitStack() as stack:
        with reading(path):
            file = stack.enter_context(open(path, "rb"))
        access.put(url, file)
    return msgspec.structs.replace(part, name=url.encode())


def read_receipt(path: bytes) -> list[FolderPart]:
    """Returns the parts that a task has uploaded."""
    with reading(path), open(path, "rb") as file:
        data = file.read()
    with contextlib.suppress(msgspec.DecodeError):
        if data.startswith(MARK):
            return msgspec.msgpack.decode(data[len(MARK) :], type=list[FolderPart])
    raise CorruptionError(f"corrupt list of uploaded parts: {shown(path)}: run the job again")
