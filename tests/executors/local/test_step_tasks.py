"""The tasks of a step: whose words the error is in that ends it."""

import msgspec
import pytest

from mrcore.base.ids import AttemptId, FailureClass
from mrcore.engine.spec import Span, TextSource, decode_spec
from mrcore.errors import BudgetError, UserCodeError, WorkerLostError
from mrcore.executors.base import Step
from mrcore.executors.local.step_tasks import StepTasks
from mrcore.testing.executor_work import Work
from mrcore.wire.cluster_fields import RecordPosition
from mrcore.wire.cluster_messages import AttemptFailed

FIRST = AttemptId("p0", 0, 1, 0)
SECOND = AttemptId("p0", 0, 2, 0)


@pytest.fixture
def tasks(tmp_path):
    work = Work(tmp_path)
    return StepTasks("p0", Step("map", work.map_specs(3)), work.folder)


def failed(attempt, error, text, user_traceback=""):
    return AttemptFailed(attempt, 1, FailureClass.BAD_INPUT, error, text, user_traceback, "where")


def test_the_job_error_comes_from_the_fatal_attempt_and_not_a_later_one(tasks):
    tasks.fail(FIRST, failed(FIRST, "BudgetError", "no room: raise --tmp-limit"))
    tasks.fail(SECOND, failed(SECOND, "UserCodeError", "another one"))
    tasks.end_job("no room: raise --tmp-limit\nwhere", FIRST)
    assert type(tasks.error) is BudgetError
    assert str(tasks.error) == "no room: raise --tmp-limit"


def test_the_error_of_a_users_function_has_its_traceback(tasks):
    tasks.fail(SECOND, failed(SECOND, "UserCodeError", "ValueError: 1", "their traceback"))
    tasks.end_job("ValueError: 1\ntheir traceback", SECOND)
    assert type(tasks.error) is UserCodeError
    assert tasks.error.user_traceback == "their traceback"


def test_a_process_exit_is_reported_with_its_task(tasks):
    tasks.end_job("a worker process ended: pid 7, killed by SIGKILL\nno line of the error", SECOND)
    assert type(tasks.error) is WorkerLostError
    said, _, where = str(tasks.error).partition(", while it ran map task 2 (")
    assert said == "a worker process ended: pid 7, killed by SIGKILL"
    assert where.count("\n") == 0


def test_a_remote_process_exit_is_reported_like_a_local_one(tasks):
    how = "a worker process ended: pid 7, killed by SIGKILL"
    record = RecordPosition(b"in", 4)
    tasks.fail(SECOND, AttemptFailed(SECOND, 1, FailureClass.LOST_WORKER, "WorkerLostError", how, record=record))
    tasks.end_job(f"2 attempts failed, and no more may: {how}", SECOND)
    assert (
        "2 attempts failed" in str(tasks.error)
        and how in str(tasks.error)
        and "map task 2 (in, byte 4)" in str(tasks.error)
    )


def test_a_stream_that_would_be_read_again_is_the_error_of_the_attempt_that_read_it(tasks):
    stream = msgspec.structs.replace(tasks.step.tasks[2], source=TextSource((Span(b"-", 0, 0, -1),)))
    tasks.step = tasks.step._replace(tasks=[*tasks.step.tasks[:2], stream])
    assert tasks.is_stream
    tasks.spec("p0", 0, 2)
    tasks.fail(FIRST, failed(FIRST, "BudgetError", "of another task"))
    with pytest.raises(WorkerLostError, match="a stream, which cannot be read again"):
        tasks.spec("p0", 0, 2)
    tasks.fail(SECOND, failed(SECOND, "UserCodeError", "ValueError: 1", "their traceback"))
    with pytest.raises(UserCodeError, match="ValueError: 1") as error:
        tasks.spec("p0", 0, 2)
    assert error.value.user_traceback == "their traceback"


def test_the_first_error_counts(tasks):
    for text in ("first", "second"):
        tasks.end_job(text, SECOND)
    assert str(tasks.error).startswith("first, while it ran map task 2 (")


@pytest.mark.parametrize(("is_interim", "merged"), [(False, (False, 0)), (True, (True, 1.5))])
def test_only_outputs_that_stay_in_their_stage_may_skip_the_sync(tmp_path, is_interim, merged):
    work = Work(tmp_path)
    tasks = StepTasks("p0", work.count_step(1)._replace(is_interim=is_interim), work.folder)
    tasks.results[0, 0] = None
    specs = [decode_spec(tasks.spec("p0", stage, 0, 1.5)) for stage in (0, 1)]
    assert [(spec.sync, spec.sync_after_s) for spec in specs] == [(True, 1.5), merged]
    assert not decode_spec(tasks.spec("p0", 1, 0)).sync, "a job that cannot be resumed syncs nothing more"
