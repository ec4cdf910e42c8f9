"""Concatenates the pieces written by several tasks into part files, identical to a single task's output.

Pieces are plain text. One task per part concatenates them, adds the header, and applies escaping and compression.
Because compression is much slower than copying, a separate step first compresses ranges of the text on all slots. The
ranges start at multiples of the compressor's block size, so the output bytes do not depend on the ranges.
"""

from __future__ import annotations

import itertools
import os

from msgspec.structs import replace

from mrcore.engine.spec import NO_DOCUMENT, CopyText, PartWrite, Span, TaskSpec, TextSource
from mrcore.executors.base import Step
from mrcore.runtime.stages.stage_outputs import ranges_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from mrcore.engine.spec import TaskResult
    from mrcore.runtime.stages.stage_steps import StageSteps

COMPRESSED_BYTES = 8 << 20  # the minimum text per compression task: about 0.2 seconds of gzip
# The ranges grow so that the text needs at most about this many compression tasks.
TASKS_MAX = 1024


def join_parts(
    steps: StageSteps,
    stage: int,
    parts: Sequence[Sequence[TaskResult]],
    target: PartWrite,
    take: Callable[[TaskResult], None] | None,
) -> list[TaskResult]:
    """Runs tasks that concatenate each part's pieces into a part file, and returns a result for each part.

    See :meth:`mrcore.runtime.stages.stage_steps.StageSteps.join` for the arguments.
    """
    operators = [_operator_of(pieces) for pieces in parts]
    if _is_compressed_in_ranges(parts, target, operators, steps.sizing.slots):
        parts = _compress(steps, stage, parts, target)
        operators = [
            replace(operator, types=operator.types[:1] * len(pieces))
            for operator, pieces in zip(operators, parts, strict=True)
        ]
        target = replace(target, head=b"", text=None)
    specs = [
        TaskSpec(task, TextSource(spans_of_pieces(pieces)), (operator,), target, steps.grant.memory, target.is_result)
        for task, (pieces, operator) in enumerate(zip(parts, operators, strict=True))
    ]
    step = Step("join", specs)
    return steps.run_here(stage, step, take) if steps.joins_here else steps.run(stage, step, take)[0]


def _operator_of(pieces: Sequence[TaskResult]) -> CopyText:
    """Returns the operator that concatenates several tasks' outputs (``pieces``) into one part file.

    If their column types differ but merging the types changes no text, all pieces get the merged types.
    """
    types = tuple([piece.types for piece in pieces if piece.types])
    if len(set(types)) > 1:
        from mrcore.engine.python.column_types import differ, merged_types

        merged = merged_types(types)
        if not any(differ(piece_types, merged) for piece_types in types):
            types = (merged,) * len(types)
    records = sum(piece.records_out for piece in pieces)
    payload = sum(piece.payload for piece in pieces)
    return CopyText(is_last=True, records=records, types=types, payload=payload)


def _is_compressed_in_ranges(
    parts: Sequence[Sequence[TaskResult]], target: PartWrite, operators: Sequence[CopyText], slots: int
) -> bool:
    """Whether compressing ranges in parallel is both possible and faster than one task per part.

    It is impossible with formula escaping or type conversions, which would shift the block boundaries.
    """
    if target.text is None or not target.text.compression or target.text.formulas:
        return False
    if any(len(set(operator.types)) > 1 for operator in operators):
        return False
    sizes = [sum(piece.bytes_out for piece in pieces) for pieces in parts]
    return max(sizes) > max(COMPRESSED_BYTES, sum(sizes) // slots)


def _compress(
    steps: StageSteps, stage: int, parts: Sequence[Sequence[TaskResult]], target: PartWrite
) -> list[list[TaskResult]]:
    """Compresses the text of all parts in parallel ranges, and returns the compressed pieces of each part."""
    assert target.text is not None
    total = sum(piece.bytes_out for pieces in parts for piece in pieces)
    range_bytes = compressed_range_bytes(total + len(target.head), target.text.compression, len(target.head))
    specs: list[TaskSpec] = []
    counts: list[int] = []
    for pieces in parts:
        ranges = compression_specs(pieces, target, range_bytes, len(specs), steps.grant.memory)
        counts.append(len(ranges))
        specs += ranges
    results = iter(steps.run(stage, Step("compress", specs, is_interim=True))[0])
    return [list(itertools.islice(results, count)) for count in counts]


def compression_specs(
    pieces: Sequence[TaskResult], target: PartWrite, size: int, first_task: int, memory: int
) -> list[TaskSpec]:
    """Returns specs that each compress ``size`` bytes of a file; their concatenated outputs form the file."""
    ranges = list(ranges_of(spans_of_pieces(pieces), size, len(target.head))) or [()]
    specs = []
    for number, spans in enumerate(ranges):
        range_target = PartWrite(head=b"" if number else target.head, text=target.text)
        operator = CopyText(is_last=number == len(ranges) - 1)
        specs.append(TaskSpec(first_task + number, TextSource(spans), (operator,), range_target, memory, sync=False))
    return specs


def compressed_range_bytes(total: int, compression: str, header_bytes: int = 0) -> int:
    """Returns the text size per compression task: whole compressor blocks, and more than ``header_bytes``."""
    from mrcore.formats.codecs.compression import block_bytes

    block = block_bytes(compression)
    return max(COMPRESSED_BYTES, total // TASKS_MAX + block, header_bytes + block) // block * block


def spans_of_pieces(pieces: Iterable[TaskResult]) -> tuple[Span, ...]:
    """Returns a whole-file span for each task output in the work directory."""
    return tuple(
        [
            Span(os.path.basename(piece.output), 0, piece.bytes_out, piece.bytes_out, NO_DOCUMENT, raw=True)
            for piece in pieces
        ]
    )
