"""The dashboard shows each user what is true and what they may see, in a real Chromium."""

import os

import pytest

import mrcore as mr
from tests.service.browser.checks import check_looks, download, has_state, press, see
from tests.service.browser.chromium import WAIT_MS, go, sign_in
from tests.service.running_service import wait_for

pytestmark = pytest.mark.outside

IDS = [-(2**63), 2**53, 2**53 + 1, 2**63 - 1]
COUNTING = f"""
import mrcore as mr


class Counting(mr.MapReduce):
    def map(self, line, ctx):
        ctx.count("checksum", {2**53 + 1})
        yield line, 1
"""


def test_a_viewer_sees_no_job_from_outside_the_service(window, start):
    service = start()
    assert service.command("wordcount", "-j1", "text").returncode == 0
    outside = wait_for(lambda: service.get("jobs")["jobs"])[0]["id"]
    sign_in(window, service, service.new_token("guest", "viewer"))
    see(window, "No jobs yet.")
    service.submit(name="submitted")
    see(window, "1 of 1")
    go(window, f"/jobs/{outside}")
    see(window, "There is no such job")


def test_the_output_tab_says_that_the_output_was_replaced(page, service):
    identity = service.ended(service.submit(output="twice"))["id"]
    (service.data / "later").write_text("later\n")
    assert service.command("wordcount", "later", "-o", "twice", "--overwrite").returncode == 0
    go(page, f"/jobs/{identity}?tab=output")
    see(page, "was replaced or changed after the job ended")
    assert not page.get_by_role("link", name="part-00000").count() and not page.locator(".preview").count()
    check_looks(page)


def test_the_output_tab_links_to_the_report_for_its_owner_and_the_page_has_no_origin(window, service):
    (service.data / "docs.jsonl").write_text('{"text":"<script>document.title = 1</script>"}\n' * 2)
    owner = service.new_token("owner-of-report", "submitter")
    job = {"verb": "dedup", "inputs": ["docs.jsonl"], "output": "unique", "options": {"html": True}}
    identity = service.ended(service.submit(owner, **job))["id"]
    sign_in(window, service, owner)
    go(window, f"/jobs/{identity}?tab=output")
    assert b'"rule":"duplicate"' in download(window, "_removed.jsonl")
    check_looks(window)
    with window.context.expect_page() as opened:
        press(window, "_report.html", "link")
    see(opened.value, "<script>document.title = 1</script>", "body")
    assert opened.value.evaluate("origin") == "null"
    assert opened.value.locator("figure").first.evaluate("figure => getComputedStyle(figure).borderRadius") == "6px"
    opened.value.close()
    sign_in(window, service, service.new_token("not-its-owner", "viewer"))
    go(window, f"/jobs/{identity}?tab=output")
    see(window, "First lines of")
    assert "_report" not in window.locator("main").inner_text() and not window.locator(".notice").count()


def test_a_view_shows_and_finds_64_bit_integers_exactly(window, start, tmp_path):
    (tmp_path / "in.jsonl").write_text("".join(f'{{"id":{key},"friend":{key}}}\n' for key in IDS))
    rows = mr.read_json(tmp_path / "in.jsonl")
    rows.group_by("id").agg(friend=mr.max("friend")).write_view(tmp_path / "views/ids")
    mr.from_items([("a", [IDS[2], "9007199254740993", 0.5])]).reduce_by_key(max).write_view(tmp_path / "views/nested")
    sign_in(window, start("--views", str(tmp_path / "views")))

    def shows(*cells):
        wait_for(lambda: window.locator("td").all_inner_texts() == list(map(str, cells)))

    go(window, "/views/ids")
    shows(*[key for key in IDS for _ in range(2)])
    window.get_by_label("id", exact=True).fill(str(IDS[2]))
    shows(IDS[2], IDS[2])
    go(window, "/views/nested")
    shows("a", '[9007199254740993,"9007199254740993",0.5]')


def test_counters_and_options_keep_64_bit_integers(page, service):
    bundle = service.ask("POST", "blobs", COUNTING.encode()).json["blob"]
    counting = service.ended(service.submit(verb="run", file="job.py", bundle=bundle))["id"]
    go(page, f"/jobs/{counting}?tab=counters")
    see(page, "9,007,199,254,740,993", "table")
    first = service.ended(service.submit(options={"min-count": IDS[2]}))["id"]
    go(page, f"/submit?like={first}")
    press(page, "Submit")
    has_state(page, "succeeded")
    (again,) = service.get("jobs?limit=1")["jobs"]
    assert again["id"] != first and f"--min-count={IDS[2]}" in service.get(f"jobs/{again['id']}")["command"]


@pytest.mark.parametrize("place", ["#/jobs?state=failed&search=a+b", "docs#submit_job"])
def test_signing_in_keeps_the_page_that_was_opened(window, service, place):
    window.context.set_default_timeout(WAIT_MS)
    url = f"{service.url.rstrip('/')}/{place}"
    window.goto(url)
    window.get_by_label("Token").fill("wrong")
    press(window, "Sign in")
    see(window, "is not valid")
    window.get_by_label("Token").fill(service.token)
    press(window, "Sign in")
    window.locator(".top").wait_for()
    assert window.url == url


def test_a_link_and_a_new_session_keep_the_page(window, service):
    window.context.set_default_timeout(WAIT_MS)
    code = service.ask("POST", "codes", token=service.new_token("brief", "viewer")).json["code"]
    window.goto(f"{service.url.rstrip('/')}/login?code={code}#/cluster")
    see(window, "The machine of the service")
    service.ask("DELETE", "tokens/brief")
    press(window, "Sign in again", "link")
    window.get_by_label("Token").fill(service.token)
    press(window, "Sign in")
    see(window, "The machine of the service")


@pytest.mark.parametrize("first_code", ["# unfinished", ""])
def test_a_code_file_that_changed_before_submit_is_named_and_can_be_chosen_again(page, service, tmp_path, first_code):
    path = tmp_path / "job.py"
    path.write_text(first_code)
    os.utime(path, (1e9, 1e9))
    go(page, "/submit")
    page.get_by_label("Code").set_input_files(path)
    page.get_by_label("Inputs").fill("text")
    path.write_text(COUNTING)
    press(page, "Submit")
    see(page, "The file job.py changed on disk after you chose it: choose it again")
    assert "does not answer" not in page.locator("body").inner_text()
    page.get_by_label("Code").set_input_files(path)
    path.rename(tmp_path / "away.py")
    press(page, "Submit")
    see(page, "The file job.py was moved or deleted after you chose it")
    (tmp_path / "away.py").rename(path)
    page.get_by_label("Code").set_input_files(path)
    press(page, "Submit")
    has_state(page, "succeeded")
