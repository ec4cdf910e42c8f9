"""The start that converts the state of an earlier release may be killed at any of its writes."""

import itertools
import json
import os
import shutil
import signal
import sys
import traceback
from pathlib import Path

import pytest
from each import thinned
from killed_streams import ended

from mrcore.storage.journals.disk import RealFile
from mrcore.streaming.runner.state_folder import VERSION
from tests.compatibility.archives import same_everywhere, unpack
from tests.compatibility.stream_cases import ALL_CASES, append_part, submit, view_case, written_rows

KINDS_OF_PROGRAMS = {
    "tumbling": "native", "late-rows": "native", "function-behind": "native", "sessions-grace": "sessions",
    "groups": "groups", "counts": "count", "pairs": "pairs", "dedup": "rows", "python-windows": "python",
    "python-sessions": "python", "python-dedup": "python", "python-groups": "python", "sessions-late": "python",
}  # fmt: skip
"""Cases, and the tag that their program has in the states of both releases."""
RELEASES = ("0.9.0", "0.10.0")


def die_before_write(number):
    """Lets this process die before it changes a file or a folder for that time, counted from 0."""
    writes = itertools.count()

    def count():
        if next(writes) == number:
            os.kill(os.getpid(), signal.SIGKILL)

    def audit(event, arguments):
        opens_to_write = event == "open" and arguments[2] & (os.O_WRONLY | os.O_RDWR)
        if opens_to_write or event in ("os.rename", "os.remove", "os.rmdir", "os.truncate", "os.link"):
            count()

    def write(file, *given, write=RealFile.write):
        count()
        return write(file, *given)

    RealFile.write = write  # of the journal
    sys.addaudithook(audit)


def start_and_stop(case, number):
    """Returns the exit code of a process that runs the stream up to a new snapshot, unless it dies before a write."""
    if pid := os.fork():
        return ended(pid)
    try:
        die_before_write(number)
        stream = submit(case)
        stream.cut()
        stream.stop()
        os._exit(0)
    except BaseException:
        traceback.print_exc()
        os._exit(1)


def killed_starts(original, case):
    """Enters a copy of a fixture for each write, when a start has been killed before it."""
    versions = set()
    for number in itertools.count():
        folder = shutil.copytree(original, original.with_name(f"killed-{number}"))
        with same_everywhere(folder):
            append_part(2)
            status = start_and_stop(case, number)
            assert status in (0, -signal.SIGKILL), number
            versions.add(json.loads(Path("state/program.json").read_text())["version"])
            yield number
        shutil.rmtree(folder)
        if status == 0:
            break
    assert len(versions) == 2 and max(versions) == VERSION, "kills came before and behind the conversion"


@pytest.mark.slow
@pytest.mark.parametrize(("name", "release"), thinned(KINDS_OF_PROGRAMS, RELEASES))
def test_a_stream_resumes_after_a_kill_at_each_write(release, name, tmp_path):
    case = ALL_CASES[name]
    original = unpack(release, "streams", tmp_path, name)
    assert json.loads((original / "state/program.json").read_text())["program"]["type"] == KINDS_OF_PROGRAMS[name]
    expected = json.loads((original / "expected.json").read_text())
    published = {path.relative_to(original): path.read_bytes() for path in original.glob("out*/epoch-*/*")}
    for number in killed_starts(original, case):
        assert submit(case).drain().is_drained, number
        assert written_rows(case.key) == expected, number
        assert {path: path.read_bytes() for path in published} == published, number


@pytest.mark.slow
@pytest.mark.parametrize(("form", "release"), thinned(["pairs", "windows"], RELEASES))
def test_a_view_resumes_after_a_kill_at_each_write(release, form, tmp_path):
    case = view_case(form, None)
    original = unpack(release, "views", tmp_path, f"{form}-in-state")
    expected = json.loads((original / "expected.json").read_text())
    for number in killed_starts(original, case):
        stream = submit(case)
        assert stream.drain().is_drained, number
        assert repr(stream.view.scan()) == expected["drained"], number
