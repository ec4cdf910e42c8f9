"""Keys with None, bool, dates and Decimals group and sort as in plain Python, however tasks divide them."""

import json
import random
import signal
import threading
import time
from collections import Counter
from datetime import date, datetime, timedelta
from decimal import Decimal

import pytest

import mrcore as mr
from mrcore.views.keys import PairKeys
from tests.support.committed_tasks import committed_tasks
from tests.support.log_source import wait_for
from tests.support.random_keys import NOON, VALUES, ZONES, none_last, random_key, random_type

INLINE = mr.Inline()
BY_FILE = {"split": "file", "executor": INLINE}


def files_of(folder, keys_of_tasks):
    """Writes a file for each task, of the numbers of its keys. Returns all keys."""
    folder.mkdir(exist_ok=True)
    keys = []
    for task, own in enumerate(keys_of_tasks):
        (folder / f"{task}.txt").write_text("".join(f"{len(keys) + at}\n" for at in range(len(own))))
        keys += own
    return keys


def numbered(folder, keys, **how):
    return mr.read_text(folder, **how).map(lambda line: (keys[int(line)], int(line)))


def groups_of(keys):
    groups = {}
    for number, key in enumerate(keys):
        groups.setdefault(key, []).append(number)
    return sorted(groups.items(), key=lambda group: none_last(group[0]))


def check_shuffles(folder, kind, draw):
    some = [random_key(draw, kind, may_be_shorter=True) for _ in range(40)]
    keys = files_of(folder / "in", [[None] * 3, some[:2], [key for key in some if key is not None], some[2:]])
    groups = groups_of(keys)
    pairs = numbered(folder / "in", keys)
    counts = [(key, len(numbers)) for key, numbers in groups]
    expected = [
        (pairs.group_by_key().map(lambda group: (group[0], list(group[1]))), groups),
        (pairs.reduce_by_key(mr.Sum()), [(key, sum(numbers)) for key, numbers in groups]),
        (pairs.map(lambda pair: (pair[0], 0.5)).reduce_by_key(mr.Sum()), [(key, count / 2) for key, count in counts]),
        (pairs.reduce_by_key(max), [(key, numbers[-1]) for key, numbers in groups]),
        (pairs.map(lambda pair: pair[0]).count(), counts),
        (pairs.map(lambda pair: pair[0]).distinct().map(lambda key: (key, 0)), [(key, 0) for key, _ in groups]),
        (pairs.map(lambda pair: pair[0]).count().top(5), sorted(counts, key=lambda pair: -pair[1])[:5]),
        (pairs.partition_by(1), [(key, number) for key, numbers in groups for number in numbers]),
    ]
    for number, (dataset, elements) in enumerate(expected):
        assert list(dataset.write_tsv(folder / f"{number}.tsv", single=True, **BY_FILE).read()) == elements, number
    parts = expected[0][0].write_tsv(folder / "parts", reducers=3, **BY_FILE)
    assert sorted(parts.read(), key=lambda group: none_last(group[0])) == groups
    assert expected[1][0].collect(INLINE) == expected[1][1]


@pytest.mark.sampled(3)
@pytest.mark.parametrize("kind", [*VALUES, ("s", "d", "i"), (("z", "?"), "m")], ids=str)
def test_all_shuffles_agree_with_python(tmp_path, kind):
    check_shuffles(tmp_path, kind, random.Random(0))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(40))
def test_all_shuffles_agree_with_python_on_random_types(tmp_path, seed):
    draw = random.Random(seed)
    check_shuffles(tmp_path, random_type(draw), draw)


