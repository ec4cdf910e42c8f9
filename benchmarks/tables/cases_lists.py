"""The cases of splitting and of lists; see bench_tables.py."""

from __future__ import annotations

from typing import Any

import polars as pl


def columns(rows: int, rng: Any) -> pl.DataFrame:
    """Texts of 1 to 8 words out of 50,000, of which few are frequent; 2% are null. And the lists of these words."""
    letters = pl.Series(list("etaoinshrdlucmfwypé"))
    drawn = [letters.gather(rng.integers(0, len(letters), 50_000)) for _ in range(9)]
    words = pl.select(pl.concat_str(drawn).str.head(pl.Series(rng.integers(2, 10, 50_000)))).to_series()
    lists = pl.concat_list([words.gather((50_000 ** rng.random(rows)).astype(int) - 1) for _ in range(8)])
    sizes = pl.lit(pl.Series(rng.integers(1, 9, rows)))
    kept = pl.when(pl.Series(rng.random(rows) > 0.02)).then(lists.list.head(sizes))
    return pl.select(text=kept.list.join(" "), words=kept)


def after_split(name: str, *arguments: Any, **options: Any) -> Any:
    return lambda m: getattr(m.col("text").str.split(" ").list, name)(*arguments, **options)


CASES = {
    "split-inclusive": lambda m: m.col("text").str.split(" ", inclusive=True).list.last(),
    "split-get": after_split("get", 2, null_on_oob=True),
    **{f"split-{name}": after_split(name) for name in ("first", "last", "len", "max", "reverse", "sort", "n_unique")},
    "split-contains": after_split("contains", "the"),
    "split-join": after_split("join", "-"),
    "split-head": after_split("head", 2),
    "split-tail": after_split("tail", 2),
    "split-unique": after_split("unique", maintain_order=True),
    "stored-list-len": lambda m: m.col("words").list.len(),
    "stored-list-join": lambda m: m.col("words").list.join("-"),
}
