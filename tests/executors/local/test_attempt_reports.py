"""What a job's watcher hears of attempts whose worker says nothing any more."""

from mrcore.base.ids import AttemptId
from mrcore.executors.job_events import AttemptEnded, Watcher
from mrcore.executors.local.attempt_reports import AttemptReports


class Events(Watcher):
    def __init__(self):
        self.ends = []

    def say(self, event):
        if isinstance(event, AttemptEnded):
            self.ends.append((event.attempt.attempt, event.outcome))


def test_an_attempt_that_another_one_replaces_was_lost_once():
    events = Events()
    reports = AttemptReports(events, {})
    attempt = AttemptId("j-p0", 0, 3, 0)
    reports.replace(attempt)  # it never began
    reports.begin(attempt, "worker", is_speculative=False)
    reports.replace(attempt)
    reports.replace(attempt)
    assert events.ends == [(0, "lost")]
