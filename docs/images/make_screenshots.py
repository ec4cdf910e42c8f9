"""Makes the pictures of docs/operations/service.md, of real jobs at a real service.

    python docs/images/make_screenshots.py [jobs] [streams] [cluster] [--all FOLDER]

``--all`` puts every page and state there instead, light, dark and narrow, to be checked against the list of that page.
It needs Chromium and the extra ``test``. The pictures say ``/data`` for the temporary folder, and ``a-host`` for this
machine.
"""

from __future__ import annotations

import argparse
import contextlib
import random
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from tests.service.browser.chromium import go, launched, sign_in
from tests.service.running_service import RunningService, wait_for

VISITS = b"""\
import os
import time

import mrcore as mr


def seconds_of(line):
    page, seconds = line.split()
    while page == "hold":
        time.sleep(1)
    if page == "/retry" and not os.path.exists("retried"):
        open("retried", "w").close()
        raise ConnectionError("the price service did not answer")
    if int(seconds) == 7:
        print("a short visit of", page)
        time.sleep(0.01)
    return page, int(seconds)


def totals(inputs):
    seconds = mr.read_text(inputs, encoding="utf-8").map(seconds_of).reduce_by_key(mr.Sum())
    return seconds.map(lambda pair: (pair[0].split("/")[1], pair[1])).reduce_by_key(mr.Sum())
"""
REVENUE = b"""\
import mrcore as mr

orders = mr.read_csv("orders.csv").where(mr.col("amount") > 9).join(mr.read_csv("users.csv"), on="user")
orders.group_by("city").agg(revenue=mr.sum("amount")).write_csv("revenue", executor=mr.Local(workers=2))
"""
CLICKS = b"""\
import mrcore as mr


class FirstClick(mr.KeyedProcess):
    def on_row(self, key, row, ctx):
        if ctx.state is None:
            yield {"ad": row["ad"]}
        ctx.state = True


def clicks(inputs):
    shown, clicked = [mr.read_csv(path, follow=True).with_time("ts", disorder="2s") for path in inputs]
    joined = shown.join(clicked, on=["user", "ad"], before="0s", after="10s", name="attribution")
    first = joined.group_by("user").process(FirstClick(), schema="ad string", ttl="20s", name="first click")
    return first.window(mr.Tumbling("5s"), name="by ad").group_by("ad").agg(users=mr.count())
"""
HOSTS = 4
IN_DOCS = {"jobs", "job", "errors-dark", "plan", "submit", "jobs-narrow", "stream-dark", "cluster"}
RENAME = """pairs => {
    const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    for (let text; (text = texts.nextNode()); ) for (const pair of pairs) text.data = text.data.replaceAll(...pair);
}"""


class Camera:
    """Takes pictures of one service."""

    def __init__(self, page, service: RunningService, folder: Path | None) -> None:
        self.page = page
        self.service = service
        self._folder = folder
        self._names = [
            [str(service.data), "/data"],
            [str(service.folder), "/srv"],
            [sys.prefix, "/usr"],
            [str(Path(__file__).resolve().parents[2]), "/usr/lib"],
            [socket.gethostname(), "a-host"],
        ]

    def take(self, name: str, place: str = "", shows: str = "h1") -> None:
        if place:
            go(self.page, place)
        self.page.locator(shows).first.wait_for()
        for look, scheme, width in (("", "light", 1200), ("-dark", "dark", 1200), ("-narrow", "light", 390)):
            if self._folder is not None or name + look in IN_DOCS:
                self.page.emulate_media(color_scheme=scheme)
                self.page.set_viewport_size({"width": width, "height": 480})
                self.page.wait_for_timeout(300)
                wait_for(lambda: not self.page.locator(".loading").count())
                self.page.evaluate(RENAME, self._names)
                folder = self._folder or Path(__file__).parent
                _save(self.page.screenshot(full_page=True), folder / f"{name}{look}.png")


