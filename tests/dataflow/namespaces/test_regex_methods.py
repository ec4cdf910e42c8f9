"""The methods of ``.str`` with regular expressions, against Polars."""

from __future__ import annotations

import json
import random
from pathlib import Path
from typing import Any

import pytest
from regex_cases import random_pattern, random_texts, use_library

import mrcore as mr
from mrcore.engine.expr.expressions import function_of

CALLS = [
    ("contains", (), {}), ("find", (), {}), ("count_matches", (), {}), ("extract", (0,), {}), ("extract_all", (), {}),
    ("replace", ("<$0>",), {}), ("replace_all", ("[$1|${2}x$$ $ $1a]",), {}),
]  # fmt: skip


def in_python(expression: mr.Expr, texts: list[Any]) -> list[Any]:
    return list(map(function_of(expression._calls, lambda row, name: row), texts))


def check(pattern: str, texts: list[str], calls: list[Any] = CALLS) -> None:
    series = pytest.importorskip("polars").Series(texts)
    for name, arguments, options in calls:
        expected = getattr(series.str, name)(pattern, *arguments, **options).to_list()
        found = in_python(getattr(mr.col("s").str, name)(pattern, *arguments, **options), texts)
        for text, one, other in zip(texts, found, expected, strict=True):
            assert one == other, (name, pattern, text)


@pytest.mark.parametrize("library", ["RE2", "re", "backtracking"])
@pytest.mark.parametrize("count", [50, pytest.param(3000, marks=pytest.mark.soak)])
def test_random_patterns_agree_with_polars(monkeypatch: pytest.MonkeyPatch, library: str, count: int) -> None:
    pytest.importorskip("polars")
    use_library(monkeypatch, library)
    rng = random.Random(f"{library}{count}")
    for _ in range(count):
        pattern = random_pattern(rng, is_python=False)
        texts = random_texts(rng, 12)
        try:
            mr.col("s").str.find(pattern)
        except mr.UsageError as error:
            assert "can match the empty string" in str(error)
            check(pattern, texts, CALLS[: library == "RE2"])  # re may take very long
        else:
            check(pattern, texts)


@pytest.mark.parametrize(
    "pattern",
    [
        "",
        "a{ 1, 2 }",
        "a{1}{2}",
        "a++",
        "}]",
        "[a-]",
        "[--a]",
        "[a-c-e]",
        r"[\w~~[a-c]]",
        "[^[:^digit:]a]",
        r"(?i)[^k]",
        r"(?i)\P{Lu}",
        "(?i)ς",
        "(?i)\u1e9e",
        "(?x) a [ b c ] # d\n | \\ ",
        r"\ \-\/\_",
        r"\p{Greek}+",
        r"\p{sc=Cyrillic}",
        r"\p{Letter}",
        "(?<n>a)(?P<m>b)?",
        "a(?i)b|c",
        "(?U)a+?",
        "[[:space:]]",
        r"[\t-\r]",
        "[:a]",
        "[a&b]",
    ],
)
def test_rare_regex_syntax_agrees_with_polars(pattern: str) -> None:
    check(pattern, ["aaab}] -/_", "Kk\u212a1d-e", "Σσς\u00df\u1e9e я", "aB C\x0b&:", ""])


def test_the_classes_have_the_same_characters() -> None:
    import unicodedata

    text = "".join([one for one in map(chr, range(0x3100)) if unicodedata.ucd_3_2_0.category(one) != "Cn"])
    for pattern in (r"\w+", r"\d+", r"\s+", r"(?i)[a-zà-þα-ωа-я]+"):
        check(pattern, [text], [("extract_all", (), {})])


@pytest.mark.parametrize("pattern", ["a", ".", "", "$1(", "é"])
def test_literal_patterns_agree_with_polars(pattern: str) -> None:
    literal = {"literal": True}
    calls = [
        ("contains", (), literal),
        ("find", (), literal),
        ("count_matches", (), literal),
        ("replace", ("$0",), literal),
        ("replace_all", ("$0",), literal),
        *[("replace", ("_",), {**literal, "n": n}) for n in (-1, 0, 2)],
    ]
    check(pattern, ["aé.a.a$1(é", ""], calls)


def queries(library: Any) -> dict[str, Any]:
    text = library.col("s").str
    return {
        "has": text.contains(r"\w\s"),
        "at": text.find(r"\d"),
        "n": text.count_matches(r"\b\w"),
        "group": text.extract(r"(a+)|(\S)", 2),
        "new": text.replace_all(r"(?<x>\d+)(.)", "$2${x}"),
        "first": text.replace("(?i)k", ""),
        "all": text.extract_all(r"\S+"),
        "groups": text.extract_groups(r"(?<w>\w)(\d)?"),
        "invalid": text.contains("(", strict=False),
    }


