"""Each message is one row, or one dead letter with its partition and offset."""

import csv
import io
import itertools
import json
import math
import random
import urllib.error

import pytest
from log_source import wait_for

import mrcore as mr


def letters_in(state):
    return [json.loads(line) for line in (state / "skipped.jsonl").read_text().splitlines()]


BAD_JSON = [
    b"",
    b" \n",
    b"[1]",
    b'{"n": 1} {"n": 2}',
    b'{"n": 1}\n{"n": 2}',
    b'{"n":',
    b"1}",
    b'{"n": "x"}',
    b'{"s": "a\nb"}',
]
BAD_CSV = [b"", b"\n", b'1,"a', b'b",1', b"1,a\n2,b", b"1,a\r2,b", b"x,a", b"1", b"1,a,b", b'1,a"b"', b"1,\xff"]


def as_csv(number, text):
    line = io.StringIO()
    csv.writer(line).writerow([number, text])
    return line.getvalue().encode()


@pytest.mark.parametrize("metadata", [False, True])
@pytest.mark.parametrize("form", ["jsonl", "csv"])
def test_good_and_bad_messages_are_separated_in_any_order(logs, got, state, form, metadata):
    draw = random.Random(form)
    values = []
    rows = []
    bad = []
    tombstones = 0
    for offset in range(3000):
        kind = draw.random() if offset % 1000 > 300 else 1  # whole batches are plain
        text = draw.choice(["a", "a,b", '"', "a\nb", "é"]) if kind < 0.5 else "plain"
        if kind < 0.05:
            values.append(draw.choice(BAD_CSV if form == "csv" else BAD_JSON))
            bad.append(offset)
        elif kind < 0.1:
            values.append(draw.choice([None, ...]))
            tombstones += values[-1] is None
        else:
            row = {"n": offset, "s": text}
            as_json = json.dumps(row, indent=1 if kind < 0.3 else None).encode()
            values.append(as_json if form == "jsonl" else as_csv(offset, text).rstrip(b"" if kind < 0.3 else b"\r\n"))
            rows.append(row | ({"offset": offset, "partition": "7"} if metadata else {}))
    logs.append(values, "7")
    dataset = mr.read_source(logs, format=form, schema={"n": int, "s": str}, follow=True, metadata=metadata)
    result = got.start(dataset, state, skip_bad=1000).drain()
    assert got.rows == rows
    assert [(one["source"], one["partition"], one["offset"]) for one in letters_in(state)] == [
        ("source://logs", 7, offset) for offset in bad
    ]
    assert result.counters == {"records_skipped": len(bad), "tombstones_skipped": tombstones}


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("arguments", "good", "letters"),
    [
        ({"format": "csv", "schema": {"a": str}}, b"x", b' \t",x\r\n#\0'),
        ({"format": "csv", "schema": {"a": str, "b": str}}, b"x,y", b' \t",x\r\n#\0'),
        ({"format": "csv", "schema": {"a": str, "b": str}, "delimiter": "\t"}, b"x\ty", b' \t",x\r\n\f'),
        ({"format": "csv", "schema": {"a": str, "b": str}, "delimiter": " "}, b"x y", b' \t",x\r\n\f'),
        ({"schema": {"a": str}}, b'{"a":"x"}', b' {}"\\\r\n,\0'),
    ],
)
def test_no_short_message_disturbs_its_neighbours(logs, state, got, arguments, good, letters):
    odd = [bytes(message) for size in range(4) for message in itertools.product(letters, repeat=size)]
    logs.batch = 3
    logs.pending_reads = 0
    logs.append(
        [value for message in odd for value in ((b"\xef\xbb\xbf" if message == b"" else b"") + good, message, good)]
    )
    loaded = logs.load("0")
    logs.load = lambda partition: loaded
    result = got.start(mr.read_source(logs, follow=True, **arguments), state, skip_bad=len(odd)).drain()
    skipped = [letter["offset"] for letter in letters_in(state)]
    kept = sorted({*range(3 * len(odd))} - {*skipped})
    assert result.counters["records_skipped"] == len(skipped) and {offset % 3 for offset in skipped} == {1}
    assert {row["a"] for offset, row in zip(kept, got.rows, strict=True) if offset % 3 != 1} == {"x"}


def test_a_bad_message_ends_the_stream_after_the_rows_before_it(logs, got, state):
    logs.append([{"n": 0}, None, {"n": 2}, {"n": "three"}, {"n": 4}])
    dataset = mr.read_source(logs, schema={"n": int}, follow=True)
    with pytest.raises(mr.BadRecordError, match=r"source://logs/0, offset 3, column n: .*three.*skip_bad"):
        got.start(dataset, state).wait()
    assert got.column("n") == [0, 2]
    result = got.start(dataset, state, skip_bad=1).drain()
    assert got.column("n") == [0, 2, 4]
    assert result.counters == {"records_skipped": 1, "tombstones_skipped": 1}


