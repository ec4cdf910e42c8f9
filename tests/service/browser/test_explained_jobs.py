"""What the dashboard explains of real jobs, and the fields of its form, in a real Chromium."""

import pytest

from mrcore.cli.overview import COMMANDS
from tests.service.browser.checks import check_looks, download, has_state, open_tab, press, see
from tests.service.browser.chromium import go
from tests.service.running_service import wait_for

pytestmark = pytest.mark.outside
EVIL = "<img src=x onerror=alert(1)>.csv"
SLOW = f"""
import time
import mrcore as mr

rows = mr.read_csv({EVIL!r}).filter(lambda row: time.sleep(0.5) is None)
rows.group_by("city").agg(n=mr.count()).collect(mr.Local(workers=1))
"""


def tabs(page):
    return page.locator("main .tabs a").all_inner_texts()


def test_a_local_job_has_its_inputs_operators_plan_and_usage(page, service):
    (service.data / EVIL).write_text("city,<b>\na,1\nb,2\n")
    assert service.python("-c", SLOW).returncode == 0
    see(page, EVIL, "table")
    press(page, "read_csv.filter.group_by", "link")
    see(page, "read_csv, filter", "table")
    see(page, "in Python", "table")
    for title in ("Processor", "Memory"):
        page.get_by_role("img", name=f"{title} from 0 s").hover()
    assert "p0.0" not in page.locator("main").inner_text() and "Errors" not in tabs(page)
    check_looks(page)
    press(page, "Plan", "link")
    for text in ("Stage 1: group_by, collect", EVIL, "<b> int", "in Python, because filter() calls"):
        see(page, text)
    assert page.locator("main :is(script, img, b)").count() == 0
    check_looks(page)


def test_cards_and_tabs_without_content_are_left_out(page, service):
    go(page, f"#/jobs/{service.ended(service.submit())['id']}")
    see(page, "read_text, words, count", "table")
    page.locator("canvas").wait_for()
    assert tabs(page) == ["Overview", "Plan", "Tasks", "Counters", "Output"]
    text = page.locator("main").inner_text()
    assert [one for one in ("Slow tasks", "Failed or lost", "Skew", "speculative") if one in text] == []
    go(page, f"#/jobs/{service.ended(service.submit(verb='aggregate', options={'agg': 'sum:none'}))['id']}")
    has_state(page, "failed")
    wait_for(lambda: tabs(page) == ["Command", "Logs"])


def test_a_tab_keeps_the_focus_when_another_appears(page, service):
    go(page, f"#/jobs/{service.hold('focused')}")
    page.get_by_role("link", name="Output", exact=True).focus()
    before = len(tabs(page))
    service.release("focused")
    wait_for(lambda: len(tabs(page)) > before)
    assert page.evaluate("document.activeElement.innerText") == "Output"


FORMS = {
    "top": ({"Inputs": "people.csv", "Number of words": "1"}, b"1,a\t1\n"),
    "aggregate": ({"Inputs": "people.csv", "Aggregates": "count"}, b"count\n2\n"),
    "join": ({"Left input": "people.csv", "Right input": "ages.csv", "Key columns": "id"}, b"id,name,age\n1,a,7\n"),
    "wordcount": ({"Inputs": "ages.csv"}, b"1,7\t1\nid,age\t1\n"),
    "index": ({"Inputs": "ages.csv"}, b"1,7\t"),
    "ngrams": ({"Inputs": "text"}, b""),
    "distinct": ({"Inputs": "ages.csv"}, b"2\n"),
    "convert": ({"Inputs": "ages.csv"}, b"id,age\n1,7\n"),
    "sort": ({"Inputs": "ages.csv"}, b"1,7\nid,age\n"),
    "grep": ({"Inputs": "text", "Patterns": " or "}, b"to be or not"),
    "dedup": ({"Inputs": "text"}, b"to be or not"),
    "stats": ({"Inputs": "text"}, b"documents"),
}


def test_the_required_fields_of_each_verb_make_a_job(page, service):
    (service.data / "people.csv").write_text("id,name\n1,a\n2,b\n")
    (service.data / "ages.csv").write_text("id,age\n1,7\n")
    assert {*FORMS, "run", "streaming", *COMMANDS["corpora"]} == set(service.get("verbs")["verbs"])
    for verb, (fields, result) in FORMS.items():
        go(page, "#/submit")
        page.get_by_label("What to run").select_option(verb)
        for label, text in fields.items():
            page.get_by_label(label, exact=True).fill(text)
        assert page.locator("form [required]").count() == len(fields)
        if verb == "join":
            page.get_by_label("Join type").select_option("inner")
            check_looks(page)
        press(page, "Submit")
        has_state(page, "succeeded")
        open_tab(page, "Output")
        assert download(page, "result").startswith(result)
    go(page, f"#/submit?like={service.get('jobs?verb=join')['jobs'][0]['id']}")
    labels = ("Right input", "Key columns", "Join type")
    assert [page.get_by_label(label).input_value() for label in labels] == ["ages.csv", "id", "inner"]


def test_a_streaming_job_ships_the_uploaded_program(page, service):
    go(page, "#/submit")
    page.get_by_label("What to run").select_option("streaming")
    program = {"name": "upper.sh", "mimeType": "text/plain", "buffer": b"#!/bin/sh\ntr a-z A-Z\n"}
    page.get_by_label("Shipped files").set_input_files(program)
    for label, text in {"Inputs": "text", "Mapper": "upper.sh", "Output": "upper"}.items():
        page.get_by_label(label, exact=True).fill(text)
    check_looks(page)
    press(page, "Submit")
    has_state(page, "succeeded")
    assert (service.data / "upper" / "part-00000").read_bytes() == b"TO BE OR NOT TO BE\t\n"
