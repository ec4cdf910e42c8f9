"""What a listener gets that has not read for a while."""

from mrcore.service.changes import KEPT_MAX, Changes


def test_a_listener_gets_only_the_newest_state_of_each_job():
    changes = Changes()
    for number in range(10_000):
        changes.publish("ab"[number % 2], "job", number)
    assert [line for line in changes.since(0, ()).split(b"\n") if b"data" in line] == [b"data: 9998", b"data: 9999"]
    assert changes.since(0, ["a"]).count(b"data") == 1 and changes.since(changes.number, ()) == b""


def test_a_listener_must_start_over_when_changes_were_discarded():
    changes = Changes()
    for number in range(KEPT_MAX + 1):
        changes.publish(str(number), "job", number)
    assert changes.since(0, ()) is None and changes.since(1, ()).count(b"data") == KEPT_MAX