@pytest.mark.slow
def test_many_keys_of_several_workers_are_merged_in_order(tmp_path):
    def keys_of(line):
        number = int(line)
        user = None if number < 100_000 or number % 7 == 0 else f"user {number % 503}"
        return user, None if number % 11 == 0 else date(2026, 1, 1) + timedelta(number % 97)

    (tmp_path / "in.txt").write_text("".join(f"{number}\n" for number in range(400_000)))
    counts = sorted(Counter(map(keys_of, range(400_000))).items(), key=lambda pair: none_last(pair[0]))
    texts = set()
    for executor in mr.Local(workers=2, memory="128MiB"), INLINE:
        result = (
            mr.read_text(tmp_path / "in.txt")
            .map(keys_of)
            .count()
            .write_tsv(tmp_path / "out.tsv", single=True, overwrite=True, split="300KiB", executor=executor)
        )
        texts.add((tmp_path / "out.tsv").read_bytes())
    assert len(texts) == 1 and list(result.read()) == counts


def test_a_class_with_a_combiner_and_a_partitioner_sees_one_form_of_equal_keys(tmp_path):
    keys = files_of(
        tmp_path / "in",
        [[(NOON.astimezone(zone), Decimal(10**at) / 10**at + Decimal(0).scaleb(-at))] for at, zone in enumerate(ZONES)]
        + [[(None, None)]],
    )

    class Counting(mr.MapReduce):
        def map(self, record, ctx):
            yield keys[int(record)], 1

        def partition(self, key, partitions):
            return len(str(key))

        def reduce(self, key, values, ctx):
            yield key, sum(values)

        combine = reduce

    result = mr.run(Counting, tmp_path / "in", tmp_path / "out", reducers=16, **BY_FILE)
    assert dict(result.read()) == {(NOON, 1): len(ZONES), (None, None): 1}


@pytest.mark.parametrize(
    ("keys", "said"),
    [
        ([1, True], r"int in map task 1, bool in map task 2: write int\(x\)"),
        ([date.min, datetime.min], r"date in map task 1, datetime in map task 2: write x.date\(\)"),
        ([(None, NOON), ("a", datetime.min)], r"tuple\[None, datetime with a zone\] in map task 1, .* a zone"),
    ],
)
def test_types_that_do_not_mix_fail_also_if_no_task_sees_both(tmp_path, keys, said):
    keys = files_of(tmp_path / "in", [[None], *[[key] for key in keys]])
    with pytest.raises(mr.UserCodeError, match=f"keys of two types: {said}"):
        numbered(tmp_path / "in", keys).reduce_by_key(mr.Sum()).write_tsv(tmp_path / "out", **BY_FILE)


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("keys", "column", "lines"),
    [
        (["a"], "str", ["a", r"\:None"]),
        ([True], "literal", ["True", "None"]),
        ([date(2026, 1, 31)], "date", ["2026-01-31", r"\:None"]),
        ([Decimal("2.50")], "decimal", ["2.5", r"\:None"]),
        ([NOON.astimezone(ZONES[1])], "datetime", ["2026-03-01T12:00:00+00:00", r"\:None"]),
        ([("a", None), ("b", date.min)], "repr", ["('a', None)", "('b', datetime.date(1, 1, 1))", "None"]),
        ([], "literal", ["None"]),
    ],
)
def test_files_show_keys_as_text_whichever_partition_has_none(tmp_path, keys, column, lines):
    counts = mr.from_items([None, *keys]).count()
    for partitions in range(1, 6):
        pairs = mr.from_items([(key, 1) for key in (None, *keys)]).partition_by(partitions)
        result = pairs.write_tsv(tmp_path / "one.tsv", single=True, overwrite=True, executor=INLINE)
        assert (tmp_path / "one.tsv").read_text() == "".join(f"{line}\t1\n" for line in lines)
        assert result.types == ((column, "int"),)
    assert counts.write_tsv(tmp_path / "parts", executor=INLINE).types == ((column, "int"),)
    manifest = json.loads((tmp_path / "parts/_manifest.json").read_text())
    assert manifest["version"] == (4 if column in ("str", "literal") else 7)


