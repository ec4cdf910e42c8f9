"""Outputs that have their reports inside, and the report directories of ``--report``, as a release has left them."""

import json

import pytest

import mrcore as mr
from tests.compatibility.archives import releases_with, unpack
from tests.compatibility.report_cases import CASES, MALFORMED_LINE

pytestmark = pytest.mark.parametrize("release", releases_with("reports"))


def ids_in(path):
    return [row["id"] for row in mr.read_jsonl(path).collect(mr.Inline())]


def files_in(path):
    return {file.relative_to(path) for file in path.rglob("*")}


def test_the_documents_are_read_without_the_reports(release, tmp_path):
    unpack(release, "reports", tmp_path)
    assert {name: ids_in(tmp_path / name) for name in CASES} == {name: ids for name, (_, ids) in CASES.items()}


def test_the_reports_are_read_by_their_names(release, tmp_path):
    unpack(release, "reports", tmp_path)

    def rows(name):
        return mr.read_jsonl(tmp_path / name).collect(mr.Inline())

    for folder in "page", "apart-report", "single-report":
        assert ids_in(tmp_path / folder / "_removed.jsonl") == ["copy"]
    assert len(rows("lists/_contaminated.jsonl")) == len(rows("lists/_unchecked.jsonl")) == 1
    assert [row["text"] for row in rows("skipped/_skipped.jsonl")] == [MALFORMED_LINE]


def test_outputs_and_report_directories_pass_inspection(release, shell):
    manifests = sorted(unpack(release, "reports", shell.folder).glob("*/_manifest.json"))
    assert len(manifests) == 7
    for manifest in manifests:
        assert all((manifest.parent / entry["file"]).exists() for entry in json.loads(manifest.read_text())["reports"])
        assert shell.run("inspect", manifest.parent.name).status == 0, manifest


@pytest.mark.parametrize("name", CASES)
def test_a_replaced_output_keeps_none_of_its_earlier_reports(release, name, shell):
    folder = unpack(release, "reports", shell.folder)
    words, ids = CASES[name]
    done = shell.run(*words.split(), "-j", "0", "--overwrite")
    assert done.status == 0, done
    assert ids_in(folder / name) == ids
    if (folder / name).is_dir():
        assert shell.run(*words.replace(f" {name}", " fresh").split(), "-j", "0").status == 0
        assert files_in(folder / name) == files_in(folder / "fresh")
