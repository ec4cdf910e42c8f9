"""A native map task: counts or indexes the keys of some spans, and writes them as runs of one run file.

:mod:`mrcore.engine.scan.text_feed` decides which keys belong to a span, and feeds its text.
"""

from __future__ import annotations

import contextlib

import msgspec

from mrcore.engine.scan.text_feed import feed_span
from mrcore.engine.scan.unpacking import feed_text, held_by_unpacking, plain
from mrcore.engine.spec import IndexKeys, ShuffleWrite, SketchWrite, TaskResult, TextSource
from mrcore.engine.text.combiner import Combiner, Scheme
from mrcore.engine.text.keys import KeyFeed, expander_bytes, is_copied, table_keys
from mrcore.formats.codecs.compressed import CompressedError
from mrcore.storage.intermediate.runfile import RunWriter
from mrcore.storage.outputs.partfile import PartWriter

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.spec import TaskSpec
    from mrcore.stages.text.indexer import Indexer


def run_map(spec: TaskSpec, env: TaskEnv) -> TaskResult:
    """Runs a native map task; see :func:`mrcore.engine.task.run_task`."""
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
    postings = isinstance(spec.operator, IndexKeys)
    sink = _take_indexer(scheme, env) if postings else env.take(Combiner, scheme)
    feed = KeyFeed(source.keys, sink)
    kind = "posting" if postings else "sum" if target.buckets is None else "unsorted sum"
    with RunWriter(
        env.output,
        partitions,
        kind=kind,
        sync=spec.sync,
        disk=env.disk,
        samples=target.samples,
        seed=spec.task,
        compress=target.compress,
    ) as run:
        sink.begin(run)
        bytes_in = _feed_all(source, feed, env) if isinstance(sink, Combiner) else _index(source, sink, feed, env)
        sink.finish()
    splitters = sink.splitters if isinstance(sink, Combiner) and target.sample_splitters_online else None
    result = TaskResult(
        spec.task,
        env.output,
        bytes_in,
        run.size,
        sink.tokens,
        run.records,
        run.check,
        sink.tokens,
        sink.spills,
        memory=sink.memory_peak,
        splitters=splitters,
        skipped=feed.skipped,
        samples=run.samples,
    )
    env.give(sink)
    return result


def _feed_all(source: TextSource, feed: KeyFeed, env: TaskEnv) -> int:
    return sum(feed_text(feed, span, source, env, copied=is_copied(source.keys)) for span in source.spans)


def _take_indexer(scheme: Scheme, env: TaskEnv) -> Indexer:
    from mrcore.stages.text.indexer import Indexer

    return env.take(Indexer, scheme)


def _index(source: TextSource, sink: Indexer, feed: KeyFeed, env: TaskEnv) -> int:
    from mrcore.stages.text.indexer import SAMPLE_BYTES

    left = SAMPLE_BYTES  # the first text is fed twice: before it is indexed, it is a sample for the sort's key ranges
    sink.begin_sample()
    for span in source.spans:
        if span.size > 0 and left > 0:
            with contextlib.suppress(CompressedError), plain(span, source, env) as text:  # a small file says it late
                part = msgspec.structs.replace(text, stop=min(text.stop, text.start + left))
                left -= feed_span(feed, part, lambda count: None, copied=is_copied(source.keys))
    sink.end_sample()
    bytes_in = 0
    for span in source.spans:
        sink.begin_document(span.document)
        bytes_in += feed_text(feed, span, source, env, copied=is_copied(source.keys))
        sink.end_document()
    return bytes_in


def _run_sketch(spec: TaskSpec, source: TextSource, target: SketchWrite, env: TaskEnv) -> TaskResult:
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
