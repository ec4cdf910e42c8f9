"""Tasks run in threads, and their results come in order, within a limit, and stop when nobody wants them."""

import itertools
import threading
from typing import NamedTuple

import pytest

from mrcore.engine.search.ordered_tasks import TASKS_AHEAD, OrderedTasks


class Result(NamedTuple):
    value: object
    memory_bytes: int = 1


class Task(NamedTuple):
    run: object
    is_inline: bool = False


def values(tasks, threads=2, waiting_bytes_max=100):
    batches = OrderedTasks(threads, waiting_bytes_max).results(iter(tasks))
    return [result.value for batch in batches for result in batch]


def test_a_later_task_runs_while_an_earlier_one_waits_and_still_comes_second():
    has_run = threading.Event()

    def first(turn):
        yield Result(has_run.wait(30))

    def second(turn):
        yield Result("second")
        has_run.set()

    assert values([Task(first), Task(second)]) == [True, "second"]


@pytest.mark.parametrize("threads", [0, 1, 2, 5])
def test_results_that_wait_stay_within_the_limit(threads):
    made = []

    def task(number):
        def run(turn):
            for index in range(30):
                made.append(None)
                yield Result((number, index))

        return Task(run, is_inline=number % 7 == 3)

    taken = []
    for batch in OrderedTasks(threads, 4).results(map(task, range(40))):
        assert len(made) - len(taken) <= 4 + threads + 1
        taken += [result.value for result in batch]
    assert taken == list(itertools.product(range(40), range(30)))


def test_a_task_that_waits_for_its_turn_continues_after_all_earlier_output():
    taken = []

    def run(turn):
        turn.wait()
        yield Result(len(taken))

    for batch in OrderedTasks(4, 100).results(iter([Task(run)] * 20)):
        taken += [result.value for result in batch]
    assert taken == list(range(20))


def test_an_inline_task_runs_in_the_calling_thread():
    def run(turn):
        yield Result(threading.current_thread() is threading.main_thread())

    assert values([Task(run), Task(run, is_inline=True), Task(run)]) == [False, True, False]


def test_closing_ends_endless_tasks_and_their_threads():
    started = []

    def run(turn):
        started.append(None)
        while True:
            yield Result(None)

    before = threading.active_count()
    batches = OrderedTasks(3, 10).results(itertools.repeat(Task(run)))
    next(batches)
    batches.close()
    assert threading.active_count() == before and len(started) <= 3 < TASKS_AHEAD


def test_an_error_comes_after_the_earlier_results():
    def run(turn):
        yield Result("before")
        raise KeyError

    taken = []
    with pytest.raises(KeyError):
        for batch in OrderedTasks(2, 100).results(iter([Task(run)] * 3)):
            taken += [result.value for result in batch]
    assert taken == ["before"]


def test_without_threads_from_the_system_the_caller_does_the_work(monkeypatch):
    def refuse(thread):
        raise RuntimeError("can't start new thread")

    monkeypatch.setattr(threading.Thread, "start", refuse)
    assert values([Task(lambda turn: (Result(number) for number in range(2)))] * 3) == [0, 1] * 3