def test_a_function_that_fails_names_the_offset(logs, got, state):
    logs.append([{"n": 1}, ..., {"n": 0}, {"n": 2}])
    dataset = mr.read_source(logs, schema={"n": int}, follow=True).map(lambda row: 2 // row["n"])
    with pytest.raises(mr.UserCodeError, match="source://logs/0, offset 2"):
        got.start(dataset, state).wait()
    got.start(dataset, state, skip_bad=1).drain()
    assert got.rows == [2, 1]
    assert [(one["offset"], one["text"]) for one in letters_in(state)] == [(2, '{"n": 0}')]


def test_text_is_kept_as_it_is(logs, got, state):
    texts = ["", " ", '"', 'a,"b"\r\n', "#", "NA", "é"]
    logs.append([*(text.encode() for text in texts), b"\xff"])
    got.start(mr.read_source(logs, format="text", follow=True), state, skip_bad=1).drain()
    assert got.column("value") == texts
    assert [one["offset"] for one in letters_in(state)] == [len(texts)]


def test_decode_is_repeated_after_an_outage_and_not_after_a_fault(logs, got, state):
    outages = [ConnectionRefusedError(), mr.Unavailable("later"), TimeoutError()]

    def decode(value):
        if value == b"2" and outages:
            raise outages.pop()
        return None if value == b"none" else {"x": float(value)}

    logs.append([b"1", b"x", b"2", b"none", b"nan", b"-inf"])
    got.start(mr.read_source(logs, decode=decode, schema={"x": float}, follow=True), state, skip_bad=2).drain()
    assert list(map(str, got.column("x"))) == list(map(str, [1.0, 2.0, math.nan, -math.inf]))
    assert [one["offset"] for one in letters_in(state)] == [1, 3]
    assert not outages


def test_a_refused_login_of_decode_is_neither_waited_for_nor_skipped(logs, got, state):
    def decode(value):
        with urllib.error.HTTPError("http://user:secret@registry", 401, "Unauthorized", None, None) as error:
            raise error

    logs.append([b"1"])
    with pytest.raises(mr.AuthenticationError, match="has answered 401"):
        got.start(mr.read_source(logs, decode=decode, schema={"x": int}, follow=True), state, skip_bad=1).drain()


def test_inferred_columns_are_kept_when_the_messages_change(logs, got, state):
    def dataset():
        return mr.read_source(logs, follow=True).select("n")

    logs.append([b"no JSON", {"n": 1.5}])
    stream = got.start(dataset(), state, skip_bad=1)
    wait_for(stream, lambda: got.rows)
    stream.stop()
    logs.expire(2)
    logs.append([{"n": 2, "more": True}])
    got.start(dataset(), state).drain()
    assert list(map(repr, got.column("n"))) == ["1.5", "2.0"]


@pytest.mark.parametrize(
    ("values", "arguments", "complaint"),
    [
        ([], {}, "no messages to infer the columns from: source://logs: declare the columns"),
        ([b"a,1"], {}, "parsed as a row: source://logs: .*a,1: set format="),
        ([b"a,1"], {"format": "csv"}, "CSV messages have no header"),
        ([{"offset": 1}], {"metadata": True}, "have a column 'offset'.*metadata='kafka_'"),
        ([{"n": 1}], {"format": "jsonn"}, "did you mean 'jsonl'"),
        ([{"n": 1}], {}, r"select\('n'\), or state schema="),
    ],
)
def test_an_unreadable_source_is_refused_before_state_is_created(logs, got, state, values, arguments, complaint):
    logs.append(values)
    with pytest.raises(mr.MrcoreError, match=complaint):
        got.start(mr.read_source(logs, follow=True, **arguments), state)
    assert not state.exists()


def test_metadata_can_have_a_prefix(logs, got, state):
    logs.append([{"offset": 9}, {}])
    got.start(mr.read_source(logs, follow=True, metadata="log_").select("offset", "log_offset"), state).drain()
    assert got.rows == [{"offset": 9, "log_offset": 0}, {"offset": None, "log_offset": 1}]


def test_added_columns_hide_fields_of_their_names(logs):
    logs.append([b'{"offset": "own", "n": 1, "gone": [2]}', None, b"{}"])
    rows = mr.read_source(logs, schema="n int", metadata=True, tombstones="gone").collect()
    assert [(row["n"], row["offset"], row["gone"]) for row in rows] == [
        (1, 0, False),
        (None, 1, True),
        (None, 2, False),
    ]


def test_a_stream_skips_tombstones_until_an_upgrade(logs, got, state):
    def run(count, tombstones, **options):
        logs.append([None, b'{"n": 1}'])
        stream = got.start(mr.read_source(logs, tombstones=tombstones, follow=True).select("n"), state, **options)
        wait_for(stream, lambda: len(got.rows) >= count)
        stream.stop()

    run(1, None)
    run(2, "gone")
    run(4, "gone", upgrade=True)
    assert got.column("n") == [1, 1, None, 1]
