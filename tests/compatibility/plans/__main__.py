"""Compares seeded plans on an earlier release and on the mrcore of this interpreter.

Each plan that differs is printed as a program, which runs in the folder that --inputs writes. Without --python, the
earlier answers are the recorded ones: of each family, those of the first release that could run it. Exits with 1 if a
difference is not listed in deliberate.py.
"""

import argparse
import sys
import tempfile
from collections import Counter
from pathlib import Path

from packaging.version import Version

from tests.compatibility.archives import FIXTURES
from tests.compatibility.plans import comparison
from tests.compatibility.plans.generator import FAMILIES, FAMILIES_OF_RELEASES, plan_names, program_of
from tests.compatibility.plans.inputs import Draws, write_inputs


def parse_arguments():
    parser = argparse.ArgumentParser(prog="python -m tests.compatibility.plans", description=__doc__)
    add = parser.add_argument
    add("plans", nargs="*", metavar="PLAN", help=f"a plan such as rows-7, or a family: {', '.join(FAMILIES)}")
    add("--seeds", type=seed_range, metavar="FIRST:END", help="the seeds of each family, instead of the recorded ones")
    add("--sample", type=int, metavar="N", help="run only N of the plans, always the same")
    add("--matching", default="", metavar="TEXT", help="run only the plans whose program has this text")
    add("--python", help="the interpreter of the earlier release")
    add("--answers", type=Path, metavar="FILE", help="the earlier answers; --python adds those that are missing")
    add("--record", action="store_true", help="replace the recorded answers with those of --python; compare nothing")
    add("--work", action="store_true", help="also compare what shows the plan, such as the counters of stages")
    add("--show", action="store_true", help="print the programs, and run nothing")
    add("--inputs", type=Path, metavar="DIR", help="write the inputs to a new folder, and run nothing")
    options = parser.parse_args()
    for plan in options.plans:
        family, dash, seed = plan.partition("-")
        if family not in FAMILIES or (dash and not seed.isdigit()):
            parser.error(f"there is no plan or family {plan!r}")
    if options.record and (not options.python or options.plans or options.seeds or options.sample or options.matching):
        parser.error("--record needs --python, and takes all plans")
    return options


def seed_range(text):
    first, end = text.split(":")
    return range(int(first), int(end))


def default_families(options):
    """Returns the families that the earlier release can run; with --record, those that it was the first to run."""
    if not options.python:
        return list(FAMILIES)
    release = comparison.release_of(options.python)
    if options.record:
        if release not in FAMILIES_OF_RELEASES:
            sys.exit(f"No family is recorded from {release}. Use one of {', '.join(sorted(FAMILIES_OF_RELEASES))}.")
        return FAMILIES_OF_RELEASES[release]
    too_new = set()
    for first_release, families in FAMILIES_OF_RELEASES.items():
        if Version(first_release) > Version(release):
            too_new.update(families)
    return [family for family in FAMILIES if family not in too_new]


def chosen_programs(options):
    names = []
    for plan in options.plans or default_families(options):
        names += plan_names([plan], options.seeds) if plan in FAMILIES else [plan]
    names = [name for name in names if options.matching in program_of(name)]
    if options.sample:
        names = sorted(Draws("sample").several(names, options.sample, options.sample), key=names.index)
    return {name: program_of(name) for name in names}


def earlier_answers(runner, programs, options):
    """Returns the answers by the keys of their programs, and runs only the programs that have none yet."""
    path = options.answers
    if path:
        answers = comparison.load_answers(path) if path.exists() else {}
    else:
        answers = {} if options.python else comparison.recorded_answers()
    missing = [program for program in programs.values() if runner.key_of(program) not in answers]
    if missing and not options.python:
        sys.exit(f"{len(missing)} of these plans have no answer yet. Name the earlier release with --python.")
    if missing:
        answers |= zip(map(runner.key_of, missing), runner.answers(options.python, missing), strict=True)
        if path:
            comparison.save_answers(path, answers)
    return answers


def report(outcomes):
    """Prints the differences, and returns the exit status."""
    differing = [outcome for outcome in outcomes if outcome.unexplained]
    for outcome in differing:
        print(outcome.show())
    for reason, count in sorted(Counter(reason for outcome in outcomes for reason in outcome.reasons).items()):
        print(f"# deliberate, in {count} of the plans: {reason}")
    failing_count = sum(outcome.today["error"] is not None for outcome in outcomes)
    summary = f"# {len(outcomes)} plans, of which {failing_count} raise an error and {len(differing)} differ"
    print(summary, *(outcome.name for outcome in differing))
    return 1 if differing else 0


def main():
    options = parse_arguments()
    programs = chosen_programs(options)
    if not programs:
        sys.exit("No plan is chosen.")
    if options.inputs:
        (options.inputs / "out").mkdir(parents=True)
        write_inputs(options.inputs)
    if options.show:
        print(*(f"# ---- {name}\n{program}\n" for name, program in programs.items()), sep="\n")
    if options.inputs or options.show:
        return 0
    with tempfile.TemporaryDirectory() as folder:
        runner = comparison.Runner(Path(folder))
        earlier = earlier_answers(runner, programs, options)
        if options.record:
            keys = map(runner.key_of, programs.values())
            path = FIXTURES / comparison.release_of(options.python) / comparison.RECORDED_NAME
            comparison.save_answers(path, {key: earlier[key] for key in keys})
            return 0
        return report(runner.compare(sys.executable, programs, earlier, with_work=options.work))


if __name__ == "__main__":
    sys.exit(main())
