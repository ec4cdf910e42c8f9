"""Driver support for slow user functions: input size estimates for progress, and advice on idle workers.

A function's speed is not known in advance. Splitting every small file among all workers would make typical fast jobs
start processes needlessly, and would move task boundaries that some functions can observe. So the splits are not
changed, and a task reports when it turns out to be slow (:mod:`mrcore.engine.python.record_progress`).
"""

from __future__ import annotations

import os

from mrcore.base import config
from mrcore.errors import BudgetError, InputError, suppress_unless_outage
from mrcore.formats.discovery.inputs import STREAM
from mrcore.formats.row_form import Columnar
from mrcore.storage.inputs.mapped import sample

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.spec import TaskSpec
    from mrcore.formats.discovery.inputs import Input
    from mrcore.plan.physical.sizing import Sizing

ADVISED_SPLITS_PER_WORKER = 2  # the advised number of splits per worker, so that workers finish at about the same time
SAMPLE_BYTES = config.MIB  # the sample of a compressed file; larger than one bzip2 block
# Decompression of the sample stops after this much text.
SAMPLE_TEXT_BYTES_MAX = 64 * config.MIB


def split_advice(specs: Sequence[TaskSpec], slots: int) -> str:
    """Returns the note for a slow function in these map tasks; empty if they can keep all workers busy."""
    spans = [span for spec in specs for span in spec.spans]
    if not spans or len(specs) >= slots or os.environ.get("MRCORE_SPLIT_ADVICE") == "0":
        return ""
    tasks = "1 task" if len(specs) == 1 else f"{len(specs)} tasks"
    problem = f"a slow function runs in only {tasks}, although there are {slots} workers"
    if any(span.is_stream or span.packing == STREAM for span in spans):
        return f"{problem}: save the input as a file, and pass a small --split, or split= in Python"
    size = max(1, sum([span.stop - span.start for span in spans]) // (ADVISED_SPLITS_PER_WORKER * slots))
    size_text = config.show_size(size)
    advice = f"{problem}: pass --split {size_text}, or in Python split={size_text!r} to run() or a write method"
    if any(isinstance(getattr(spec.source, "form", None), Columnar) for spec in specs):
        return (
            f"{advice}. A split holds whole row groups, so if the input has few row groups, rewrite it with smaller "
            "ones"
        )
    return advice


def expected_input_bytes(sizing: Sizing) -> int:
    """Returns the total input bytes that the job's map tasks are expected to report.

    Tasks on a large compressed file report its decompressed size, which a sample predicts better than the plan does.
    """
    total = sizing.input_bytes
    for splits in sizing.splits.values():
        in_pieces = {spans[0].document for spans in splits.tasks if spans and spans[0].needs_unpacker}
        for source in [splits.inputs[document] for document in sorted(in_pieces)]:
            if source.bytes != source.size:  # it is an estimate
                total += _sampled_text_bytes(source) - source.bytes
    return total


def _sampled_text_bytes(source: Input) -> int:
    """Estimates a file's decompressed size from the compression ratio of its beginning."""
    from mrcore.formats.codecs.decompression import Decompressor

    assert source.size is not None
    compressed = b""
    consumed_bytes = 0
    text_bytes = 0

    def read(view: memoryview) -> int:
        nonlocal consumed_bytes
        # Small reads limit the decompressor's read-ahead.
        count = min(len(view), 16 * config.KIB, len(compressed) - consumed_bytes)
        view[:count] = compressed[consumed_bytes : consumed_bytes + count]
        consumed_bytes += count
        return count

    with suppress_unless_outage(InputError, BudgetError):  # the task that reads the file reports it
        compressed = sample(source.path, 0, SAMPLE_BYTES)
        decompressor = Decompressor(read, source.packing, source.path, may_grow=True)
        buffer = memoryview(bytearray(config.MIB))
        while text_bytes < SAMPLE_TEXT_BYTES_MAX and (count := decompressor.readinto(buffer)):
            text_bytes += count
    return source.size * text_bytes // consumed_bytes if text_bytes else source.bytes
