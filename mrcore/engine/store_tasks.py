"""What a task does with stores: it fetches its input ahead, and uploads the parts of the job's result.

After the upload, the task's output is a *receipt*, a small file that lists the objects::

    file := "mrstaged" msgpack         an array of FolderPart, each named by its URL

Executors treat it as any other output: they commit that of one attempt, keep it for ``--resume``, and bring it to the
driver. Each attempt uploads under new names, so one that has lost touches nothing that counts.
"""

from __future__ import annotations

import contextlib
import os

import msgspec

from mrcore.engine.least_memory import READ_AHEAD_LEAST, read_ahead_bytes
from mrcore.engine.spec import RowSource, TextSource
from mrcore.errors import CorruptionError, shown
from mrcore.formats.row_form import Columnar
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.remote_files import find_object
from mrcore.storage.intermediate.work_files import remove_output
from mrcore.storage.outputs.part_list import FolderPart, beside, read_list
from mrcore.storage.outputs.partfile import PartWriter
from mrcore.storage.stores import access
from mrcore.storage.stores.object_reader import clear_cache
from mrcore.storage.stores.read_ahead import announced, expecting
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
MARGIN = 65 << 10  # around a span, in which its first and last records are looked for
WHOLE_BYTES = 256 << 10  # a columnar object of this size is fetched by one request
FOOTERS_SHARE = 4  # of the read-ahead of columnar objects; their column chunks take twice as much, and its excess
_PARALLEL_BYTES = 512 << 10  # parts of this size are uploaded in parallel


def run_with_stores(run: Callable[[TaskSpec, TaskEnv], TaskResult], spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a task that reads objects, or uploads its output, or both."""
    rows = spec.source.rows if isinstance(spec.source, TextSource) else spec.source
    is_columnar = isinstance(rows, RowSource) and isinstance(rows.form, Columnar)
    ranges = _ranges_of(spec, is_columnar=is_columnar)
    held = read_ahead_bytes(spec.memory) if ranges else 0
    window = held // FOOTERS_SHARE if is_columnar else held
    try:
        with expecting([[one] for one in ranges], window):
            sync = spec.sync and not spec.upload
            result = run(msgspec.structs.replace(spec, memory=spec.memory - held, sync=sync), env)
    finally:
        clear_cache()
    if not spec.upload or not result.check or result.doubt:
        return result
    env.drop()  # the upload takes the memory
    try:
        return _upload(spec, result, env)
    except BaseException:
        remove_output(env.output)
        raise


def _ranges_of(spec: TaskSpec, *, is_columnar: bool) -> list[Range]:
    """Returns what the task reads first of each object: all of its span of text, or a footer."""
    ranges: list[Range] = []
    for span in spec.spans:
        if (one := find_object(span.copy)) is None:
            continue
        start, stop = (0, one.size) if span.packing else (span.start - MARGIN, span.stop + MARGIN)
        if is_columnar:
            from mrcore.formats.parquet.parquet_footer import TAIL_BYTES

            start = one.size - (WHOLE_BYTES if one.size <= WHOLE_BYTES else TAIL_BYTES)
            stop = one.size
        if ranges and ranges[-1][0] == one and ranges[-1][1] <= start <= ranges[-1][2]:
            start = ranges.pop()[1]
        ranges.append((one, start, stop))
    return ranges


def expect_chunks(
    one: StoredObject, footer: Footer, groups: Sequence[RowGroup], leaves: Sequence[Leaf]
) -> contextlib.AbstractContextManager[None]:
    """Announces the chunks of some columns in row groups of a Parquet object."""
    if one.size <= WHOLE_BYTES:
        return contextlib.nullcontext()
    window = 2 * min([ahead.window for ahead in announced.get()], default=0)
    chunks = [[footer.chunk(group, leaf) for leaf in leaves] for group in groups]
    ranges = [[(one, chunk.start, chunk.start + chunk.size) for chunk in some] for some in chunks]
    return expecting(ranges, window or READ_AHEAD_LEAST)


def _upload(spec: TaskSpec, result: TaskResult, env: TaskEnv) -> TaskResult:
    whole = FolderPart(os.path.basename(env.output), "", result.records_out, result.bytes_out, result.check)
    parts = read_list(env.output) if getattr(spec.target, "is_list", False) else [whole]

    def upload(part: FolderPart) -> FolderPart:
        return upload_part(beside(env.output, part), part, spec.upload)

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


def upload_part(path: bytes, part: FolderPart, folder: str) -> FolderPart:
    """Uploads a file under a new name in a folder; returns the part with that URL as its name."""
    url = f"{folder}{os.urandom(16).hex()}.tmp"  # no pattern for data files matches it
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
