"""``mix``: fills a token budget from several weighted sources and shuffles the selected documents.

One pass counts the tokens of each document. Each source is then repeated for as many whole epochs as fit into its share
of the budget. The remainder is a partial epoch, filled with the source's documents in the order of a seeded hash. To
select them, a task needs only the cutoff hash at which the partial epoch ends.
"""

from __future__ import annotations

import math

import msgspec
from xxhash import xxh3_64_intdigest

from mrcore.corpus.steps import Mix, Tokenize, count_of, field_of
from mrcore.corpus.task import FIRST
from mrcore.corpus.tokens.encoding import COUNT, BatchEncoder, added_tokens, by_counts, scatter_ids, send_counts
from mrcore.errors import UsageError, shown
from mrcore.formats.row_form import file_format
from mrcore.formats.text.token_counts import tokenizer_name
from mrcore.formats.text.token_ids import vocabulary_of
from mrcore.kernels.corpus.documents import send

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from typing import Any

    from mrcore.corpus.scan import Scan
    from mrcore.corpus.steps import Stats, Write
    from mrcore.corpus.task import Task
    from mrcore.formats.row_form import RowForm

SOURCES_MAX = 1000
EPOCHS_MAX = 10_000
NOT_TAKEN = b',"rule":"mix"'


def mix_step(
    names: Sequence[str],
    weights: Sequence[Any],
    tokens: object,
    tokenizer: object,
    max_epochs: Any,
    seed: int,
    field: object,
) -> Mix:
    """Returns the step for the arguments of :func:`mrcore.mix`, or raises ``UsageError``."""
    if not 0 < len(names) <= SOURCES_MAX:
        raise UsageError(f"a mix takes 1 to {SOURCES_MAX:,} sources, got {len(names):,}: name them with their weights")
    if len(weights) != len(names):
        raise UsageError(f"{len(names)} sources, but {len(weights)} weights: give a weight for each source")
    for name, weight in zip(names, weights, strict=True):
        if not _is_positive(weight):
            raise UsageError(f"the weight of {shown(name)} must be a positive number, such as 0.7, got {weight!r}")
    if not _is_positive(max_epochs) or max_epochs > EPOCHS_MAX:
        raise UsageError(f"max_epochs out of range: {max_epochs!r}: write a positive number up to {EPOCHS_MAX:,}")
    distinct = [name if names.count(name) == 1 else f"{name}#{number}" for number, name in enumerate(names, 1)]
    budget = count_of("tokens", tokens)
    step = Mix(seed, tuple(distinct), tuple(map(float, weights)), budget, float(max_epochs), field_of(field))
    if tokenizer is None:
        return step
    name = tokenizer_name(tokenizer)
    vocabulary = vocabulary_of(name)
    return msgspec.structs.replace(step, tokenizer=name, digest=vocabulary.digest, tokenizer_bytes=vocabulary.memory)


def _is_positive(number: object) -> bool:
    return isinstance(number, int | float) and not isinstance(number, bool) and 0 < number < math.inf


def planned_mix(step: Mix, end: Write | Stats, forms: Sequence[RowForm]) -> Mix:
    """Validates a mix and returns it, with the tokenizer of ``write_tokens()`` if the job ends in that step.

    Raises:
        UsageError: the sources differ in format, there is no tokenizer, or the two steps disagree on tokenizer or
            field.
    """
    formats = sorted({file_format(form).title for form in forms})
    if len(formats) > 1:
        remedy = "convert them to one format with mrcore convert"
        raise UsageError(f"the sources of a mix must have the same format, but are {' and '.join(formats)}: {remedy}")
    if not isinstance(end, Tokenize):
        if not step.tokenizer:
            raise UsageError("a mix counts tokens: name a tokenizer with --tokenizer (tokenizer=)")
        return step
    if step.digest not in ("", end.digest) or step.field != end.field:
        raise UsageError("write_tokens() reuses the token ids of mix(): give both the same tokenizer and field")
    return msgspec.structs.replace(step, tokenizer=end.tokenizer, digest=end.digest, tokenizer_bytes=end.reserved_bytes)


