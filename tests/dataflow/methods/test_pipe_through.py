"""``Dataset.pipe_through``: the same lines as the program gives in a shell, clear failures, and no process left."""

import os
import subprocess
import sys

import pytest

import mrcore as mr
from mrcore import resources
from mrcore.engine.programs import program

HERE = mr.Local(workers=0)


def piped(elements, command, **options):
    return mr.from_items(elements).pipe_through(command, **options)


@pytest.fixture
def text(tmp_path):
    path = tmp_path / "in.txt"
    path.write_bytes(b"".join([b"line %d \xff\r\n" % number for number in range(60_000)]))
    return path


@pytest.fixture
def mark():
    """A variable for the program, by which its processes are found afterwards."""
    value = os.urandom(8).hex()
    yield {"TEST_MARK": value}
    assert resources.processes_with(f"TEST_MARK={value}") == []


def test_lines_are_those_of_the_shell_for_any_workers(text):
    expected = subprocess.run(
        "tr a-z A-Z | sed p", shell=True, input=text.read_bytes(), capture_output=True, check=True
    )
    lines = mr.read_text(text).pipe_through("tr a-z A-Z").pipe_through(["sed", "p"])
    for executor in (HERE, mr.Local(workers=2)):
        assert lines.collect(executor=executor) == expected.stdout.split(b"\n")[:-1]


def test_text_numbers_and_pairs_come_back_as_str():
    assert piped(["é", 1, 2.5, ("a", 3), ""], "cat").collect(executor=HERE) == ["é", "1", "2.5", "a\t3", ""]
    assert piped([(b"a", 3)], "cat").collect(executor=HERE) == [b"a\t3"]
    assert piped([], "echo started").collect(executor=HERE) == []


def test_a_program_after_a_shuffle_gets_sorted_pairs_and_counts(tmp_path):
    (tmp_path / "words").write_text("b a b")
    script = "cat; echo reporter:counter:G,runs,1 >&2; echo $GREETING"
    counts = mr.read_text(tmp_path / "words").words().count().pipe_through(["sh", "-c", script], env={"GREETING": "hi"})
    with mr.capture_counters() as counters:
        assert counts.collect(executor=HERE) == [b"a\t1", b"b\t2", b"hi"]
    assert counters["G,runs"] == 1
    assert "pipe_through(\"sh -c 'cat; echo" in counts.explain()


def test_a_program_may_stop_reading_and_a_limit_ends_it(text, mark):
    assert mr.read_text(text).pipe_through("head -n 1").collect(executor=HERE) == [b"line 0 \xff\r"]
    assert mr.read_text(text).pipe_through("yes", env=mark).take(2, executor=HERE) == [b"y", b"y"]


def test_a_sent_script_runs_from_its_copy(tmp_path):
    (tmp_path / "shout.sh").write_text("#!/bin/sh\ntr a-z A-Z\n")
    executor = mr.Local(workers=1, files=[tmp_path / "shout.sh"])
    assert piped(["a"], "./shout.sh").collect(executor=executor) == ["A"]
    assert not os.access(tmp_path / "shout.sh", os.X_OK)


def test_a_resumed_job_notices_an_edited_script(tmp_path):
    script = tmp_path / "say.py"

    def run():
        return piped(["a"], [sys.executable, script]).write_text(tmp_path / "out", resume=True, executor=HERE)

    script.write_text("print('old')")
    assert not run().was_complete and run().was_complete
    script.write_text("print('newer')")
    with pytest.raises(mr.OutputExistsError, match="overwrite"):
        run()


@pytest.mark.parametrize(
    ("script", "options", "message"),
    [
        ("echo oops >&2; exit 3", {}, "failed: sh -c .*: exit status 3"),
        ("exit 1", {}, "exit status 1: .* pass check=False"),
        ("printf half; kill -9 $$", {"check": False}, "died in the middle of a line: .* killed by signal 9"),
        ("sleep 600 & sleep 600", {"timeout": 0.2}, "has neither read nor written for 0.2 s: .* raise timeout="),
        ("sleep 600 &", {}, "left child processes behind: .* exit status 0"),
        ("setsid sleep 600 <&- >&- 2>&- &", {}, "left child processes behind"),
        ("yes >&2", {}, "wrote more than 64MiB to standard error"),
        (r"printf '\377\n'", {}, "not UTF-8: .*xff: to get bytes, pass it bytes"),
    ],
)
def test_a_failure_names_the_command_and_leaves_no_process(script, options, message, mark, monkeypatch):
    monkeypatch.setattr(program, "CHILDREN_GRACE_S", 0.1)
    with pytest.raises(mr.UserCodeError, match=message) as caught:
        piped(["a"], ["sh", "-c", script], env=mark, **options).collect(executor=HERE)
    assert ("oops" in script) == caught.value.user_traceback.endswith("\n  oops")


def test_a_status_may_be_accepted():
    assert piped(["a"], "grep b", check=False).collect(executor=HERE) == []


@pytest.mark.parametrize(
    ("element", "command", "message"),
    [
        ("a", "no-such-program", "cannot be started: no-such-program, map task 0: no such program"),
        ("a\nb", "cat", "more than one line: 'a.nb'"),
        ({"a": 1}, "cat", "got dict: .* map.json.dumps."),
    ],
)
def test_a_pipe_that_cannot_run_is_a_user_code_error(element, command, message):
    with pytest.raises(mr.UserCodeError, match=message):
        piped([element], command).collect(executor=HERE)


@pytest.mark.parametrize(
    ("command", "options", "message"),
    [
        ("sort | uniq", {}, r"uses no shell, so \| would be an argument: pass \['sh', '-c', 'sort \| uniq'\]"),
        ("echo 'a", {}, "no closing quotation"),
        ("", {}, "needs the name of a program"),
        (len, {}, "call map_partitions"),
        ("cat", {"env": {"A": 1}}, "env of pipe_through"),
        ("cat", {"timeout": -1}, "timeout of pipe_through"),
    ],
)
def test_invalid_arguments_are_refused_at_the_call(command, options, message):
    with pytest.raises(mr.UsageError, match=message):
        piped(["a"], command, **options)


def test_words_are_never_given_to_a_shell():
    assert piped(["a|b"], "tr '|' '$(x)'").collect(executor=HERE) == ["a$b"]
