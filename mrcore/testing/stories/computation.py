"""The computation of simulated tasks, cheap enough to run each job twice: on the cluster and sequentially.

An output is a digest, divided into one piece for each possible reader task. A task without inputs hashes its own name
and the records that it skipped. A task with inputs hashes its name and its piece of each input, in stage and task
order. So a missing, duplicated, foreign or stale input changes every output downstream.
"""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

import msgspec

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.scheduler.spec import StageSpec

TASKS_MAX = 12  # per stage
PIECE_BYTES = 5
INPUT_BYTES = 1 << 20  # the nominal input size of a task, for progress reports
OUTPUT_BYTES = TASKS_MAX * PIECE_BYTES

Key = tuple[int, int] | tuple[str, int, int]
"""Identifies an input: (stage, task) within the same job, or (job, stage, task) for another job's output."""


class TaskSpec(msgspec.Struct, frozen=True, array_like=True):
    """The specification of a task, as sent to a simulated worker.

    Attributes:
        seed: the job's seed.
        stage, task: the indexes that identify the task.
        reads: the input stages in order, as (stage, number of tasks).
        is_final: whether no stage reads the output, so that it is published as a result of the job.
        records: the number of records in the task's own input; 0 if it has none.
        bad: the numbers of the records on which the user function fails.
        input_bytes: the total input size, for progress reports.
        duration_ns: how long an attempt takes on a worker of normal speed, once it has its inputs.
        reads_steps: the input stages of other jobs, as (job, stage, number of tasks).
    """

    seed: int
    stage: int
    task: int
    reads: tuple[tuple[int, int], ...]
    is_final: bool
    records: int
    bad: tuple[int, ...]
    input_bytes: int
    duration_ns: int
    reads_steps: tuple[tuple[str, int, int], ...] = ()


SPEC = msgspec.msgpack.Decoder(TaskSpec)
encode_spec = msgspec.msgpack.Encoder().encode


def compute(spec: TaskSpec, inputs: Mapping[Key, bytes], skip: Sequence[int]) -> tuple[bytes, dict[str, int]]:
    """Returns the output and the counters of a task.

    Args:
        spec: the task's specification.
        inputs: the outputs of all tasks that it reads.
        skip: the numbers of the records to skip.
    """
    digest = hashlib.blake2b(b"%d %d %d" % (spec.seed, spec.stage, spec.task), digest_size=OUTPUT_BYTES)
    digest.update(b" %d" * len(skip) % tuple(sorted(skip)))
    start = spec.task * PIECE_BYTES
    keys: list[Key] = [(stage, task) for stage, tasks in spec.reads for task in range(tasks)]
    keys += [(job, stage, task) for job, stage, tasks in spec.reads_steps for task in range(tasks)]
    for key in keys:
        digest.update(inputs[key][start : start + PIECE_BYTES])
    counters = {"tasks": 1, "records": spec.records - len(skip), "inputs": len(keys), f"stage {spec.stage}": spec.task}
    if skip:
        counters["skipped"] = len(skip)
    return digest.digest(), counters


def task_specs(
    seed: int,
    stages: Sequence[StageSpec],
    bad: Mapping[tuple[int, int], tuple[int, ...]],
    earlier: Mapping[str, Sequence[StageSpec]] = {},
) -> list[list[TaskSpec]]:
    """Returns the task specifications of a job, by stage.

    Args:
        seed: the job's seed, which also determines the task durations.
        stages: the job's stages.
        bad: the numbers of the bad records, by stage and task.
        earlier: the stages of the jobs that this job may read, by job name.
    """
    consumed_stages = {index for stage in stages for index in stage.reads}
    specs = []
    for index, stage in enumerate(stages):
        reads = tuple((source, stages[source].tasks) for source in stage.reads)
        steps = tuple((job, source, earlier[job][source].tasks) for job, source in stage.reads_steps)
        specs.append(
            [
                TaskSpec(
                    seed,
                    index,
                    task,
                    reads,
                    index not in consumed_stages,
                    0 if reads or steps else 10 + task % 3,
                    bad.get((index, task), ()),
                    INPUT_BYTES,
                    200_000_000 + (seed * 7 + index * 31 + task * 17) % 23 * 150_000_000,
                    steps,
                )
                for task in range(stage.tasks)
            ]
        )
    return specs


def expected_results(
    tasks: Sequence[Sequence[TaskSpec]], earlier: Mapping[Key, bytes] = {}
) -> tuple[dict[tuple[int, int], bytes], dict[str, int]]:
    """Runs a job sequentially, skipping all bad records. Returns its outputs by (stage, task), and its counters.

    Args:
        tasks: the job's task specifications, by stage.
        earlier: the outputs of the jobs that it reads.
    """
    outputs: dict[tuple[int, int], bytes] = {}
    inputs = dict(earlier)
    totals: dict[str, int] = {}
    for stage in tasks:
        for spec in stage:
            output, counters = compute(spec, inputs, spec.bad)
            outputs[spec.stage, spec.task] = output
            inputs[spec.stage, spec.task] = output
            for name, count in counters.items():
                totals[name] = totals.get(name, 0) + count
    return outputs, totals
