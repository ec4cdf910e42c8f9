"""The pages of jobs, in a real Chromium."""

import io
import json
import re
import zipfile

import pytest

from mrcore.storage.job_history.history_files import log_name, new_id
from mrcore.storage.job_history.history_served import ServedRecord
from tests.service.browser.checks import check_looks, download, has_state, open_tab, press, see
from tests.service.browser.chromium import go, sign_in
from tests.service.running_service import COUNTS, HELD, wait_for

pytestmark = pytest.mark.outside
EVIL = "<script>alert(1)</script><img src=x>"


def choose_file(page, name, content):
    page.get_by_label("Code").set_input_files({"name": name, "mimeType": "text/plain", "buffer": content})


def add_option(page, name, value):
    page.get_by_label("Add an option").select_option(name)
    press(page, "Add")
    page.get_by_role("textbox", name=f"--{name}").fill(value)


def written_job(service, monkeypatch, tasks, **about):
    """Returns the ID of a record in which four workers ran some tasks, of which the last one failed."""
    monkeypatch.setenv("XDG_STATE_HOME", service.env["XDG_STATE_HOME"])
    record = ServedRecord.claim(new_id(), {"name": "written", "verb": "run"} | about)
    record.log_event("phase", name="map", step="p0", stage=0, tasks=tasks)
    for task in range(tasks):
        names = {"attempt": f"p0.0.{task}.0", "worker": f"w{task % 4}"}
        record.log_event("start", **names)
        record.log_event("end", **names, outcome="failed" if task == tasks - 1 else "committed", bytes_in=100)
    record.finish("succeeded")
    return record.id


def test_a_job_is_submitted_watched_cancelled_resumed_and_its_output_and_trace_fetched(page, service):
    service.held_job("story", ["a b", "hold"])
    press(page, "Submit a job", "link")
    choose_file(page, "JOB.py", HELD)
    for label, text in {"Arguments": str(service.data / "story"), "Inputs": "story", "Output": "told"}.items():
        page.get_by_label(label).fill(text)
    page.get_by_label("Workers").fill("1")
    page.get_by_label("Reducers").fill("1")
    add_option(page, "split", "file")
    add_option(page, "speculation", "off")
    check_looks(page)
    press(page, "Submit")
    has_state(page, "running")
    wait_for(lambda: "hold" in service.marks("story", "records"))
    page.locator("canvas").wait_for()
    page.get_by_role("progressbar", name="map").wait_for()
    check_looks(page)

    press(page, "Cancel")
    check_looks(page)
    press(page, "Cancel the job")
    has_state(page, "cancelled")
    press(page, "Resume")
    has_state(page, "running")
    wait_for(lambda: service.marks("story", "records").count("hold") == 2)
    press(page, "Interrupt")
    has_state(page, "interrupted")
    service.release("story")
    press(page, "Resume")
    has_state(page, "succeeded")
    see(page, "read_text, map, reduce_by_key", "table")

    open_tab(page, "Output")
    page.get_by_role("group", name="part-00000").wait_for()
    assert download(page, "part-00000") == b"a\t1\nb\t1\nhold\t1\n"
    assert json.loads(download(page, "Chrome JSON"))["traceEvents"]
    check_looks(page)
    for tab, text in {"Counters": "Value", "Plan": "Stage 0", "Tasks": "committed", "Logs": "at hold"}.items():
        open_tab(page, tab)
        see(page, text)
        check_looks(page)


def test_a_zip_that_fails_shows_its_own_traceback_and_nothing_becomes_html(page, service):
    service.held_job("evil", ["fail"])
    with zipfile.ZipFile(bundle := io.BytesIO(), "w") as archive:
        archive.writestr("jobs/held.py", HELD)
    go(page, "#/submit")
    choose_file(page, "code.zip", bundle.getvalue())
    texts = {"Job file": "jobs/held.py", "Arguments": str(service.data / "evil"), "Inputs": "evil", "Name": EVIL}
    for label, text in texts.items():
        page.get_by_label(label, exact=True).fill(text)
    press(page, "Submit")
    press(page, "see its traceback", "link")
    see(page, 'File "jobs/held.py"')
    see(page, "<b>no good</b>", "table")
    assert page.locator("h1").inner_text() == EVIL
    assert page.locator("main :is(script, img, b)").count() == 0
    check_looks(page)
    press(page, "Jobs", "link")
    see(page, EVIL, "table")
    check_looks(page)


def test_a_refusal_stays_in_the_form_and_a_lost_answer_makes_no_second_job(page, service):
    go(page, "#/submit")
    page.get_by_label("What to run").select_option("wordcount")
    page.get_by_label("Name").fill("only-once")
    page.get_by_label("Inputs").fill("/etc/passwd")
    press(page, "Submit")
    see(page, "/etc/passwd", "[role=alert]")
    check_looks(page)
    page.get_by_label("Inputs").fill("text")
    lost = []
    page.route("**/api/v1/jobs", lambda route: (lost.append(route.fetch().status), route.abort()), times=1)
    press(page, "Submit")
    see(page, "does not answer", "[role=alert]")
    press(page, "Submit")
    has_state(page, "succeeded")
    assert (lost, service.get("jobs?search=only-once")["total"]) == ([202], 1)
    open_tab(page, "Output")
    assert download(page, "result") == COUNTS


