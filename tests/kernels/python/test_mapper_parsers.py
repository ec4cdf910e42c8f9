"""The mapper machine's JSON, CSV and character classes: which records it takes, and that it gives CPython's results."""

import csv
import io
import itertools
import json
import re
import sys

import pytest
from translated_mappers import compared

from mrcore.engine.regex import tokens


def field_of(line):
    return [("a", json.loads(line)["a"])]


def fallbacks_of(function, lines, encoding="utf-8"):
    """Compares the machine with CPython, and returns the number of records that fell back."""
    return compared([("flat_map", function)], "".join(f"{line}\n" for line in lines).encode(), encoding)[1]


@pytest.mark.parametrize("encoding", [None, "utf-8"])
@pytest.mark.parametrize(
    "line",
    [
        '{"a": 1, "a": "the last one counts"}',
        r'{"\u0061": "\ud83d\ude00 \u00e9 \u0000 \"\\\/\b\f\n\r\t"}',
        ' {\t"a" :\r-0 } \r',
        '{"a": -0.0}',
        '{"a": 1E+2}',
        '{"a": -9223372036854775808}',
        '{"a": null, "": {"a": [true, false, [], {}]}}',
        '{"a": true, "unread": [NaN, Infinity, -Infinity, 1e999, 18446744073709551616]}',
        '{"a": 0.1, "deep": ' + "[" * 63 + "]" * 63 + "}",
    ],
)
def test_valid_json_is_parsed_natively(line, encoding):
    assert fallbacks_of(field_of, ['{"a": 0}', line], encoding) == 0


UNUSUAL_VALUES = [
    *("NaN", "Infinity", "1e999", "9223372036854775808", "[1]", "{}", r'"\ud800"', r'"\udc00\ud800"'),
    *("01", "1.", ".5", "+1", "-", "1e", "1-1", "nul", "True", "'a'", '"a', r'"\x"', r'"\u12"', '"\t"', "", "1,", "1}"),
]
INVALID_VALUES = ["1" * 5000, "[" * 65 + "]" * 65, "[" * 200_000, "[1,]", '{"b"}', '{"b":1,}', "{1:1}", '"\x1f"', "tru"]


@pytest.mark.parametrize("encoding", [None, "utf-8"])
def test_json_that_cpython_could_treat_differently_falls_back(encoding):
    lines = [f'{{"a": {value}}}' for value in UNUSUAL_VALUES]
    lines += [f'{{"unread": {value}, "a": 1}}' for value in INVALID_VALUES]
    lines += [
        "",
        '\ufeff{"a": 1}',
        '{"a": 1} 2',
        '{"a": 1}\x0c',
        "[]",
        '{"b": 1}',
        '{"a": 1',
        '\0{\0"\0a\0"\0:\0001\0}',
    ]
    for line in lines:
        assert fallbacks_of(field_of, ['{"a": 0}', line, '{"a": 2}'], encoding) == 1, line[:80]


def test_a_json_string_may_end_at_each_offset_of_a_vector():
    texts = ["x" * size + special + "y" * rest for size in range(70) for special in ("", "\n", "é") for rest in (0, 70)]
    assert fallbacks_of(field_of, [json.dumps({"a": text, "b": '"'}) for text in texts]) == 0


def test_members_and_elements_of_json_work_as_in_cpython():
    def members(line):
        record = json.loads(line)
        yield "get", (record.get("n"), record.get("n", 7), record.get("user", {}).get("name"))
        yield "tests", ("n" in record, not record, "x" in (record.get("tags") or []))
        for tag in record.get("tags", []):
            yield tag, len(record["tags"])

    lines = ["{}", '{"n": null, "tags": []}', '{"n": 2, "user": {"name": "ann"}, "tags": ["x", "y"]}']
    assert fallbacks_of(members, lines) == 0


def from_list(line):
    return [(index, field) for row in csv.reader([line]) for index in range(len(row)) for field in row[index:][:1]]


