"""A program that misbehaves fails its attempt, with its command, status and last lines. No process stays."""

import os
import signal

import pytest

from tests.stages.hadoop.jobs import Job, read_parts
from tests.stages.hadoop.scenarios import MANY_LINES, MAP_ONLY, PAIRS, TOLERANT, mapped_by, python, sh
from tests.stages.hadoop.streaming import ONE_ATTEMPT, counters_in, wait_until

HANG = "tail -f $NOTES/idle"
QUIET = "</dev/null >/dev/null 2>&1"
IMPATIENT = "-D mapreduce.task.timeout=300"
ROLES = {
    "mapper": "-mapper 'bad -x 1'",
    "combiner": "-mapper cat -combiner 'bad -x 1'",
    "reducer": "-mapper cat -reducer 'bad -x 1'",
}
FAULTS = {  # a script, options, and what the error says
    "fails": ("cat; exit 7", "", "exit status 7"),
    "dies in mid-line": ("cat; printf 'half\\ta li'; exit 9", "", "middle of a line"),
    "is killed": ("cat; kill -SEGV $$", "", "signal 11"),
    "is killed though statuses are tolerated": ("cat; kill -9 $$", TOLERANT, "signal 9"),
    "hangs after its input": (f"cat; exec {HANG}", IMPATIENT, "mapreduce.task.timeout"),
    "hangs with its pipes closed": (f"exec {HANG} {QUIET}", IMPATIENT, "mapreduce.task.timeout"),
    "hangs in a child that ignores signals": (f"trap '' TERM INT HUP; {HANG}", IMPATIENT, "mapreduce.task.timeout"),
    "is stopped": ("kill -STOP $$", IMPATIENT, "mapreduce.task.timeout"),
    "floods standard error": ("yes 'last words' >&2", "", "to standard error"),
    "floods it without a line end": ("yes 'last words' | tr -d '\\n' >&2", "", "to standard error"),
    "fails and leaves a child": (f"setsid {HANG} {QUIET} & cat; exit 7", "", "exit status 7"),
}
CHILDREN = {
    "with the pipes": f"{HANG} &",
    "without the pipes": f"{HANG} {QUIET} &",
    "as a daemon": f"(setsid {HANG} {QUIET} &)",
    "with the pipes and no environment": f"(env -i setsid {HANG} &)",
}


def bad_job(script, role="mapper", options="", files=PAIRS):
    program = sh(f"echo 'first words' >&2; echo 'last words' >&2\n{script}")
    return Job(f"-files bin/bad {ONE_ATTEMPT} {options} {ROLES[role]}", files | {"bin/bad": program})


@pytest.mark.sampled(13)
@pytest.mark.parametrize("role", ROLES)
@pytest.mark.parametrize("fault", FAULTS)
def test_the_error_has_the_command_the_status_and_the_log(streaming, fault, role):
    script, options, reason = FAULTS[fault]
    error = streaming.error(bad_job(script, role, options))
    for words in f"the {role}", "bad -x 1", reason, "last words":
        assert words in error
    assert len(error) < 8000


@pytest.mark.slow
@pytest.mark.parametrize("child", CHILDREN)
def test_a_child_that_is_left_behind_fails_the_attempt(streaming, child):
    error = streaming.error(bad_job(f"{CHILDREN[child]}\ncat"))
    assert "left child processes" in error and "bad -x 1" in error and "exit status 0" in error


@pytest.mark.slow
def test_a_daemon_that_hides_is_ended_too(streaming):
    streaming.run(bad_job(f"(env -i setsid {HANG} {QUIET} &); cat"))
    assert streaming.programs() == []


def test_a_child_may_finish_the_output(in_process):
    job = mapped_by("cat >/dev/null; (sleep 0.1; echo late) & echo early", options=MAP_ONLY)
    assert in_process.parts(job) == {"part-00000": b"early\t\nlate\t\n"}


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("content", "reason"),
    [("#!/no/such/python\n", "/no/such/python"), ("#!/bin/sh\r\ncat\r\n", "CR LF"), (b"\x7fELF\0\0", "format")],
)
def test_a_program_that_cannot_start_says_why(in_process, content, reason):
    assert reason in in_process.error(Job(f"-files bad {ONE_ATTEMPT} -mapper bad", PAIRS | {"bad": content}))


