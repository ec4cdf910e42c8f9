"""Conformance tests that every executor must pass (:mod:`mrcore.executors.base`).

To run them with pytest, write a subclass with a fixture that creates executors::

    class TestMine(ExecutorContract):
        @pytest.fixture
        def make_executor(self):
            return lambda folder: MyExecutor(folder)

``make_executor(folder)`` returns an executor that has not been entered yet. ``folder`` is the path, as bytes, of an
existing empty directory for its outputs. A test may call it more than once, and enters and exits each executor.

For more detailed assertion failures, call ``pytest.register_assert_rewrite("mrcore.testing.executor_contract")``.

The reference is :class:`mrcore.executors.inline.Inline`: every executor must write the same bytes.
"""

from __future__ import annotations

import os
from collections import Counter

import msgspec

from mrcore import resources
from mrcore.engine.spec import RunSource, Span, TextSource
from mrcore.errors import CorruptionError, InputError, UsageError, UserCodeError
from mrcore.executors.base import Merge, Step
from mrcore.executors.inline import Inline
from mrcore.executors.job_events import AttemptBegan, AttemptEnded, Consumed, Noted, StageBegan
from mrcore.storage.outputs.partfile import file_check
from mrcore.testing.executor_work import PARTITIONS, EventRecorder, Work, failing, fails, lines_of, read, talkative

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path
    from typing import TypeVar

    from mrcore.engine.spec import TaskResult, TaskSpec
    from mrcore.executors.base import Executor
    from mrcore.executors.job_events import JobEvent

    E = TypeVar("E", bound=JobEvent)
    MakeExecutor = Callable[[bytes], Executor]


