"""Tasks that run in folders of their own, with nothing but what their specs name, write the bytes that others write."""

import random

import apart
import pytest

import mrcore as mr
from mrcore.engine.spec import WHOLE
from mrcore.runtime.job_scope import JobScope

HOW = {"split": "file", "reducers": 3}
FILES = 5


@pytest.fixture
def inputs(tmp_path):
    """Files of words; of rows with a user, a time and an amount, in two formats; and some rows about users."""
    rng = random.Random(7)
    for number in range(FILES):
        words = [f"{rng.randrange(900):x}" for _ in range(3000)]
        lines = [" ".join(words[at : at + 9]) for at in range(0, len(words), 9)]
        rows = [(f"u{rng.randrange(40)}", 60 * number + at, rng.randrange(100)) for at in range(300)]
        (tmp_path / f"{number}.txt").write_text("\n".join(lines))
        (tmp_path / f"{number}.csv").write_text("\n".join(["user,ts,amount", *(f"{a},{b},{c}" for a, b, c in rows)]))
        (tmp_path / f"{number}.jsonl").write_text(
            "\n".join(f'{{"user": "{a}", "at": {{"ts": {b}}}}}' for a, b, _ in rows)
        )
    users = [f"u{number},{'DE' if number % 3 else 'FR'}" for number in range(30)]
    (tmp_path / "users.csv").write_text("\n".join(["user,country", *users]))
    return tmp_path


def text(folder):
    return mr.read_text(folder / "*.txt")


def sales(folder):
    return mr.read_csv(folder / "[0-9].csv")


def users(folder):
    return mr.read_csv(folder / "users.csv")


PAIRS = {
    "words": lambda folder: text(folder).words().count(),
    "an index": lambda folder: text(folder).words().index(counts=True),
    "the best words, then functions": lambda folder: text(folder).words().top(50).map(lambda pair: (pair[1], pair[0])),
    "two shuffles": lambda folder: (
        text(folder)
        .flat_map(bytes.split)
        .map(lambda word: (len(word), word))
        .reduce_by_key(max)
        .map(lambda pair: (pair[1][:1], 1))
        .reduce_by_key(lambda one, other: one + other)
    ),
    "functions on rows": lambda folder: (
        mr.read_jsonl(folder / "*.jsonl").map(lambda row: (row["user"], row["at"]["ts"])).reduce_by_key(min)
    ),
    "items": lambda folder: (
        mr.from_items(range(500)).map(lambda item: (item % 7, item)).group_by_key().map(lambda pair: (pair[0], 1))
    ),
}
ROWS = {
    "groups": lambda folder: sales(folder).group_by("user").agg(n=mr.count(), total=mr.sum("amount")),
    "sessions": lambda folder: (
        sales(folder).with_time("ts", unit="s").window(mr.Sessions(gap="3s")).group_by("user").agg(n=mr.count())
    ),
    "a join": lambda folder: sales(folder).join(users(folder), on="user"),
    "groups of joined rows": lambda folder: (
        sales(folder).join(users(folder), on="user").group_by("country").agg(total=mr.sum("amount"))
    ),
    "a join of groups": lambda folder: (
        sales(folder).group_by("user").agg(n=mr.count()).join(users(folder).where(mr.col("country") == "DE"), on="user")
    ),
    "the first rows in an order": lambda folder: sales(folder).sort_by("amount", "ts", "user").limit(100),
}


def digests(folder):
    return {path.name: path.read_bytes() for path in sorted(folder.iterdir()) if path.name != "_identity"}


@pytest.mark.sampled(4)
@pytest.mark.parametrize("name", [*PAIRS, *ROWS])
def test_a_task_needs_only_what_its_spec_names(inputs, name, monkeypatch):
    def write(target):
        made = (PAIRS | ROWS)[name](inputs)
        (made.write_tsv if name in PAIRS else made.write_csv)(target, **HOW, executor=mr.Inline())
        return digests(target)

    used = []

    def executor(self, *args, **how):
        used.append(apart.Apart(self.work.path, self.disk))
        return self._stack.enter_context(used[-1])

    wanted = write(inputs / "here")
    monkeypatch.setattr(JobScope, "executor", executor)
    assert write(inputs / "apart") == wanted and len(wanted) > 2
    assert used[0].carried, "nothing went from one machine to another"


def test_only_a_partition_of_a_run_file_travels(inputs, monkeypatch):
    """Each of the reduce tasks gets its own slice of what the map tasks on other machines wrote."""
    used = []
    monkeypatch.setattr(
        JobScope,
        "executor",
        lambda self, *args, **how: (
            used.append(apart.Apart(self.work.path, self.disk)) or self._stack.enter_context(used[0])
        ),
    )
    text(inputs).words().count().write_tsv(inputs / "out", **HOW)
    assert WHOLE not in {partition for _, partition in used[0].carried}
    assert (
        len(used[0].carried)
        == len(set(used[0].carried))
        == FILES * HOW["reducers"]
        - sum(
            (task % apart.MACHINES) == ((FILES + part) % apart.MACHINES) for task in range(FILES) for part in range(3)
        )
    )