@pytest.mark.parametrize("form", ["csv", "jsonl", "parquet"])
def test_regex_queries_on_files_agree_with_polars(tmp_path: Path, form: str) -> None:
    polars = pytest.importorskip("polars")
    rng = random.Random(5)
    path = tmp_path / f"in.{form}"
    frame = polars.DataFrame({"id": range(3000), "s": rng.choices([*random_texts(rng, 400), None], k=3000)})
    getattr(frame, f"write_{form.replace('jsonl', 'ndjson')}")(path)
    rows = getattr(mr, f"read_{form}")(path, **({} if form == "parquet" else {"types": {"s": str}}))
    assert rows.select(**queries(mr)).collect() == frame.select(**queries(polars)).to_dicts()
    groups = rows.where(queries(mr)["has"]).select(k=queries(mr)["group"]).group_by("k").agg(n=mr.count())
    assert "python" not in groups.explain()
    expected = frame.filter(queries(polars)["has"]).group_by(k=queries(polars)["group"]).len()
    assert {row["k"]: row["n"] for row in groups.collect()} == dict(expected.rows())


def test_the_existing_extract_is_native_if_re2_has_its_pattern(tmp_path: Path) -> None:
    path = tmp_path / "in.jsonl"
    path.write_text("".join(json.dumps({"s": one}) + "\n" for one in ["a ½\n", "é 12", "-", None]))
    for pattern, is_native in [(r"(\w+)$", True), (r"(?<= )(\w+)$", False)]:
        groups = mr.read_jsonl(path).select(k=mr.col("s").extract(pattern)).group_by("k").agg(n=mr.count())
        assert ("python" not in groups.explain()) == is_native
        assert {row["k"]: row["n"] for row in groups.collect()} == {"½": 1, "12": 1, None: 2}


def test_columns_can_be_literal_patterns_and_replacements() -> None:
    rows = mr.from_items([("a.b.", ".", "$0")]).named(s=str, old=str, new=str)
    text = mr.col("s").str
    old = mr.col("old")
    new = mr.col("new")
    made = rows.select(a=text.contains(old, literal=True), b=text.replace_all(".", new, literal=True))
    assert made.collect() == [{"a": True, "b": "a$0b$0"}]


def test_a_missing_group_is_null_with_a_warning() -> None:
    with pytest.warns(UserWarning, match="group_index=0 for the whole match"):
        assert in_python(mr.col("s").str.extract(r"\d+"), ["1"]) == [None]


@pytest.mark.parametrize(
    ("method", "arguments", "message"),
    [
        ("contains", ["a(?=b)"], r"look-around and backreferences.*col\(...\).extract\(pattern\)"),
        ("extract", [r"(a)\1"], "look-around and backreferences"),
        ("contains", ["("], "literal=True"),
        ("contains", ["*.txt"], r"write \\\* for the character"),
        ("find", [r"a\Z"], r"write \\z"),
        ("find", ["a)"], "without"),
        ("find", ["[a"], "without a matching ]"),
        ("find", [r"[\d-z]"], "range"),
        ("find", ["a{2,1}"], "exceeds its maximum of 1"),
        ("find", ["a{,2}"], "nothing to repeat"),
        ("find", ["(a*)*"], r"as in \(a\+\)\*"),
        ("find", [r"\p{Elvish}"], "scripts"),
        ("find", ["(?-u)a"], "not supported"),
        ("find", [r"\<a"], r"but \\b is"),
        ("find", ["(" * 99], "nesting"),
        ("find", ["[" * 99], "nesting"),
        ("find", ["a" + "{1}" * 99], "nesting"),
        ("find", ["\ud800"], "surrogate"),
        ("find", [r"\x{110000}"], "not a valid Unicode character"),
        ("find", ["a\\"], "escape"),
        ("find", ["(?<a>a)(?<a>b)"], "two groups"),
        ("contains", [mr.col("p")], "literal=True"),
        ("count_matches", [1], "constant str"),
        ("replace", ["a", None], "''"),
        ("extract", ["(a)(?<n>b)", "n"], "such as 2"),
        ("extract_groups", ["a"], "no group"),
        ("replace", ["a", "\ud800"], "surrogate"),
    ],
)
def test_mistakes_are_explained(method: str, arguments: list[Any], message: str) -> None:
    with pytest.raises(mr.UsageError, match=message):
        getattr(mr.col("s").str, method)(*arguments)
