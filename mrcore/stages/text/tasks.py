"""The tasks of stages on text.

A map task counts or indexes the keys of some spans, and writes them as runs of one run file.
:mod:`mrcore.engine.scan.text_feed` decides which keys belong to a span, and feeds its text. A reduce task sorts or
merges one partition of every run, combines equal keys, and writes the result.
"""

from __future__ import annotations

import contextlib
import itertools
import os

import msgspec
from msgspec.structs import replace

from mrcore.engine.parts import open_part
from mrcore.engine.scan.text_feed import feed_span
from mrcore.engine.scan.unpacking import feed_text, held_by_unpacking, plain
from mrcore.engine.shuffle.block_buffers import BlockBuffers
from mrcore.engine.shuffle.bucket_sorting import BucketSorting
from mrcore.engine.shuffle.reduce_input import open_merge
from mrcore.engine.spec import (
    CountKeys,
    IndexKeys,
    PartWrite,
    RunSource,
    ShuffleWrite,
    SketchWrite,
    SortLines,
    TaskResult,
    TextSource,
)
from mrcore.engine.text.combiner import Combiner, Scheme
from mrcore.engine.text.keys import KeyFeed, expander_bytes, is_copied, table_keys
from mrcore.formats.codecs.compressed import CompressedError
from mrcore.kernels.shuffle.bucket_sort import keys_of
from mrcore.stages.text.top_lines import top_lines
from mrcore.storage.intermediate.runfile import RunWriter
from mrcore.storage.outputs.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.parts import Part
    from mrcore.engine.shuffle.merging import Merging
    from mrcore.engine.spec import TaskSpec
    from mrcore.kernels.shuffle.merge import Merge
    from mrcore.stages.text.indexer import Indexer

# The size of a top-N merge's output chunks. The minimum count can be raised only between chunks.
TOP_BUFFER_BYTES = 64 << 10
DOCUMENT_COPIES = 3  # copies of the file names in memory, as objects and as text


