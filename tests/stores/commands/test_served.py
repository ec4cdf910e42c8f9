"""The service with real topics, tables and a state in a store."""

import contextlib
import os
import signal

import pytest

from tests.service.running_service import RunningService, wait_for
from tests.service.test_streams import post, seen
from tests.stores.postgres_server import PASSWORD


@pytest.fixture
def serve(tmp_path, monkeypatch):
    monkeypatch.setenv("PGPASSWORD", PASSWORD)
    with contextlib.ExitStack() as stack:

        def serve(*roots):
            options = [f"--allow={root}" for root in roots]
            return stack.enter_context(contextlib.closing(RunningService(tmp_path, *options)))

        yield serve


def test_a_job_copies_a_topic_to_a_table(serve, database, clicks, target, shop):
    service = serve(clicks, f"{shop}/clicks")
    done = service.command("submit", "--wait", "convert", clicks, "-o", shop, "--table", "clicks", "--create")
    assert done.returncode == 0, done.stderr
    assert database.run("select count(*), sum(n) from clicks") == [(6, 15)]
    job = service.get("jobs")["jobs"][0]
    assert (job["inputs"], job["output"]) == ([clicks], shop)
    assert service.ask("GET", f"jobs/{job['id']}/output").is_problem(409, "in_store", "a topic or a database")
    assert b"not allowed" in service.command("submit", "convert", clicks, "-o", target).stderr


def test_the_service_runs_a_stream_with_its_state_in_a_store(serve, monkeypatch, minio, kafka, database, clicks, shop):
    store = minio.fresh()
    for name, value in store.env.items():
        monkeypatch.setenv(name, value)
    service = serve(kafka.url, shop, store.url)
    topic = clicks.rpartition("/")[2]
    new = {
        "verb": "convert",
        "state": f"{store.url}/copy",
        "inputs": [clicks],
        "output": shop,
        "options": {"table": "clicks", "create": True, "epoch": "50ms"},
    }
    identity = post(service, "streams", new)["id"]
    stream = seen(service, identity, state="running", rows_out=6, lag_messages=0, outages=[])
    assert sorted((one["offset"], one["lag_messages"]) for one in stream["partitions"]) == [(2, 0), (4, 0)]
    assert [(one["id"], one["state_path"]) for one in service.get("streams")["streams"]] == [
        (identity, f"{store.url}/copy/")
    ]
    labels = f'stream="{identity}",name="convert",source="source",partition="kafka://{topic}/0"'
    metrics = service.ask("GET", "/metrics").body.decode().splitlines()
    assert f"mrcore_stream_partition_offset{{{labels}}} 4" in metrics
    assert f"mrcore_stream_partition_lag_messages{{{labels}}} 0" in metrics

    token = service.new_token("bob", "submitter")
    assert service.ask("POST", "streams", new, token=token).status == 403
    post(service, f"streams/{identity}/stop")
    seen(service, identity, state="stopped", lag_messages=None)
    inside = post(service, "streams", new | {"state": f"{store.url}/copy/journal"}, token=token)["id"]
    assert "belongs to" in seen(service, inside, state="failed")["error"]
    kafka.send(topic, [{"user": "c", "n": 100, "note": ""}, None])
    post(service, f"streams/{identity}/start")
    wait_for(lambda: service.get(f"streams/{identity}")["counters"].get("tombstones_skipped"))
    post(service, f"streams/{identity}/drain")
    seen(service, identity, state="drained")
    assert database.run("select count(*), sum(n) from clicks") == [(7, 115)]


@pytest.mark.soak
def test_a_killed_stream_with_its_state_in_a_store_is_restarted(serve, monkeypatch, minio, kafka, clicks, target):
    store = minio.fresh()
    for name, value in store.env.items():
        monkeypatch.setenv(name, value)
    service = serve(kafka.url, store.url)
    new = {"verb": "convert", "state": f"{store.url}/copy", "inputs": [clicks], "output": target}
    identity = post(service, "streams", new)["id"]
    os.kill(seen(service, identity, state="running", rows_out=6)["pid"], signal.SIGKILL)
    seen(service, identity, state="running", restarts=1)
    assert len(service.get("streams")["streams"]) == 1 and len(kafka.rows(target.rpartition("/")[2])) == 6


@pytest.mark.outside
def test_the_dashboard_shows_lag_and_outages(serve, kafka, clicks):
    pytest.importorskip("playwright")
    from tests.service.browser.checks import check_looks, see
    from tests.service.browser.chromium import go, launched, sign_in

    topic = clicks.rpartition("/")[2]
    url = f"kafka://{kafka.proxied_brokers}/{topic}"
    with kafka.proxy() as proxy, launched() as browser:
        service = serve(url)
        new = {"verb": "convert", "state": "s", "inputs": [url], "output": "out", "name": "<i>clicks</i>"}
        identity = post(service, "streams", new)["id"]
        seen(service, identity, rows_out=6, lag_messages=0)
        sign_in(page := browser.new_page(viewport={"width": 1200, "height": 1400}), service)
        go(page, f"/streams/{identity}")
        see(page, "<i>clicks</i>")
        see(page, f"kafka://{topic}/0")
        cells = page.get_by_role("row").filter(has_text=f"{topic}/0").get_by_role("cell").all_inner_texts()
        assert cells[3:5] == ["4", "0 messages"]
        with proxy.outage():
            wait_for(lambda: service.get(f"streams/{identity}")["outages"])
            see(page, "Waiting for a server:")
            check_looks(page)
            go(page, "/streams")
            see(page, "waiting for a server")
            see(page, "0 messages")
