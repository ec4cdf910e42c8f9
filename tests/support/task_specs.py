"""Specs of tasks in a line, and what runs one in this process."""

from __future__ import annotations

import os
from typing import NamedTuple

from mrcore.engine.environment import TaskEnv
from mrcore.engine.spec import (
    CountKeys,
    ElementSource,
    IndexKeys,
    KeyExtraction,
    NumberOnly,
    PartWrite,
    RunOperators,
    RunSource,
    ShuffleWrite,
    SketchWrite,
    TaskSpec,
    TextSource,
)
from mrcore.engine.task import run_task

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.spec import Code, Elements, Source, Span, Target, TaskKind, TaskResult
    from mrcore.storage.intermediate.budget import DiskBudget

MEMORY = 64 << 20
WORDS = KeyExtraction()
LINES = KeyExtraction("lines")


def map_spec(
    spans: tuple[Span, ...],
    keys: KeyExtraction = WORDS,
    partitions: int = 1,
    splitters: tuple[bytes, ...] | None = None,
    *,
    task: int = 0,
    memory: int = MEMORY,
    index: bool = False,
    sketch: bool = False,
    samples: bool = False,
) -> TaskSpec:
    """Counts the keys of some text, or brings them together with their files, or sketches them."""
    operator: TaskKind = IndexKeys() if index else CountKeys()
    target: Target = SketchWrite() if sketch else ShuffleWrite(partitions, splitters, samples)
    return TaskSpec(task, TextSource(spans, keys), (operator,), target, memory, sync=False)


def reduce_spec(
    task: int = 0,
    memory: int = MEMORY,
    *,
    least: int = 1,
    top: int | None = None,
    number: bool = False,
    documents: bytes = b"",
    counts: bool = False,
    is_result: bool = False,
) -> TaskSpec:
    """Merges a partition of counted keys; with ``documents`` one of an index."""
    operator: TaskKind = IndexKeys(counts, documents) if documents else CountKeys(least)
    target: Target = NumberOnly() if number else PartWrite(top=top, is_result=is_result)
    return TaskSpec(task, RunSource(), (operator,), target, memory, sync=False)


def python_map_spec(
    code: Code,
    spans: tuple[Span, ...] = (),
    *,
    keys: KeyExtraction = LINES,
    elements: tuple[Elements, ...] = (),
    partitions: int | None = None,
    form: str = "lines",
    limit: int | None = None,
    task: int = 0,
    memory: int = MEMORY,
) -> TaskSpec:
    """Calls functions on text, or on elements; with ``partitions`` for a shuffle."""
    source: Source = ElementSource(elements) if elements else TextSource(spans, keys)
    target: Target = PartWrite(form, limit=limit) if partitions is None else ShuffleWrite(partitions)
    return TaskSpec(task, source, (RunOperators(code),), target, memory, sync=False)


def python_reduce_spec(
    code: Code, key_type: str, *, task: int = 0, form: str = "lines", memory: int = MEMORY
) -> TaskSpec:
    """Calls functions on a partition of a shuffle."""
    return TaskSpec(task, RunSource(key_type), (RunOperators(code),), PartWrite(form), memory, sync=False)


class Placed(NamedTuple):
    """A spec, the file that its attempt writes, and what it merges."""

    spec: TaskSpec
    output: bytes
    runs: tuple[bytes, ...] = ()

    def run(self, env: TaskEnv | None = None, disk: DiskBudget | None = None) -> TaskResult:
        """Runs it here."""
        return run_spec(self.spec, self.output, env, runs=self.runs, disk=disk)


def run_spec(
    spec: TaskSpec,
    output: bytes | str | os.PathLike[str],
    env: TaskEnv | None = None,
    *,
    runs: tuple[bytes, ...] = (),
    disk: DiskBudget | None = None,
) -> TaskResult:
    """Runs a task here."""
    env = env or TaskEnv()
    env.output = os.fsencode(output)
    env.runs = runs
    env.disk = env.disk if disk is None else disk
    return run_task(spec, env)
