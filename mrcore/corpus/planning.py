"""Plans corpus steps: each chain of steps becomes one stage, whose reducer holds a :class:`CorpusJob`.

A corpus stage reads and writes files. Other steps before it materialize their elements in an intermediate file, and
steps after it scan its output files; see :mod:`mrcore.plan.physical.subplans`.
"""

from __future__ import annotations

from msgspec.structs import replace
from xxhash import xxh3_64_intdigest

from mrcore.base.notes import note
from mrcore.corpus import steps
from mrcore.corpus.checks import check_job
from mrcore.corpus.job import READERS, CorpusJob
from mrcore.engine.expr.expressions import columns_in
from mrcore.engine.operators.row_spec import Sampling
from mrcore.errors import UsageError
from mrcore.formats.discovery.paths import INTERMEDIATE, messages_of, options_of, table_paths, with_options_of
from mrcore.formats.row_form import Arrow, Column, JsonLines, Parquet, TextLines
from mrcore.plan import nodes
from mrcore.plan.physical.outputs import Elements, Records
from mrcore.plan.physical.scans import Documents, RawDocuments
from mrcore.plan.physical.stages import Source, Stage
from mrcore.plan.physical.subplans import Subplans
from mrcore.plan.properties import columns_of, element_type, has_all_columns, is_native, schema_of
from mrcore.stages.corpus.plan import CorpusStage

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.plan.schemas import Field

    Files = nodes.Table | nodes.Scan
    Link = nodes.Curate | nodes.Where | nodes.Sample
    """A plan node that can be part of a chain of corpus steps."""

_EXACT_IN_JSON = ("string", "int", "bool")


def curated(documents: nodes.Node, step: steps.Verb, against: nodes.Node | None) -> nodes.Curate:
    """Returns the plan node that applies a corpus step to ``documents``, with optional reference documents."""
    return nodes.Curate(documents, step, cut_at_corpus_steps, against)


def ended(documents: nodes.Node, step: steps.Write | steps.Stats) -> nodes.CorpusEnd:
    """Returns the root of a corpus job's plan."""
    return nodes.CorpusEnd(documents, step, cut_at_corpus_steps)


def cut_at_corpus_steps(plan: nodes.Node) -> Subplans:
    """Splits a plan into subplans, so that each chain of corpus steps reads and writes files.

    Raises:
        UsageError: the steps cannot follow each other, or do not fit the format.
    """
    builder = _SubplanBuilder()
    if not isinstance(plan, nodes.CorpusEnd):
        return Subplans(builder.without_corpus_steps(plan), builder.writers)
    chain, sources = _chain_of(plan.input, plan.step)
    if type(plan.step) is steps.Write and not _passes_through(sources[0]) and not _is_mix(chain):
        _check_stored(chain, sources[0])
    return Subplans(builder.stage(plan.step, chain, list(map(builder.files_of, sources))), builder.writers)


corpus_graph = cut_at_corpus_steps  # its name in the pickled plans of mrcore 0.10.0


