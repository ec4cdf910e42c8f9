"""The cases of regular expressions; see bench_tables.py."""

from __future__ import annotations

from typing import Any

import polars as pl

LETTERS = "eeeeeeeeeeeetttttttttaaaaaaaaoooooooiiiiiiinnnnnnnsssssshhhhhhrrrrrrddddllllcccuuummwwffggyyppbvkjxqzé"


def columns(rows: int, rng: Any) -> pl.DataFrame:
    """Messages of about 55 bytes, and email addresses, of 50,000 random words. Nearly all differ; 2% are null."""
    words = pl.Series(["".join(rng.choice(list(LETTERS), size)) for size in rng.integers(2, 10, 50_000)])

    def some(values: Any) -> pl.Series:
        return pl.Series(values).gather(rng.integers(0, len(values), rows))

    level = some(["INFO", "INFO", "DEBUG", "WARN", "ERROR"])
    domain = some(["com", "com", "org", "net"])
    number = pl.Series(rng.integers(0, 20_000, rows))
    unit = some(["ms", "ms", "s", "rows"])
    drawn = [some(words) for _ in range(8)]
    made = {
        "text": pl.format("{} {} {} {} in {} {}, {} {}", level, *drawn[:3], number, unit, *drawn[3:5]),
        "mail": pl.format("{}.{}@{}.{}", *drawn[5:], domain),
    }
    return pl.select(**{name: pl.when(pl.Series(rng.random(rows) > 0.02)).then(one) for name, one in made.items()})


def method(column: str, name: str, *arguments: Any, **options: Any) -> Any:
    return lambda m: getattr(m.col(column).str, name)(*arguments, **options)


CASES = {
    "contains-word": method("text", "contains", "ERROR"),
    "contains-words": method("text", "contains", "WARN|ERROR|FATAL"),
    "contains-classes": method("text", "contains", r"\d{4} ms"),
    "contains-any-case": method("text", "contains", r"(?i)\berror\b"),
    "contains-whole": method("mail", "contains", r"^[\w.]+@\w+\.(com|org)$"),
    "contains-gap": method("text", "contains", r"^(WARN|ERROR).* in \d+ s"),
    "find": method("text", "find", r"\d+"),
    "count-words": method("text", "count_matches", r"\w+"),
    "count-vowels": method("text", "count_matches", "[aeiou]"),
    "extract-number": method("text", "extract", r"(\d+) ms"),
    "extract-behind": method("text", "extract", r"in (\S+)"),
    "extract-domain": method("mail", "extract", r"@([^.]+)\."),
    "extract-of-three": method("mail", "extract", r"(\w+)\.(\w+)@(\w+)\.com", 2),
    "extract_all": method("text", "extract_all", r"\d+"),
    "replace": method("text", "replace", r"\d+", "N"),
    "replace-literal": method("mail", "replace", ".", "_", literal=True),
    "replace_all": method("text", "replace_all", r"\s+", "_"),
    "replace_all-groups": method("text", "replace_all", r"(\d+) (\w+)", "${2}=$1"),
}