def from_file(line):
    return [(len(row), field) for row in csv.reader(io.StringIO(line)) for field in row]


@pytest.mark.parametrize("function", [from_list, from_file])
def test_every_short_line_of_csv_is_read_as_cpython_reads_it(function):
    lines = ["".join(letters) for size in range(6) for letters in itertools.product('a,"\r', repeat=size)]
    regular = [line for line in lines if re.fullmatch(r'(?=.)(("([a,]|"")*"|a[a"]*|)(,|\r?\Z))*', line)]
    assert fallbacks_of(function, regular) == 0 < len(regular)
    for start in range(0, len(lines), 500):  # too few for the machine to pause
        fallbacks_of(function, lines[start : start + 500])


def test_a_field_beyond_the_limit_of_the_csv_module_has_its_error():
    limit = csv.field_size_limit(10)
    try:
        outcome, fallbacks = compared([("flat_map", from_list)], b"a,b\n" + b"x" * 11, "utf-8")
    finally:
        csv.field_size_limit(limit)
    assert (fallbacks, "field limit" in outcome.errors[0][2]) == (1, True)


@pytest.mark.parametrize(
    "pattern",
    [
        *map(re.compile, (r"[\w']+", r"\b\w+\b", r"(\S+)", r"\b[a-z]{2,3}\b", r"\d\d+", r"[^,]+", rb"\w+")),
        re.compile("[a-z]+", re.IGNORECASE),
        re.compile(r"\w+", re.ASCII),
        re.compile(r" \w + # words", re.VERBOSE),
    ],
)
def test_findall_gives_the_runs_of_a_class(pattern):
    text = "It's the 2nd \u212aelvin, caf\xe9 \u65e5\u672c_42 \u017fo \U0001d400\u0663\u0664 ab"
    lines = ["", *("x" * size + text for size in range(70))]
    encoding = "utf-8" if isinstance(pattern.pattern, str) else None
    assert fallbacks_of(lambda line: [(word, 1) for word in pattern.findall(line)], lines, encoding) == 0


@pytest.mark.parametrize(("pattern", "fallbacks"), [("[^,]+", 1), (r"\b[a-z\u2019]+\b", 1), (r"\w+", 0)])
def test_findall_falls_back_where_its_matches_are_not_the_runs_of_the_tokenizer(pattern, fallbacks):
    def words(line):
        return [(word, 1) for word in re.findall(pattern, json.loads(line))]

    assert fallbacks_of(words, ['"a,b"', r'"a\nb, it\u2019s"', '"c"']) == fallbacks


@pytest.mark.parametrize("pattern", [r"\W+", r"\s", "[,\xe9]+", r"[^\w\s]"])
def test_split_and_sub_cut_at_a_class(pattern):
    def pieces(line):
        text = json.loads(line)
        return [(piece, re.sub(pattern, "-", text)) for piece in re.split(pattern, text)]

    texts = ["".join(letters) for size in range(5) for letters in itertools.product("a,\n\xe9\u3002", repeat=size)]
    assert fallbacks_of(pieces, map(json.dumps, texts)) == 0


def test_the_tests_of_characters_are_those_of_this_python():
    def tested(line):
        return [(line, (line.isalpha(), line.isalnum(), line.isdigit(), line.isdecimal(), line.isnumeric()))]

    points = [*range(11, 0x3100), *range(0xE000, sys.maxunicode, 997)]
    assert fallbacks_of(tested, ["", "a1", "1\xb2", *map(chr, points)]) == 0


def test_an_interrupt_while_a_character_is_classified_is_not_lost(monkeypatch):
    def is_member(character):
        if character == "\xe9":
            raise KeyboardInterrupt
        return True

    class_finder = tokens.class_finder
    monkeypatch.setattr(tokens, "class_finder", lambda _, matches_str: class_finder(is_member, matches_str=matches_str))
    with pytest.raises(KeyboardInterrupt):
        fallbacks_of(lambda line: [(line.isalpha(), 1)], ["a", "\xe9"])
