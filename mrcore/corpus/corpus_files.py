"""Presents the inputs of a corpus stage as one numbered list of files, for its tasks, outputs and reports.

A mix reads several sources, whose files are numbered consecutively. If each input file is itself a document, the files
of one task count as a single file of JSON lines.
"""

from __future__ import annotations

import collections
import itertools

from msgspec.structs import replace

from mrcore.base.notes import note
from mrcore.base.tuples import NamedTuple
from mrcore.corpus.job import TASKS_MAX
from mrcore.corpus.names import part_name, relative_names, with_numbered_partitions
from mrcore.corpus.steps import Mix
from mrcore.errors import UsageError, shown
from mrcore.formats.discovery.inputs import Input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.corpus.job import CorpusJob
    from mrcore.formats.row_form import RowForm
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.plan.physical.scans import Documents


class CorpusFiles(NamedTuple):
    """The input files of the corpus, or of a step's reference documents.

    Attributes:
        reads: the scans of its sources.
        splits: the input splits. The ``document`` of each span is the number of an input.
        names: the names of the inputs in reports and in the output.
        source_of: the number of each task's source.
        ids: if each file is a document, the ids of each task's files.
        extracted_bytes: if the files have stored batches, the size of their documents before any filter.
    """

    reads: Sequence[Documents]
    splits: Splits
    names: list[str]
    source_of: list[int]
    ids: Sequence[Sequence[str]] = ()
    extracted_bytes: int = 0

    @property
    def text_bytes(self) -> int:
        """The size that determines the number of files after a shuffle."""
        return self.extracted_bytes or self.splits.text_bytes

    def form_of(self, task: int) -> RowForm:
        """Returns the format of a task's input files."""
        return self.reads[self.source_of[task]].form


def files_of_stage(job: CorpusJob, reads: Sequence[Documents], splits: Sequence[Splits]) -> list[CorpusFiles]:
    """Returns the files of the corpus, followed by the reference files of each step that has any."""
    sources = [
        CorpusFiles(
            [read], read_splits, relative_names(read.paths, read_splits.inputs, read.form), [0] * len(read_splits.tasks)
        )
        for read, read_splits in zip(reads, splits, strict=True)
    ]
    if isinstance(job.shuffle, Mix):
        return [_concatenate_sources(sources, job.shuffle.sources)]
    corpus = sources[0]
    if job.extracts == "files":
        corpus = _group_files_by_task(corpus, job.form)
    elif job.extracted and not job.extracts:  # the previous stage prefixed each name with a number
        corpus = corpus._replace(names=[name.partition("/")[2] for name in corpus.names])
    elif job.outdated_partition:
        corpus = corpus._replace(names=with_numbered_partitions(corpus.names, job.outdated_partition))
    return [corpus, *sources[1:]]


def warn_about_suspicious_files(kind: str, files: CorpusFiles) -> None:
    """Warns about empty WARC files, which failed downloads leave, or about whole-file documents with the same ID."""
    if kind == "warc":
        empty = [source.path for source in files.splits.inputs if source.size == 0]
        if empty:
            note(f"{len(empty):,} of the WARC files are empty, such as {shown(empty[0])}: check their download")
        return
    counts = collections.Counter(itertools.chain.from_iterable(files.ids))
    for name, count in counts.most_common(1):
        if count > 1:
            note(
                f"{count:,} files have the id {shown(name)}: pass their common parent directory as the input, so "
                "that their ids differ"
            )


def _group_files_by_task(files: CorpusFiles, form: RowForm) -> CorpusFiles:
    """Presents each task's whole-file documents as one virtual input, keeping the file names as document IDs."""
    remaining = iter(files.names)
    tasks = files.splits.tasks
    ids = [[next(remaining) for _ in spans] for spans in tasks]
    names = [part_name(number, form, "") for number in range(len(tasks))]
    inputs = [Input(name.encode(), sum(span.size for span in spans)) for name, spans in zip(names, tasks, strict=True)]
    return files._replace(splits=files.splits._replace(inputs=inputs), names=names, ids=ids)


def _concatenate_sources(sources: Sequence[CorpusFiles], source_names: Sequence[str]) -> CorpusFiles:
    """Returns the files of all sources of a mix as one list, renumbered and prefixed with their source's name."""
    inputs: list[Input] = []
    tasks = []
    names: list[str] = []
    source_of: list[int] = []
    for number, (source, source_name) in enumerate(zip(sources, source_names, strict=True)):
        for spans in source.splits.tasks:
            tasks.append(tuple([replace(span, document=len(inputs) + span.document) for span in spans]))
            source_of.append(number)
        inputs += source.splits.inputs
        names += [name if name == source_name else f"{source_name}/{name}" for name in source.names]
    if len(tasks) > TASKS_MAX:
        raise UsageError(f"too many map tasks: {len(tasks):,}: write a larger --split")
    source_places = [source.splits.places for source in sources if source.splits.places is not None]
    places = (
        {path: place for places_by_path in source_places for path, place in places_by_path.items()}
        if source_places
        else None
    )
    size = sum(source.splits.size for source in sources)
    splits = sources[0].splits._replace(inputs=inputs, tasks=tasks, size=size, places=places)
    return CorpusFiles([source.reads[0] for source in sources], splits, names, source_of)
