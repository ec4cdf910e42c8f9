"""Names of steps, tasks, attempts and their files: one spelling, and what is none of it is refused."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mrcore.base.ids import (
    JOURNAL,
    NUMBER_MAX,
    AttemptId,
    FileKind,
    is_step_name,
    kind_of_file,
    parse_attempt,
    parse_step,
    parse_task,
    step_name,
)

number = st.integers(0, NUMBER_MAX)


@given(st.builds(AttemptId, st.from_regex(r"\A[A-Za-z0-9][A-Za-z0-9_-]{0,89}\Z"), number, number, number))
def test_an_attempt_has_one_spelling(attempt):
    assert parse_attempt(str(attempt)) == attempt
    assert str(attempt) == f"{attempt.task_name}.{attempt.attempt}"
    assert parse_task(str(attempt)) == attempt
    assert parse_task(attempt.task_name) == attempt._replace(attempt=0)


def test_an_invalid_attempt_id_is_refused():
    for text in (
        "",
        "job",
        "job.1.2",
        "job.1.2.3.4",
        "job.01.2.3",
        "job.1.2.-3",
        "job.1.2.3\n",
        "job.1.2.\u0663",
        ".1.2.3",
        "job.1.2.2147483648",
        "j" * 91 + ".1.2.3",
        "a/b.1.2.3",
    ):
        with pytest.raises(ValueError, match="is not an attempt ID"):
            parse_attempt(text)


@given(st.integers(0, 999_999_999), st.integers(0, 999_999_999))
def test_a_steps_name_says_its_number_and_how_often_it_was_run_before(step, repeat):
    assert is_step_name(step_name(step, repeat))
    assert parse_step(step_name(step, repeat)) == (step, repeat)


def test_the_name_of_a_file_says_what_is_in_it():
    kinds = {
        b"p0.1.17": FileKind.FINAL,
        b"p12r3.0.4": FileKind.FINAL,
        b"i0.0.1": FileKind.FINAL,
        b"p0.1.17.2": FileKind.PASSING,
        b"p0r1.1.17.2.merge-3": FileKind.PASSING,
        b"i0.0.1.merge-0": FileKind.PASSING,
        JOURNAL.encode(): FileKind.JOURNAL,
        b"journal-p7r2": FileKind.JOURNAL,
        b"p0.1": FileKind.OTHER,
        b"p0.1.2.tmp": FileKind.OTHER,
        b"q0.1.2": FileKind.OTHER,
        b"disk": FileKind.OTHER,
    }
    assert {name: kind_of_file(name) for name in kinds} == kinds
