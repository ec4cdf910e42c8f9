"""Writes the list of the extended tier from the times of one run of both tiers::

    pytest -q -n auto --extended --junitxml=build/times.xml
    python -m tests.tidy.choose_extended build/times.xml

The quickest tests stay in the README's command, until they have ``QUICK_SHARE`` of all time. So do the tests that kill
the mutants, and one whole job of each kind. Only the order of the times matters, so any machine can measure them.
"""

from __future__ import annotations

import re
import sys
from collections import Counter
from pathlib import Path
from xml.etree import ElementTree

from tests.mutants.mutants import mutants
from tests.tidy.extended_tier import LIST, listed_name

TESTS = Path(__file__).parents[1]
QUICK_SHARE = 0.12  # collecting the tests takes about as long again
CASE_OVERHEAD_S = 0.003  # pytest's and pytest-xdist's work for each case, which its reported time lacks
HEAD = "# The extended tier, which choose_extended.py chose among {} tests. Correct or delete lines as needed.\n"

WHOLE_JOBS = {
    "text": "test_wordcount.py::test_wordcount_prints_sorted_lines",
    "aggregate": "test_aggregate.py::test_aggregate_output_is_identical_in_every_execution_mode",
    "operators": "test_python_functions.py::test_the_command_gives_the_same_bytes_as_a_program",
    "analytic": "test_window_jobs.py::test_all_phases_and_scans_give_the_same_parts",
    "keyed": "test_batch_jobs.py::test_several_partitions_give_the_rows_of_the_reference",
    "corpus": "test_chains.py::test_later_steps_get_the_kept_rows_with_their_partition_columns",
    "hadoop": "test_recorded_answers.py::test_the_answer_is_hadoops",
    "index": "test_verbs.py::test_index_matches_the_reference",
    "line sort": "test_sort.py::test_a_large_compressed_file_is_cut_only_between_records",
    "grep": "test_grep.py::test_options_are_spelled_as_for_gnu_grep",
    "join": "test_joins.py::test_each_join_type_matches_the_reference",
    "Parquet": "test_parquet.py::test_rows_are_written_with_their_types",
    "killed worker": "test_faults.py::test_a_process_that_dies_costs_one_attempt",
    "resumed job": "test_resume.py::test_nothing_of_a_resumed_job_depends_on_how_it_is_run",
    "stream": "test_stream.py::test_the_same_command_resumes_after_a_signal",
    "view": "test_same_answers.py::test_batch_stream_and_combined_views_give_the_same_answers",
    "cluster": "test_cluster_jobs.py::test_words_are_counted",
    "service": "test_jobs.py::test_a_verb_writes_what_the_command_writes_and_both_list_it",
}
"""For each folder of ``mrcore/stages/`` and each other kind of job, a test that runs one from input to result."""


def kept_tests() -> set[str]:
    """Returns the tests that stay in the README's command, however slow they are."""
    return {*WHOLE_JOBS.values(), *(listed_name(mutant.test) for mutant in mutants())}


def defined_tests() -> set[str]:
    """Returns the functions and classes at the top of all test files, without importing these."""
    return {
        f"{path.name}::{name}"
        for path in TESTS.rglob("test_*.py")
        for name in re.findall(r"^(?:def|async def|class) ([Tt]est\w+)", path.read_text(), re.MULTILINE)
    }


def read_seconds(report: Path) -> Counter[str]:
    """Returns the time of each test in a JUnit file, with all its cases."""
    seconds: Counter[str] = Counter()
    for case in ElementTree.parse(report).iter("testcase"):
        if place := re.search(r"(?:^|\.)(test_\w+)((?:\.Test\w+)*)$", case.attrib["classname"]):  # else a skipped file
            name = f"{place[1]}.py{place[2].replace('.', '::')}::{case.attrib['name']}"
            seconds[listed_name(name)] += float(case.attrib["time"]) + CASE_OVERHEAD_S
    return seconds


def choose(seconds: Counter[str], kept: set[str]) -> set[str]:
    """Returns the slowest tests, so many that the others have at most ``QUICK_SHARE`` of the time."""
    excess_s = (1 - QUICK_SHARE) * seconds.total()
    extended = set()
    for name, test_s in seconds.most_common():
        if excess_s > 0 and name not in kept:
            extended.add(name)
            excess_s -= test_s
    return extended


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    seconds = read_seconds(Path(sys.argv[1]))
    extended = choose(seconds, kept_tests())
    LIST.write_text(HEAD.format(len(defined_tests())) + "".join(f"{name}\n" for name in sorted(extended)))
    quick_s = sum(seconds[name] for name in seconds.keys() - extended)
    print(f"{len(extended)} of {len(seconds)} tests are extended. The others took {quick_s:.0f} s.")


if __name__ == "__main__":
    main()