def _save(picture: bytes, path: Path) -> None:
    """With pngquant, a palette makes the file a third as large."""
    if shutil.which("pngquant"):
        picture = subprocess.run(["pngquant", "--nofs", "-"], input=picture, capture_output=True, check=True).stdout
    path.write_bytes(picture)


def _write_visits(folder: Path, files: int, last: str) -> None:
    folder.mkdir()
    rng = random.Random(files)
    parts = ["shop", "blog", "help", "cart", "news", "jobs", "docs"]
    for number in range(files):
        rows = rng.randrange(2500, 5000) * (5 if number == 17 else 1)
        lines = [f"/{rng.choice(parts)}/{rng.randrange(900)} {rng.randrange(300)}\n" for _ in range(rows)]
        (folder / f"{number:02}.log").write_text("".join([*lines, last if number == files * 2 // 3 else ""]))


def jobs(camera: Camera) -> None:
    service = camera.service
    camera.take("views", "#/views", ".empty strong")
    camera.take("empty", "#/jobs", shows=".empty strong")
    ann, bob = [service.new_token(name, "submitter") for name in ("ann", "bob")]
    for name, files, last in (("march", 40, "/retry 3\n"), ("april", 6, "/cart/9 n/a\n"), ("may", 14, "hold 1\n")):
        _write_visits(service.data / name, files, last)
    bundle = service.ask("POST", "blobs", VISITS).json["blob"]

    def visits(token: str, month: str) -> str:
        return service.submit(
            token,
            verb="run",
            file="visits.py:totals",
            bundle=bundle,
            inputs=[month],
            output=f"totals-{month}",
            name=f"Seconds by section, {month.title()}",
            resources={"workers": 4},
            options={"split": "file"},
        )

    service.ended(service.submit(bob, inputs=["march"], output="words"))
    good, bad = [service.ended(visits(ann, month))["id"] for month in ("march", "april")]
    service.ended(service.submit(bob, verb="index", inputs=["april"], output="index"))
    (service.data / "orders.csv").write_text("user,amount\n" + "".join(f"{n % 900},{n % 70}\n" for n in range(200_000)))
    (service.data / "users.csv").write_text("user,city\n" + "".join(f"{n},c{n % 12}\n" for n in range(900)))
    (service.data / "revenue.py").write_bytes(REVENUE)
    options = {"by": ["user"], "agg": ["count", "sum:amount"]}
    rows = service.ended(service.submit(ann, verb="aggregate", inputs=["orders.csv"], options=options))["id"]
    service.python("revenue.py").check_returncode()
    local = wait_for(lambda: service.get("jobs?search=users.csv")["jobs"])[0]["id"]
    running = visits(ann, "may")
    queued = service.submit(bob, inputs=["may"], name="Words of May")
    wait_for(lambda: any(one["done"] == 13 for one in service.get(f"jobs/{running}")["phases"]))
    camera.take("jobs", "#/jobs", ".jobs .meter")
    camera.take("job", f"#/jobs/{good}", "canvas")
    camera.take("plan", f"#/jobs/{local}?tab=plan", ".plan")
    for tab in ("tasks", "logs", "counters", "output"):
        camera.take(tab, f"#/jobs/{good}?tab={tab}")
    camera.take("errors", f"#/jobs/{bad}?tab=errors", "pre")
    camera.take("running", f"#/jobs/{running}", "canvas")
    camera.take("queued", f"#/jobs/{queued}", ".notice")
    camera.take("submit", f"#/submit?like={rows}", "form")
    camera.take("missing", "#/jobs/none", ".empty strong")
    camera.take("machine", "#/cluster", "table")
    go(camera.page, "#/jobs")
    camera.page.locator(".jobs .meter").wait_for()
    service.stop()
    camera.take("offline", shows=".notice")
    service.start()
    camera.page.goto(f"{service.url.rstrip('/')}/docs#list_jobs")
    camera.take("reference")
    camera.page.goto(f"{service.url.rstrip('/')}/login?code=wrong")
    camera.take("login")


def streams(camera: Camera) -> None:
    service = camera.service
    rng = random.Random(1)
    is_over = threading.Event()

    def click(turn: int) -> None:
        times = [time.time() - (30 if rng.random() < 0.001 else 0) for _ in range(600 + 24 * abs(turn % 90 - 45))]
        stamps = [time.strftime("%FT%T", time.gmtime(at)) for at in times]
        rows = [f"{stamp},u{rng.randrange(5000)},a{rng.randrange(400)}\n" for stamp in stamps]
        for name, step in (("impressions", 1), ("clicks", 8)):
            with open(service.data / f"{name}.csv", "a") as file:
                file.write(("" if turn else "ts,user,ad\n") + "".join(rows[::step]))

    def write() -> None:
        turn = 0
        while not is_over.wait(0.5):
            click(turn := turn + 1)

    click(0)
    threading.Thread(target=write).start()
    try:
        bundle = service.ask("POST", "blobs", CLICKS).json["blob"]
        stream = {"state": "clicks.state", "file": "clicks.py:clicks", "bundle": bundle}
        stream |= {"inputs": ["impressions.csv", "clicks.csv"], "output": "counts"}
        stream |= {"name": "New users by ad", "options": {"snapshot": "10s"}}
        answer = service.ask("POST", "streams", stream, token=service.new_token("ann", "submitter"))
        path = f"streams/{answer.json['id']}"
        while len((found := service.get(path))["series"]) < 118:
            assert not found["error"], found["error"]
            time.sleep(1)
        camera.take("streams", "#/streams", "table")
        camera.take("stream", f"#/{path}", ".chart")
    finally:
        is_over.set()


def cluster(camera: Camera) -> None:
    service = camera.service
    _write_visits(service.data / "march", 8, "")
    wait_for(lambda: len(service.ask("GET", "cluster").json.get("hosts", ())) == HOSTS)
    service.ended(service.submit(inputs=["march"], output="cluster:words", reducers=8))
    go(camera.page, "#/cluster")
    camera.page.get_by_text("cluster:words").wait_for()
    camera.page.locator(".ring .link").nth(HOSTS - 1).wait_for()
    camera.take("cluster")


@contextlib.contextmanager
def _cluster_in(folder: Path) -> Iterator[list[str]]:
    """Yields the options of a service for a coordinator and some workers, which each say that they are a host."""
    command = [sys.executable, "-P", "-m", "mrcore"]
    token = ["--token-file", str(folder / "token")]
    subprocess.run([*command, "token", "new", *token], check=True, capture_output=True)
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    lines = [["coordinator", "--listen", address, "--state", folder / "coordinator"]]
    lines += [
        ["worker", "--coordinator", address, "--host", host, "--dir", folder / host, "--memory", "2GiB"]
        for host in (f"node-{number + 1}" for number in range(HOSTS))
    ]
    with contextlib.ExitStack() as stack:
        for words in lines:
            stack.callback(stack.enter_context(subprocess.Popen([*command, *words, *token])).kill)
        yield ["--coordinator", address, *token]


SCENES = {one.__name__: one for one in (jobs, streams, cluster)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("scenes", nargs="*", default=list(SCENES))
    parser.add_argument("--all", type=Path, metavar="FOLDER")
    arguments = parser.parse_args()
    with launched() as browser:
        for scene in arguments.scenes:
            with contextlib.ExitStack() as stack:
                folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
                options = stack.enter_context(_cluster_in(folder)) if scene == "cluster" else ["--running", "1"]
                service = stack.enter_context(contextlib.closing(RunningService(folder, *options)))
                page = stack.enter_context(browser.new_context()).new_page()
                page.on("pageerror", lambda error: print(error.stack, file=sys.stderr))
                sign_in(page, service, service.new_token("eve", "admin"))
                SCENES[scene](Camera(page, service, arguments.all))


if __name__ == "__main__":
    main()
