"""Turns a plan with corpus steps into jobs.

A corpus job reads files and writes files. Whatever else precedes it is stored first, by a job of its own, and so is its
output if anything else follows. The rest of the plan is lowered only when those files exist.
"""

from __future__ import annotations

import contextlib
import functools
import os
from typing import Any

from msgspec.structs import replace
from xxhash import xxh3_64_intdigest

from mrcore.corpus import steps
from mrcore.corpus.job import CorpusJob
from mrcore.corpus.names import PIPE
from mrcore.engine.expr.expressions import columns_in
from mrcore.engine.row_spec import Sampling
from mrcore.errors import MrcoreError, UsageError, shown
from mrcore.formats.paths import HELD, like, options_of, table_paths
from mrcore.formats.registry import COLUMNAR
from mrcore.formats.row_form import Arrow, Columnar, JsonLines, Parquet, TextLines, file_format
from mrcore.notes import note
from mrcore.plan import nodes
from mrcore.plan.physical.lower import graph_of
from mrcore.plan.physical.scans import Rows
from mrcore.plan.physical.stages import Source, Stage, StageGraph
from mrcore.plan.properties import columns_of, element_type, has_all_columns, is_native
from mrcore.runtime.job_control import JobControl

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.plan.options import Options
    from mrcore.runtime.sinks.base import Sink
    from mrcore.runtime.stages.stage_steps import StageSteps
    from mrcore.storage.attachments import Attachments

    Files = nodes.Table | nodes.Scan


class CorpusStage(CorpusJob, frozen=True):
    """A job as the driver has it."""

    def run(self, steps: StageSteps) -> int:
        """Runs the job, and returns the number of its output files."""
        from mrcore.corpus.passes import Passes

        return Passes(self, steps).run()


def curated(documents: nodes.Node, step: steps.Verb, against: nodes.Node | None) -> nodes.Curate:
    """Returns the node of a step."""
    return nodes.Curate(documents, step, corpus_graph, against)


def ended(documents: nodes.Node, step: steps.Write | steps.Stats) -> nodes.CorpusEnd:
    """Returns the root of a corpus job's plan."""
    return nodes.CorpusEnd(documents, step, corpus_graph)


def corpus_graph(plan: nodes.Node, name: str, memory: int | None, attachments: Attachments | None) -> StageGraph:
    """Does what :func:`mrcore.plan.physical.lower.graph_of` does."""
    prepare = functools.partial(_prepared, plan, name)
    if isinstance(plan, nodes.CorpusEnd):
        chain, sources = _chain_of(plan)
        files = [one for one in sources if isinstance(one, nodes.Table | nodes.Scan) and _passes_through(one)]
        if files == sources:
            graph = _graph(plan.step, chain, files)
            return (
                replace(graph, prepare=prepare) if any(_is_pipe(path) for one in files for path in one.paths) else graph
            )
        if isinstance(plan.step, steps.Write) and not _passes_through(sources[0]):
            _check_stored(chain, sources[0])
        plan = nodes.Collect(plan.input)
    others = nodes.rebuild(plan, lambda node: node.input if isinstance(node, nodes.Curate) else node)
    return replace(graph_of(others, name, memory, attachments), prepare=prepare)


def _check_stored(chain: Sequence[nodes.Node], source: nodes.Node) -> None:
    """Refuses a ``write_like()`` of records that are no longer the input's, or says what that means."""
    if isinstance(source, nodes.Curate):
        raise UsageError("after shuffle(), write_like() cannot tell which input a removal is from: call shuffle() last")
    if not any(isinstance(node, nodes.Curate) for node in chain):
        raise UsageError(
            "write_like() copies the records of JSON lines, text, Parquet or Arrow, so only where(), sample() and "
            "corpus steps may precede it: use write_jsonl() or write_parquet()"
        )
    note("write_like(): the rows are stored in one new file first, and the reports cover only the steps after that")


def _passes_through(node: nodes.Node) -> bool:
    if type(node) is nodes.Scan:
        return node.form is None and is_native(node) and not (node.cut or options_of(node.paths).decoding)
    return type(node) is nodes.Table and isinstance(node.form, JsonLines | Parquet | Arrow) and not node.cut


def _is_pipe(path: str | bytes) -> bool:
    return path in ("-", b"-") or (os.path.exists(path) and not os.path.isfile(path) and not os.path.isdir(path))


def _chain_of(end: nodes.CorpusEnd) -> tuple[list[Any], list[nodes.Node]]:
    """Returns the nodes that one job runs, first to last, and what they read: the corpus, then reference documents."""
    node, chain = end.input, list[Any]()
    while isinstance(node, nodes.Curate | nodes.Where | nodes.Sample):
        is_shuffle = isinstance(node, nodes.Curate) and isinstance(node.step, steps.Shuffle)
        if is_shuffle and (chain or isinstance(end.step, steps.Stats)):
            break
        chain.insert(0, node)
        node = node.input
    while chain and not (_passes_through(node) or isinstance(node, nodes.Curate) or isinstance(chain[0], nodes.Curate)):
        node = chain.pop(0)
    return chain, [node, *[one.against for one in chain if isinstance(one, nodes.Curate) and one.against is not None]]


