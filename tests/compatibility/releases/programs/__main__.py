"""Runs users' programs over published data files on two releases and on the mrcore of this interpreter.

DuckDB judges each answer. Exits with 1 if a program is wrong on this build although it is right on the last release, or
although it is right on the older release and known_differences.py does not list it. An entry there must cite
docs/reference/compatibility.md, and must still occur. Exits with 2 if it cannot compare.
"""

import argparse
import hashlib
import json
import pickle
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.compatibility.releases.__main__ import give_up, version_of
from tests.compatibility.releases.programs.data_files import fetch_files
from tests.compatibility.releases.programs.judging import fault_of
from tests.compatibility.releases.programs.known_differences import KNOWN_DIFFERENCES
from tests.compatibility.releases.programs.verdict import objections

CATALOG = Path(__file__).parent / "catalog"
PAGE = Path(__file__).parents[4] / "docs/reference/compatibility.md"
BUILD_TIMEOUT_S = 1800
FAULT_CHARACTERS_MAX = 250


def parse_arguments():
    parser = argparse.ArgumentParser(prog="python -m tests.compatibility.releases.programs", description=__doc__)
    add = parser.add_argument
    add("--older", required=True, type=Path, metavar="PYTHON", help="the interpreter of the release before the last")
    add("--last", required=True, type=Path, metavar="PYTHON", help="the interpreter of the last release")
    add("--cache", required=True, type=Path, metavar="DIR", help="keeps the files, and the answers of the releases")
    add("--matching", default="", metavar="TEXT", help="run only the programs whose name has this text")
    add("--verbose", action="store_true", help="also name the programs that are wrong on the releases")
    return parser.parse_args()


def answers_of(python, paths, matching):
    """Returns the answer of each program by its name. The catalog is not imported here, because it imports mrcore."""
    with tempfile.TemporaryDirectory() as folder:
        output = Path(folder, "answers.pickle")
        request = json.dumps({"paths": paths, "matching": matching, "output": output}, default=str)
        command = [python, CATALOG / "run.py", request]
        result = subprocess.run(command, capture_output=True, text=True, timeout=BUILD_TIMEOUT_S, check=False)
        if result.returncode:
            give_up(f"{python} ended with status {result.returncode}:\n{result.stderr[-2000:]}")
        return pickle.loads(output.read_bytes())


def answers_of_release(python, paths, options):
    sources = [path.read_bytes() for path in sorted(CATALOG.glob("*.py"))]
    inputs = sources, paths, options.matching, python, version_of(python)
    stored = options.cache / f"answers-{hashlib.sha256(repr(inputs).encode()).hexdigest()[:16]}.pickle"
    if not stored.exists():
        answers = answers_of(python, paths, options.matching)
        with tempfile.NamedTemporaryFile(dir=options.cache, delete=False) as staging:
            pickle.dump(answers, staging)
        Path(staging.name).replace(stored)
    return pickle.loads(stored.read_bytes())


def judge(build, answers, expected, shows_faults):
    """Prints how a build did, and returns the names of the programs that are right on it."""
    faults = {name: fault for name, answer in answers.items() if (fault := fault_of(answer, expected[name]))}
    print(f"# {build}: {len(answers) - len(faults)} of {len(answers)} programs are right")
    if shows_faults:
        for name, fault in faults.items():
            print(f"    {name}: {' '.join(fault.split())[:FAULT_CHARACTERS_MAX]}")
    return answers.keys() - faults.keys()


def known_differences_among(matching):
    return [
        difference._replace(programs=names)
        for difference in KNOWN_DIFFERENCES
        if (names := tuple(name for name in difference.programs if matching in name))
    ]


def main():
    options = parse_arguments()
    options.cache = options.cache.absolute()
    from tests.compatibility.releases.programs.expected import expected_rows  # without DuckDB, the status is 2

    paths, missing_packages = fetch_files(options.cache)
    if missing_packages:
        give_up(f"could not fetch {', '.join(missing_packages)}. Check that pip can download.")
    answers = answers_of(sys.executable, paths, options.matching)
    if not answers:
        give_up(f"no program has {options.matching!r} in its name")
    expected = expected_rows({name: answer["sql"] for name, answer in answers.items()}, paths)
    right_on_older, right_on_last = [
        judge(version_of(python), answers_of_release(python, paths, options), expected, options.verbose)
        for python in (options.older.absolute(), options.last.absolute())  # a resolved link would leave its environment
    ]
    right_on_this = judge("this build", answers, expected, shows_faults=True)
    known_differences = known_differences_among(options.matching)
    reasons = list(objections(right_on_older, right_on_last, right_on_this, known_differences, PAGE.read_text()))
    for reason in reasons:
        print("FAILED:", reason)
    return 1 if reasons else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (ImportError, OSError, ValueError, subprocess.SubprocessError) as error:
        give_up(error)