class _SubplanBuilder:
    """Replaces plan nodes with scans of intermediate files, and collects the subplans that write those files."""

    def __init__(self) -> None:
        self.writers: dict[bytes, nodes.Node | Stage] = {}
        self._scans: dict[bytes, Files] = {}  # keyed by the digest of the materialized node
        self._count = 0

    def without_corpus_steps(self, plan: nodes.Node) -> nodes.Node:
        """Returns a plan that scans the output of each chain of corpus steps, instead of running it."""
        ordered = nodes.walk(plan)
        needed = {plan.digest}
        for node in reversed(ordered):
            if node.digest in needed and not _ends_chain(node):
                needed.update([child.digest for child in node.inputs])
        replaced: dict[bytes, nodes.Node] = {}
        for node in ordered:
            if node.digest not in needed:
                continue
            if _ends_chain(node):
                replaced[node.digest] = self._elements_of(node)
            else:
                replaced[node.digest] = node.with_inputs(tuple([replaced[child.digest] for child in node.inputs]))
        return replaced[plan.digest]

    def _elements_of(self, node: nodes.Node) -> nodes.Node:
        """Returns a plan that reads the elements of a chain's last node from the chain's output files."""
        files = self.files_of(node)
        if isinstance(files, nodes.Scan) or columns_of(node) is not None:
            return files
        from mrcore.engine.functions.document_lines import element_of, same_row

        if files.columns:  # a model has added values of any type, so later steps must not rely on a schema
            return nodes.Apply(files, "map", same_row)
        return nodes.Apply(nodes.Scan(files.paths, raw=True), "map", element_of)

    def files_of(self, node: nodes.Node) -> Files:
        """Returns a scan of files that hold a node's elements, materializing the node if necessary."""
        if isinstance(node, nodes.Table | nodes.Scan) and _passes_through(node):
            return node
        if node.digest not in self._scans:
            self._scans[node.digest] = self._output_of(node) if _ends_chain(node) else self._materialize(node)
        return self._scans[node.digest]

    def _output_of(self, last: nodes.Node) -> Files:
        """Adds the stage for the chain that ends at ``last``, and returns a scan of its output."""
        end = steps.Write(compression="", is_stored=True)
        chain, sources = _chain_of(last, end)
        is_shuffle = isinstance(last, nodes.Curate) and isinstance(last.step, steps.Shuffle)
        corpora = nodes.walk(last) if _is_mix(chain) else sources[:1]  # the sources of a mix may be chains
        tables = [corpus for corpus in corpora if isinstance(corpus, nodes.Table)]
        if is_shuffle and any(column.in_path for table in tables for column in table.columns):
            # A shuffle mixes files from all directories, so Hive partition values must be stored in the rows.
            files = list(map(self._materialize, sources if _is_mix(chain) else last.inputs))
            chain = chain[-1:]
        elif _changes_partition_column(chain, sources[0]):
            files = [self._materialize(sources[0]), *map(self.files_of, sources[1:])]
        else:
            files = list(map(self.files_of, sources))
        stage = self.stage(end, chain, files)
        path = self._new_path()
        self.writers[path] = stage
        output = _with_new_columns(files[0], chain)
        if _is_mix(chain) and columns_of(last) is None and isinstance(output.form, JsonLines):
            output = nodes.Table(output.paths, output.form, ())  # the sources have different columns
        if _extraction_of(chain):
            return replace(output, paths=table_paths([path], all_files=True), raw=False)
        return replace(output, paths=with_options_of(files[0].paths, [path], all_files=True))

    def stage(self, end: steps.Write | steps.Stats, chain: Sequence[Link], files: Sequence[Files]) -> Stage:
        """Returns the stage that runs a chain of corpus steps.

        If the chain extracts documents and may need several passes, the extraction becomes a separate, earlier stage,
        so that it runs only once.
        """
        extraction = _extraction_of(chain)
        if extraction is None or (len(chain) == 1 and type(end) is steps.Write and not end.partition_by):
            return _stage(end, chain, files, extraction)
        path = self._new_path()
        self.writers[path] = _stage(steps.Write(compression="", is_stored=True), (), files[:1], extraction)
        extracted = nodes.Table(table_paths([path], all_files=True), JsonLines(), ())
        return _stage(end, chain, [extracted, *files[1:]])

    def _materialize(self, elements: nodes.Node) -> Files:
        """Adds a subplan that writes a node's elements to a file, and returns a scan of that file.

        Lines are stored as text. Rows are stored as JSON lines, or as Parquet if JSON would lose their types.
        """
        path = self._new_path()
        paths = table_paths([path])
        schema = schema_of(elements)
        scan: Files
        if element_type(elements) == "bytes":
            end = nodes.Store(elements, "text", single=True)
            scan = nodes.Scan(paths, raw=True)
        elif schema is None:
            from mrcore.engine.functions.document_lines import line_of

            end = nodes.Store(nodes.Apply(elements, "map", line_of), "text", single=True)
            scan = nodes.Table(paths, JsonLines(), ())
        elif has_all_columns(elements) and any(map(_needs_parquet, schema.fields)):
            from mrcore.formats.arrow.arrow_library import import_pyarrow
            from mrcore.plan.rewrite import keep_types

            import_pyarrow()  # fail before the job starts if pyarrow is missing
            end = nodes.Store(elements, "parquet", single=True, columns=schema.columns)
            typed = keep_types(end)
            assert isinstance(typed, nodes.Write)
            columns = list(map(_as_read, schema.columns, typed.columns))
            scan = nodes.Table(paths, Parquet(), tuple(columns), inner=_fields(schema.inner, columns))
        else:
            end = nodes.Store(elements, "jsonl", single=True, columns=schema.columns)
            columns = [Column(column.name, column.type, path=(column.name,)) for column in schema.columns]
            scan = nodes.Table(paths, JsonLines(), tuple(columns), inner=_fields(schema.inner, columns))
        self.writers[path] = self.without_corpus_steps(end)
        return scan

    def _new_path(self) -> bytes:
        """Returns a new directory for intermediate files. Its number seeds any ``sample()`` of their rows."""
        self._count += 1
        return b"%b%d/" % (INTERMEDIATE, self._count - 1)


