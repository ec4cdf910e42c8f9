"""Runs the passes and shuffles of ``dedup()`` that compare whole documents, or single lines or paragraphs.

MinHash signatures are not saved for later jobs. When ``--against`` compares new documents with an earlier corpus, it
computes that corpus's signatures again, which is as fast as near deduplication itself. Stored signatures would also
prevent any change to how text is split into words.

Unlike exact deduplication of documents, removing duplicate lines and paragraphs needs a sort, because a document can
have any number of them.
"""

from __future__ import annotations

from typing import Any

from mrcore.base import config
from mrcore.corpus.steps import Dedup
from mrcore.corpus.task import FIRST, OWN, read_of
from mrcore.engine.spec import WHOLE
from mrcore.stages.corpus.passages import find_passages
from mrcore.stages.corpus.passes import partitions_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.corpus.task import Read, Results
    from mrcore.stages.corpus.passes import Passes

NODE_BYTES = 16  # memory per document in the union-find forest
HASH_BUCKET_BYTES = config.MIB  # text per bucket of hashes, so that the table of short lines fits the L2 cache
HASH_BUCKETS_MAX = 1 << 16  # a task that hashes has a list of pages for each
# Every comparing task reports two sizes for each task of the corpus, unless these would be more than this.
SIZES_MAX = 1 << 21


def deduplicate(passes: Passes, step: Dedup) -> None:
    """Finds exact or near duplicates, and registers the removals for later passes.

    A pass shuffles the documents' hashes, or their MinHash bands. For exact duplicates, reduce tasks keep the first
    of each set of equal hashes. For near duplicates, documents that share a band are grouped into connected
    components, and compared within each component. The removals are shuffled back to the tasks that read the
    documents.
    """
    if step.finds_passages:
        find_passages(passes, step)
        return
    target = passes.runs(FIRST + passes.partitions)
    text_bytes = sum(source.splits.text_bytes for source in passes.sources)
    buckets = max(1, min(HASH_BUCKETS_MAX, text_bytes // HASH_BUCKET_BYTES) // passes.partitions)
    layout: dict[str, Any] = {} if step.near else {"partitions": passes.partitions, "numbers": (buckets,)}
    reference_runs = passes.scan_references(step, target, [step.within], **layout) if step.against_field else []
    corpus_runs = passes.scan("minhash" if step.near else "hash", target, step.columns, **layout)
    name = f"verdicts {passes.step}"
    to_tasks = passes.runs(passes.tasks)
    passes.share_places()
    if step.near:
        bands = passes.each_partition([*corpus_runs, *reference_runs], FIRST)
        labels = _components(passes, bands, sum(result.records_in for result in (*corpus_runs, *reference_runs)))
        # Join each document's root with its signature, shuffle by root, and compare within each component.
        signature_runs = [*enumerate(corpus_runs), *enumerate(reference_runs, passes.first_task(passes.reference))]
        roots = partitions_of("runs", labels, range(passes.first_task(passes.reference + 1)))
        reads = [[*roots[task], read_of("signatures", [result], OWN)] for task, result in signature_runs]
        members = passes.reduce("gather", reads, passes.runs(passes.partitions), is_interim=True)
        verdicts = passes.reduce("check", passes.each_partition(members), to_tasks)
        counts, largest_sizes = zip(*[result.sizes for result in verdicts], strict=True)
        passes.report.add_components(sum(counts), max(largest_sizes), is_checked=bool(step.min_equal_hashes))
    else:
        # The references come first, so that without ranks the first record of a hash is the one to keep.
        reads = [[*runs, passes.places_file] for runs in passes.each_partition([*reference_runs, *corpus_runs], FIRST)]
        rows = tuple([sum(result.sizes) for result in corpus_runs])
        reports_sizes = passes.steps.options.cluster is None and 2 * passes.tasks * passes.partitions <= SIZES_MAX
        verdicts = passes.reduce("compare", reads, to_tasks, numbers=rows, reports_sizes=reports_sizes)
        if passes.steps.execution.has_fine_tasks and all(result.sizes for result in verdicts):
            passes.duplicate_sizes = _sizes_of(corpus_runs, verdicts)
    repeats = [[read_of(f"repeats {passes.step}", [result], OWN)] if step.rewrites else [] for result in corpus_runs]
    removals = partitions_of(name, verdicts, range(passes.tasks))
    passes.register(lambda task: [*removals[task], *repeats[task]])


def _sizes_of(hashed: Results, compared: Results) -> list[tuple[int, int]]:
    """Returns ``Passes.duplicate_sizes``."""
    sizes = [sum(column) for column in zip(*[result.sizes for result in compared], strict=True)]
    return [
        (result.payload - removed_bytes, listed_bytes)
        for result, removed_bytes, listed_bytes in zip(hashed, sizes[0::2], sizes[1::2], strict=True)
    ]


def _components(passes: Passes, bands: list[list[Read]], documents: int) -> Results:
    """Finds the connected components of the documents that share a MinHash band.

    Returns the root of each such document, partitioned by the task that has read the document.
    """
    to_nodes = passes.runs(passes.partitions)
    to_tasks = passes.runs(passes.first_task(passes.reference + 1))
    edges = passes.reduce("link", bands, to_nodes, is_interim=True)
    nodes_max = passes.table_bytes() // NODE_BYTES
    # Union-find runs in one task. While the graph is too large for that, parallel rounds of small-star and
    # large-star (Kiveris et al., SoCC 2014) reshape each component toward a star.
    while (nodes := min(documents, sum(result.sizes[0] for result in edges))) > nodes_max:
        small_stars = passes.reduce("small-star", passes.each_partition(edges), to_nodes, is_interim=True)
        edges = passes.reduce("large-star", passes.each_partition(small_stars), to_nodes, is_interim=True)
        has_moved_edges = any(result.sizes[1] for result in (*small_stars, *edges))
        if not has_moved_edges:  # each component is a star
            return passes.reduce("label", passes.each_partition(edges), to_tasks, is_interim=True)
    reads = [[read_of("runs", edges, WHOLE)]]
    return passes.reduce("union-find", reads, to_tasks, is_interim=True, numbers=(nodes, passes.partitions))
