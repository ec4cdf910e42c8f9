"""The driver's side of :mod:`mrcore.corpus.mixing`: it turns the tokens of each source into epochs."""

from __future__ import annotations

import math
import operator

from mrcore.corpus.task import FIRST, read_of, summary_of
from mrcore.engine.spec import PartWrite
from mrcore.errors import InputError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.corpus.steps import Mix
    from mrcore.corpus.task import Read, Results
    from mrcore.stages.corpus.driver import Passes


def plan_epochs(passes: Passes, step: Mix, tokenizer: Read) -> tuple[Results, tuple[int, ...]]:
    """Counts the tokens, and adds the shares to the report.

    Returns:
        The results of the counting pass; and for each source its whole epochs, and the hash at which its rest ends.
    """
    counted = passes.scan("count tokens", passes.runs(FIRST + len(step.sources)), reads=[tokenizer])
    documents = [0] * len(step.sources)
    available_tokens = [0] * len(step.sources)
    for result in counted:
        summary = summary_of(result)
        documents[passes.corpus.source_of[result.task]] += summary.counts.get("documents", 0)
        available_tokens[passes.corpus.source_of[result.task]] += summary.counts.get("tokens", 0)
    shares = [round(step.tokens * weight / sum(step.weights)) for weight in step.weights]
    _check_epochs(step, shares, available_tokens)
    epochs, rest_tokens = zip(*map(divmod, shares, available_tokens), strict=True)
    reads = [[read_of("runs", counted, FIRST + number)] for number in range(len(rest_tokens))]
    filled = [result.sizes for result in passes.reduce("fill", reads, PartWrite(), numbers=rest_tokens)]
    taken_tokens = [
        whole_epochs * tokens + rest[2]
        for whole_epochs, tokens, rest in zip(epochs, available_tokens, filled, strict=True)
    ]
    passes.report.add_section(
        "mix",
        [
            {
                "source": name,
                "weight": step.weights[number],
                "available_tokens": available_tokens[number],
                "documents": epochs[number] * documents[number] + filled[number][1],
                "tokens": taken_tokens[number],
                "share": round(taken_tokens[number] / max(1, sum(taken_tokens)), 6),
                "epochs": round(taken_tokens[number] / available_tokens[number], 6),
            }
            for number, name in enumerate(step.sources)
        ],
    )
    return counted, tuple(
        [number for whole_epochs, rest in zip(epochs, filled, strict=True) for number in (whole_epochs, rest[0])]
    )


def _check_epochs(step: Mix, shares: Sequence[int], available: Sequence[int]) -> None:
    for name, tokens in zip(step.sources, available, strict=True):
        if not tokens:
            raise InputError(f"a source of the mix has no tokens: {shown(name)}: check its path, or leave it out")
    epochs_needed, name, tokens = max(
        zip(map(operator.truediv, shares, available), step.sources, available, strict=True)
    )
    if epochs_needed > step.max_epochs:
        problem = f"{shown(name)} has {tokens:,} tokens, so its share needs {epochs_needed:.2f} epochs"
        budget = math.floor((step.tokens - len(shares)) * step.max_epochs / epochs_needed)
        epochs = math.ceil(epochs_needed)
        remedy = f"raise --max-epochs (max_epochs=) to {epochs}, or lower its weight, or --tokens to {budget}"
        raise InputError(f"{problem}, and at most {step.max_epochs:g} are allowed: {remedy}")