def _hashes(scan: Scan, step: Mix) -> list[int]:
    """Returns a seeded hash for each document of the batch, by which a mix samples its sources.

    When a mix needs only a fraction of a source (a partial epoch), it takes the documents with the smallest hashes. The
    hashes have 63 bits, so that an exclusive upper bound still fits into 64.
    """
    salt = xxh3_64_intdigest(b"mix %d %d" % (step.seed, scan.span.document))
    return [key >> 1 for key in scan.batch.shuffle_keys(salt)]


def count_tokens(scan: Scan) -> None:
    """Runs a task of the counting pass: sends each document's token count, keyed by hash, to its source's partition."""
    task = scan.task
    step: Mix = task.step
    encoder = BatchEncoder(scan)
    added = added_tokens(task.job)
    counts = task.summary.counts
    for _ in scan.batches():
        encoded = encoder.encode_batch(step.field)
        send_counts(scan, encoded, encoder.width, with_ids=isinstance(task.job.end, Tokenize))
        for key, ids in zip(_hashes(scan, step), encoded, strict=True):
            if ids:
                tokens = len(ids) // encoder.width + added
                send(task.writer, FIRST + task.arguments.source, key, COUNT.pack(tokens))
                counts["documents"] = counts.get("documents", 0) + 1
                counts["tokens"] = counts.get("tokens", 0) + tokens


def select_partial_epoch(task: Task) -> None:
    """Runs the task that selects documents of one source, in hash order, until they have the tokens still needed.

    These documents form the partial epoch, which follows the whole repetitions of the source in a mix. The result's
    ``sizes`` are the exclusive cutoff hash and the numbers of selected documents and tokens.
    """
    tokens_needed = task.arguments.numbers[task.spec.task]
    cutoff_hash = 0
    documents = 0
    tokens = 0
    for key, length in task.records("runs"):
        # Documents with equal hashes are taken together.
        if tokens >= tokens_needed and int.from_bytes(key) >= cutoff_hash:
            break
        cutoff_hash = int.from_bytes(key) + 1
        documents += 1
        tokens += COUNT.unpack(length)[0]
    task.result_fields["sizes"] = (cutoff_hash, documents, tokens)


def _plan_of_source(scan: Scan) -> tuple[int, int]:
    """Returns how often a mix repeats the scan's whole source, and the hash below which documents appear once more."""
    arguments = scan.task.arguments
    return arguments.epochs[2 * arguments.source], arguments.epochs[2 * arguments.source + 1]


def by_epochs(scan: Scan, step: Mix) -> Callable[[], None]:
    """Returns the filter that receives the documents' token counts and removes those that the mix never uses."""
    receive_counts = by_counts(scan)
    whole_epochs, cutoff_hash = _plan_of_source(scan)

    def apply() -> None:
        receive_counts()
        if not whole_epochs:
            _remove_past_cutoff(scan, step, cutoff_hash)

    return apply


def _remove_past_cutoff(scan: Scan, step: Mix, cutoff_hash: int) -> None:
    """Removes the documents of the batch whose hash is at or above the cutoff."""
    reasons = scan.batch.reasons
    for index, key in enumerate(_hashes(scan, step)):
        if key >= cutoff_hash and reasons[index] is None:
            reasons[index] = NOT_TAKEN


def scatter_epochs(scan: Scan) -> None:
    """Runs a task that sends each document, or its token ids, to the shuffle once per epoch that includes it."""
    step: Mix = scan.task.step
    whole_epochs, cutoff_hash = _plan_of_source(scan)
    for _ in scan.batches():
        saved_reasons = list(scan.batch.reasons)
        encoded = [record and record[COUNT.size :] for record in scan.counted]
        for epoch in range(whole_epochs + 1):
            if epoch == whole_epochs:
                _remove_past_cutoff(scan, step, cutoff_hash)
            if isinstance(scan.task.job.end, Tokenize):
                scatter_ids(scan, encoded, epoch)
            else:
                scan.scatter(epoch)
        scan.batch.reasons[:] = saved_reasons
