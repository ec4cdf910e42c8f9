"""The page of a corpus job's report, in a real Chromium."""

import json
import re

import pytest

import mrcore as mr

pytestmark = pytest.mark.outside

CLIPPED = """() => [...document.querySelectorAll("td, dd, .bar span")].filter(cell => {
    const range = document.createRange();
    range.selectNodeContents(cell);
    const frame = (cell.closest(".table, figure") ?? document.body).getBoundingClientRect();
    const lines = [...range.getClientRects()];
    const isBroken = /^[0-9,]+$/.test(cell.textContent) && lines.length > 1;
    return isBroken || lines.some(line => line.left < frame.left - 1 || line.right > frame.right + 1);
}).map(cell => cell.textContent)"""


@pytest.mark.parametrize("width", [320, 390, 1200])
def test_no_count_is_clipped(window, tmp_path, width):
    documents = [
        {"text": f"document {number % 900} " * 9, "source": f"a-long-name-of-a-crawl-{number % 2}", "language": "en"}
        for number in range(3000)
    ]
    (tmp_path / "in.jsonl").write_text("".join(f"{json.dumps(document)}\n" for document in documents))
    mr.read_json(tmp_path / "in.jsonl").mask().dedup().quality().write_like(tmp_path / "out", html=True)
    (path,) = tmp_path.glob("out*/_report.html")
    window.set_viewport_size({"width": width, "height": 800})
    window.set_content(re.sub(r"\d,\d{3}\b", r"\g<0>,000,000,000", path.read_text()))  # as for a whole crawl
    assert window.get_by_text("2,100,000,000,000", exact=True).first.is_visible()
    assert window.evaluate(CLIPPED) == []
    assert window.evaluate("document.documentElement.scrollWidth") <= width
