"""The plan of a job as its record keeps it. All viewers of the service can read it, so quoted text is left out."""

from __future__ import annotations

import re

from mrcore.base.urls import without_secrets
from mrcore.plan.physical.describe import describe_inputs

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.physical.stages import StageGraph

STAGES_MAX = 100
SOURCES_MAX = 8
TEXT_MAX = 400
_HARMLESS = r"\b(?:tokenizer=|separator=|sort\(|column )'[^']*'"
_QUOTED = r"""(?<!\w)b?(?:'(?:[^'\\]|\\.)*'?|"(?:[^"\\]|\\.)*"?)"""


def recorded_plan(graph: StageGraph) -> list[dict[str, object]]:
    """Returns the field ``plan`` of ``job.json``: the first stages, with long texts cut."""
    return [_stage(graph, index) for index in range(min(len(graph.stages), STAGES_MAX))]


def _stage(graph: StageGraph, index: int) -> dict[str, object]:
    stage = graph.stages[index]
    text = stage.kind.explain(graph, index, SOURCES_MAX)
    more = len(stage.sources) - SOURCES_MAX
    return {
        "tier": _masked(text.tier),
        "maps": [*map(_masked, text.maps), *([f"{more:,} more"] if more > 0 else [])],
        "reduce": text.reduce and _masked(text.reduce),
        "emit": _masked(text.emit),
        "reads": sorted(set(stage.reads)),
        "operators": stage.kind.name_tasks(graph, index),
        "paths": [_cut(path) for path in describe_inputs([one.read for one in stage.sources])],
    }


def _masked(text: str) -> str:
    if "'" in text or '"' in text:
        text = re.sub(f"({_HARMLESS})|{_QUOTED}", lambda found: found[1] or "'...'", text)
    return _cut(text)


def _cut(text: str) -> str:
    text = without_secrets(text)
    return text if len(text) <= TEXT_MAX else f"{text[: TEXT_MAX // 2]} ... {text[-TEXT_MAX // 3 :]}"
