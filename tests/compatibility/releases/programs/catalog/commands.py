"""Programs on the command line."""

import csv
import json
from pathlib import Path

import pandas
from pairing import mrcore, program

HOT_HOURS = "SELECT origin, time_hour FROM weather WHERE temp >= 98"


def write_weather_log():
    """Writes the weather as a JSON log, in which the key ``alert`` first appears after the first MiB."""
    with open("weather.csv") as table, open("log.jsonl", "w") as log:
        for row in csv.DictReader(table):
            is_hot = row["temp"] != "NA" and float(row["temp"]) >= 98
            print(json.dumps(row | {"alert": "heat"} if is_hot else row), file=log)


def alerts_in(frame):
    return frame.loc[frame["alert"].notna(), ["origin", "time_hour"]]


@program("SELECT origin, count(*), avg(dep_delay), max(arr_delay) FROM flights GROUP BY ALL", text="*")
def aggregate_with_markers():
    return mrcore("aggregate --by origin --agg count,mean:dep_delay,max:arr_delay flights.csv")


@program(
    "SELECT city, max(sales) FROM housing WHERE year = 2005 GROUP BY 1 ORDER BY 2 DESC LIMIT 5", ordered=True, text="*"
)
def top_groups():
    return mrcore("aggregate --where 'year = 2005' --by city --agg most=max:sales --top 5 housing.csv")


@program("SELECT name, brainwt FROM sleep WHERE brainwt > 0.1 ORDER BY 2 DESC, rowid", ordered=True, text="*")
def filter_and_sort_with_markers():
    return mrcore("convert --where 'brainwt > 0.1' --select name,brainwt --sort brainwt:desc sleep.csv")


@program("SELECT Month, Day FROM air WHERE Ozone IS NULL", text="*")
def rows_without_a_value():
    return mrcore("convert --where 'Ozone is null' --select Month,Day air.csv")


@program("SELECT Month, Day FROM air WHERE Ozone IS NULL", text="*")
def rows_with_the_marker():
    return mrcore("""convert --where "Ozone = 'NA'" --select Month,Day air.csv""")


@program("FROM read_csv('penguins.csv', all_varchar = true)", ordered=True)
def copy_keeps_the_text():
    return mrcore("convert penguins.csv")


@program("SELECT day, price FROM wti WHERE day >= '2018-11-15' ORDER BY day DESC", ordered=True, text="*")
def filter_and_sort_of_us_dates():
    return mrcore("""convert --where "Date >= '2018-11-15'" --sort Date:desc wti.csv.gz""")


@program("SELECT min(day), max(day), sum(rain) FROM catchment WHERE year(day) = 2014", text="*")
def aggregate_of_german_dates():
    return mrcore("aggregate --where 'year(Date) = 2014' --agg 'min:Date,max:Date,sum:rainfall[mm]' catchment.csv")


@program("SELECT count(*) FROM water WHERE time >= TIMESTAMPTZ '2022-05-01 00:00:00+02'", text="*")
def offsets_against_the_local_day():
    return mrcore("""aggregate --where "Time >= '2022-05-01'" --agg count water.csv""")


@program("SELECT max(vix), max(price), max(Date) FROM vix JOIN wti ON Date = day", text="*")
def join_then_aggregate():
    mrcore("join --on Date -o both.csv vix.csv.gz wti.csv.gz")
    return mrcore("aggregate --agg max:vix,max:DCOILWTICO,max:Date both.csv")


@program("SELECT count(Ozone), count(*) - count(Ozone), min(Ozone), max(Ozone), avg(Ozone) FROM air", text="*")
def describe():
    [ozone] = [row for row in mrcore("describe air.csv") if row["column"] == "Ozone"]
    return [{statistic: ozone[statistic] for statistic in ("count", "null_count", "min", "max", "mean")}]


@program("FROM goog ORDER BY Volume DESC LIMIT 3", ordered=True, text="*")
def head_with_an_unnamed_column():
    return mrcore("head -n 3 --sort Volume:desc goog.csv")


@program("SELECT max(budget), count(budget) FROM movies", text="*")
def pipe_to_parquet():
    mrcore("convert --format csv -o movies.parquet -", stdin=Path("movies.csv").read_text())
    return mrcore("aggregate --agg max:budget,count:budget movies.parquet")


@program("SELECT Origin, max(Year), avg(Horsepower) FROM cars GROUP BY ALL", text="*")
def json_through_tsv():
    mrcore("convert -o cars.tsv cars.json")
    return mrcore("aggregate --by Origin --agg max:Year,mean:Horsepower cars.tsv")


@program(HOT_HOURS, text=["time_hour"])
def sort_of_a_log_keeps_late_keys():
    write_weather_log()
    mrcore("convert --sort time_hour -o sorted.jsonl log.jsonl")
    return alerts_in(pandas.read_json("sorted.jsonl", lines=True, dtype=False, convert_dates=False))


@program(HOT_HOURS, text=["time_hour"])
def sort_of_a_log_into_parquet_keeps_late_keys():
    write_weather_log()
    mrcore("convert --sort time_hour -o sorted.parquet log.jsonl")
    return alerts_in(pandas.read_parquet("sorted.parquet"))
