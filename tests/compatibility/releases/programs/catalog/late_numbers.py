"""Programs over an export in which a column has only NA for more than the first MiB."""

from pairing import program

import mrcore as mr
from mrcore import col


def exported_movies():
    """Returns the movies from a file in which those without a budget come first, each group in its earlier order."""
    movies = mr.read_csv("movies.csv").select("title", "year", "budget", known=col("budget") != "NA")
    movies.sort("known").write_csv("export.csv")
    return mr.read_csv("export.csv")


@program("SELECT max(budget), avg(budget) FROM movies")
def aggregate():
    return exported_movies().select(most=col("budget").max(), mean=col("budget").mean())


@program("SELECT max(budget) FROM movies", text=["budget"])
def forward_fill_then_max():
    return exported_movies().with_columns(col("budget").forward_fill()).select(col("budget").max())


@program("SELECT max(budget) FROM movies", text=["budget"])
def shift_then_max():
    return exported_movies().with_columns(col("budget").shift(-1)).select(col("budget").max())


@program("SELECT max(budget) FROM movies", text=["budget"])
def running_maximum():
    return exported_movies().select(col("budget").cum_max()).tail(1)


@program(
    """SELECT year FROM movies GROUP BY year ORDER BY last(budget ORDER BY budget NOT NULL, rowid) NULLS FIRST, year""",
    ordered=True,
)
def last_then_sort():
    return exported_movies().group_by("year").agg(col("budget").last()).sort("budget", "year").select("year")


@program("SELECT budget FROM movies WHERE year = 2005")
def to_pandas():
    return exported_movies().filter(col("year") == 2005).select("budget").to_pandas()
