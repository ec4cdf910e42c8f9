"""Programs that use a column of numbers with markers such as NA in one step."""

from pairing import program

import mrcore as mr
from mrcore import col


@program("SELECT species, min(body_mass_g), max(body_mass_g), avg(bill_length_mm) FROM penguins GROUP BY ALL")
def extremes_by_group():
    mass = col("body_mass_g")
    groups = mr.read_csv("penguins.csv").group_by("species")
    return groups.agg(least=mass.min(), most=mass.max(), bill=col("bill_length_mm").mean())


@program("SELECT carrier, avg(arr_delay), max(dep_delay), count(air_time), count(*) FROM flights GROUP BY ALL")
def delays_by_carrier():
    groups = mr.read_csv("flights.csv").group_by("carrier")
    return groups.agg(col("arr_delay").mean(), col("dep_delay").max(), col("air_time").count(), mr.len())


@program("SELECT count(*) FROM flights WHERE dep_delay > 60 AND arr_delay < dep_delay")
def comparison_of_two_columns():
    return mr.read_csv("flights.csv").filter((col("dep_delay") > 60) & (col("arr_delay") < col("dep_delay"))).size()


@program("SELECT title, budget FROM movies ORDER BY budget DESC, rowid LIMIT 15", ordered=True, text=["budget"])
def descending_sort():
    movies = mr.read_csv("movies.csv")
    return movies.sort("budget", descending=True, nulls_last=True).head(15).select("title", "budget")


@program("SELECT name FROM sleep ORDER BY brainwt NULLS FIRST, name", ordered=True)
def ascending_sort():
    return mr.read_csv("sleep.csv").sort("brainwt", "name").select("name")


@program("SELECT city, year, month FROM housing ORDER BY volume DESC LIMIT 5")
def top_rows():
    return mr.read_csv("housing.csv").top_k(5, by="volume").select("city", "year", "month")


@program("SELECT origin, count(*) FROM weather WHERE pressure IS NULL GROUP BY ALL")
def rows_without_a_value():
    return mr.read_csv("weather.csv").filter(col("pressure").is_null()).group_by("origin").len()


@program("SELECT count(*) FROM housing WHERE sales IS NOT NULL AND listings IS NOT NULL")
def complete_rows():
    return mr.read_csv("housing.csv").drop_nulls(["sales", "listings"]).size()


@program("SELECT manufacturer, min(year) FROM planes WHERE year IS NOT NULL GROUP BY ALL")
def marker_removed_by_its_text():
    return mr.read_csv("planes.csv").filter(col("year") != "NA").group_by("manufacturer").agg(col("year").min())


@program("SELECT year, count(*) FROM planes GROUP BY ALL", text=["year"])
def as_a_group_key():
    return mr.read_csv("planes.csv").group_by("year").len()


@program("SELECT name, sleep_rem / sleep_total, brainwt * 1000 + 1 FROM sleep ORDER BY rowid", ordered=True)
def arithmetic():
    return mr.read_csv("sleep.csv").select("name", col("sleep_rem") / col("sleep_total"), col("brainwt") * 1000 + 1)


@program("SELECT count(*) FROM weather WHERE wind_dir BETWEEN 80 AND 120 OR wind_dir IN (0, 360)")
def ranges_and_sets():
    direction = col("wind_dir")
    return mr.read_csv("weather.csv").filter(direction.is_between(80, 120) | direction.is_in([0, 360])).size()


@program("SELECT year, median(median), stddev(sales), corr(sales, listings) FROM housing GROUP BY ALL")
def statistics():
    years = mr.read_csv("housing.csv").group_by("year")
    return years.agg(col("median").median(), col("sales").std(), r=mr.corr("sales", "listings"))


@program("SELECT min(price), max(price), avg(price) FROM wti")
def dots_as_markers():
    price = col("DCOILWTICO")
    return mr.read_csv("wti.csv.gz").select(least=price.min(), most=price.max(), mean=price.mean())


@program(
    """UNPIVOT (SELECT count(sales) AS count, count(*) - count(sales) AS null_count, avg(sales) AS mean,
    stddev(sales) AS std, min(sales) AS min, max(sales) AS max FROM housing) ON COLUMNS(*)"""
)
def describe():
    return mr.read_csv("housing.csv").describe(percentiles=None).select("statistic", "sales")


@program("SELECT sex, avg(body_mass_g), count(*) FROM penguins GROUP BY ALL")
def declared_marker():
    return mr.read_csv("penguins.csv", nulls=["NA"]).group_by("sex").agg(col("body_mass_g").mean(), mr.len())


@program("SELECT engine, max(speed), sum(speed) FROM planes GROUP BY ALL")
def mostly_markers():
    return mr.read_csv("planes.csv").group_by("engine").agg(fastest=mr.max("speed"), total=mr.sum("speed"))


@program("""SELECT Island, min("Delta 13 C (o/oo)"), max("Delta 13 C (o/oo)") FROM nests GROUP BY ALL""")
def negative_numbers():
    delta = col("Delta 13 C (o/oo)")
    return mr.read_csv("nests.csv").group_by("Island").agg(least=delta.min(), most=delta.max())


@program("SELECT avg(flow), max(flow) FROM catchment")
def nan_as_a_marker():
    flow = col("Discharge[ls-1]").fill_nan(None)
    return mr.read_csv("catchment.csv").select(mean=flow.mean(), most=flow.max())


@program("SELECT count(*) - count(sleep_rem), count(*) - count(brainwt) FROM sleep")
def null_counts():
    return mr.read_csv("sleep.csv").select("sleep_rem", "brainwt").null_count()
