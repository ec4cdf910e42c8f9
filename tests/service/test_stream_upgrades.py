"""A stream of the service goes on after rotation, with another input and another program."""

from tests.service.test_streams import post, seen

JOB = b"""
import mrcore as mr

def ids(inputs, least):
    return mr.read_jsonl(inputs, follow=True).where(mr.col("id") >= int(least)).select("id")
"""


def test_an_upgrade_keeps_the_schema_and_follows_a_link_that_was_pointed_elsewhere(service):
    logs = service.data / "linked"
    logs.mkdir()
    (logs / "monday").write_text('{"id":1}\n')
    (logs / "current").symlink_to("monday")
    new = {"file": "job.py", "bundle": service.ask("POST", "blobs", JOB).json["blob"]}
    new |= {"output": "linked.out", "state": "linked.state"}
    identity = post(service, "streams", new | {"inputs": ["linked/current"], "arguments": ["1"]})["id"]
    seen(service, identity, rows_out=1)
    post(service, f"streams/{identity}/stop")
    seen(service, identity, state="stopped")

    (logs / "tuesday").touch()
    (logs / "current").unlink()
    (logs / "current").symlink_to("tuesday")
    changed = {"inputs": ["linked/other", "linked/current"], "arguments": ["3"]}
    post(service, "streams", new | changed | {"options": {"upgrade": True, "on_gap": "fail"}})
    seen(service, identity, state="running")
    (logs / "tuesday").write_text('{"id":2}\n{"id":3}\n')
    (logs / "other").write_text('{"id":4}\n')
    post(service, f"streams/{identity}/drain")
    seen(service, identity, state="drained")
    lines = [line for path in service.data.glob("linked.out/epoch-*/*") for line in path.read_text().split()[1:]]
    assert sorted(lines) == ["1", "3", "4"]

    (logs / "current").unlink()
    (logs / "current").symlink_to(service.data.parent)
    assert service.ask("POST", "streams", new | changed | {"state": "outside.state", "output": "outside"}).status == 403
