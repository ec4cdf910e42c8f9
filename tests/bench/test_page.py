"""The report's page in Chromium."""

import shlex
from pathlib import Path

import pytest

from mrcore.cli.main import main
from tests.service.browser.chromium import PROGRAM, launched

pytestmark = pytest.mark.outside
OVERFLOW = "[...document.querySelectorAll('html, .table, .plots')].map(box => box.scrollWidth - box.clientWidth)"


def test_the_page_needs_no_sideways_scrolling_in_any_window(monkeypatch, tmp_path_factory):
    pytest.importorskip("playwright", reason="no Playwright: pip install playwright")
    if PROGRAM is None:
        pytest.skip("no Chromium: apt-get install chromium")
    Path("in").write_text("a b, c\n" * 100)
    bench = "bench -q -j1,2 --repeat 2 -o r --overwrite --job old=wordcount in"
    assert main(shlex.split(f"{bench} --job new=wordcount")) == 0
    changes = "--job 'new=wordcount --tokenizer unicode' --peer 'gnu=sort {input}' --baseline r/bench.json"
    assert main(shlex.split(f"{bench} {changes} --require-same-output")) == 1
    monkeypatch.setenv("TMPDIR", str(tmp_path_factory.getbasetemp()))  # the path of Chromium's socket must be short
    with launched() as browser:
        page = browser.new_page()
        page.goto(Path("r/bench.new.html").absolute().as_uri())  # a failed run does not replace its baseline
        for width in 320, 700, 1000, 1280:
            page.set_viewport_size({"width": width, "height": 800})
            assert set(page.evaluate(OVERFLOW)) == {0}, width
            assert page.locator("td.failed:visible").count() >= 2
