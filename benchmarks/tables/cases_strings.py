"""The cases of ``.str`` that need no regular expression; see bench_tables.py."""

from __future__ import annotations

from typing import Any

import polars as pl


def columns(rows: int, rng: Any) -> pl.DataFrame:
    """Three random words in ASCII, the same in other scripts, a word of 1,000, and digits; 2% of each are null."""

    def drawn(letters: str, count: int, words: int) -> pl.Expr:
        known = pl.Series(["".join(rng.choice(list(letters), rng.integers(2, 11))) for _ in range(count)])
        parts = [pl.lit(known.gather(rng.integers(0, count, rows))) for _ in range(words)]
        return pl.concat_str(parts, separator=" ")

    latin = "aaeeiiootnrshdlcumwfgypbAET"
    made = {
        "text": drawn(latin, 20_000, 3),
        "unicode": drawn(f"{latin}éüßΣσαжД日", 20_000, 3),
        "word": drawn(latin, 1000, 1),
        "digits": pl.lit(pl.Series(rng.integers(-(10**6), 10**8, rows))).cast(pl.String),
    }
    return pl.select(**{name: pl.when(pl.Series(rng.random(rows) > 0.02)).then(one) for name, one in made.items()})


def method(column: str, name: str, *arguments: Any) -> Any:
    return lambda m: getattr(m.col(column).str, name)(*arguments)


ON_ANY_TEXT = {
    "len_chars": (), "to_lowercase": (), "to_uppercase": (), "to_titlecase": (), "reverse": (), "slice": (3, 8),
    "head": (5,), "tail": (5,), "pad_start": (24,), "strip_chars": ("aeé",),
}  # fmt: skip

CASES = {
    "len_bytes": method("text", "len_bytes"),
    **{name: method("text", name, *arguments) for name, arguments in ON_ANY_TEXT.items()},
    **{f"{name}-unicode": method("unicode", name, *arguments) for name, arguments in ON_ANY_TEXT.items()},
    "to_lowercase-repeated": method("word", "to_lowercase"),
    "starts_with": method("text", "starts_with", "a"),
    "ends_with": method("text", "ends_with", "te"),
    "contains_any": method("text", "contains_any", ["tea", "ion", "ran", "he", "dog"]),
    "contains_any-100": method("text", "contains_any", [a + b + c for a in "aeiou" for b in "tnrs" for c in "hdlcm"]),
    "strip_chars-space": method("text", "strip_chars"),
    "strip_prefix": method("text", "strip_prefix", "a"),
    "strip_suffix": method("text", "strip_suffix", "e"),
    "pad_end": method("text", "pad_end", 24, "."),
    "zfill": method("digits", "zfill", 10),
    "to_integer": method("digits", "to_integer"),
    "concatenation": lambda m: m.col("text") + "-" + m.col("digits"),
    "concat_str": lambda m: m.concat_str("text", "word", "digits", separator=", "),
    "concat_str-ignore_nulls": lambda m: m.concat_str("text", "word", "digits", separator=", ", ignore_nulls=True),
}
