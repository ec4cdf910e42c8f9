"""``mrcore streaming`` gives the parts and counters that Hadoop gave, and fails where Hadoop failed."""

import pytest

from tests.stages.hadoop.jobs import FAILED
from tests.stages.hadoop.oracle import recorded_answers
from tests.stages.hadoop.scenarios import SCENARIOS
from tests.stages.hadoop.streaming import ONE_ATTEMPT

ANSWERS = recorded_answers()
# What Hadoop runs and mrcore does not, with the word that the error must name.
REFUSED = {
    "five different separators": "KeyValueTextInputFormat",
    "subfolders are skipped on request": "ignore.subdirs",
    "-lazyOutput": "-lazyOutput",
    "KeyValueTextInputFormat": "KeyValueTextInputFormat",
    "offsets as keys": "stream.map.input.ignoreKey",
}
# Where mrcore answers otherwise on purpose: Hadoop's answer is wrong or is none, or mrcore does not write its format.
DEVIATIONS = {
    "a subfolder is an error": ANSWERS["subfolders on request"],
    "the default codec": ANSWERS["the default codec"].replace(".deflate", ".gz"),
    "a sum beyond 64 bits": FAILED,
    "NLineInputFormat repeats an empty first line": "succeeded\npart-00000\n    '0\\t\\n'\n    '1\\ta\\n'\n",
    "aggregates of bytes that are not UTF-8": "succeeded\npart-00000\n    '\\xe9\\t2\\n'\n",
}
EQUAL = [name for name in SCENARIOS if name not in REFUSED and name not in DEVIATIONS]
# What the error must say where Hadoop fails, so that no job fails for another reason.
REASONS = {
    "a shipped file is missing": "nowhere",
    "a malformed spec": "-k1,1g",
    "an empty partition's reducer can fail": "exit status 1",
    "a missing input": "nowhere",
    "a glob without a match": "no*",
    "the output exists": "--overwrite",
    "a mapper fails": "exit status 3",
    "a combiner fails": "the combiner",
    "a reducer fails": "the reducer",
    "a mapper is killed": "signal 9",
    "grep without a match fails": "stream.non.zero.exit.is.failure=false",
    "a missing mapper": "no-such-program",
    "a missing reducer": "no-such-program",
    "a missing program is not tolerated": "no-such-program",
    "a mapper fails without reading": "exit status 1",
    "an unknown aggregate": "LongValueMean",
    "a key without an aggregate": "LongValueSum",
    "a fraction is no long": "1.0",
    "a long has no blanks": "1 ",
    "a word is no double": "inf",
}
SUCCEEDING = [name for name in EQUAL if name not in REASONS]
SAMPLE = SUCCEEDING[::4]


def test_each_scenario_is_recorded():
    assert list(ANSWERS) == list(SCENARIOS), "run `python -m tests.stages.hadoop.oracle`"
    assert [name for name in EQUAL if ANSWERS[name] == FAILED] == list(REASONS)


@pytest.mark.sampled(3)
@pytest.mark.parametrize("name", SAMPLE)
def test_the_answer_is_hadoops(in_process, name):
    assert in_process.answer(SCENARIOS[name]) == ANSWERS[name]


@pytest.mark.slow
def test_all_other_answers_are_hadoops(in_process):
    """One test, because CI runs only the first case of a slow one."""
    for name in SUCCEEDING:
        if name not in SAMPLE:
            assert in_process.answer(SCENARIOS[name]) == ANSWERS[name], name
            in_process.clear()


@pytest.mark.sampled(7)
@pytest.mark.parametrize("name", REASONS)
def test_a_job_fails_where_hadoop_fails(in_process, name):
    assert REASONS[name] in in_process.error(SCENARIOS[name], *ONE_ATTEMPT.split())


@pytest.mark.sampled(2)
@pytest.mark.parametrize("name", DEVIATIONS)
def test_a_deviation_is_as_documented(in_process, name):
    assert in_process.answer(SCENARIOS[name], *ONE_ATTEMPT.split()) == DEVIATIONS[name] != ANSWERS[name]


@pytest.mark.parametrize("name", REFUSED)
def test_features_that_only_hadoop_supports_are_refused_by_name(in_process, name):
    assert in_process.run(SCENARIOS[name]).failed(2, REFUSED[name])
