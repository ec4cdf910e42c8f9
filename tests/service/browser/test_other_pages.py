"""The pages of streams, of the cluster and of views, in a real Chromium."""

import contextlib
import os
import signal

import pytest

import mrcore as mr
from tests.distributed.small_cluster import SmallCluster
from tests.service.browser.checks import check_looks, has_state, press, see
from tests.service.browser.chromium import go, sign_in
from tests.service.running_service import wait_for
from tests.service.test_stream_operators import NAME, start_join
from tests.service.test_streams import clicks, post, seen

pytestmark = pytest.mark.outside


def test_a_stream_is_watched_stopped_started_drained_and_deleted(page, service):
    press(page, "Streams", "link")
    see(page, "No streams yet.")
    post(service, "streams", clicks(service, "in", options={"snapshot": "10ms"}) | {"name": "<i>clicks</i>"})
    see(page, "1970-01-01 00:00:11")
    check_looks(page)
    press(page, "<i>clicks</i>", "link")
    page.get_by_role("img", name="Rows in per second").wait_for()
    page.get_by_role("progressbar", name="source: backpressure").wait_for()
    see(page, "planning", "pre")
    check_looks(page)
    for buttons, state in (
        (["Stop"], "stopped"),
        (["Start again"], "running"),
        (["Drain", "Drain the stream"], "drained"),
    ):
        for name in buttons:
            press(page, name)
        has_state(page, state)
    press(page, "Delete")
    press(page, "Delete the stream")
    see(page, "No streams yet.")


def test_a_stream_shows_its_operators_and_a_silent_source(page, service):
    _, stream = start_join(service)
    go(page, f"/streams/{stream['id']}")
    see(page, "source 2 is silent and holds back the watermark")
    window = page.get_by_role("row").filter(has_text="window of join")
    assert window.get_by_role("cell").first.inner_text().startswith(NAME)
    assert window.get_by_role("cell").nth(1).inner_text() == "1970-01-01 00:00:34"
    see(page, f"sink of {NAME}", "table")
    check_looks(page)
    press(page, "Stop")
    has_state(page, "stopped")


def test_a_stream_that_crashes_shows_its_restart_and_can_be_stopped(window, start):
    service = start(code="from mrcore.service import stream_restarts\nstream_restarts.DELAY_S = 300")
    identity = post(service, "streams", clicks(service, "in"))["id"]
    os.kill(seen(service, identity, state="running")["pid"], signal.SIGKILL)
    sign_in(window, service)
    go(window, f"/streams/{identity}")
    has_state(window, "restarting")
    see(window, "The service restarts it at")
    check_looks(window)
    press(window, "Stop")
    has_state(window, "stopped")


def test_the_cluster_page_shows_waiting_jobs_and_then_the_host(window, start, tmp_path):
    (tmp_path / "cluster").mkdir()
    with contextlib.closing(SmallCluster(tmp_path / "cluster", 0, has_hosts=True)) as cluster:
        options = "--coordinator", cluster.server.addresses[0], "--token-file", str(tmp_path / "cluster/token")
        service = start(*options, code="from mrcore.service import cluster_watch\ncluster_watch.EVERY_S = 0.2")
        identity = service.submit()
        sign_in(window, service)
        press(window, "Cluster", "link")
        see(window, "no worker", "table")
        cluster.workers.append(cluster.start_worker(0))
        window.get_by_role("progressbar", name="host-0: busy slots").wait_for()
        check_looks(window)
        service.ended(identity)
        service.stop()


def test_a_ring_is_drawn_and_coordinators_that_lag_are_named(page, service):
    """A real cluster of this size takes too long for a test, so the answer is the real one of a machine, added to."""
    hosts = ["a", "b", "c"]
    seats = [
        {
            "place": place * 16,
            "host": hosts[at],
            "predecessor": hosts[at - 1],
            "successors": [hosts[at - 2]],
            "share": 1 / 3,
        }
        for at, place in enumerate("17c")
    ]
    answer = service.get("cluster") | {
        "coordinator": "x,y,z",
        "log": {"final": 9, "term": None, "view": 0},
        "coordinators": [
            {"address": name, "leads": name == "x", "behind": behind}
            for name, behind in (("x", 0), ("y", 2), ("z", None))
        ],
        "ring": {"hosts": 3, "hosts_min": 3, "seats": seats, "fault": "b has no successor"},
        "datasets": [
            {
                "name": "words",
                "written": "2026-01-01T00:00:00Z",
                "parts": 2,
                "bytes": 9,
                "replicas": 2,
                "least": 1,
                "holders": [{"host": "a", "parts": 2, "bytes": 9}],
            }
        ],
    }
    go(page, "#/cluster")
    see(page, "Jobs run on the machine of the service.")
    page.route("**/api/v1/cluster", lambda route: route.fulfill(json=answer))
    for text in ("2 behind", "no answer", "View", "b has no successor", "a: 2 parts, 9 B"):
        see(page, text)
    wait_for(lambda: page.locator(".ring .link").count() == 3)
    check_looks(page)


def test_keys_of_a_view_are_looked_up(window, start, tmp_path):
    (tmp_path / "in.csv").write_text("country,city,amount\nDE,Bonn,4\nFR,Nice,9\nDE,Berlin,2\nDE,Bonn,1\nDE,Ulm,3\n")
    cities = mr.read_csv(tmp_path / "in.csv").group_by("country", "city").agg(n=mr.count(), total=mr.sum("amount"))
    cities.write_view(tmp_path / "views/cities")
    sign_in(window, start("--views", str(tmp_path / "views")))
    press(window, "Views", "link")
    see(window, "4 keys")
    check_looks(window)
    press(window, "cities", "link")

    def shows(*cities):
        wait_for(lambda: window.locator("td:nth-child(2)").all_inner_texts() == list(cities))

    window.get_by_label("Which keys").select_option("top")
    window.get_by_label("By", exact=True).select_option("total")
    shows("Nice", "Bonn", "Ulm", "Berlin")
    window.get_by_label("country").fill("DE")
    window.get_by_label("city").fill("B")
    shows("Bonn", "Berlin")
    check_looks(window)
    window.get_by_label("Which keys").select_option("key")
    see(window, "The view has no such key.")