@pytest.mark.slow
def test_a_python_program_shows_its_exception(streaming):
    done = streaming.run(Job(f"{ONE_ATTEMPT} -file m.py -mapper m.py", PAIRS | {"m.py": python("int('pear')")}))
    assert done.status > 0 and b"ValueError: invalid literal for int() with base 10: 'pear'" in done.err


@pytest.mark.sampled(6)
@pytest.mark.parametrize(
    ("mapper", "script", "remedy"),
    [
        ("m.py", python("import tides"), "ship tides.py with -files tides.py"),
        ("m.py", python("open('lists/stop.txt')"), "ship lists with -files lists"),
        ("m.py", sh("grep -f ./tides.py"), "ship tides.py with -files tides.py"),
        ("m.py", "#!/usr/bin/env python3\r\npass\r\n", "dos2unix"),
        ("cat | sort", "", "write \"sh -c 'COMMAND'\""),
        ("m.py", python("open('nowhere.txt')"), "exit status 1"),
    ],
)
def test_a_common_mistake_gets_its_remedy(in_process, mapper, script, remedy):
    files = PAIRS | {"m.py": script, "tides.py": "", "lists/stop.txt": "", "file": ""}
    assert in_process.error(Job(f"{ONE_ATTEMPT} -mapper '{mapper}'", files)).endswith(f"{remedy}\n")


def test_the_log_in_an_error_cannot_control_the_terminal(in_process):
    error = in_process.error(bad_job(r"printf '\033[2J\377\007\n' >&2; exit 1"))
    assert "[2J" in error and "\x1b" not in error and "\a" not in error


@pytest.mark.slow
def test_a_reducer_that_never_reads_times_out(streaming):
    assert "mapreduce.task.timeout" in streaming.error(bad_job(f"exec {HANG}", "reducer", IMPATIENT, MANY_LINES))


@pytest.mark.slow
@pytest.mark.parametrize("sign", ["echo reporter:status:busy >&2", "echo reporter:counter:g,c,1 >&2", "echo line"])
def test_activity_of_a_program_postpones_the_timeout(streaming, sign):
    job = mapped_by(f"for _ in $(seq 30); do {sign}; sleep 0.1; done; cat", options="-D mapred.task.timeout=2000")
    assert b"pear" in streaming.parts(job)["part-00000"]


@pytest.mark.slow
def test_many_reports_are_no_flood(streaming):
    done = streaming.run(mapped_by("yes reporter:counter:group,name,1 | head -n 3000000 >&2; cat"))
    assert done.status == 0 and counters_in(done.err)["group", "name"] == 3_000_000


@pytest.mark.slow
def test_the_remedy_for_a_flood_works(streaming):
    job = mapped_by("yes chatter | head -c 70000000 >&2; cat", options=ONE_ATTEMPT)
    remedy = "-D mapreduce.task.userlog.limit.kb=1024"
    assert remedy in streaming.error(job)
    assert b"pear" in streaming.parts(job, *remedy.split(), "--overwrite")["part-00000"]


@pytest.mark.slow
def test_endless_distinct_counters_are_an_error(streaming):
    assert "counters" in streaming.error(
        bad_job("""awk 'BEGIN { for (;;) print "reporter:counter:g," n++ ",1" }' >&2""")
    )


@pytest.mark.sampled(3)
@pytest.mark.parametrize("role", ROLES)
def test_a_program_may_stop_reading_with_a_note(streaming, role):
    """Hadoop fails here, of a broken pipe."""
    done = streaming.run(bad_job("head -n 1", role, files=MANY_LINES))
    assert done.status == 0 and b"before they had read all their input" in done.err
    assert read_parts(streaming.output) == {"part-00000": b"line 0\t\n"}


def test_a_program_that_writes_before_it_reads_does_not_block(in_process):
    job = mapped_by("seq 200000; seq 100000 >&2; wc -l", MANY_LINES, MAP_ONLY)
    assert in_process.parts(job)["part-00000"] == b"".join(b"%d\t\n" % n for n in [*range(1, 200_001), 100_000])


