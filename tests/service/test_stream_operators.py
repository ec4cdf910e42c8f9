"""What the service says of each operator of a stream."""

from mrcore.service.stream_messages import Stream, StreamOperator
from mrcore.service.stream_reading import metrics_of
from mrcore.telemetry.metrics import SERIES_MAX, metrics_text
from tests.service.running_service import wait_for
from tests.service.test_streams import counts, post, seen

NAME = '<b>"per"\\user</b>'
JOB = b"""
import mrcore as mr
from mrcore.streaming.runner import reports

reports.SILENCE_US = 0

def clicked(inputs, name):
    shown, clicks = [
        mr.read_csv(path, types={"s": int, "user": str}, follow=True).with_time("s", unit="s", disorder="0s")
        for path in inputs
    ]
    joined = shown.join(clicks, on="user", before="0s", after="5s")
    return joined.window(mr.Tumbling("1m"), name=name).group_by("user").agg(n=mr.count())
"""


def start_join(service):
    """Returns the request and the stream, once that has checkpointed its input. Its second source is behind."""
    (service.data / "shown.csv").write_text("s,user\n1,ann\n41,bob\n100,eve\n")
    (service.data / "clicks.csv").write_text("s,user\n3,ann\n40,eve\n")
    new = {
        "file": "job.py",
        "bundle": service.ask("POST", "blobs", JOB).json["blob"],
        "arguments": [NAME],
        "inputs": ["shown.csv", "clicks.csv"],
        "output": "join.out",
        "state": "join.state",
        "options": {"snapshot": "10ms"},
    }
    identity = post(service, "streams", new)["id"]

    def find():
        stream = seen(service, identity, state="running", watermark="1970-01-01T00:00:39.999999")
        return stream if stream["graph"][0]["rows_in"] == 3 and stream["graph"][3]["state_bytes"] else None

    return new, wait_for(find)


def test_the_api_and_the_metrics_give_each_operator_and_its_state_can_be_dropped(service):
    new, stream = start_join(service)
    identity = stream["id"]
    assert [(one["name"], one["rows_in"], one["rows_out"]) for one in stream["graph"]] == [
        ("source", 3, 3),
        ("source 2", 2, 2),
        ("join", 5, 1),
        (NAME, 1, 0),
        ("sink", 0, 0),
    ]
    assert [one["source"] for one in stream["partitions"]] == ["source 2", "source"]
    metrics = service.ask("GET", "/metrics").body.decode()
    labels = rf'{{stream="{identity}",name="job.py",operator="<b>\"per\"\\user</b>",kind="window"}}'
    for name, value in (("watermark_seconds", 34.999999), ("rows_in_total", 1), ("rows_out_total", 0)):
        assert f"\nmrcore_stream_operator_{name}{labels} {value}\n" in metrics
    assert f"\nmrcore_stream_operator_state_bytes{labels} " in metrics
    silent = f'mrcore_stream_operator_silent_seconds{{stream="{identity}",name="job.py",operator="source 2"'
    wait_for(lambda: float(service.ask("GET", "/metrics").body.decode().split(silent)[1].split()[1]) > 0)

    post(service, f"streams/{identity}/stop")
    stopped = seen(service, identity, state="stopped", can_start=True)
    assert {(one["rows_in_per_s"], one["silent_s"]) for one in stopped["graph"]} == {(None, None)}
    assert labels not in service.ask("GET", "/metrics").body.decode()
    with open(service.data / "clicks.csv", "a") as file:
        file.write("42,bob\n")
    post(service, "streams", new | {"options": {"drop_state": NAME, "drain": True}})
    seen(service, identity, state="drained")
    assert counts(service, "join") == ["bob,1"]  # the window has lost ann, and the join has kept bob


def test_operators_beyond_the_limit_have_no_series():
    graph = [StreamOperator(str(n), "join", [], "", n, 0, 0, 0.0, 0.0, None) for n in range(SERIES_MAX + 1)]
    text = metrics_text(metrics_of([Stream(id="a", state="running", name="b", state_path="c", graph=graph)]))
    assert text.count("\nmrcore_stream_operator_state_bytes{") == SERIES_MAX