def _as_read(column: Column, written: Column) -> Column:
    """Returns a column as it is read back from Parquet, given the column ``written`` that the writer received."""
    from mrcore.formats.arrow.arrow_types import has_own_type, name_of, output_type

    # The writer may receive lists as bytes and nanoseconds as ints, so only its Arrow type describes the file.
    arrow = name_of(output_type(written), column.type) if has_own_type(written) else ""
    return Column(column.name, column.type, arrow=arrow)


def _needs_parquet(field: Field) -> bool:
    """Whether JSON would lose the type of a column, or the width that ``cast(narrow=True)`` has given it."""
    origin = field.lineage.first
    return field.column.type not in _EXACT_IN_JSON or (origin.source is None and bool(origin.column.arrow))


def _fields(inner: Sequence[Column], columns: Sequence[Column]) -> tuple[Column, ...]:
    """Returns the nested fields that belong to ``columns``, as stored in a file written by mrcore."""
    names = {column.name for column in columns}
    return tuple([Column(field.name, field.type, path=field.path) for field in inner if field.path[0] in names])


# ---- chains


def _passes_through(node: nodes.Node) -> bool:
    """Whether a node scans files whose records a corpus stage can copy unchanged."""
    if isinstance(node, nodes.Table) and messages_of(node.paths) is not None:
        return False
    if type(node) is nodes.Scan:
        return node.form is None and is_native(node) and not (node.cut or options_of(node.paths).decoding)
    return type(node) is nodes.Table and isinstance(node.form, JsonLines | Parquet | Arrow) and not node.cut


def _ends_chain(node: nodes.Node) -> bool:
    """Whether a node can be the last one of a corpus stage: a corpus step, or a ``sample()`` after one.

    Such a sample runs in the corpus stage, because it selects rows by their position in the original input.
    """
    if isinstance(node, nodes.Sample):
        while isinstance(node, nodes.Sample | nodes.Where):
            node = node.input
    return isinstance(node, nodes.Curate)


def _is_mix(chain: Sequence[Link]) -> bool:
    return bool(chain) and isinstance(chain[0].input, nodes.Mixture)


def _changes_partition_column(chain: Sequence[Link], corpus: nodes.Node) -> bool:
    """Whether a step changes a Hive partition column, whose new values only the rows can hold."""
    corpus_steps = [node.step for node in chain if isinstance(node, nodes.Curate)]
    changed_fields = {getattr(step, "field", "") for step in corpus_steps if step.rewrites}
    columns = corpus.columns if isinstance(corpus, nodes.Table) else ()
    return any(column.in_path and column.name in changed_fields for column in columns)


def _extraction_of(chain: Sequence[Link]) -> steps.Extract | None:
    """Returns the extraction with which a chain begins, if any."""
    step = chain[0].step if chain and isinstance(chain[0], nodes.Curate) else None
    return step if isinstance(step, steps.Extract) else None


def _with_new_columns(files: Files, chain: Sequence[Link]) -> Files:
    """Returns the scan ``files``, extended with the columns that the chain's steps add."""
    added = [column for node in chain if isinstance(node, nodes.Curate) for column in node.step.new_columns]
    if isinstance(files, nodes.Scan) or not added or not (files.columns or _extraction_of(chain)):
        return files
    is_json = isinstance(files.form, JsonLines)
    columns = [Column(name, kind, path=(name,) if is_json else ()) for name, kind in added]
    in_files = [column for column in files.columns if not column.in_path]
    return replace(files, columns=(*in_files, *columns, *[column for column in files.columns if column.in_path]))


def _chain_of(last: nodes.Node, end: steps.Write | steps.Stats) -> tuple[list[Link], list[nodes.Node]]:
    """Returns the nodes that one stage runs, in order, and their inputs: the corpus, then any reference documents."""
    chain: list[Link] = []
    corpus = last
    while isinstance(corpus, nodes.Curate | nodes.Where | nodes.Sample):
        is_shuffle = isinstance(corpus, nodes.Curate) and isinstance(corpus.step, steps.Shuffle)
        if is_shuffle and (chain or isinstance(end, steps.Stats)):  # a shuffle ends its stage
            break
        chain.insert(0, corpus)
        corpus = corpus.input
    if isinstance(corpus, nodes.Mixture):
        return chain, list(corpus.branches)
    # If the input must be materialized first, that stage also runs the leading filters.
    while chain and not isinstance(chain[0], nodes.Curate):
        if _passes_through(corpus) or isinstance(corpus, nodes.Curate):
            break
        corpus = chain.pop(0)
    references = [node.against for node in chain if isinstance(node, nodes.Curate) and node.against is not None]
    return chain, [corpus, *references]


