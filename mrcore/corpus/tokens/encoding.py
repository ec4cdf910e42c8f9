"""The tokenizing pass, the only one that calls the tokenizer on kept documents.

It sends each document to the shuffle, keyed by its shuffle key or, for unshuffled output, its position.

A mix can select its documents only after this pass, and the HTML report needs their token counts, as does any
later pass that reapplies all filters. This pass then sends a record to the task with the same number in later passes::

    counted := tokens:u32 ids                                         the ids only if a mix is to reuse them
"""

from __future__ import annotations

import struct

from mrcore.base.config import show_size
from mrcore.corpus.steps import Mix, Tokenize
from mrcore.corpus.task import FIRST, OWN
from mrcore.corpus.tokens.layouts import DTYPES
from mrcore.errors import BudgetError
from mrcore.formats.text.token_ids import DOCUMENT_BYTES, TokenEncoder, excess_memory, may_exceed
from mrcore.kernels.corpus.documents import send
from mrcore.kernels.corpus.shards import send_documents

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.corpus.job import CorpusJob
    from mrcore.corpus.scan import Scan
    from mrcore.corpus.task import Totals

COUNT = struct.Struct("<I")
NO_TOKENS = b',"rule":"no_tokens"'


def width_of(job: CorpusJob) -> int:
    """Returns the size of a token id in bytes."""
    return DTYPES[job.end.dtype].width if isinstance(job.end, Tokenize) else 4


def added_tokens(job: CorpusJob) -> int:
    """Returns how many tokens the output adds to each document."""
    return (job.end.bos is not None) + (job.end.eos is not None) if isinstance(job.end, Tokenize) else 0


class BatchEncoder:
    """Tokenizes the texts of a scan with the worker's cached tokenizer."""

    def __init__(self, scan: Scan) -> None:
        task = scan.task
        self._scan = scan
        self.width = width_of(task.job)
        self._memory = task.memory // 2 + DOCUMENT_BYTES
        name = task.reads["tokenizer"][0][0]
        self._encode = task.model(name, lambda: TokenEncoder(task.sealed("tokenizer"), self.width)).encode

    def encode(self, index: int, text: str) -> bytes:
        """Returns the token ids of ``text``, which is document ``index`` of the batch.

        Raises:
            BudgetError: the text is too long for the task's memory.
        """
        if needed := excess_memory(text, self._memory):
            problem = f"not enough memory to tokenize a document of {len(text):,} characters"
            remedy = f"raise --memory by {show_size(2 * (needed - self._memory) + DOCUMENT_BYTES)} for each worker"
            raise BudgetError(f"{problem}: {self._scan.reader.place(index)}: {remedy}")
        return self._encode(text)

    def encode_batch(self, field: str) -> list[bytes | None]:
        """Returns the token ids of each document (None if already removed), and removes documents without tokens."""
        self._scan.decode(field)
        batch = self._scan.batch
        texts = batch.strings()
        if may_exceed(max(map(len, filter(None, texts)), default=0), self._memory):
            encoded = [None if text is None else self.encode(index, text) for index, text in enumerate(texts)]
        else:
            encoded = [None if text is None else self._encode(text) for text in texts]
        for index, ids in enumerate(encoded) if b"" in encoded else ():
            if ids == b"":
                batch.reasons[index] = NO_TOKENS
        return encoded


def tokenize(scan: Scan) -> None:
    """Runs a task of the tokenizing pass, for a job without a mix."""
    task = scan.task
    job = task.job
    assert isinstance(job.end, Tokenize) and not isinstance(job.shuffle, Mix)
    encoder = BatchEncoder(scan)
    totals: Totals = {}
    for _ in scan.batches():
        encoded = encoder.encode_batch(job.end.field)
        if job.repeats_all:
            send_counts(scan, encoded, encoder.width, with_ids=False)
        scatter_ids(scan, encoded, epoch=0)
        scan.account(totals, None)
    task.summary.add_totals(totals)


def send_counts(scan: Scan, encoded: Sequence[bytes | None], width: int, *, with_ids: bool) -> None:
    """Sends each document's token count, and optionally its ids, to later passes."""
    for position, ids in zip(scan.batch.positions, encoded, strict=True):
        if ids is not None:
            send(scan.task.writer, OWN, position, COUNT.pack(len(ids) // width) + (ids if with_ids else b""))


def by_counts(scan: Scan) -> Callable[[], None]:
    """Returns the filter that receives the token counts from an earlier pass and removes documents without tokens."""
    batch = scan.batch
    records = scan.task.records("counts")

    def apply() -> None:
        scan.counted = batch.receive(records)
        for index, record in enumerate(scan.counted):
            if record is not None and batch.reasons[index] is None and not COUNT.unpack_from(record)[0]:
                batch.reasons[index] = NO_TOKENS

    return apply


def scatter_ids(scan: Scan, encoded: list[bytes | None], epoch: int) -> None:
    """Sends the kept documents' token ids to the shuffle partitions, which are in output order from ``FIRST`` on."""
    task = scan.task
    batch = scan.batch
    partitions = task.arguments.partitions
    positions = batch.positions
    if task.job.shuffle is None:
        keys = positions
        first = FIRST + task.spec.task * partitions // task.arguments.tasks
        partitions = 1
    else:
        keys = batch.shuffle_keys(scan.shuffle_salt(epoch))
        first = FIRST
    send_documents(task.writer, first, partitions, batch.reasons, keys, positions, batch.column(0), encoded)
