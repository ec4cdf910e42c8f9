"""What every executor keeps: a suite of tests for whoever writes one (:mod:`mrcore.executors.base`).

It is run by pytest, from a class of one's own with a fixture that makes executors::

    class TestMine(ExecutorContract):
        @pytest.fixture
        def make_executor(self):
            return lambda folder: MyExecutor(folder)

``make_executor(folder)`` answers an executor that has not been entered, with ``folder``, a directory as bytes that is
there and empty, as the place of its outputs. It may be called more than once in a test. Each test enters what it
makes, and leaves it.

Assertions say more when they fail with ``pytest.register_assert_rewrite("mrcore.testing.executor_contract")``.

The yardstick is :class:`mrcore.executors.inline.Inline`: an executor writes the bytes that it writes.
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
from mrcore.testing.executor_work import PARTITIONS, Notes, Work, failing, fails, lines_of, read, talkative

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
    """See the module."""

    # ---- results ---------------------------------------------------------------------------

    def test_each_task_has_one_result_and_the_second_half_follows_the_first(
        self, make_executor: MakeExecutor, tmp_path: Path
    ) -> None:
        """Tasks end in any order; halves do not mix."""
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
        """It can be read when its result is there, and is right."""
        work = Work(tmp_path)
        written = b""
        with make_executor(work.folder) as executor:
            for half, result in executor.run(work.count_step(4)):
                if half == 1:
                    assert file_check(result.output) == (result.bytes_out, result.check)
                    written += read(result.output)
        assert sorted(written.splitlines()) == work.answer()

    def test_parts_stay_and_nothing_else_does(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """What the first half wrote is gone with the step, and sockets and the like with the executor."""
        work = Work(tmp_path)
        with make_executor(work.folder) as executor:
            parts = [result.output for half, result in executor.run(work.count_step(4)) if half == 1]
        assert len(set(parts)) == PARTITIONS
        assert sorted(work.files()) == sorted(parts)

    def test_a_step_of_one_half_leaves_its_files(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """They are final."""
        work = Work(tmp_path)
        with make_executor(work.folder) as executor:
            results = [result for _, result in executor.run(Step("map", work.map_specs(3)))]
        assert sorted(work.files()) == sorted(result.output for result in results)
        for result in results:
            assert file_check(result.output) == (result.bytes_out, result.check)

    def test_no_tasks_are_done_at_once(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """Nothing is yielded, and nothing is left."""
        work = Work(tmp_path)
        with make_executor(work.folder) as executor:
            assert list(executor.run(Step("map", ()))) == []
        assert work.files() == []

    def test_a_second_half_of_nothing_still_has_its_parts(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """A merge of no files writes empty parts."""
        work = Work(tmp_path)
        with make_executor(work.folder) as executor:
            results = list(executor.run(work.count_step(0)))
        assert sorted((half, result.task, result.bytes_out) for half, result in results) == [
            (1, task, 0) for task in range(PARTITIONS)
        ]

    def test_it_writes_what_inline_writes(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """Byte for byte, and its results say the same."""
        said = []
        for name, make in (("inline", Inline), ("this one", make_executor)):
            work = Work(tmp_path / name, text=tmp_path / "in")
            with make(work.folder) as executor:
                results = list(executor.run(Step("map", work.map_specs(5))))
                results += [each for each in executor.run(work.count_step(5)) if each[0]]
            said.append(
                [
                    # What a process holds at most depends on the tasks that it had before.
                    (half, msgspec.structs.replace(result, output=b"", memory=0), read(result.output))
                    for half, result in sorted(results, key=lambda each: (each[0], each[1].task))
                ]
            )
        assert said[0] == said[1]

    def test_the_second_half_is_made_of_the_results_of_the_first_in_task_order(
        self, make_executor: MakeExecutor, tmp_path: Path
    ) -> None:
        """And once."""
        work = Work(tmp_path)
        asked: list[list[int]] = []

        def specs(results: Sequence[TaskResult]) -> Sequence[TaskSpec]:
            asked.append([result.task for result in results])
            return work.reduce_specs()

        with make_executor(work.folder) as executor:
            list(executor.run(Step("map", work.map_specs(6), Merge("reduce", PARTITIONS, specs))))
        assert asked == [list(range(6))]

    def test_steps_follow_each_other_and_do_not_share_files(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """A later step may read what an earlier one wrote."""
        work = Work(tmp_path)
        with make_executor(work.folder) as executor:
            maps = [result for _, result in executor.run(Step("map", work.map_specs(3)))]
            once = [result.output for half, result in executor.run(work.count_step(2)) if half == 1]
            runs = tuple(result.output for result in sorted(maps, key=lambda result: result.task))
            again = [result.output for _, result in executor.run(Step("reduce", work.reduce_specs(runs)))]
        assert sorted(work.files()) == sorted([*(result.output for result in maps), *once, *again])
        assert lines_of(once) == lines_of(again) == work.answer()

    # ---- what is said on the way -------------------------------------------------------------

    def test_what_happens_is_told(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """Stages, an attempt of each task that counts, and bytes, which add up to the input when the step is over."""
        work = Work(tmp_path)
        notes = Notes()
        with make_executor(work.folder) as executor:
            results = list(executor.run(work.count_step(5), notes))
        stages = [(event.name, event.stage, event.tasks) for event in notes.of(StageBegan)]
        assert stages == [("map", 0, 5), ("reduce", 1, PARTITIONS)]
        began = {event.attempt for event in notes.of(AttemptBegan)}
        committed = [event.attempt for event in notes.of(AttemptEnded) if event.outcome == "committed"]
        assert began.issuperset(committed)
        assert Counter((one.stage, one.task) for one in committed) == Counter(
            (half, result.task) for half, result in results
        )
        assert sum(event.size for event in notes.of(Consumed)) == len(work.text)

    def test_what_functions_say_is_told(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """Kind and text."""
        work = Work(tmp_path)
        notes = Notes()
        with make_executor(work.folder) as executor:
            list(executor.run(Step("map", work.python_specs(2, talkative)), notes))
        heard = sorted((event.kind, event.text) for event in notes.of(Noted))
        assert heard == [("log", "task 0 was here"), ("log", "task 1 was here")]

    # ---- failures ------------------------------------------------------------------------------

    def test_an_error_ends_the_step_with_its_own_kind_and_text(
        self, make_executor: MakeExecutor, tmp_path: Path
    ) -> None:
        """As if it had been raised here."""
        work = Work(tmp_path)
        specs = work.map_specs(4)
        specs[2] = msgspec.structs.replace(specs[2], source=TextSource((Span(b"/missing\n", 0, 1, 1),)))
        with make_executor(work.folder) as executor, fails(InputError) as error:
            list(executor.run(Step("map", specs)))
        assert str(error[0]) == "cannot read: /missing\\n: no such file or directory"

    def test_an_error_of_a_function_has_its_traceback(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """It is where its author looks."""
        work = Work(tmp_path)
        with make_executor(work.folder) as executor, fails(UserCodeError) as error:
            list(executor.run(Step("map", work.python_specs(1, failing))))
        assert "ValueError: no such luck" in str(error[0])
        assert isinstance(error[0], UserCodeError)
        assert error[0].user_traceback.endswith("ValueError: no such luck")

    def test_a_failed_task_leaves_no_file(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """Its output is not there, in part or whole."""
        work = Work(tmp_path)
        bad = msgspec.structs.replace(work.reduce_specs()[0], source=RunSource(names=(work.path,)))
        with make_executor(work.folder) as executor, fails(CorruptionError) as error:
            list(executor.run(Step("reduce", [bad])))
        assert "not a run file" in str(error[0])
        assert work.files() == []

    def test_an_error_while_the_second_half_is_made_is_the_steps(
        self, make_executor: MakeExecutor, tmp_path: Path
    ) -> None:
        """The same object or one like it."""
        work = Work(tmp_path)

        def refuse(results: Sequence[TaskResult]) -> Sequence[TaskSpec]:
            raise UsageError("these results do not fit together")

        with make_executor(work.folder) as executor, fails(UsageError) as error:
            list(executor.run(Step("map", work.map_specs(3), Merge("reduce", PARTITIONS, refuse))))
        assert str(error[0]) == "these results do not fit together"

    def test_the_watcher_ends_the_step(self, make_executor: MakeExecutor, tmp_path: Path) -> None:
        """What it raises comes out as it is, Ctrl-C too, and tasks that would never end do."""
        work = Work(tmp_path)
        notes = Notes()

        def check() -> None:
            if notes.events:
                raise KeyboardInterrupt

        notes.check = check  # type: ignore[method-assign]
        with make_executor(work.folder) as executor, fails(KeyboardInterrupt):
            list(executor.run(Step("map", [*work.map_specs(3), work.endless_spec(3)]), notes))
        assert work.is_quiet()

    def test_an_error_of_whoever_takes_the_results_ends_the_step(
        self, make_executor: MakeExecutor, tmp_path: Path
    ) -> None:
        """Tasks that have not begun are not run."""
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
        """Even where a task would never end."""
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
        """Nor does asking it to grow start anything."""
        work = Work(tmp_path)
        before = resources.children(os.getpid())
        with make_executor(work.folder) as executor:
            workers = executor.workers
            executor.grow(workers)
            assert executor.workers == workers
        assert set(resources.children(os.getpid())) <= set(before)
        assert work.files() == []
