"""Gets the answers of an interpreter to plans, keeps them in files, and finds the differences between two."""

import hashlib
import json
import lzma
import os
import re
import subprocess
import tempfile
from pathlib import Path
from typing import Any, NamedTuple

from tests.compatibility.archives import FIXTURES
from tests.compatibility.plans.deliberate import DELIBERATE
from tests.compatibility.plans.inputs import write_inputs

RECORDED_NAME = "plans.json.xz"  # in the fixtures of a release
ABSENT = "(absent)"
SHOWN_MAX = 8
WORK = re.compile(
    r"counter (map_tasks|reduce_tasks|map_pairs|map_records|map_bytes|combined_records|spills|fetched_bytes"
    r"|merged_bytes|merge_passes|adaptive_broadcasts)$|_manifest.json \.job\.stages$"
)
"""Aspects that tell how a job ran, and not what it gave. They must still be there, with any value."""
MAY_BE_ADDED = re.compile(r"(sink \d+ )?(counter|key) ")


class Difference(NamedTuple):
    aspect: str
    earlier: Any
    today: Any


class Outcome(NamedTuple):
    """How today's answer to a plan compares with the earlier one."""

    name: str
    program: str
    today: dict[str, Any]
    unexplained: list[Difference]
    reasons: set[str]  # of the deliberate changes that explain the other differences

    def show(self):
        """Returns the program, with its first unexplained differences as comments."""
        lines = [f"# ---- {self.name}", self.program]
        for aspect, earlier, today in self.unexplained[:SHOWN_MAX]:
            lines += [f"# {aspect}", f"#     earlier: {earlier}", f"#     today:   {today}"]
        if len(self.unexplained) > SHOWN_MAX:
            lines.append(f"# and {len(self.unexplained) - SHOWN_MAX} more differences")
        lines += [f"# {line}" for line in self.today.get("message", "").splitlines()]
        return "\n".join(lines) + "\n"


class Runner:
    """Runs programs on a copy of the inputs in a folder of its own."""

    def __init__(self, folder):
        self.folder = folder
        self.inputs_digest = write_inputs(folder / "inputs")

    def key_of(self, program):
        """An answer holds as long as the program and the inputs are the same."""
        return hashlib.sha256((self.inputs_digest + program).encode()).hexdigest()[:16]

    def compare(self, python, programs, earlier_answers, *, with_work=False):
        """Runs programs, given by their names, and returns an outcome for each."""
        outcomes = []
        for (name, program), today in zip(programs.items(), self.answers(python, [*programs.values()]), strict=True):
            outcome = Outcome(name, program, today, [], set())
            for difference in differences(earlier_answers[self.key_of(program)], today, with_work=with_work):
                reasons = {change.reason for change in DELIBERATE if change.explains(program, difference)}
                outcome.reasons.update(reasons)
                if not reasons:
                    outcome.unexplained.append(difference)
            outcomes.append(outcome)
        return outcomes

    def answers(self, python, programs):
        """Returns the answer to each program. One that ends the interpreter has the error ``crash``."""
        answers = []
        while len(answers) < len(programs):
            process = self._run(python, programs[len(answers) :])
            answers += map(json.loads, process.stdout.splitlines())
            if len(answers) < len(programs):
                if not (self.folder / "inputs/out").exists():
                    raise RuntimeError(f"{python} cannot run plans:\n{process.stderr}")
                answers.append({"error": "crash", "message": f"status {process.returncode}: {process.stderr[-3000:]}"})
                os.rename(self.folder / "inputs/out", tempfile.mkdtemp(dir=self.folder))
        return answers

    def _run(self, python, programs):
        listing = self.folder / "programs.json"
        listing.write_text(json.dumps(programs))
        return subprocess.run(
            [python, "-P", Path(__file__).with_name("answer.py"), listing],
            cwd=self.folder / "inputs",
            env=os.environ | {"XDG_STATE_HOME": str(self.folder / "state")},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )


def recorded_answers():
    """Returns the answers of all releases, each to the plans that it was the first to run."""
    answers = {}
    for path in sorted(FIXTURES.glob(f"*/{RECORDED_NAME}")):
        answers |= load_answers(path)
    return answers


def release_of(python):
    """Returns the version of an interpreter's mrcore."""
    words = [python, "-P", "-c", "import mrcore; print(mrcore.__version__)"]
    return subprocess.run(words, capture_output=True, text=True, check=True).stdout.strip()


def load_answers(path):
    return json.loads(lzma.decompress(path.read_bytes()))


def save_answers(path, answers):
    path.write_bytes(lzma.compress(json.dumps(answers).encode()))


def differences(earlier, today, *, with_work=False):
    """Returns the aspects in which today's answer breaks a promise of the earlier one."""
    if earlier["error"] != today["error"]:
        return [Difference("error", earlier["error"], today["error"])]
    broken = []
    for aspect in earlier | today:
        difference = Difference(aspect, earlier.get(aspect, ABSENT), today.get(aspect, ABSENT))
        if difference.earlier == difference.today or aspect == "message":
            continue
        if aspect not in earlier and MAY_BE_ADDED.match(aspect):
            continue
        if aspect in earlier and aspect in today:
            if WORK.search(aspect) and not with_work:
                continue
            if is_better_pushdown(difference, earlier, today):
                continue
        elif aspect.endswith("]"):  # another version of the library wrote the file; its content is compared too
            continue
        broken.append(difference)
    return broken


def is_better_pushdown(difference, earlier, today):
    """Tells whether a counter differs because more row groups, folders or columns are skipped."""
    sink, _, counter = difference.aspect.rpartition("counter ")
    skipped = f"{sink}counter row_groups_skipped"
    read = f"{sink}counter bytes_in"
    if today.get(skipped, 0) <= earlier.get(skipped, 0) and today.get(read, 0) >= earlier.get(read, 0):
        return False
    if counter == "row_groups_skipped":
        return difference.today > difference.earlier
    return counter in ("records_in", "bytes_in") and difference.today < difference.earlier
