"""Gets the answers of an interpreter to plans, keeps them in files, and finds the differences between two.

Two answers are compared by what ``docs/reference/compatibility.md`` promises of a query: its rows, their types, and the
documented order and partitioning. The plan is not promised, and the patterns below name the aspects that show it.
"""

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
from tests.compatibility.plans.deliberate import DELIBERATE, WINDOWS
from tests.compatibility.plans.inputs import write_inputs

RECORDED_NAME = "plans.json.xz"  # in the fixtures of a release
ABSENT = "(absent)"
SHOWN_MAX = 8
STAGES = re.compile(
    r"counter (map_tasks|reduce_tasks|map_pairs|map_records|map_bytes|combined_records|spills|fetched_bytes|tokens"
    r"|merged_bytes|merge_passes|adaptive_broadcasts|records_in|bytes_in|row_groups_skipped|values_not_converted)$"
    r"|_manifest.json \.job\.stages$"
)
"""Aspects that tell which stages ran, and on how much data."""
DESCRIPTION = re.compile(r"(.*_manifest.json \.job\.)(name|verb|by|agg)\b")
"""A manifest describes a query as ``run`` or, if its plan is one aggregation, as ``aggregate``."""
LAYOUT = re.compile(r"^(?!\w+ of ).*/part-\d+|_manifest.json \.parts\b|counter bytes_out")
PART_COUNT = re.compile(r"^(sink \d+ )?(files|outputs)$|_manifest.json \.job\.reducers$")
"""These two tell how the rows are divided among part files. The aspect ``rows of FOLDER`` does not."""
FREE_STEPS = re.compile(rf"{WINDOWS}|\.(join|join_asof|unique|with_row_index|tail|slice|reverse)\(|head\(-")
"""Steps of which the manual does not say whether they shuffle, and so which part files follow them."""
HASHING_STEPS = re.compile(r"\.(join|unique|distinct|group_by|sort|sort_by)\(")
DATA_ERRORS = ("BadRecordError", "UserCodeError", "MrcoreError")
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
            for difference in differences(program, earlier_answers[self.key_of(program)], today, with_work=with_work):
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


def differences(program, earlier, today, *, with_work=False):
    """Returns the aspects in which today's answer breaks a promise of the earlier one; with_work: also its plan."""
    if earlier["error"] != today["error"]:
        is_free = not with_work and is_error_of_plan(program, earlier, today)
        return [] if is_free else [Difference("error", earlier["error"], today["error"])]
    broken = []
    for aspect in earlier | today:
        difference = Difference(aspect, earlier.get(aspect, ABSENT), today.get(aspect, ABSENT))
        if difference.earlier == difference.today or aspect == "message":
            continue
        if aspect not in earlier and MAY_BE_ADDED.match(aspect):
            continue
        if aspect.endswith("]") and ABSENT in (difference.earlier, difference.today):
            continue  # another version of the library wrote the file; its content is compared too
        if with_work or not shows_plan(program, difference, earlier, today):
            broken.append(difference)
    return broken


def shows_plan(program, difference, earlier, today):
    """Tells whether a difference may follow from another plan for the same query."""
    aspect = difference.aspect
    if STAGES.search(aspect):
        return True
    if description := DESCRIPTION.match(aspect):
        verbs = {answer.get(f"{description[1]}verb") for answer in (earlier, today)}
        return verbs <= {"run", "aggregate"}
    if not FREE_STEPS.search(program) or not any(name.startswith("rows of ") for name in earlier):
        return False
    if PART_COUNT.search(aspect):
        return "reducers=" not in program and without_parts(difference.earlier) == without_parts(difference.today)
    return bool(HASHING_STEPS.search(program) if aspect.startswith("order of ") else LAYOUT.search(aspect))


def without_parts(value):
    return [name for name in value if "/part-" not in name] if isinstance(value, list) else []


def is_error_of_plan(program, earlier, today):
    """Tells whether the earlier error was one in data that the query may not need, or had the class of its stage."""
    if earlier["error"] not in DATA_ERRORS:
        return False
    if today["error"] is not None:
        return today["error"] in DATA_ERRORS and all("overflowed" in answer["message"] for answer in (earlier, today))
    # The message names a column, or an expression. If the result has it and no filter drops rows, it is needed.
    named = re.search(r"column (\w+)|\((\w+)[ ),]", earlier["message"])
    columns = re.findall(r"(?:^|, )(\S+) ", today["schema"] or "")
    return named is not None and ((named[1] or named[2]) not in columns or ".filter(" in program)
