"""Programs with functions of their own, which get the text of the file."""

from datetime import datetime

import pyarrow.compute as pc
from pairing import program

import mrcore as mr
from mrcore import col


@program("SELECT species, max(body_mass_g) / 1000 FROM penguins GROUP BY ALL")
def filter_and_map_with_the_marker():
    weighed = mr.read_csv("penguins.csv").filter(lambda row: row["body_mass_g"] != "NA")
    kilograms = weighed.map(lambda row: {"species": row["species"], "kg": int(row["body_mass_g"]) / 1000})
    return kilograms.group_by("species").agg(col("kg").max())


@program("SELECT tailnum, 2013 - year FROM planes WHERE year < 1975")
def map_after_a_numeric_filter():
    old = mr.read_csv("planes.csv").filter(col("year") < 1975)
    return old.map(lambda row: {"tailnum": row["tailnum"], "age": 2013 - int(row["year"])})


@program("SELECT coalesce(Ozone::TEXT, 'NA') || ' ppb' FROM air ORDER BY Ozone NULLS FIRST", ordered=True)
def map_after_a_sort():
    return mr.read_csv("air.csv").sort("Ozone").map(lambda row: {"label": row["Ozone"] + " ppb"})


@program("SELECT lpad(Ozone::TEXT, 3, '0') FROM air ORDER BY rowid", ordered=True)
def map_after_when():
    known = mr.read_csv("air.csv").select(v=mr.when(col("Ozone") != "NA").then(col("Ozone")))
    return known.map(lambda row: {"code": row["v"] and row["v"].zfill(3)})


@program("SELECT coalesce(Ozone, 0) * 2 FROM air ORDER BY rowid", ordered=True)
def map_after_fill_null():
    return mr.read_csv("air.csv").with_columns(col("Ozone").fill_null(0)).map(lambda row: {"v": row["Ozone"] * 2})


@program("SELECT Month, max(Ozone) + 1 FROM air GROUP BY ALL")
def map_after_max():
    months = mr.read_csv("air.csv").group_by("Month").agg(col("Ozone").max())
    return months.map(lambda row: {"month": row["Month"], "limit": row["Ozone"] + 1})


@program("SELECT count(*) FROM (FROM air QUALIFY Ozone NOT NULL AND lag(Ozone) OVER (ORDER BY rowid) NOT NULL)")
def filter_after_shift():
    days = mr.read_csv("air.csv").with_columns(previous=col("Ozone").shift())
    return days.filter(lambda row: row["Ozone"] != "NA" and row["previous"] not in (None, "NA")).size()


@program("SELECT strftime(date, '%Y-%m'), price FROM stocks WHERE symbol = 'IBM' ORDER BY date DESC", ordered=True)
def strptime_after_a_sort():
    prices = mr.read_csv("stocks.csv").filter(col("symbol") == "IBM").sort("date", descending=True)
    return prices.map(lambda row: {"month": f"{datetime.strptime(row['date'], '%b %d %Y'):%Y-%m}", "usd": row["price"]})


@program("SELECT strftime(measured_on - INTERVAL 7 HOUR, '%H'), count(*) FROM solar GROUP BY ALL")
def local_hours_from_the_text():
    hours = mr.read_csv("solar.csv").map(lambda row: {"hour": row["measured_on"][11:13]})
    return hours.group_by("hour").len()


@program("SELECT year(day), sum(rain) FROM catchment GROUP BY ALL")
def reduce_by_key():
    pairs = mr.read_csv("catchment.csv").map(lambda row: (int(row["Date"].split(".")[2]), row["rainfall[mm]"]))
    return [{"year": year, "rain": rain} for year, rain in pairs.reduce_by_key(lambda a, b: a + b).collect()]


@program("SELECT word, count(*) FROM (SELECT unnest(split(Name, ' ')) AS word FROM cars) GROUP BY ALL")
def flat_map():
    words = mr.read_json("cars.json").flat_map(lambda car: [{"word": word} for word in car["Name"].split(" ")])
    return words.group_by("word").len()


@program("SELECT max(Ozone) FROM air WHERE Wind > 10")
def max_after_a_function_as_a_filter():
    return mr.read_csv("air.csv").filter(lambda row: row["Wind"] > 10).select(col("Ozone").max())


@program("SELECT max(Date) FROM sp500 WHERE Close < 1000", text=["Date"])
def latest_date_after_a_function_as_a_filter():
    return mr.read_csv("sp500.csv.gz").filter(lambda row: row["Close"] < 1000).select(col("Date").max())


@program("SELECT sum(Sales / Quantity) FROM superstore")
def map_batches():
    orders = mr.read_csv("superstore.csv.gz")
    prices = orders.map_batches(lambda batch: {"price": pc.divide(batch["Sales"], batch["Quantity"])})
    return prices.select(col("price").sum())


@program("SELECT count(*) FROM planes WHERE year IS NOT NULL")
def map_batches_with_the_marker():
    planes = mr.read_csv("planes.csv")
    return planes.map_batches(lambda batch: batch.filter(pc.not_equal(batch["year"], "NA"))).size()


@program("SELECT id FROM survey WHERE Age > 40")
def map_of_the_unnamed_column():
    return mr.read_csv("survey.csv").filter(lambda row: row["Age"] > 40).map(lambda row: {"id": row[""]})


@program("""SELECT coalesce(Ozone, "Solar.R", 0) + 1 FROM air ORDER BY rowid""", ordered=True)
def arithmetic_after_coalesce():
    readings = mr.read_csv("air.csv").select(v=mr.coalesce(col("Ozone"), col("Solar.R")))
    return readings.map(lambda row: {"v": (row["v"] or 0) + 1})
