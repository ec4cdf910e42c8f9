"""Programs over files whose first column has no name, as pandas and R write them."""

from pairing import program

import mrcore as mr
from mrcore import col


@program("SELECT class, count(*), avg(hwy) FROM auto_mpg GROUP BY ALL")
def group_by_another_column():
    return mr.read_csv("auto_mpg.csv").group_by("class").agg(mr.len(), col("hwy").mean())


@program("SELECT Month, max(COLUMNS(* EXCLUDE Month)) FROM air GROUP BY ALL")
def maximum_of_all_columns_by_group():
    return mr.read_csv("air.csv").group_by("Month").max()


@program("SELECT drv, first(COLUMNS(* EXCLUDE drv) ORDER BY rowid) FROM auto_mpg GROUP BY ALL")
def first_of_all_columns_by_group():
    return mr.read_csv("auto_mpg.csv").group_by("drv").first()


@program("SELECT avg(COLUMNS(*)) FROM lung")
def mean_of_all_columns():
    return mr.read_csv("lung.csv").mean()


@program("SELECT count(*) - count(COLUMNS(*)) FROM lung")
def null_counts():
    return mr.read_csv("lung.csv").null_count()


@program("SELECT day, Close FROM goog WHERE day >= '2013-02-01' ORDER BY day DESC", ordered=True, text=["day"])
def rename_then_filter():
    days = mr.read_csv("goog.csv").rename({"": "day"}).filter(col("day") >= "2013-02-01")
    return days.sort("day", descending=True).select("day", "Close")


@program("SELECT min(time), max(time) FROM eurusd", text="*")
def range_of_the_index():
    return mr.read_csv("eurusd.csv").select(first=col("").min(), last=col("").max())


@program("SELECT year(day), max(High) FROM goog GROUP BY ALL")
def years_of_the_index():
    return mr.read_csv("goog.csv").group_by(year=col("").dt.year()).agg(col("High").max())


@program("SELECT id, power FROM cycling ORDER BY id DESC LIMIT 5", ordered=True)
def sort_by_the_index():
    return mr.read_csv("cycling.csv.gz").sort("", descending=True).head(5).select("", "power")


@program("SELECT DISTINCT * EXCLUDE id FROM auto_mpg")
def drop_then_unique():
    return mr.read_csv("auto_mpg.csv").drop("").unique()


@program("SELECT id, Pulse, Height FROM survey WHERE Pulse > 90 AND Height > 170", text=["Pulse", "Height"])
def join_on_the_index():
    students = mr.read_csv("survey.csv")
    fast = students.filter(col("Pulse") > 90).select("", "Pulse")
    return fast.join(students.filter(col("Height") > 170).select("", "Height"), on="")


@program("SELECT day, kind, price FROM (UNPIVOT goog ON Open, Close INTO NAME kind VALUE price)", text=[""])
def index_of_unpivot():
    return mr.read_csv("goog.csv").unpivot(["Open", "Close"], index="")


@program(
    "SELECT Close - lag(Close) OVER (ORDER BY time), lag(time) OVER (ORDER BY time) FROM eurusd", text=["previous"]
)
def shift_of_the_index():
    return mr.read_csv("eurusd.csv").select(col("Close").diff(), previous=col("").shift())


@program("FROM lung ORDER BY rowid", ordered=True)
def to_pandas():
    return mr.read_csv("lung.csv").to_pandas()


@program("SELECT count(*) FROM air WHERE COLUMNS(*) IS NOT NULL")
def complete_rows():
    return mr.read_csv("air.csv").drop_nulls().size()