@pytest.mark.slow
@pytest.mark.parametrize("options", ["-reducer NONE", "", "-reducer cat", "-combiner cat -reducer cat"])
def test_huge_keys_and_values_pass(streaming, options):
    lines = [b"a\t" + b"v" * 6_000_000 + b"\n", b"b\t1\n", b"k" * 6_000_000 + b"\t\n"]
    job = Job(f"-mapper cat {options}", {"in": b"".join(lines)})
    assert streaming.parts(job, "--memory", "512M", "-j", "1") == {"part-00000": b"".join(lines)}


@pytest.mark.slow
@pytest.mark.parametrize("role", ROLES)
def test_an_endless_line_is_an_error(streaming, role):
    error = streaming.error(bad_job("exec cat /dev/zero", role), "--memory", "64M", "-j", "1")
    assert f"the {role} wrote a line of more than" in error and "memory" in error


@pytest.mark.slow
def test_endless_output_ends_at_the_disk_budget(streaming):
    assert "--tmp-limit" in streaming.error(
        bad_job("exec od -x /dev/urandom"), "--tmp-limit", "8M", "--memory", "64M", "-j", "1"
    )


@pytest.mark.slow
def test_a_program_has_no_descriptor_and_no_ignored_signal_of_ours(streaming):
    def is_ignored(number):
        return signal.getsignal(number) is signal.SIG_IGN

    job = mapped_by("cat >/dev/null; ls /proc/self/fd; grep -E '^Sig(Blk|Ign)' /proc/self/status", options=MAP_ONLY)
    *descriptors, _, blocked, _, ignored = streaming.parts(job)["part-00000"].split()
    assert descriptors == [b"0", b"1", b"2", b"3"]  # the last one is that of ls
    assert int(blocked, 16) == 0
    # A shell starts background jobs with these two ignored, and nohup the third. The C library keeps some beyond 31.
    inherited = [number for number in (signal.SIGINT, signal.SIGQUIT, signal.SIGHUP) if is_ignored(number)]
    assert {number for number in range(1, 32) if int(ignored, 16) >> number - 1 & 1} <= set(inherited)


# ---- the end of the driver or of a worker

WAITING = f"(setsid {HANG} {QUIET} &); echo $PPID >>$NOTES/workers; {HANG}"


@pytest.mark.slow
@pytest.mark.parametrize("workers", ["0", "2"])
@pytest.mark.parametrize("role", ["mapper", "reducer"])
@pytest.mark.parametrize(
    ("number", "is_for_group"),
    [(signal.SIGKILL, False), (signal.SIGINT, True), (signal.SIGTERM, False), (signal.SIGHUP, True)],
)
def test_programs_end_with_the_driver(streaming, number, is_for_group, role, workers):
    with streaming.start(bad_job(WAITING, role), "-j", workers) as driver:
        wait_until(lambda: streaming.noted("workers"))
        (os.killpg if is_for_group else os.kill)(driver.pid, number)
        _, errors = driver.communicate(timeout=60)
    assert driver.returncode != 0 and b"Traceback" not in errors
    wait_until(lambda: not streaming.programs() and not streaming.shell.processes())
    assert not (streaming.output / "_SUCCESS").exists()


@pytest.mark.slow
def test_the_programs_of_a_killed_worker_end_before_the_job_does(streaming):
    script = f"if mkdir $NOTES/once; then {WAITING}; fi\nuntil [ -e $NOTES/go ]; do sleep 0.02; done; cat"
    with streaming.start(mapped_by(script, {"in": "a\n"}), "-j", "1") as driver:
        wait_until(lambda: len(hanging(streaming)) == 2 and streaming.noted("workers"))
        os.kill(int(streaming.noted("workers")[0]), signal.SIGKILL)
        try:
            wait_until(lambda: not hanging(streaming))
        finally:
            (streaming.notes / "go").touch()
        driver.communicate(timeout=60)
    assert driver.returncode == 0 and read_parts(streaming.output) == {"part-00000": b"a\t\n"}


def hanging(streaming):
    return streaming.programs(argument=streaming.notes / "idle")
