"""Progress that a heartbeat tells, when the heartbeat comes late."""

from mrcore.executors.job_events import Consumed
from mrcore.executors.local.executor import JobFiles, LocalExecutor
from mrcore.executors.local.job import LocalJob
from mrcore.plan.options import RetryPolicy
from mrcore.testing.executor_work import EventRecorder, Work
from mrcore.wire import cluster_messages as wire
from mrcore.wire.cluster_fields import RunningAttempt


def test_a_heartbeat_after_the_end_of_its_attempt_takes_back_no_progress(tmp_path, monkeypatch):
    """A worker's second thread may have written it before the attempt began."""
    work = Work(tmp_path)
    notes = EventRecorder()
    on_message = LocalJob.on_message
    ended = []
    late = []

    def on_message_and_late_ones(job, worker, message, now_ns):
        on_message(job, worker, message, now_ns)
        if ended:
            late.append(ended.pop())
            on_message(job, worker, wire.Heartbeat(1, 1, (RunningAttempt(late[-1], 0),), 0), now_ns)
        if isinstance(message, wire.AttemptFinished):
            ended.append(message.attempt)

    monkeypatch.setattr(LocalJob, "on_message", on_message_and_late_ones)
    with LocalExecutor(1, JobFiles(work.folder, bytes(tmp_path)), RetryPolicy()) as executor:
        list(executor.run(work.count_step(3), notes))
    assert {attempt.task for attempt in late if attempt.stage == 0} == {0, 1, 2}
    assert sum(event.size for event in notes.of(Consumed)) == len(work.text)
