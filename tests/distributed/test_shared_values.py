"""What a driver holds and submits for a step grows with its tasks plus the files that they read, not their product."""

import glob
import operator
import os
import pickle

import pytest

import mrcore as mr
from mrcore.distributed.driver.task_packer import TaskPacker
from mrcore.distributed.sent_tasks import decode_context, decode_task, read_task
from mrcore.distributed.shared_values import ITEMS_MAX, decode_with_values
from mrcore.engine.needs import needs_of
from mrcore.executors.base import NOBODY
from mrcore.executors.inline import Inline
from mrcore.plan.physical import sizing
from mrcore.runtime.job_scope import JobScope
from mrcore.runtime.stages.stage_steps import StageSteps
from mrcore.stages.corpus import passes
from mrcore.stages.operators import driver as operators_driver

FEW = 12
MANY = 36


def write_inputs(folder, files):
    folder.mkdir(parents=True)
    for file in range(files):
        texts = [" ".join(f"w{number}x{word}" for word in range(8)) for number in range(file * 100, file * 100 + 150)]
        (folder / f"{file:03}.jsonl").write_text("".join(f'{{"text": "{text}", "n": 1}}\n' for text in texts))
    return folder


def shared_shuffle(folder, output, how):
    """Both rounds read the run files of one shuffle of the pairs."""
    pairs = mr.read_text(folder).map(lambda line: (line, 1))
    counts = pairs.map(tuple)
    for _ in range(2):
        counts = pairs.union(counts).group_by_key().map(lambda pair: (pair[0], sum(pair[1])))
    return counts.reduce_by_key(operator.add).write_tsv(output, **how)


def broadcast_join(folder, output, how):
    rows = mr.read_jsonl(folder)
    few = rows.where(mr.col("text").str.contains("00x0"))
    return rows.join(few, on="text").group_by("n").agg(rows=mr.count()).write_csv(output, **how)


JOBS = {
    "dedup": lambda folder, output, how: mr.read_jsonl(folder).dedup("text").write_like(output, **how),
    "near dedup": lambda folder, output, how: mr.read_jsonl(folder).dedup("text", near=True).write_like(output, **how),
    "shuffle": lambda folder, output, how: mr.read_jsonl(folder).shuffle().write_like(output, **how),
    "shared shuffle": shared_shuffle,
    "broadcast join": broadcast_join,
}


class Measuring(Inline):
    """Packs each step as for a cluster, and notes the most bytes a task that the driver holds and that it submits."""

    held = 0
    submitted = 0
    files_read = 0

    def run(self, step, watcher=NOBODY):
        self._measure(step.tasks)
        yield from super().run(step._replace(merge=step.merge and self._measuring(step.merge)), watcher)

    def _measuring(self, merge):
        def specs(maps):
            self._measure(reduces := merge.specs(maps))
            return reduces

        return merge._replace(specs=specs)

    def _measure(self, specs):
        if len(specs) < FEW:
            return
        packer = TaskPacker("job", self._folder, 0, 1000, hedge=False)
        packer._output_of = lambda name: ("earlier", 0)
        _, payload, paths = packer.pack(specs, None, 0, stays=True)
        with open(paths[payload.tasks[0].name], "rb") as file:
            tasks = file.read()
        with open(paths[decode_task(read_task(tasks, 0)).context[0]], "rb") as file:
            context = file.read()
        packer.clear()
        values = decode_context(context).values
        for number, spec in enumerate(specs):
            assert decode_with_values(decode_task(read_task(tasks, number)).spec, values) == spec
        self.held = max(self.held, len(pickle.dumps(specs)) / len(specs))  # a pickle has a shared object once
        # The context describes each input. A join has one task more than it has inputs, so a task's share of the
        # context would rise from 12/13 to 36/37 of a description, whose size depends on the temporary folder's path.
        context_share = len(context) / (len(decode_context(context).inputs) or len(specs))
        self.submitted = max(self.submitted, len(tasks) / len(specs) + context_share)
        self.files_read = max(self.files_read, len(needs_of(specs[0])))


def measure(job, folder, files, monkeypatch):
    """Runs a job with as many slots, map tasks and reduce tasks as it has files."""
    executors = []

    def executor(scope, *args, **how):
        executors.append(Measuring(scope.work.path, scope.disk))
        return executors[-1]

    monkeypatch.setattr(JobScope, "executor", executor)
    monkeypatch.setattr(sizing, "_local_slots", lambda *args, **how: files)
    monkeypatch.setattr(passes, "FEW_PARTITIONS", files)
    monkeypatch.setattr(operators_driver, "python_partitions", lambda *args, **how: files)
    how = {"split": "file", "executor": mr.Inline()} | ({} if "dedup" in job else {"reducers": files})
    JOBS[job](write_inputs(folder / "in", files), folder / "out", how)
    return executors[-1]


@pytest.mark.sampled(3)
@pytest.mark.parametrize("job", JOBS)
def test_the_bytes_of_a_task_do_not_grow_with_the_files_of_the_step_before(job, tmp_path, monkeypatch):
    few, many = [measure(job, tmp_path / str(files), files, monkeypatch) for files in (FEW, MANY)]
    assert many.files_read >= 2 * few.files_read > ITEMS_MAX, "the tasks of no step read all files of another"
    assert many.held < few.held + MANY - FEW  # less than a byte for each further file
    assert many.submitted < few.submitted + MANY - FEW


@pytest.mark.parametrize("job", ["near dedup", pytest.param("broadcast join", marks=pytest.mark.slow)])
def test_workers_fetch_the_files_that_only_the_context_names(job, cluster, tmp_path):
    folder = write_inputs(tmp_path / "in", ITEMS_MAX + 2)
    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    for name, executor in (("here", mr.Inline()), ("there", there)):
        JOBS[job](folder, tmp_path / name, {"split": "file", "executor": executor})
    names = sorted(name for name in os.listdir(tmp_path / "here") if not name.startswith("_"))
    assert names
    for name in names:
        assert (tmp_path / "there" / name).read_bytes() == (tmp_path / "here" / name).read_bytes()


@pytest.mark.slow
def test_lost_files_that_only_the_context_names_are_made_again(cluster, tmp_path, monkeypatch):
    folder = write_inputs(tmp_path / "in", ITEMS_MAX + 2)
    lost = []
    run = StageSteps.run
    JOBS["dedup"](folder, tmp_path / "here", {"split": "file", "executor": mr.Inline()})

    def lose_first_outputs(*args, **how):
        results = run(*args, **how)
        if not lost:
            for result in results[0]:
                lost.extend(glob.glob(b"%s/machine-*/jobs/*/%s.*" % (cluster.folder, os.path.basename(result.output))))
            for path in lost:
                os.unlink(path)
        return results

    monkeypatch.setattr(StageSteps, "run", lose_first_outputs)
    there = mr.Cluster(cluster.server.addresses[0], token_file=tmp_path / "token")
    JOBS["dedup"](folder, tmp_path / "there", {"split": "file", "executor": there})
    assert len(lost) > ITEMS_MAX
    for name in (*[f"/{name}" for name in os.listdir(folder)], ".report/_removed.jsonl"):
        assert (tmp_path / f"there{name}").read_bytes() == (tmp_path / f"here{name}").read_bytes()