def _graph(end: steps.Write | steps.Stats, chain: Sequence[Any], files: Sequence[Files]) -> StageGraph:
    made = list[Any]()
    for node in chain:
        if isinstance(node, nodes.Sample):  # as in mrcore.plan.rewrite.samples
            earlier = sum(isinstance(step, steps.Sample) for step in made)
            made.append(steps.Sample(Sampling(node.fraction, xxh3_64_intdigest(b"%d %d" % (node.seed, earlier)))))
        else:
            made.append(_where(node, files[0]) if isinstance(node, nodes.Where) else node.step)
    reads = [Rows(one.paths, one.form or TextLines(), (), one.raw) for one in files]
    shuffle = made.pop() if made and isinstance(made[-1], steps.Shuffle) else None
    job = CorpusStage(reads[0].form, tuple(made), shuffle, end)
    _check(job)
    return StageGraph((Stage(tuple(map(Source, reads)), corpus=job),), (0,))


def _where(node: nodes.Where, files: Files) -> steps.Where:
    from mrcore.plan.rewrite.row_columns import type_expressions

    assert isinstance(files, nodes.Table)
    typed: Any = type_expressions(node.reading((files,)))
    names = columns_in(typed.condition)
    return steps.Where(typed.condition, tuple([one for one in (*files.columns, *files.inner) if one.name in names]))


def _check(job: CorpusJob) -> None:
    if job.mark and (job.shuffle or isinstance(job.form, TextLines)):
        why = "a shuffle writes only kept records" if job.shuffle else "lines of text have no columns"
        raise UsageError(f"cannot add the mark {job.mark!r}, because {why}: omit it, and see _removed.jsonl")
    if isinstance(job.end, steps.Write):
        if job.end.reducers is not None and job.shuffle is None:
            raise UsageError("there is an output file for each input file: omit reducers=, or call shuffle() last")
        if job.end.has_report_folder and job.shuffle and not (job.filters or job.end.by):
            raise UsageError("a shuffle alone removes nothing, and has no reports: omit report=")
        named, kind = job.end.named_format, file_format(job.form)
        if named not in ("", kind.name) and (named in COLUMNAR or not isinstance(job.form, TextLines)):
            what = f"the records stay {kind.title}, but the output is named as {named}"
            raise UsageError(f"{what}: rename it, and convert it afterwards with mrcore convert")
        if job.end.compression and isinstance(job.form, Columnar):
            raise UsageError(f"columnar files keep their own compression, and cannot be {job.end.compression}: omit it")
    rewritten = ""
    for step in job.steps:
        field = getattr(step, "field", "")
        others = [one.name for one in step.reads] if isinstance(step, steps.Where) else step.columns
        if rewritten and (field not in ("", rewritten) or rewritten in others):
            what = f"{step.name}() of {field or rewritten!r} cannot follow a step that removes lines of {rewritten!r}"
            raise UsageError(f"{what}: call it before that step, or on the output of write_like()")
        rewritten = field if step.rewrites else rewritten


@contextlib.contextmanager
def _prepared(
    plan: nodes.Node, name: str, options: Options, control: JobControl, sinks: Sequence[Sink | None]
) -> Iterator[StageGraph]:
    """Stores what a plan needs, and yields its graph. The files are removed afterwards."""
    from mrcore.storage.workdir import choose_tmp, temporary

    if any(getattr(sink, "may_resume", False) for sink in sinks):
        raise UsageError(
            "corpus steps resume only from files to write_like(), not with a pipe or other steps around them: write "
            "the input of each part to files, or run without resuming"
        )
    with temporary(os.path.abspath(choose_tmp(options.tmp, small=False, option="--tmp (tmp=)")[0])) as folder:
        store = _Store(folder.path, options._replace(skipped=None), control)
        try:
            yield store.graph_of(plan, name)
        except MrcoreError as error:
            for path, said in store.names.items() if len(error.args) == 1 else ():
                error.args = (str(error).replace(shown(path), said),)
            raise


class _Inner(JobControl):
    """Of a job that stores something: it shows its progress as the outer one, and stops with it."""

    def __init__(self, outer: JobControl) -> None:
        super().__init__(outer.say)
        self._outer, self.without_threads = outer, outer.without_threads

    def check(self) -> None:
        self._outer.check()
        super().check()


