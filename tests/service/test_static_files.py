"""What can be said of the dashboard's files without a browser."""

import hashlib
import re
from pathlib import Path

import pytest

from mrcore.service.routes import pages

STATIC = Path(pages.STATIC)
OURS = {path: path.read_text() for path in sorted(STATIC.rglob("*.*")) if path.parent.name != "vendor"}


@pytest.mark.parametrize("folder", [STATIC / "vendor", Path(__file__).parent / "browser/vendor"], ids=["ours", "axe"])
def test_vendored_files_are_those_that_were_taken_and_have_a_licence(folder):
    listed = [line.split() for line in (folder / "SOURCES").read_text().splitlines() if not line.startswith("#")]
    files = [one for one in folder.iterdir() if one.name != "SOURCES"]
    found = {one.name: hashlib.sha256(one.read_bytes()).hexdigest() for one in files}
    assert found == {name: digest for digest, name, _ in listed}
    assert any(name.endswith(".LICENSE") for name in found)


def test_each_referenced_file_exists_and_each_script_is_referenced():
    named = set()
    for path, text in OURS.items():
        named |= {(path.parent / name).resolve() for name in re.findall(r'from "([^"]+)";', text)}
        named |= {(STATIC / name).resolve() for name in re.findall(r'="static/([^"]+)"', text)}
    assert [path for path in named if not path.is_file()] == []
    assert [path for path in OURS if path.suffix != ".html" and path.resolve() not in named] == []


@pytest.mark.parametrize(
    "forbidden",
    [
        r"innerHTML|InnerHTML|outerHTML|insertAdjacentHTML|document\.write",
        r'style="',
        r'(href|src|action)="/',
        r"https?://(?!www\.w3\.org/2000/svg)",
    ],
    ids=["sets HTML", "a style in a text", "an absolute link", "another host"],
)
def test_no_static_file_has_a_forbidden_pattern(forbidden):
    assert [path.name for path, text in OURS.items() if re.search(forbidden, text)] == []
