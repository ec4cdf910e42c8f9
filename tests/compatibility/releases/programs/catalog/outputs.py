"""Programs that write files and read them back, or hand their rows to pandas."""

import pandas
from pairing import program

import mrcore as mr
from mrcore import col


@program("SELECT city, max(sales), avg(inventory) FROM housing GROUP BY ALL")
def parquet_then_aggregate():
    mr.read_csv("housing.csv").write_parquet("housing.parquet")
    return mr.read_parquet("housing.parquet").group_by("city").agg(col("sales").max(), col("inventory").mean())


@program("SELECT body_mass_g, bill_length_mm FROM penguins ORDER BY rowid", ordered=True)
def parquet_read_by_pandas():
    mr.read_csv("penguins.csv").write_parquet("penguins.parquet")
    return pandas.read_parquet("penguins.parquet", columns=["body_mass_g", "bill_length_mm"])


@program("SELECT count(*) FROM planes WHERE year IS NULL")
def parquet_then_comparison_with_the_marker():
    mr.read_csv("planes.csv").write_parquet("planes.parquet")
    return mr.read_parquet("planes.parquet").filter(col("year") == "NA").size()


@program("SELECT lag(Ozone) OVER (ORDER BY rowid) FROM air ORDER BY rowid", ordered=True)
def shift_then_parquet():
    mr.read_csv("air.csv").select(col("Ozone").shift()).write_parquet("shifted.parquet")
    return pandas.read_parquet("shifted.parquet")


@program("SELECT origin, max(wind_gust), min(pressure), count(*) FROM weather GROUP BY ALL")
def partitioned_parquet():
    mr.read_csv("weather.csv").write_parquet("weather/", partition_by="origin")
    return mr.read_parquet("weather/").group_by("origin").agg(col("wind_gust").max(), col("pressure").min(), mr.len())


@program("SELECT max(year), count(*) FROM planes WHERE year < 1990")
def partitions_named_by_numbers_and_markers():
    mr.read_csv("planes.csv").write_csv("planes/", partition_by="year")
    return mr.read_csv("planes/").filter(col("year") < 1990).select(col("year").max(), mr.len())


@program("SELECT Close FROM sp500 WHERE Date >= '2018-06-01' ORDER BY Date DESC", ordered=True)
def us_dates_through_parquet():
    mr.read_csv("sp500.csv.gz").write_parquet("sp500.parquet")
    recent = mr.read_parquet("sp500.parquet").filter(col("Date") >= "2018-06-01")
    return recent.sort("Date", descending=True).select("Close")


@program("SELECT symbol, max(date) FROM stocks GROUP BY ALL")
def latest_dates_through_parquet():
    mr.read_csv("stocks.csv").group_by("symbol").agg(col("date").max()).write_parquet("latest.parquet")
    return mr.read_parquet("latest.parquet")


@program("SELECT max(brainwt), sum(sleep_rem) FROM sleep")
def arrow_then_aggregate():
    mr.read_csv("sleep.csv").write_ipc("sleep.arrow")
    return mr.read_ipc("sleep.arrow").select(col("brainwt").max(), col("sleep_rem").sum())


@program("SELECT year, speed FROM read_csv('planes.csv', all_varchar = true)", ordered=True)
def csv_keeps_the_text():
    mr.read_csv("planes.csv").write_csv("copy.csv")
    return pandas.read_csv("copy.csv", dtype=str, keep_default_na=False)[["year", "speed"]]


@program("SELECT Time FROM read_csv('water.csv', all_varchar = true) ORDER BY Time::TIMESTAMPTZ DESC", ordered=True)
def sorted_csv_keeps_the_offsets():
    mr.read_csv("water.csv").sort("Time", descending=True).write_csv("sorted.csv")
    return pandas.read_csv("sorted.csv")[["Time"]]


@program('SELECT Month, max(coalesce(Ozone, "Solar.R")) FROM air GROUP BY ALL')
def coalesce_through_tsv():
    readings = mr.read_csv("air.csv").select("Month", v=mr.coalesce(col("Ozone"), col("Solar.R")))
    readings.write_tsv("v.tsv")
    return mr.read_csv("v.tsv").group_by("Month").agg(col("v").max())


@program("SELECT Month, max(Ozone) FROM air GROUP BY ALL")
def markers_through_json():
    mr.read_csv("air.csv").write_jsonl("air.jsonl")
    return mr.read_jsonl("air.jsonl").group_by("Month").agg(col("Ozone").max())


@program("SELECT min(day), max(day) FROM catchment")
def german_dates_through_json():
    mr.read_csv("catchment.csv").select("Date").write_jsonl("days.jsonl")
    return mr.read_jsonl("days.jsonl").select(first=col("Date").min(), last=col("Date").max())


@program("FROM cars ORDER BY rowid", ordered=True, text=["Year"])
def json_through_csv():
    mr.read_json("cars.json").write_csv("cars.csv")
    return mr.read_csv("cars.csv")


@program("SELECT city, sum(volume), max(median) FROM housing GROUP BY ALL")
def aggregate_in_pandas():
    frame = mr.read_csv("housing.csv").to_pandas()
    return frame.groupby("city", as_index=False).agg({"volume": "sum", "median": "max"})


@program("SELECT count(*) FROM planes WHERE year IS NOT NULL")
def marker_removed_in_pandas():
    frame = mr.read_csv("planes.csv").to_pandas()
    return len(frame[frame["year"] != "NA"])


@program("SELECT last_value(vix IGNORE NULLS) OVER (ORDER BY rowid) FROM vix ORDER BY rowid", ordered=True)
def forward_fill_then_pandas():
    return mr.read_csv("vix.csv.gz").select(col("vix").forward_fill()).to_pandas()


@program("SELECT city, first(sales ORDER BY rowid) FROM housing GROUP BY ALL")
def first_then_pandas():
    return mr.read_csv("housing.csv").group_by("city").agg(col("sales").first()).to_pandas()


@program('SELECT kind, v FROM air UNPIVOT INCLUDE NULLS (v FOR kind IN (Ozone, "Solar.R"))')
def unpivot_then_arrow():
    return mr.read_csv("air.csv").unpivot(["Ozone", "Solar.R"]).to_arrow().to_pylist()


@program("SELECT symbol, max(date) FROM stocks GROUP BY ALL", text=["date"])
def dates_from_pandas():
    return mr.from_pandas(pandas.read_csv("stocks.csv")).group_by("symbol").agg(col("date").max())


@program("SELECT coalesce(wind_gust, wind_speed) FROM weather ORDER BY rowid", ordered=True)
def coalesce_then_pandas():
    return mr.read_csv("weather.csv").select(mr.coalesce(col("wind_gust"), col("wind_speed"))).to_pandas()
