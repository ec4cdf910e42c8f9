"""When drivers hear why their steps wait."""

from mrcore.distributed.coordinator.step_waits import STALL_REPORT_DELAY_S, StepWaits


class Story:
    """A coordinator with a clock that a test turns."""

    def __init__(self):
        self.reasons = {"a": "there is no worker"}
        self.told = []
        self.now = 100.0
        self.waits = StepWaits(self.reasons.__getitem__, lambda step, reason: self.told.append((step, reason)))

    def after(self, seconds):
        """What is told in the next seconds."""
        self.told.clear()
        for _ in range(int(seconds) + 1):
            self.waits.check_steps(self.reasons, self.now)
            self.now += 1
        return self.told


def test_a_driver_is_notified_of_a_long_wait_and_of_a_changed_reason():
    story = Story()
    assert story.after(STALL_REPORT_DELAY_S - 1) == []
    assert story.after(STALL_REPORT_DELAY_S) == [("a", "there is no worker")]
    story.reasons["a"] = "no worker has its build"
    assert story.after(STALL_REPORT_DELAY_S) == [("a", "no worker has its build")]
    story.reasons["a"] = ""
    assert story.after(STALL_REPORT_DELAY_S) == [("a", "")]


def test_the_wait_of_a_resubmitted_step_is_reported_again():
    story = Story()
    assert len(story.after(STALL_REPORT_DELAY_S + 1)) == 1
    story.waits.forget("a")
    assert len(story.after(STALL_REPORT_DELAY_S + 1)) == 1