class _Store:
    """Runs the jobs that leave files in a temporary folder.

    Attributes:
        names: what errors call these files.
    """

    def __init__(self, folder: bytes, options: Options, control: JobControl) -> None:
        self._folder, self._options, self._control = folder, options, control
        self.names: dict[bytes, str] = {}

    def graph_of(self, plan: nodes.Node, name: str = "") -> StageGraph:
        if isinstance(plan, nodes.CorpusEnd):
            chain, sources = _chain_of(plan)
            return _graph(plan.step, chain, [self._files_of(one) for one in sources])
        from mrcore.corpus.elements import element_of

        needed, made = {plan.digest}, dict[bytes, nodes.Node]()
        for node in reversed(found := nodes.walk(plan)):
            if node.digest in needed and not _ends_chain(node):
                needed.update([one.digest for one in node.inputs])
        for node in [one for one in found if one.digest in needed]:
            if not _ends_chain(node):
                made[node.digest] = node.reading(tuple([made[one.digest] for one in node.inputs]))
                continue
            made[node.digest] = files = self._files_of(node)
            if isinstance(files, nodes.Table) and columns_of(node) is None:
                made[node.digest] = nodes.Apply(nodes.Scan(files.paths, raw=True), "map", element_of)
        return graph_of(made[plan.digest], name, self._options.memory, self._options.attachments)

    def _files_of(self, node: nodes.Node) -> Files:
        from mrcore.runtime.sinks.directory import DirectorySink

        if isinstance(node, nodes.Table | nodes.Scan) and _passes_through(node):
            return replace(node, paths=like(node.paths, [self._copy(path) for path in node.paths]))
        if not _ends_chain(node):
            return self._write(node)
        end = steps.Write(compression="", is_stored=True)
        chain, sources = _chain_of(ended(node, end))
        is_shuffle = isinstance(getattr(node, "step", None), steps.Shuffle)
        if is_shuffle and any(one.in_path for one in getattr(sources[0], "columns", ())):
            chain, files = [node], [self._write(node.inputs[0])]  # the values of Hive partitions go into the rows
        else:
            files = [self._files_of(one) for one in sources]
        path = self._new(b"", "the output of the corpus steps")
        self._run(_graph(end, chain, files), DirectorySink(path))
        return replace(files[0], paths=like(files[0].paths, [path], all_files=True))

    def _write(self, node: nodes.Node) -> Files:
        """Stores elements: lines as text, and rows as JSON lines unless that would lose their types."""
        from mrcore.corpus.elements import line_of
        from mrcore.executors.local.asking import find_columns
        from mrcore.plan.tables import columnar_table, json_table
        from mrcore.plan.writes import write_of
        from mrcore.runtime.sinks.places import sink_at

        columns = columns_of(node) or ()
        is_typed = has_all_columns(node) and any(one.type not in ("string", "int", "bool") for one in columns)
        form = "text" if element_type(node) == "bytes" else "parquet" if is_typed else "jsonl"
        path = self._new(b"part-00000." + form.replace("text", "txt").encode(), "the stored rows")
        end = write_of(node, form, columns, single=True, reducers=None)
        if form == "jsonl" and columns_of(node) is None:
            end = nodes.Write(nodes.Apply(node, "map", line_of), "text", single=True)
        self._run(self.graph_of(end), sink_at(path, single=True, overwrite=False, resume=False))
        if form == "text":
            return nodes.Scan(table_paths([path]), raw=True)
        if is_typed:
            return columnar_table(table_paths([path]), Parquet(), functools.partial(find_columns, has_workers=False))
        return json_table(table_paths([path]), {one.name: one.type for one in columns}, False)

    def _copy(self, pipe: str | bytes) -> str | bytes:
        from mrcore.formats.spool import name_of
        from mrcore.storage import streams
        from mrcore.storage.files import reading
        from mrcore.storage.partfile import PartWriter

        if not _is_pipe(pipe):
            return pipe
        name, view = name_of(pipe), memoryview(bytearray(1 << 20))
        path = self._new(PIPE, "standard input" if name == b"-" else shown(name))
        with contextlib.closing(streams.take(name)) as stream, PartWriter(path, sync=False) as file, reading(name):
            while count := stream.readinto(view):
                file.write(view[:count])
                self._control.check()
        return path

    def _new(self, name: bytes, said: str) -> bytes:
        os.mkdir(folder := b"%b%b%d/" % (self._folder, HELD, len(self.names)))
        self.names[folder + name] = said + ", " * (not name)
        return folder + name

    def _run(self, graph: StageGraph, sink: Sink) -> None:
        from mrcore.runtime.driver import run_graph

        if skipped := run_graph(graph, self._options, sink, _Inner(self._control)).counters.get("records_skipped"):
            note(f"{skipped:,} malformed record{'s' * (skipped > 1)} skipped in corpus steps: write_like() lists them")


def _ends_chain(node: nodes.Node) -> bool:
    """Whether a node is a corpus step, or a sample of one, which has to choose by the places in the input."""
    if isinstance(node, nodes.Sample):
        while isinstance(node, nodes.Sample | nodes.Where):
            node = node.input
    return isinstance(node, nodes.Curate)
