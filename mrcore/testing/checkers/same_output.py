"""Invariant: a successful job's outputs equal those of a sequential run byte for byte, regardless of faults."""

from __future__ import annotations

from mrcore.testing.checkers.law import Law

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.testing.stories.story import Story


class SameOutput(Law):
    """Compares the published outputs with those of a sequential reference run."""

    def on_end(self, story: Story) -> None:
        """Compares the outputs of each job that succeeded."""
        for job, outcome in story.outcomes.items():
            if outcome == "succeeded":
                outputs = story.cluster.jobs[job].outputs
                for (stage, task), data in story.published(job).items():
                    if data != (expected := outputs[stage, task]):
                        self.report_violation(
                            f"{job}.{stage}.{task}: the published output is {data.hex()}, expected {expected.hex()}"
                        )