def _stage(
    end: steps.Write | steps.Stats,
    chain: Sequence[Link],
    files: Sequence[Files],
    extraction: steps.Extract | None = None,
) -> Stage:
    """Converts a chain of plan nodes to a validated corpus job, and returns the stage that runs it over ``files``."""
    filters: list[steps.Filter] = []
    shuffle: steps.Shuffle | None = None
    for number, node in enumerate(chain):
        if isinstance(node, nodes.Sample):  # seeded as in mrcore.plan.rewrite.samples
            earlier = sum(isinstance(step, steps.Sample) for step in filters)
            filters.append(steps.Sample(Sampling(node.fraction, xxh3_64_intdigest(b"%d %d" % (node.seed, earlier)))))
        elif isinstance(node, nodes.Where):
            filters.append(_where(node, _with_new_columns(files[0], chain[:number])))
        elif isinstance(node.step, steps.Mix):
            from mrcore.corpus.mixing import planned_mix

            shuffle = planned_mix(node.step, end, [scan.form or TextLines() for scan in files])
        elif isinstance(node.step, steps.Shuffle):
            shuffle = node.step
        else:
            filters.append(node.step)
    scans = [Documents(scan.paths, scan.form or TextLines(), (), scan.raw) for scan in files]
    extracts = extraction.kind if extraction else ""
    if extracts:
        scans[0] = RawDocuments(files[0].paths, JsonLines(), (), files[0].raw, reader=READERS[extracts])
    job = CorpusJob(scans[0].form, tuple(filters), shuffle, end, extracts)
    has_encoding = any(isinstance(scan, nodes.Scan) and scan.encoding is not None for scan in files)
    if isinstance(job.form, TextLines) and job.only_compares_bytes and not has_encoding:
        job = replace(job, takes_any_bytes=True)
        scans = [replace(scan, takes_any_bytes=True) for scan in scans]
    if extraction and (extraction.keep_html or extraction.headers):
        job = replace(job, extraction=extraction)
    check_job(job)
    sources = tuple(map(Source, scans))
    if isinstance(end, steps.Stats):
        return Stage(sources, reducer=CorpusStage(job), emit=Elements())
    if isinstance(end, steps.Tokenize):
        from mrcore.corpus.tokens.layouts import emit_of

        return Stage(sources, reducer=CorpusStage(job), emit=emit_of(end))
    # Keep intermediate files: when a job resumes, later stages sample them again.
    return Stage(sources, reducer=CorpusStage(job), emit=Records(job.form), kept=end.is_stored)


def _where(node: nodes.Where, files: Files) -> steps.Where:
    """Returns the corpus step for a ``where()`` node, with the columns that its condition reads."""
    from mrcore.plan.rewrite.row_columns import type_expressions

    assert isinstance(files, nodes.Table)
    if columns_of(node.input) is None:  # rows from a user function, whose values may have any type
        paths = columns_in(node.condition)
        return steps.Where(node.condition, tuple([Column(name, "json", path=(*name.split("."),)) for name in paths]))
    typed = type_expressions(node.with_inputs((files,)))
    assert isinstance(typed, nodes.Where)
    used_columns = columns_in(typed.condition)
    columns = tuple([column for column in (*files.columns, *files.inner) if column.name in used_columns])
    return steps.Where(typed.condition, columns)


def _check_stored(chain: Sequence[nodes.Node], source: nodes.Node) -> None:
    """Checks a ``write_like()`` whose input must be materialized first: raises ``UsageError`` or prints a note."""
    if isinstance(source, nodes.Curate):
        raise UsageError(
            "after shuffle(), write_like() cannot determine which input a removed document came from: call "
            "shuffle() last"
        )
    if not any(isinstance(node, nodes.Curate) for node in chain):
        raise UsageError(
            "write_like() copies the records of JSON lines, text, Parquet or Arrow, so only where(), sample() and "
            "corpus steps may precede it: use write_jsonl() or write_parquet()"
        )
    note("write_like(): the rows are stored in one new file first, and the reports cover only the steps after that")