class ExecutorContract:
    """The conformance tests of an executor. A subclass provides the fixture ``make_executor``."""

    # ---- results ---------------------------------------------------------------------------

    def test_each_task_has_one_result_and_the_second_half_follows_the_first(
        self, make_executor: MakeExecutor, tmp_path: Path
    ) -> None:
        """Tasks may finish in any order, but all map results come before all reduce results."""
        work = Work(tmp_path)
        with make_executor(work.folder) as executor:
            results = list(executor.run(work.count_step(7)))
        assert sorted((half, result.task) for half, result in results) == [
            *((0, task) for task in range(7)),
            *((1, task) for task in range(PARTITIONS)),
        ]
        assert [half for half, _ in results] == [0] * 7 + [1] * PARTITIONS

    def test_a_part_has_the_bytes_and_the_checksum_that_its_result_says(
        self, make_executor: MakeExecutor, tmp_path: Path
    ) -> None:
        """A part file is readable and correct as soon as its result is yielded."""
        work = Work(tmp_path)
        written = b""
        with make_executor(work.folder) as executor:
            for half, result in executor.run(work.count_step(4)):
                if half == 1:
                    assert file_check(result.output) == (result.bytes_out, result.check)
                    written += read(result.output)
        assert sorted(written.splitlines()) == work.answer()

    def test_parts_stay_and_nothing_else_does(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """Map outputs are removed when the step ends, and sockets and other temporary files when the executor does."""
        work = Work(tmp_path)
        with make_executor(work.folder) as executor:
            parts = [result.output for half, result in executor.run(work.count_step(4)) if half == 1]
        assert len(set(parts)) == PARTITIONS
        assert sorted(work.files()) == sorted(parts)

    def test_a_step_of_one_half_leaves_its_files(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """The outputs of a step without a reduce phase are final, so they are kept."""
        work = Work(tmp_path)
        with make_executor(work.folder) as executor:
            results = [result for _, result in executor.run(Step("map", work.map_specs(3)))]
        assert sorted(work.files()) == sorted(result.output for result in results)
        for result in results:
            assert file_check(result.output) == (result.bytes_out, result.check)

    def test_no_tasks_are_done_at_once(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """A step without tasks yields no results and leaves no files."""
        work = Work(tmp_path)
        with make_executor(work.folder) as executor:
            assert list(executor.run(Step("map", ()))) == []
        assert work.files() == []

    def test_a_second_half_of_nothing_still_has_its_parts(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """A reduce phase without any map outputs writes empty part files."""
        work = Work(tmp_path)
        with make_executor(work.folder) as executor:
            results = list(executor.run(work.count_step(0)))
        assert sorted((half, result.task, result.bytes_out) for half, result in results) == [
            (1, task, 0) for task in range(PARTITIONS)
        ]

    def test_it_writes_what_inline_writes(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """The output files and task results are identical to those of the inline executor."""
        outcomes = []
        for name, factory in (("inline", Inline), ("this one", make_executor)):
            work = Work(tmp_path / name, text=tmp_path / "in")
            with factory(work.folder) as executor:
                results = list(executor.run(Step("map", work.map_specs(5))))
                results += [pair for pair in executor.run(work.count_step(5)) if pair[0]]
            outcomes.append(
                [
                    # A process's peak memory depends on the tasks that it ran before.
                    (half, msgspec.structs.replace(result, output=b"", memory=0), read(result.output))
                    for half, result in sorted(results, key=lambda pair: (pair[0], pair[1].task))
                ]
            )
        assert outcomes[0] == outcomes[1]

    def test_the_second_half_is_made_of_the_results_of_the_first_in_task_order(
        self, make_executor: MakeExecutor, tmp_path: Path
    ) -> None:
        """The reduce tasks are planned exactly once, from the map results in task order."""
        work = Work(tmp_path)
        calls: list[list[int]] = []

        def specs(results: Sequence[TaskResult]) -> Sequence[TaskSpec]:
            calls.append([result.task for result in results])
            return work.reduce_specs()

        with make_executor(work.folder) as executor:
            list(executor.run(Step("map", work.map_specs(6), Merge("reduce", PARTITIONS, specs))))
        assert calls == [list(range(6))]

    def test_steps_follow_each_other_and_do_not_share_files(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """A later step may read the outputs of an earlier step."""
        work = Work(tmp_path)
        with make_executor(work.folder) as executor:
            maps = [result for _, result in executor.run(Step("map", work.map_specs(3)))]
            single_step_parts = [result.output for half, result in executor.run(work.count_step(2)) if half == 1]
            runs = tuple(result.output for result in sorted(maps, key=lambda result: result.task))
            two_step_parts = [result.output for _, result in executor.run(Step("reduce", work.reduce_specs(runs)))]
        assert sorted(work.files()) == sorted(
            [*(result.output for result in maps), *single_step_parts, *two_step_parts]
        )
        assert lines_of(single_step_parts) == lines_of(two_step_parts) == work.answer()

    # ---- progress events -------------------------------------------------------------

    def test_what_happens_is_told(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """The watcher sees each stage, one committed attempt per task, and byte counts that total the input size."""
        work = Work(tmp_path)
        recorder = EventRecorder()
        with make_executor(work.folder) as executor:
            results = list(executor.run(work.count_step(5), recorder))
        stages = [(event.name, event.stage, event.tasks) for event in recorder.of(StageBegan)]
        assert stages == [("map", 0, 5), ("reduce", 1, PARTITIONS)]
        began = {event.attempt for event in recorder.of(AttemptBegan)}
        committed = [event.attempt for event in recorder.of(AttemptEnded) if event.outcome == "committed"]
        assert began.issuperset(committed)
        assert Counter((attempt.stage, attempt.task) for attempt in committed) == Counter(
            (half, result.task) for half, result in results
        )
        assert sum(event.size for event in recorder.of(Consumed)) == len(work.text)

    def test_what_functions_say_is_told(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """The watcher receives the kind and text of each message that a user function logs."""
        work = Work(tmp_path)
        recorder = EventRecorder()
        with make_executor(work.folder) as executor:
            list(executor.run(Step("map", work.python_specs(2, talkative)), recorder))
        messages = sorted((event.kind, event.text) for event in recorder.of(Noted))
        assert messages == [("log", "task 0 was here"), ("log", "task 1 was here")]

    # ---- failures ------------------------------------------------------------------------------

    def test_an_error_ends_the_step_with_its_own_kind_and_text(
        self, make_executor: MakeExecutor, tmp_path: Path
    ) -> None:
        """A task's error reaches the caller with the same type and message as if it had been raised locally."""
        work = Work(tmp_path)
        specs = work.map_specs(4)
        specs[2] = msgspec.structs.replace(specs[2], source=TextSource((Span(b"/missing\n", 0, 1, 1),)))
        with make_executor(work.folder) as executor, fails(InputError) as error:
            list(executor.run(Step("map", specs)))
        assert str(error[0]) == "cannot read: /missing\\n: no such file or directory"

    def test_an_error_of_a_function_has_its_traceback(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """An error in a user function carries the traceback of the user's code."""
        work = Work(tmp_path)
        with make_executor(work.folder) as executor, fails(UserCodeError) as error:
            list(executor.run(Step("map", work.python_specs(1, failing))))
        assert "ValueError: no such luck" in str(error[0])
        assert isinstance(error[0], UserCodeError)
        assert error[0].user_traceback.endswith("ValueError: no such luck")

    def test_a_failed_task_leaves_no_file(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """A failed task leaves neither a complete nor a partial output file."""
        work = Work(tmp_path)
        bad = msgspec.structs.replace(work.reduce_specs()[0], source=RunSource(names=(work.path,)))
        with make_executor(work.folder) as executor, fails(CorruptionError) as error:
            list(executor.run(Step("reduce", [bad])))
        assert "not a run file" in str(error[0])
        assert work.files() == []

    def test_an_error_while_the_second_half_is_made_is_the_steps(
        self, make_executor: MakeExecutor, tmp_path: Path
    ) -> None:
        """An error while planning the reduce tasks reaches the caller with the same type and message."""
        work = Work(tmp_path)

        def refuse(results: Sequence[TaskResult]) -> Sequence[TaskSpec]:
            raise UsageError("these results do not fit together")

        with make_executor(work.folder) as executor, fails(UsageError) as error:
            list(executor.run(Step("map", work.map_specs(3), Merge("reduce", PARTITIONS, refuse))))
        assert str(error[0]) == "these results do not fit together"

    def test_the_watcher_ends_the_step(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """An exception from the watcher, even KeyboardInterrupt, propagates unchanged and stops endless tasks."""
        work = Work(tmp_path)
        recorder = EventRecorder()

        def check() -> None:
            if recorder.events:
                raise KeyboardInterrupt

        recorder.check = check  # type: ignore[method-assign]
        with make_executor(work.folder) as executor, fails(KeyboardInterrupt):
            list(executor.run(Step("map", [*work.map_specs(3), work.endless_spec(3)]), recorder))
        assert work.is_quiet()

    def test_an_error_of_whoever_takes_the_results_ends_the_step(
        self, make_executor: MakeExecutor, tmp_path: Path
    ) -> None:
        """After an error in the caller's loop over the results, tasks that have not started are not run."""
        work = Work(tmp_path)
        with fails(ZeroDivisionError), make_executor(work.folder) as executor:
            for _, result in executor.run(Step("map", [*work.map_specs(3), work.endless_spec(3)])):
                result.task // 0
        assert work.is_quiet()

    # ---- leaving ---------------------------------------------------------------------------------

    def processes(self) -> set[int]:
        """Returns the processes that an executor may have started on this machine."""
        return set(resources.children(os.getpid()))

    def test_who_leaves_early_leaves_nothing_running(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """Exiting the executor in the middle of a step stops all its processes, even those of endless tasks."""
        work = Work(tmp_path)
        before = self.processes()
        with make_executor(work.folder) as executor:
            running = executor.run(Step("map", [*work.map_specs(3), work.endless_spec(3)]))
            next(iter(running))
        assert self.processes() <= before
        assert work.is_quiet()

    def test_one_that_was_never_asked_for_anything_leaves_nothing(
        self, make_executor: MakeExecutor, tmp_path: Path
    ) -> None:
        """An unused executor leaves no processes or files, even after ``grow()``."""
        work = Work(tmp_path)
        before = resources.children(os.getpid())
        with make_executor(work.folder) as executor:
            workers = executor.workers
            executor.grow(workers)
            assert executor.workers == workers
        assert set(resources.children(os.getpid())) <= set(before)
        assert work.files() == []
