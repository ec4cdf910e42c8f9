"""The feed of the mapper machine: which records fall back, and that nothing else changes when they do."""

import tracemalloc

import pytest
from translated_mappers import LEAST_MEMORY, Task, compared, machine_of


def amounts(line):
    for field in line.lower().split(";"):
        yield "before", 1
        name, amount = field.split(",")
        yield name, int(amount) * 2


STEPS = [("flat_map", amounts)]


@pytest.mark.parametrize(
    ("line", "error"),
    [
        (b"a,1;b", "ValueError"),
        (b"a,1;\xff,1", "UnicodeDecodeError"),
        (b"a," + b"0" * 5000, "ValueError"),
        (b"a,1;b,1_0", ""),
        (b"a,1;b,4611686018427387904", ""),
        (b"a," + b"9" * 30, ""),
        (b"x" * 100_000 + b",1", ""),
        (b",1;" * 2000 + b",1", ""),
    ],
    ids=["field", "encoding", "digits", "underscore", "overflow", "large", "long", "pairs"],
)
def test_an_unusual_record_falls_back_alone_and_in_its_place(line, error):
    outcome, fallbacks = compared(STEPS, b"a,2\nb,3\n" + line + b"\nA, +4\r\nb,-5", "utf-8")
    assert fallbacks == 1
    assert [(offset, text.partition("(")[0]) for offset, _, text, *_ in outcome.errors] == (
        [(8, error)] if error else []
    )


def test_the_buffers_stay_within_their_share_of_the_least_budget():
    machine_of(STEPS)
    tracemalloc.start()
    machine = machine_of(STEPS)
    _, peak_bytes = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert machine.record_bytes_max < peak_bytes < LEAST_MEMORY // 32
    steps = [("map", lambda line: (len(line.split(b",")), 1))]
    lines = [b"," * count for count in (0, 100, machine.record_bytes_max, 2_000_000)]
    assert compared(steps, b"\n".join(lines))[1] == 2


def test_a_record_with_too_much_work_falls_back_so_that_signals_are_handled():
    def neighbours(line):
        words = line.split()
        return [(first, 1) for first in words for second in words if first < second]

    assert compared([("flat_map", neighbours)], b"a b\n" + b"a " * 50 + b"\n" + b"a " * 500)[1] == 1


def test_the_machine_pauses_where_most_records_fall_back_and_then_tries_again():
    _, fallbacks = compared(STEPS, b"a,1_0\n" * 2000 + b"a,1\n" * 20_000, "utf-8")
    assert 8000 < fallbacks < 11_000


def test_records_to_skip_are_not_run():
    task = Task(STEPS, machine_of(STEPS), "utf-8")
    task.feed.skip = {4, 12}
    outcome = task.run(b"a,1\nc,2\na,3\nbad\na,5\n")
    assert [key for key, _ in outcome.groups] == [b"a", b"before"]
    assert (outcome.errors, task.feed.skipped, task.feed.translated) == ([], 2, 3)


@pytest.mark.parametrize("options", [{"fold": "sum"}, {"fold": "max"}, {}])
def test_a_pair_that_the_shuffle_refuses_has_the_error_that_names_its_yield(options):
    def mixed(line):
        yield line, 1
        if line == b"value":
            yield line, None
        if line == b"key":
            yield 1, 1

    outcome, _ = compared([("flat_map", mixed)], b"a\nvalue\nkey\n\xff\n", **options)
    assert [place[2] for *_, place, _ in outcome.errors] == ["mixed"] * (2 if options else 1)


def test_a_loop_falls_back_if_it_would_count_the_characters_of_its_line_again_and_again():
    text = "\xe9t\xe9 ".encode() * 500
    assert compared([("flat_map", lambda line: [(line[-1], len(line)) for _ in line.split()])], text, "utf-8")[1] == 0
    assert compared([("flat_map", lambda line: [(line[900], 1) for _ in line.split()])], text, "utf-8")[1] == 1


def test_a_few_long_records_are_enough_for_a_pause():
    _, fallbacks = compared(STEPS, (b"a" * 5000 + b",1_0\n") * 60 + b"a,1\n" * 1000, "utf-8")
    assert 400 < fallbacks < 600


def test_a_trial_ends_as_soon_as_half_of_its_records_have_fallen_back():
    # Of a whole trial of 1,024 records, the machine would map the last 256.
    _, fallbacks = compared(STEPS, b"a,1_0\n" * 768 + b"a,1\n" * 1000, "utf-8")
    assert fallbacks == 1768