def run(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a task of either phase; see :func:`mrcore.engine.task.run_task`."""
    if isinstance(spec.source, RunSource):
        return run_reduce(spec, env)
    if isinstance(spec.operator, SortLines):
        from mrcore.stages.text.sort_map import run_sort_map

        return run_sort_map(spec, env)
    return run_map(spec, env)


# ---- map tasks


def run_map(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Feeds the text of a split to the combiner, or to the indexer, which spills to the task's run file.

    For a word count, continue reading in :mod:`mrcore.engine.text.combiner`; for an index, in
    :mod:`mrcore.stages.text.indexer`.
    """
    source = spec.source
    target = spec.target
    assert isinstance(source, TextSource)
    if isinstance(target, SketchWrite):
        return _run_sketch(spec, source, target, env)
    assert isinstance(target, ShuffleWrite)
    partitions = target.partitions if target.splitters is None else len(target.splitters) + 1
    memory = spec.memory - held_by_unpacking(source, spec.memory) - expander_bytes(source.keys)
    scheme = Scheme(
        *table_keys(source.keys), partitions, target.splitters, memory, target.sample_splitters_online, target.buckets
    )
    is_index = isinstance(spec.operator, IndexKeys)
    sink = _take_indexer(scheme, env) if is_index else env.take(Combiner, scheme)
    feed = KeyFeed(source.keys, sink)
    if is_index:
        kind = "posting"
    elif target.buckets is None:
        kind = "sum"
    else:
        kind = "unsorted sum"
    with RunWriter(
        env.output,
        partitions,
        kind=kind,
        sync=spec.sync,
        disk=env.disk,
        samples=target.samples,
        seed=spec.task,
        compress=target.compress,
    ) as run_file:
        sink.begin(run_file)
        if isinstance(sink, Combiner):
            bytes_in = _feed_all(source, feed, env)
        else:
            bytes_in = _index_documents(source, sink, feed, env)
        sink.finish()
    splitters = sink.splitters if isinstance(sink, Combiner) and target.sample_splitters_online else None
    result = TaskResult(
        spec.task,
        env.output,
        bytes_in,
        run_file.size,
        sink.tokens,
        run_file.records,
        run_file.check,
        sink.tokens,
        sink.spills,
        memory=sink.memory_peak,
        splitters=splitters,
        skipped=feed.skipped,
        samples=run_file.samples,
    )
    env.give(sink)
    return result


def _feed_all(source: TextSource, feed: KeyFeed, env: TaskEnv) -> int:
    """Feeds the text of every span to ``feed``, and returns the number of bytes read."""
    return sum(feed_text(feed, span, source, env, copied=is_copied(source.keys)) for span in source.spans)


def _take_indexer(scheme: Scheme, env: TaskEnv) -> Indexer:
    from mrcore.stages.text.indexer import Indexer

    return env.take(Indexer, scheme)


def _index_documents(source: TextSource, sink: Indexer, feed: KeyFeed, env: TaskEnv) -> int:
    """Feeds each span to the indexer as a document; returns the number of bytes read."""
    from mrcore.stages.text.indexer import SAMPLE_BYTES

    # The start of the input is fed twice: first as a sample for the sort's key ranges, and then to be indexed.
    sample_bytes_left = SAMPLE_BYTES
    sink.begin_sample()
    for span in source.spans:
        if span.size > 0 and sample_bytes_left > 0:
            if span.packing and span.piece is None:  # only the sample is decompressed
                span = msgspec.structs.replace(span, piece=(0, sample_bytes_left), entry=(0, 0))
            # A small file may turn out to be compressed only when it is read. Omit it from the sample.
            with contextlib.suppress(CompressedError), plain(span, source, env) as text:
                sample = msgspec.structs.replace(text, stop=min(text.stop, text.start + sample_bytes_left))
                sample_bytes_left -= feed_span(feed, sample, lambda count: None, copied=is_copied(source.keys))
    sink.end_sample()
    bytes_in = 0
    for span in source.spans:
        sink.begin_document(span.document)
        bytes_in += feed_text(feed, span, source, env, copied=is_copied(source.keys))
        sink.end_document()
    return bytes_in


def _run_sketch(spec: TaskSpec, source: TextSource, target: SketchWrite, env: TaskEnv) -> TaskResult:
    """Runs a map task that only counts its keys, or adds them to a HyperLogLog sketch, and writes that state."""
    from mrcore.engine.text.sketch import KeyCounter, Sketch

    sink = (KeyCounter if target.counts_all else Sketch)(*table_keys(source.keys), spec.memory)
    feed = KeyFeed(source.keys, sink)
    bytes_in = _feed_all(source, feed, env)
    with PartWriter(env.output, sync=spec.sync) as part:
        part.write(sink.state)
    return TaskResult(
        spec.task,
        env.output,
        bytes_in,
        part.size,
        sink.tokens,
        1,
        part.check,
        sink.tokens,
        memory=sink.memory_bytes,
        skipped=feed.skipped,
    )


# ---- reduce tasks


def run_reduce(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Sorts one partition, combines its equal keys, and writes them to a part file or only counts them.

    :mod:`mrcore.engine.shuffle.bucket_sorting` sorts unsorted buckets, such as those of a word count of files. Sorted
    runs are merged.
    """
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
    key_count = top if top and top < merge.records_out else merge.records_out
    return replace(
        result,
        bytes_in=merging.bytes_in,
        records_in=merge.records_in,
        records_out=result.records_out or key_count,
        passes=merging.passes,
        merged_bytes=merging.merged_bytes,
        memory=merging.memory_peak,
    )


def _write_part(spec: TaskSpec, target: PartWrite, chunks: Iterable[bytes | memoryview], env: TaskEnv) -> Part:
    """Writes the output lines to a part file, converting them to rows if the target has columns. Returns the part."""
    # Fetch the first chunk now: it triggers any intermediate merge passes, which may need every file descriptor.
    chunks = iter(chunks)
    # Unlike a list, a list iterator releases the first chunk once it has been consumed.
    chunks = itertools.chain(iter([next(chunks, b"")]), chunks)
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
    """Sets up the partition's sort or merge, and returns it with a lazy iterable of the task's output chunks."""
    operator = spec.operator
    target = spec.target
    if isinstance(operator, IndexKeys):
        from mrcore.kernels.text.postings import PostingsText
        from mrcore.storage.outputs.documents import read_documents

        postings = merging.final("records", None)
        documents = read_documents(env.file(operator.documents))
        if isinstance(target, PartWrite) and target.columns is not None:
            # For row output, list the files by number. write_rows() substitutes their names.
            documents = [b"%d" % number for number in range(len(documents))]
        text = PostingsText(documents, operator.counts, merging.limits.out_bytes)
        return postings, text.lines(postings)
    form = target.form if isinstance(target, PartWrite) else "nothing"
    emit = "records" if form == "keys" else form
    top = target.top if isinstance(target, PartWrite) else None
    count_min = operator.least if isinstance(operator, CountKeys) else 0
    out_bytes = TOP_BUFFER_BYTES if top else None
    merge: Merge | BucketSorting
    if merging.kind.startswith("unsorted"):
        order = operator.order if isinstance(operator, SortLines) else None
        sorting = BucketSorting(merging, emit, count_min, out_bytes, order, buffers)
        merge = stack.enter_context(contextlib.closing(sorting))
    else:
        merge = merging.final(emit, count_min, out_bytes)
    if form == "keys":
        return merge, map(keys_of, merge)
    return merge, top_lines(merge, top, merge) if top else merge
