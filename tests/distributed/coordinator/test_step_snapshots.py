"""What drivers are told who have just submitted a step, or have come back."""

from mrcore.distributed.coordinator.step_snapshots import StepSnapshots
from mrcore.scheduler.ledger import Ledger, decode_ledger
from mrcore.scheduler.records import JobAdmitted
from mrcore.scheduler.spec import JobOptions, StageSpec


def test_a_snapshot_has_the_durable_state_even_while_records_keep_arriving():
    said = []
    ledger = Ledger()
    snapshots = StepSnapshots(lambda step, message: said.append((step, message)))
    ledger.apply(JobAdmitted("j-p0", (StageSpec(3),), JobOptions(), b""))
    snapshots.request_snapshot("j-p0")
    assert snapshots.is_snapshot_pending("j-p0") and snapshots.are_wanted
    snapshots.capture(ledger)  # records are being written, and the next ones come already
    ledger.apply(JobAdmitted("j-p1", (StageSpec(3),), JobOptions(), b""))
    snapshots.request_snapshot("j-p1")
    assert snapshots.is_snapshot_pending("j-p0") and not said
    snapshots.send_captured()
    assert not snapshots.is_snapshot_pending("j-p0") and snapshots.is_snapshot_pending("j-p1")
    ((step, message),) = said
    assert step == message.step == "j-p0" and list(decode_ledger(message.image).jobs) == ["j-p0"]
    snapshots.send_captured()
    assert len(said) == 1
