"""Compares an earlier release with the mrcore of this interpreter, on published CSV files and on released manuals.

For each CSV or TSV file in a fixed list of Debian and PyPI packages, it compares the dialect, the header, the types,
the number of rows and the values. For each example in the manuals that the earlier release can run, it compares what
the example prints. Exits with 1 if anything differs, and with 2 if it cannot compare. Each difference must be a
correction that docs/reference/compatibility.md lists.
"""

import argparse
import difflib
import hashlib
import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.compatibility.releases.packages import fetch_tables

HERE = Path(__file__).parent
# The commit of each release.
MANUALS = {"0.10.0": "6ca94d2b", "0.11.0": "e92018b2", "0.12.0": "cd61f336", "0.13.0": "bd2915fc"}
# These pages print times and sizes of memory, so only their failures are compared.
MEASURING_PAGES = {"docs/guides/bench.md", "docs/operations/observability.md", "docs/operations/tuning.md"}
VARYING_TEXT = re.compile(r'"stream":"\w+"|mrcore-\d+-[0-9a-f]+\S*| \(\d:\d\d:\d\d\)')  # IDs, folders and durations
LINES_SHOWN = 8  # of the differences in one part of an answer
TABLES_MIN = 500  # with fewer, the downloads have failed and the comparison proves little


def parse_arguments():
    parser = argparse.ArgumentParser(prog="python -m tests.compatibility.releases", description=__doc__)
    add = parser.add_argument
    add("--python", required=True, help="the interpreter of the earlier release")
    add("--cache", required=True, type=Path, metavar="DIR", help="keeps the files, and the earlier release's answers")
    add("--only", choices=["tables", "manuals"], help="compare only these")
    add("--matching", default="", metavar="TEXT", help="compare only the files and pages whose path has this text")
    add("--exit-zero", action="store_true", help="exit with 0 if the comparison completes, even with differences")
    return parser.parse_args()


def give_up(reason):
    print(reason, file=sys.stderr)
    sys.exit(2)


def run_program(command, names, folder):
    """Returns the answers of a program that reads names, and writes one line of JSON for each."""
    result = subprocess.run(command, input="\n".join(names), cwd=folder, capture_output=True, text=True, check=False)
    answers = [json.loads(line) for line in result.stdout.splitlines()]
    if result.returncode:
        give_up(f"{command[2]} failed at {names[len(answers) : len(answers) + 1]}:\n{result.stderr[-2000:]}")
    return answers


def compare(command_for, names, folder, options):
    """Prints how the answers of both sides differ, and returns the number of names for which they do.

    Args:
        command_for: gives the command that answers on an interpreter.
    """
    names = [name for name in names if options.matching in f"{folder.name}/{name}"]
    if not names:
        return 0
    command = command_for(options.python)
    program_digest = hashlib.sha256(Path(command[2]).read_bytes()).hexdigest()[:8]
    stored = options.cache / f"{folder.name}-on-{version_of(options.python)}-{program_digest}.json"
    earlier = json.loads(stored.read_text()) if stored.exists() else {}
    if missing := [name for name in names if name not in earlier]:
        earlier |= zip(missing, run_program(command, missing, folder), strict=True)
        with tempfile.NamedTemporaryFile("w", dir=options.cache, delete=False) as staging:
            json.dump(earlier, staging)
        Path(staging.name).replace(stored)
    differing_count = 0
    for name, answer in zip(names, run_program(command_for(sys.executable), names, folder), strict=True):
        if lines := list(differences(stable_part(name, earlier[name]), stable_part(name, answer))):
            differing_count += 1
            print(folder / name, *lines, sep="\n    ")
    print(f"# {folder.name}: {differing_count} of {len(names)} differ", flush=True)
    return differing_count


def stable_part(name, answer):
    """Returns an answer without what differs from run to run."""
    if not name.endswith(".md"):
        return answer
    if name in MEASURING_PAGES:
        return {block: printed for block, printed in answer.items() if "FAILED" in printed}
    return {block: VARYING_TEXT.sub("", printed) for block, printed in answer.items()}


def differences(before, after):
    """Yields short lines on the parts in which two answers differ."""
    for part in before | after:
        old = before.get(part)
        new = after.get(part)
        is_implied = part in ("types", "values") and before.get("header") != after.get("header")
        if old == new or is_implied:
            continue
        if isinstance(old, dict) and isinstance(new, dict):
            lines = [f"{key}: {old.get(key)} -> {new.get(key)}" for key in old | new if old.get(key) != new.get(key)]
        elif isinstance(old, str) and isinstance(new, str):
            lines = [line for line in difflib.ndiff(old.split("\n"), new.split("\n")) if line[0] in "+-"]
        else:
            lines = [f"{str(old)[:100]} -> {str(new)[:100]}"]
        yield from [f"{part}: {line[:400]}" for line in lines[:LINES_SHOWN]]
        if len(lines) > LINES_SHOWN:
            yield f"{part}: and {len(lines) - LINES_SHOWN} more"


def version_of(python):
    program = "import mrcore; print(mrcore.__version__)"
    return subprocess.check_output([python, "-P", "-c", program], text=True).strip()


def compare_tables(options):
    folder, missing_packages = fetch_tables(options.cache)
    if missing_packages:
        print("# left out, because they could not be fetched:", *missing_packages)
    names = sorted(str(path.relative_to(folder)) for path in folder.glob("*/*"))
    if len(names) < TABLES_MIN:
        give_up(f"{folder} has only {len(names)} files. Run apt-get update, and check that pip can download.")
    return compare(lambda python: [python, "-P", HERE / "read_tables.py"], names, folder, options)


def compare_manual(version, options):
    tree = options.cache / f"manual-{version}"
    if not tree.exists():
        paths = ["docs", "tests", "README.md", "CONTRIBUTING.md"]
        archive = subprocess.check_output(["git", "archive", MANUALS[version], *paths], cwd=HERE.parents[2])
        staging = tempfile.mkdtemp(dir=options.cache)
        subprocess.run(["tar", "--extract", "--directory", staging], input=archive, check=True)
        Path(staging).rename(tree)

    def command_for(python):
        return [sys.executable, "-P", HERE / "run_manual.py", python, tree]

    [pages] = run_program(command_for(sys.executable), [], tree)
    return compare(command_for, pages, tree, options)


def main():
    options = parse_arguments()
    options.cache = options.cache.absolute()
    options.python = str(Path(options.python).absolute())  # a link is not resolved, or it would leave its environment
    options.cache.mkdir(parents=True, exist_ok=True)
    differing_count = 0
    if options.only != "manuals":
        differing_count += compare_tables(options)
    if options.only != "tables":
        versions = list(MANUALS)
        earlier_version = version_of(options.python)
        if earlier_version in versions:  # later manuals show what it cannot do
            versions = versions[: versions.index(earlier_version) + 1]
        differing_count += sum(compare_manual(version, options) for version in versions)
    return 1 if differing_count and not options.exit_zero else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (OSError, subprocess.CalledProcessError) as error:
        give_up(error)
