"""The values of messages as runs and as lines, against plain Python."""

import itertools
import json
import random
from operator import itemgetter

import pytest

from mrcore.kernels.formats.message_runs import join_lines, object_tails, split_lines, values_of_run


def test_runs_end_at_an_error_and_at_another_partition():
    draw = random.Random(0)
    messages = [
        (draw.choice([None] * 9 + ["error"]), number, int(draw.choice(["1000"] * 9 + ["7"])), draw.choice("aaaaab"))
        for number in range(2000)
    ]
    error, value, partition, topic = map(itemgetter, range(4))
    for start, first in enumerate(messages):
        same = list(
            itertools.takewhile(lambda one, first=first: one[0] is None and one[2] == first[2], messages[start:])
        )
        assert values_of_run(messages, start, error, value, partition) == list(map(value, same))
        same = itertools.takewhile(lambda one, first=first: one[3] == first[3], same)
        assert values_of_run(messages, start, error, value, partition, topic) == list(map(value, same))


def test_lines_are_split_at_line_feeds_only():
    for size in range(5):
        for text in map(bytes, itertools.product(b"\n\r\0a", repeat=size)):
            assert split_lines(text) == text.split(b"\n")[:-1]


def test_lines_are_joined_unless_a_value_is_no_line():
    choices = [b"", b"{", b"{}", b"a{", b"\0", b"{\n}", b"\n", None, "{}"]
    for count in range(4):
        for values in map(list, itertools.product(choices, repeat=count)):
            expected = (None, False)
            if all(isinstance(value, bytes) and b"\n" not in value for value in values):
                expected = b"".join(value + b"\n" for value in values), all(value[:1] == b"{" for value in values)
            assert join_lines(values) == expected


def test_tails_lack_only_their_own_hidden_members():
    draw = random.Random(0)
    values = [1, None, '\\", "key": {', "\\", {"key": [1, {}]}, [{"a": 1, "key": 2}, []]]
    for _ in range(500):
        row = {name: draw.choice(values) for name in draw.sample(["key", "keys", "ke", "at", ""], draw.randrange(5))}
        line = json.dumps(row, indent=draw.choice([None, 1])).replace("\n", "\t").encode()
        tails = object_tails([line[:size] for size in range(len(line) + 1)], (b'"key"', b'"at"'))
        assert json.loads(b'{"key":0,"at":0' + tails.pop()) == row | {"key": 0, "at": 0}
        for tail in tails[::5]:
            with pytest.raises(json.JSONDecodeError):
                json.loads(b'{"key":0' + tail)
