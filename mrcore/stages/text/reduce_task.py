"""A native reduce task: sorts or merges one partition of every run, combines equal keys, and writes the result."""

from __future__ import annotations

import contextlib
import itertools
import os

from msgspec.structs import replace

from mrcore.engine.parts import open_part
from mrcore.engine.shuffle.block_buffers import BlockBuffers
from mrcore.engine.shuffle.bucket_sorting import BucketSorting
from mrcore.engine.shuffle.reduce_input import open_merge
from mrcore.engine.spec import CountKeys, IndexKeys, PartWrite, RunSource, SortLines, TaskResult

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.parts import Part
    from mrcore.engine.shuffle.merging import Merging
    from mrcore.engine.spec import TaskSpec
    from mrcore.kernels.shuffle.merge import Merge

TOP_BUFFER = 64 << 10
TOP_SPARE = 1000  # lines held beyond twice the wanted number before the smallest counts are dropped
DOCUMENT_COPIES = 3  # copies of the file names in memory, as objects and as text


def run_reduce(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a native reduce task; see :func:`mrcore.engine.task.run_task`."""
    buffers = env.take(BlockBuffers, spec.memory)
    env.drop()
    operator = spec.operator
    target = spec.target
    memory = spec.memory
    if isinstance(operator, IndexKeys):
        memory -= DOCUMENT_COPIES * os.path.getsize(env.file(operator.documents))
    kind = "posting" if isinstance(operator, IndexKeys) else "sum"
    if isinstance(spec.source, RunSource) and spec.source.is_unsorted:
        kind = "unsorted lines" if isinstance(operator, SortLines) else "unsorted sum"
    with open_merge(spec, env, memory, kind) as merging, contextlib.ExitStack() as stack:
        merge, chunks = _plan_chunks(spec, env, merging, buffers, stack)
        result = TaskResult(spec.task, env.output, 0, 0, 0, 0)
        if isinstance(target, PartWrite):
            part = _write_part(spec, target, chunks, env)
            result = replace(
                result,
                bytes_out=part.size,
                records_out=part.rows,
                check=part.check,
                payload=part.payload,
                raw_bytes=part.raw_bytes,
            )
        else:
            for _ in chunks:  # the merge only counts its records
                pass
    env.give(buffers)
    top = target.top if isinstance(target, PartWrite) else None
    keys = top if top and top < merge.records_out else merge.records_out
    return replace(
        result,
        bytes_in=merging.bytes_in,
        records_in=merge.records_in,
        records_out=result.records_out or keys,
        passes=merging.passes,
        merged_bytes=merging.merged_bytes,
        memory=merging.memory_peak,
    )


def _write_part(spec: TaskSpec, target: PartWrite, chunks: Iterable[bytes | memoryview], env: TaskEnv) -> Part:
    """Writes the lines as they are, or as rows if the target has columns."""
    # Passes over temporary files come before the first chunk, and may need every descriptor.
    chunks = iter(chunks)
    chunks = itertools.chain(iter([next(chunks, b"")]), chunks)  # unlike a list, its iterator lets go of the chunk
    env.progress(0)
    with open_part(env.output, target, sync=spec.sync, disk=env.disk) as part:
        if target.columns is None:
            for chunk in chunks:
                part.write(chunk)
                env.progress(0)
        else:
            from mrcore.engine.parts.key_rows import file_names, write_rows

            files = file_names(env.file(spec.operator.documents)) if isinstance(spec.operator, IndexKeys) else None
            write_rows(part, chunks, files, env.progress)
    return part


def _plan_chunks(
    spec: TaskSpec, env: TaskEnv, merging: Merging, buffers: BlockBuffers, stack: contextlib.ExitStack
) -> tuple[Merge | BucketSorting, Iterable[bytes | memoryview]]:
    """Returns the sorted records, and an iterable that yields the task's output while it consumes them."""
    operator = spec.operator
    target = spec.target
    if isinstance(operator, IndexKeys):
        from mrcore.kernels.text.postings import PostingsText
        from mrcore.storage.outputs.documents import read_documents

        postings = merging.final("records", None)
        documents = read_documents(env.file(operator.documents))
        if isinstance(target, PartWrite) and target.columns is not None:
            documents = [b"%d" % number for number in range(len(documents))]
        text = PostingsText(documents, operator.counts, merging.limits.out_bytes)
        return postings, text.lines(postings)
    emit, top = (target.form, target.top) if isinstance(target, PartWrite) else ("nothing", None)
    least = operator.least if isinstance(operator, CountKeys) else 0
    out_bytes = TOP_BUFFER if top else None
    merge: Merge | BucketSorting
    if merging.kind.startswith("unsorted"):
        order = operator.order if isinstance(operator, SortLines) else None
        sorting = BucketSorting(merging, emit, least, out_bytes, order, buffers)
        merge = stack.enter_context(contextlib.closing(sorting))
    else:
        merge = merging.final(emit, least, out_bytes)
    return merge, _top_lines(merge, top) if top else merge


def _top_lines(merge: Merge | BucketSorting, top: int) -> Iterator[bytes]:
    """Yields the lines of the ``top`` largest counts, largest first, and equal counts in ascending order of their keys.

    Once ``top`` lines are known, the merge drops whatever cannot be among them: keys arrive in ascending order, so a
    later key needs a larger count than the smallest that is kept.
    """
    best: list[tuple[int, bytes]] = []
    for chunk in merge:
        for line in bytes(chunk).split(b"\n")[:-1]:
            key, _, count = line.rpartition(b"\t")
            best.append((-int(count), key))
        if len(best) >= 2 * top + TOP_SPARE:  # rare enough that sorting costs little per line
            best = sorted(best)[:top]
            merge.value_min = max(merge.value_min, 1 - best[-1][0])
    yield b"".join(b"%s\t%d\n" % (key, -count) for count, key in sorted(best)[:top])
