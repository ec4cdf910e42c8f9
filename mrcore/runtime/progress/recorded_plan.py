"""Summarizes a job's plan for its history record.

Quoted strings are masked, because every viewer of the service can read the record.
"""

from __future__ import annotations

import re

from mrcore.base.urls import without_secrets
from mrcore.plan.physical.describe import describe_inputs

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.physical.stages import StageGraph

# Limits on the record: the number of stages, the sources per stage, and the characters per string.
STAGES_MAX = 100
SOURCES_MAX = 8
TEXT_MAX = 400
# Quoted strings that are safe to show.
_HARMLESS = r"\b(?:tokenizer=|separator=|sort\(|column )'[^']*'"
_QUOTED = r"""(?<!\w)b?(?:'(?:[^'\\]|\\.)*'?|"(?:[^"\\]|\\.)*"?)"""


def recorded_plan(graph: StageGraph) -> list[dict[str, object]]:
    """Returns the ``plan`` field of ``job.json``: up to ``STAGES_MAX`` stages, with long strings shortened."""
    return [_summarize_stage(graph, index) for index in range(min(len(graph.stages), STAGES_MAX))]


def _summarize_stage(graph: StageGraph, index: int) -> dict[str, object]:
    """Returns the description of one stage for the history record."""
    stage = graph.stages[index]
    explanation = stage.kind.explain(graph, index, SOURCES_MAX)
    omitted_sources = len(stage.sources) - SOURCES_MAX
    return {
        "tier": _masked(explanation.tier),
        "maps": [*map(_masked, explanation.maps), *([f"{omitted_sources:,} more"] if omitted_sources > 0 else [])],
        "reduce": explanation.reduce and _masked(explanation.reduce),
        "emit": _masked(explanation.emit),
        "reads": sorted(set(stage.reads)),
        "operators": stage.kind.name_tasks(graph, index),
        "paths": [_redact_and_shorten(path) for path in describe_inputs([source.read for source in stage.sources])],
    }


def _masked(text: str) -> str:
    """Replaces quoted strings that may be sensitive with ``'...'``, and shortens the result."""
    if "'" in text or '"' in text:
        text = re.sub(f"({_HARMLESS})|{_QUOTED}", lambda match: match[1] or "'...'", text)
    return _redact_and_shorten(text)


def _redact_and_shorten(text: str) -> str:
    """Removes secrets from URLs in ``text``, and elides its middle if it exceeds ``TEXT_MAX`` characters."""
    text = without_secrets(text)
    return text if len(text) <= TEXT_MAX else f"{text[: TEXT_MAX // 2]} ... {text[-TEXT_MAX // 3 :]}"
