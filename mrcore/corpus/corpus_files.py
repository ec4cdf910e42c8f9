"""The files of a corpus as its tasks, outputs and reports know them: one numbered list, whatever the stage reads.

A mix reads several sources, whose files are numbered through. Whole files are documents themselves, so there each task
stands for one file of JSON lines.
"""

from __future__ import annotations

import collections
import itertools

from msgspec.structs import replace

from mrcore.base.notes import note
from mrcore.base.tuples import NamedTuple
from mrcore.corpus.job import TASKS_MAX
from mrcore.corpus.names import part_name, relative_names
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
    """The corpus, or the reference documents of a step.

    Attributes:
        reads: the scans of its sources.
        splits: the ``document`` of each span is the number of an input.
        names: of the inputs, in reports.
        source_of: the number of each task's source.
        ids: if each file is a document, the ids of each task's files.
    """

    reads: Sequence[Documents]
    splits: Splits
    names: list[str]
    source_of: list[int]
    ids: Sequence[Sequence[str]] = ()

    def form_of(self, task: int) -> RowForm:
        """Returns how a task reads its files."""
        return self.reads[self.source_of[task]].form


def files_of_stage(job: CorpusJob, reads: Sequence[Documents], splits: Sequence[Splits]) -> list[CorpusFiles]:
    """Returns the corpus, and then the reference documents of each step that has some."""
    sources = [
        CorpusFiles([read], found, relative_names(read.paths, found.inputs, read.form), [0] * len(found.tasks))
        for read, found in zip(reads, splits, strict=True)
    ]
    if isinstance(job.shuffle, Mix):
        return [_mixed(sources, job.shuffle.sources)]
    corpus = sources[0]
    if job.extracts == "files":
        corpus = _grouped(corpus, job.form)
    elif job.extracted and not job.extracts:  # the stage before has put a number in front of each name
        corpus = corpus._replace(names=[name.partition("/")[2] for name in corpus.names])
    return [corpus, *sources[1:]]


def note_doubtful_files(kind: str, files: CorpusFiles) -> None:
    """Tells of empty WARC files, which failed downloads leave, and of whole files that get the same id."""
    if kind == "warc":
        empty = [source.path for source in files.splits.inputs if source.size == 0]
        if empty:
            note(f"{len(empty):,} of the WARC files are empty, such as {shown(empty[0])}: check their download")
        return
    counts = collections.Counter(itertools.chain.from_iterable(files.ids))
    for name, count in counts.most_common(1):
        if count > 1:
            note(f"{count:,} files have the id {shown(name)}: name a folder above them all, so that their ids differ")


def _grouped(files: CorpusFiles, form: RowForm) -> CorpusFiles:
    remaining = iter(files.names)
    tasks = files.splits.tasks
    ids = [[next(remaining) for _ in spans] for spans in tasks]
    names = [part_name(number, form, "") for number in range(len(tasks))]
    inputs = [Input(name.encode(), sum(span.size for span in spans)) for name, spans in zip(names, tasks, strict=True)]
    return files._replace(splits=files.splits._replace(inputs=inputs), names=names, ids=ids)


def _mixed(sources: Sequence[CorpusFiles], source_names: Sequence[str]) -> CorpusFiles:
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
    stored = [source.splits.places for source in sources if source.splits.places is not None]
    places = {path: place for of_source in stored for path, place in of_source.items()} if stored else None
    size = sum(source.splits.size for source in sources)
    splits = sources[0].splits._replace(inputs=inputs, tasks=tasks, size=size, places=places)
    return CorpusFiles([source.reads[0] for source in sources], splits, names, source_of)