@pytest.mark.slow
def test_a_resumed_job_joins_the_types_of_old_and_new_tasks(tmp_path):
    keys = files_of(tmp_path / "in", [[None], [(None, True)], [("a", None)], [("b", False, date.min)]])
    stops = tmp_path / "stops"
    calls = tmp_path / "calls"

    def interrupt_behind_two_tasks():
        deadline = time.monotonic() + 60
        while len(committed_tasks(tmp_path / "out")) < 2 and time.monotonic() < deadline:
            time.sleep(0.01)
        signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)

    def pair_of(line):
        if int(line) == 2 and stops.exists():
            time.sleep(120)  # until this process is killed
        with calls.open("ab") as file:
            file.write(line)
        return keys[int(line)], [int(line)]

    def write():
        firsts = mr.read_text(tmp_path / "in").map(pair_of).reduce_by_key(mr.First())
        return firsts.write_tsv(tmp_path / "out", resume=True, split="file", executor=mr.Local(workers=1))

    stops.touch()
    interrupter = threading.Thread(target=interrupt_behind_two_tasks)
    interrupter.start()
    with pytest.raises(KeyboardInterrupt):
        write()
    interrupter.join()
    stops.unlink()
    assert list(write().read()) == groups_of(keys)
    assert calls.read_bytes() == b"0123"
    assert list(write().read()) == groups_of(keys)


def test_a_stream_widens_the_type_of_its_keys_across_restarts(tmp_path):
    keys = [None, (None, date.min), ("a", None), ("a", date.max, True), None, (None, date.min)]
    log = tmp_path / "log.txt"
    log.touch()
    for number in range(len(keys)):
        with log.open("a") as file:
            file.write(f"{number}\n")
        sums = numbered(log, keys, follow=True).reduce_by_key(mr.Sum()).changes(every="1ms")
        stream = sums.submit(mr.View("sums", at=tmp_path / "view"), state=tmp_path / "state", sync="none")
        sums_so_far = {key: sum(numbers) for key, numbers in groups_of(keys[: number + 1])}
        wait_for(stream, lambda stream=stream, wanted=sums_so_far: dict(stream.view.scan()) == wanted)
        stream.stop()
    assert dict(mr.serve(tmp_path / "view").scan()) == sums_so_far


def test_views_find_keys_by_any_equal_form(tmp_path):
    keys = files_of(tmp_path / "in", [[(None, None), (NOON, None), (NOON.astimezone(ZONES[1]), 1.0)]])
    numbered(tmp_path / "in", keys).reduce_by_key(mr.Sum()).write_view(tmp_path / "view", executor=INLINE)
    changes = numbered(tmp_path / "in", keys, follow=True).reduce_by_key(mr.Sum()).changes()
    stream = changes.submit(mr.View("sums"), state=tmp_path / "state", sync="none")
    stream.drain()
    for view in mr.serve(tmp_path / "view"), stream.view:
        assert [view[None, None], view[NOON.astimezone(ZONES[2]), None], view[NOON, 1.0]] == [0, 1, 2]
    assert mr.serve(tmp_path / "view")[NOON, 1] == 2
    with pytest.raises(mr.UsageError, match=r"cannot have a Decimal in its keys: .* with str\(x\)"):
        mr.from_items([Decimal("1.5")]).count().write_view(tmp_path / "other", executor=INLINE)


def test_a_view_refuses_keys_that_its_flat_tuples_could_not_tell_apart():
    assert PairKeys().stored((None, (1, 2))) != PairKeys().stored(((1, 2), None))
    with pytest.raises(mr.UsageError, match=r"None inside an inner tuple .* one flat tuple"):
        PairKeys().stored(((None, None), None))  # and (None, (None, None))


def test_a_date_among_other_keys_is_written_as_the_version_of_its_output_has_it(tmp_path):
    pairs = [(1, "a"), (NOON.date(), "b")]
    result = mr.from_items([pairs]).flat_map(list).write_tsv(tmp_path / "out", executor=INLINE)
    assert json.loads((tmp_path / "out" / "_manifest.json").read_text())["version"] < 7
    assert b"\n\\!" in (tmp_path / "out" / "part-00000").read_bytes()
    assert list(result.read()) == pairs
