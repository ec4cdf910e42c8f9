"""Standard input that is put aside: read from its other descriptor, by nobody who is started, and given back."""

import os
import subprocess

import pytest

from mrcore.storage.inputs import standard_input
from mrcore.storage.inputs.mapped import STDIN, open_input


@pytest.fixture
def stream():
    """Descriptor 0 is a pipe with two lines, and afterwards what it was."""
    before = os.dup(0)
    reader, writer = os.pipe()
    os.dup2(reader, 0)
    os.close(reader)
    os.write(writer, b"one\ntwo\n")
    os.close(writer)
    yield
    standard_input.put_back()
    os.dup2(before, 0)
    os.close(before)


def read_all():
    with open_input(STDIN) as fd:
        return os.read(fd, 100)


@pytest.mark.usefixtures("stream")
def test_standard_input_is_descriptor_0_until_it_is_set_aside():
    assert standard_input.descriptor() == 0
    assert read_all() == b"one\ntwo\n"


@pytest.mark.usefixtures("stream")
def test_programs_read_nothing_and_the_job_reads_all():
    with standard_input.stdin_hidden():
        assert standard_input.descriptor() > 2
        assert not os.get_inheritable(standard_input.descriptor())
        assert subprocess.run(["cat"], capture_output=True, check=True).stdout == b""
        with standard_input.stdin_hidden():  # by who keeps it apart for longer
            pass
        assert read_all() == b"one\ntwo\n"
    assert standard_input.descriptor() == 0
    assert os.readlink("/proc/self/fd/0").startswith("pipe:")


@pytest.mark.usefixtures("stream")
def test_a_fork_finds_nothing_on_either_descriptor():
    standard_input.put_aside()
    standard_input.put_aside()
    pid = os.fork()
    if not pid:
        os._exit(len(os.read(0, 9)) + len(os.read(standard_input.descriptor(), 9)))
    assert os.waitpid(pid, 0)[1] == 0
    assert read_all() == b"one\ntwo\n"


@pytest.mark.parametrize(
    ("path", "is_it"),
    [(b"/dev/stdin", True), (b"/dev/fd/0", True), (b"/proc/self/fd/0", True), (b"/dev/fd/3", False), (b"-", False)],
)
def test_path_aliases_of_standard_input_are_recognized(path, is_it):
    assert standard_input.is_named(path) is is_it
    assert standard_input.is_named(b"/proc/%d/fd/0" % os.getpid())