def test_the_list_is_live_and_has_pages_filters_and_reasons(window, start):
    service = start("--running", "1", "--rate", "1000")
    sign_in(window, service)
    see(window, "No jobs yet.")
    check_looks(window)
    service.hold("first", name="the first")
    see(window, "map 0 of 1")
    for number in range(51):
        last = service.submit(name=f"waiting-{number}")
    see(window, "1–50 of 52")  # noqa: RUF001
    see(window, "the --running limit is reached")
    press(window, "Next")
    see(window, "51–52 of 52")  # noqa: RUF001
    check_looks(window)
    window.get_by_label("Search").fill("waiting-50")
    see(window, "1 of 1", "footer")
    window.get_by_label("State").select_option("cancelled")
    see(window, "No matching jobs.")
    service.ask("POST", f"jobs/{last}/cancel")
    see(window, "waiting-50", "table")


def test_a_log_is_followed_by_ranges(page, service):
    identity = service.hold("talk")
    ranges = []
    log = next(service.state.glob(f"**/{identity}/logs")) / log_name("quiet").decode()  # nobody else writes there
    log.write_bytes("first é".encode()[:-1])
    page.on("request", lambda request: "/logs" in request.url and ranges.append(request.headers["range"]))
    go(page, f"#/jobs/{identity}?tab=logs&log=worker:quiet")
    see(page, "first", "pre")
    with log.open("ab") as file:
        file.write("é".encode()[1:] + b" second\n")
    see(page, "first é second", "pre")
    assert ranges[0].startswith("bytes=-") and any(one.startswith("bytes=6-") for one in ranges)
    with log.open("ab") as file:
        file.write(b"much more\n" * 60_000 + b"the end\n")
    see(page, "The last 256 KiB of 586 KiB")
    service.release("talk")


def test_the_time_line_zooms_and_moves_by_keys_and_mouse(page, service, monkeypatch):
    def shown_window(act):
        """Returns the window that the page asks for next."""
        with page.expect_response(re.compile("timeline.*from_s")) as coming:
            act()
        return coming.value.json()["from_s"], coming.value.json()["to_s"]

    identity = written_job(service, monkeypatch, 2500)
    end = wait_for(lambda: (line := service.get(f"jobs/{identity}/timeline"))["read"] == 1 and line)["end_s"]
    go(page, f"#/jobs/{identity}")
    see(page, re.compile("2,500 attempts .* counted"))
    page.get_by_text("This window as a table").click()
    see(page, "w3", "details")
    check_looks(page)
    canvas = page.locator("canvas")
    colours = "one => new Set(new Uint32Array(one.getContext('2d').getImageData(60, 38, 900, 1).data.buffer)).size"
    wait_for(lambda: canvas.evaluate(colours) > 2)  # more than a lane and its grid
    assert shown_window(lambda: canvas.press("+")) == pytest.approx((end / 4, 3 * end / 4), abs=1e-5)
    assert shown_window(lambda: canvas.press("End")) == pytest.approx((end / 2, end), abs=1e-5)
    canvas.hover()
    box = canvas.bounding_box()
    page.mouse.down()
    first, last = shown_window(lambda: page.mouse.move(box["x"] + box["width"] - 10, box["y"] + 40))
    page.mouse.up()
    assert first < end / 2 and last - first == pytest.approx(end / 2, abs=1e-5)
    page.keyboard.down("Control")
    first, last = shown_window(lambda: page.mouse.wheel(0, -120))
    page.keyboard.up("Control")
    assert last - first < 0.4 * end
    canvas.press("0")
    see(page, "2,500 attempts")


def test_a_plan_that_branches_has_an_arrow_for_each_stage_that_is_read(page, service, monkeypatch):
    plan = [
        {"tier": "native", "maps": ["x" * 200], "reduce": None, "emit": "rows", "reads": reads}
        for reads in ([], [], [0, 1], [0, 2])
    ]
    go(page, f"#/jobs/{written_job(service, monkeypatch, 1, plan=plan)}?tab=plan")
    page.get_by_role("listitem", name="Stage 3, reads stage 0, reads stage 2").wait_for()
    assert page.locator(".plan path").count() == 4
    tops = [box.bounding_box()["y"] for box in page.locator(".plan rect").all()]
    assert tops[0] == tops[1] < tops[2] < tops[3]


def test_a_partly_loaded_record_is_marked_until_it_is_complete(page, service, monkeypatch):
    identity = written_job(service, monkeypatch, 3)
    part = {"read": 0.4}
    stages = service.get(f"jobs/{identity}/stages")
    page.route("**/stages", lambda route: route.fulfill(json=stages | part))
    go(page, f"#/jobs/{identity}")
    see(page, "40 % of the record read")
    part.clear()
    page.get_by_text("of the record read").wait_for(state="detached")


def test_buttons_follow_the_token_and_a_job_that_is_deleted_says_so(window, service):
    ann = service.new_token("ann", "submitter")
    bob = service.new_token("bob", "submitter")
    first = service.submit(ann)
    second = service.submit(bob)
    service.ended(first), service.ended(second)
    sign_in(window, service, bob)
    go(window, f"#/jobs/{first}")
    see(window, "Edit and run again")
    assert window.get_by_role("button", name="Delete").count() == 0
    assert service.ask("DELETE", f"jobs/{first}", token=ann).status == 204
    see(window, "deleted")
    check_looks(window)
    go(window, f"#/jobs/{second}")
    press(window, "Delete")
    press(window, "Delete the job")
    see(window, "This job was deleted.")
    assert service.ask("GET", f"jobs/{second}").status == 404
