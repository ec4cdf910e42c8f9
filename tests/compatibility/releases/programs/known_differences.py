"""The programs that are right on 0.11.0, and on purpose not since 0.12.0."""

from tests.compatibility.releases.programs.verdict import KnownDifference

KNOWN_DIFFERENCES = [
    KnownDifference(
        ("outputs.marker_removed_in_pandas", "outputs.parquet_then_comparison_with_the_marker"),
        "**A column that mixes numbers with markers such as `NA` is written as numbers and nulls** to Parquet, Arrow, "
        "data frames and PostgreSQL. Previously, it was written as text.",
    ),
    KnownDifference(
        (
            "functions.map_after_when",
            "missing_chains.when_then_comparison_with_the_marker",
            "missing_chains.when_then_slice",
            "missing_chains.when_then_zfill",
        ),
        "**`when` and `coalesce` of columns with `NA` give numbers,** as in 0.12.0.",
    ),
    KnownDifference(
        ("commands.offsets_against_the_local_day", "times.offsets_against_the_local_day"),
        "**Comparing a text column with a time [compares times](types.md#undeclared-time-columns), in UTC.**",
    ),
]
