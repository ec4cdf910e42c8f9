"""What a listener gets that has not read for a while."""

import re

from mrcore.service.changes import KEPT_MAX, Changes
from mrcore.service.messages import Job


def test_a_listener_gets_only_the_newest_state_of_each_job():
    changes = Changes()
    for number in range(10_000):
        changes.publish_job(Job(id="ab"[number % 2], state="running", name=str(number), verb="run", submitted=""))
    assert re.findall(rb'"name":"(\d+)"', changes.since(0, (), with_outside=True)) == [b"9998", b"9999"]
    assert changes.since(0, ["a"], with_outside=True).count(b"data") == 1
    assert changes.since(changes.number, (), with_outside=True) == b""


def test_a_listener_must_start_over_when_changes_were_discarded():
    changes = Changes()
    for number in range(KEPT_MAX + 1):
        changes.publish_deletion(str(number), is_outside=False)
    assert changes.since(0, (), with_outside=False) is None
    assert changes.since(1, (), with_outside=False).count(b"data") == KEPT_MAX
