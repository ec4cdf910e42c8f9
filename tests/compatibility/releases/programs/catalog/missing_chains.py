"""Programs that pass a column of numbers with markers such as NA through a step, and then use the result."""

from pairing import program

import mrcore as mr
from mrcore import col


@program("SELECT max(previous) FROM (SELECT lag(Ozone) OVER (ORDER BY rowid) AS previous FROM air)")
def shift_then_max():
    return mr.read_csv("air.csv").with_columns(previous=col("Ozone").shift()).select(col("previous").max())


@program(
    """SELECT city, year, month FROM housing
    QUALIFY sales > 2 * lag(sales) OVER (PARTITION BY city ORDER BY rowid)"""
)
def shift_then_filter():
    months = mr.read_csv("housing.csv").with_columns(previous=col("sales").shift().over("city"))
    return months.filter(col("sales") > 2 * col("previous")).select("city", "year", "month")


@program("SELECT count(*) FROM (FROM air QUALIFY Ozone > lag(Ozone) OVER (ORDER BY rowid))")
def comparison_with_the_previous_row():
    return mr.read_csv("air.csv").filter(col("Ozone") > col("Ozone").shift()).size()


@program(
    """SELECT origin, max(filled), avg(filled) FROM (SELECT origin,
    last_value(pressure IGNORE NULLS) OVER (PARTITION BY origin ORDER BY rowid) AS filled FROM weather) GROUP BY ALL"""
)
def forward_fill_then_aggregate():
    filled = mr.read_csv("weather.csv").with_columns(col("pressure").forward_fill().over("origin"))
    return filled.group_by("origin").agg(most=col("pressure").max(), mean=col("pressure").mean())


@program(
    "SELECT last_value(price IGNORE NULLS) OVER (ORDER BY rowid) FROM wti ORDER BY rowid", ordered=True, text=["price"]
)
def forward_fill_of_holidays():
    return mr.read_csv("wti.csv.gz").select(price=col("DCOILWTICO").forward_fill())


@program(
    """SELECT Month, Day FROM air
    ORDER BY last_value(Ozone IGNORE NULLS) OVER (ORDER BY rowid DESC) DESC, rowid LIMIT 20""",
    ordered=True,
)
def backward_fill_then_sort():
    filled = mr.read_csv("air.csv").with_columns(col("Ozone").backward_fill())
    return filled.sort("Ozone", descending=True).head(20).select("Month", "Day")


@program("SELECT origin, avg(coalesce(wind_gust, 0)), max(coalesce(wind_gust, 0)) FROM weather GROUP BY ALL")
def fill_null_with_zero():
    filled = mr.read_csv("weather.csv").with_columns(col("wind_gust").fill_null(0))
    return filled.group_by("origin").agg(mean=col("wind_gust").mean(), most=col("wind_gust").max())


@program("SELECT coalesce(body_mass_g, avg(body_mass_g) OVER (PARTITION BY species)) FROM penguins")
def fill_null_with_the_mean():
    mass = col("body_mass_g")
    return mr.read_csv("penguins.csv").select(mass.fill_null(mass.mean().over("species")))


@program(
    "SELECT month, max(coalesce(wind_gust, wind_speed)), min(coalesce(wind_gust, wind_speed)) FROM weather GROUP BY 1"
)
def coalesce_then_aggregate():
    hours = mr.read_csv("weather.csv").with_columns(wind=mr.coalesce(col("wind_gust"), col("wind_speed")))
    return hours.group_by("month").agg(most=col("wind").max(), least=col("wind").min())


@program('SELECT Month, max(CASE WHEN Temp > 80 THEN Ozone ELSE "Solar.R" END) FROM air GROUP BY ALL')
def when_then_max():
    reading = mr.when(col("Temp") > 80).then(col("Ozone")).otherwise(col("Solar.R"))
    return mr.read_csv("air.csv").with_columns(reading=reading).group_by("Month").agg(col("reading").max())


@program(
    """SELECT CASE WHEN body_mass_g >= 5000 THEN 'large' WHEN body_mass_g >= 3500 THEN 'medium' ELSE 'other' END,
    count(*) FROM penguins GROUP BY ALL"""
)
def when_into_classes():
    mass = col("body_mass_g")
    size = mr.when(mass >= 5000).then(mr.lit("large")).when(mass >= 3500).then(mr.lit("medium"))
    return mr.read_csv("penguins.csv").group_by(size=size.otherwise(mr.lit("other"))).len()


@program("SELECT lpad(dep_time::TEXT, 4, '0') FROM flights WHERE month = 2 AND day = 8 ORDER BY rowid", ordered=True)
def when_then_zfill():
    flights = mr.read_csv("flights.csv").filter((col("month") == 2) & (col("day") == 8))
    departures = flights.select(time=mr.when(col("dep_time") != "NA").then(col("dep_time")))
    return departures.select(col("time").str.zfill(4))


@program("SELECT left(year::TEXT, 3) || '0s', count(*) FROM planes GROUP BY ALL")
def when_then_slice():
    planes = mr.read_csv("planes.csv").with_columns(built=mr.when(col("year") != "NA").then(col("year")))
    return planes.group_by(decade=mr.concat_str(col("built").str.slice(0, 3), mr.lit("0s"))).len()


@program("""SELECT count(*) FROM air WHERE (CASE WHEN Month < 7 THEN Ozone ELSE "Solar.R" END) IS NULL""")
def when_then_comparison_with_the_marker():
    reading = mr.when(col("Month") < 7).then(col("Ozone")).otherwise(col("Solar.R"))
    return mr.read_csv("air.csv").select(reading=reading).filter(col("reading") == "NA").size()


@program("SELECT tailnum, coalesce(year::TEXT, 'unknown') FROM planes")
def when_replaces_the_marker_with_a_word():
    built = mr.when(col("year") == "NA").then(mr.lit("unknown")).otherwise(col("year"))
    return mr.read_csv("planes.csv").select("tailnum", built=built)


@program(
    "SELECT lpad(coalesce(dep_time, arr_time)::TEXT, 4, '0') FROM flights WHERE dest = 'EGE' AND dep_time NOT NULL"
)
def coalesce_then_zfill():
    flown = mr.read_csv("flights.csv").filter((col("dest") == "EGE") & (col("dep_time") != "NA"))
    return flown.select(mr.coalesce(col("dep_time"), col("arr_time")).str.zfill(4))


@program("SELECT length(coalesce(sales, listings)::TEXT) AS digits, count(*) FROM housing GROUP BY 1 HAVING digits > 2")
def coalesce_then_length():
    digits = mr.coalesce(col("sales"), col("listings")).str.len_chars()
    return mr.read_csv("housing.csv").group_by(digits=digits).len().filter(col("digits") > 2)


@program(
    "SELECT city, first(sales ORDER BY rowid) AS f FROM housing GROUP BY 1 ORDER BY f NULLS FIRST, city",
    ordered=True,
    text=["sales"],
)
def first_then_sort():
    return mr.read_csv("housing.csv").group_by("city").agg(col("sales").first()).sort("sales", "city")


@program(
    "SELECT max(latest), min(latest) FROM (SELECT last(listings ORDER BY rowid) AS latest FROM housing GROUP BY city)"
)
def last_then_max():
    latest = mr.read_csv("housing.csv").group_by("city").agg(col("listings").last())
    return latest.select(most=col("listings").max(), least=col("listings").min())


@program(
    """SELECT kind, min(hours), max(hours)
    FROM (UNPIVOT sleep ON sleep_rem, sleep_cycle, brainwt INTO NAME kind VALUE hours) GROUP BY ALL"""
)
def unpivot_then_aggregate():
    long = mr.read_csv("sleep.csv").unpivot(["sleep_rem", "sleep_cycle", "brainwt"], index="name")
    return long.group_by("variable").agg(least=col("value").min(), most=col("value").max())


@program("SELECT kind, max(v) FROM (UNPIVOT air ON Ozone, Temp, Wind INTO NAME kind VALUE v) GROUP BY ALL")
def unpivot_beside_complete_columns():
    long = mr.read_csv("air.csv").unpivot(["Ozone", "Temp", "Wind"], index=["Month", "Day"])
    return long.group_by("variable").agg(col("value").max())


@program("SELECT Month, max(Ozone) FROM air GROUP BY ALL")
def list_then_max():
    return mr.read_csv("air.csv").group_by("Month").agg(col("Ozone")).select("Month", col("Ozone").list.max())


@program("SELECT Month, list(Ozone ORDER BY Ozone) FILTER (Ozone NOT NULL) FROM air GROUP BY ALL", text=["readings"])
def list_then_sort():
    months = mr.read_csv("air.csv").group_by("Month").agg(readings=mr.collect("Ozone"))
    return months.with_columns(col("readings").list.sort())


@program("SELECT max(Ozone), sum(Ozone) FROM air")
def explode_then_aggregate():
    readings = mr.read_csv("air.csv").group_by("Month").agg(col("Ozone")).explode("Ozone")
    return readings.select(most=col("Ozone").max(), total=col("Ozone").sum())


@program("SELECT max(Ozone) OVER (ORDER BY rowid) FROM air WHERE Ozone NOT NULL ORDER BY rowid", ordered=True, text="*")
def running_maximum():
    return mr.read_csv("air.csv").filter(col("Ozone") != "NA").select(col("Ozone").cum_max())


@program(
    """SELECT name, CASE WHEN brainwt NOT NULL THEN dense_rank() OVER (ORDER BY brainwt DESC NULLS LAST) END
    FROM sleep"""
)
def rank():
    return mr.read_csv("sleep.csv").select("name", col("brainwt").rank("dense", descending=True))


@program(
    """SELECT sales - lag(sales) OVER w, CASE WHEN count(sales) OVER w = 3 THEN avg(sales) OVER w END FROM housing
    WINDOW w AS (PARTITION BY city ORDER BY rowid ROWS 2 PRECEDING) ORDER BY rowid""",
    ordered=True,
)
def differences_and_moving_average():
    sales = col("sales")
    return mr.read_csv("housing.csv").select(change=sales.diff().over("city"), mean=sales.rolling_mean(3).over("city"))


@program("SELECT city, year, month FROM housing QUALIFY sales = max(sales) OVER (PARTITION BY city)")
def rows_with_the_maximum_of_their_group():
    best = mr.read_csv("housing.csv").filter(col("sales") == col("sales").max().over("city"))
    return best.select("city", "year", "month")


@program("""SELECT greatest(Ozone, "Solar.R") FROM air ORDER BY rowid""", ordered=True)
def maximum_across_columns():
    return mr.read_csv("air.csv").select(mr.max_horizontal("Ozone", "Solar.R"))


@program("SELECT max(v), min(v) FROM (SELECT vix AS v FROM vix UNION ALL SELECT price FROM wti)")
def concat_of_two_files():
    both = mr.concat(
        [mr.read_csv("vix.csv.gz").select(v=col("vix")), mr.read_csv("wti.csv.gz").select(v=col("DCOILWTICO"))]
    )
    return both.select(most=col("v").max(), least=col("v").min())


@program("SELECT max(v), count(v) FROM (SELECT Ozone AS v FROM air UNION ALL SELECT Temp FROM air)")
def concat_with_a_complete_column():
    days = mr.read_csv("air.csv")
    both = mr.concat([days.select(v=col("Ozone")), days.select(v=col("Temp"))])
    return both.select(most=col("v").max(), known=col("v").count())


@program(
    """SELECT carrier, min(planes.year), max(arr_delay), max(speed) FROM flights LEFT JOIN planes USING (tailnum)
    GROUP BY ALL"""
)
def join_then_aggregate():
    planes = mr.read_csv("planes.csv").select("tailnum", "speed", built=col("year"))
    carriers = mr.read_csv("flights.csv").join(planes, on="tailnum", how="left").group_by("carrier")
    return carriers.agg(col("built").min(), col("arr_delay").max(), col("speed").max())


@program(
    "SELECT species, island, year FROM penguins QUALIFY body_mass_g = max(body_mass_g) OVER (PARTITION BY species)"
)
def maximum_joined_back():
    penguins = mr.read_csv("penguins.csv")
    heaviest = penguins.group_by("species").agg(col("body_mass_g").max())
    return penguins.join(heaviest, on=["species", "body_mass_g"]).select("species", "island", "year")


@program("SELECT year, count(*) FROM planes SEMI JOIN housing USING (year) GROUP BY ALL", text=["year"])
def join_with_a_key_of_integers():
    return mr.read_csv("planes.csv").join(mr.read_csv("housing.csv"), on="year", how="semi").group_by("year").len()


@program("SELECT max(sales) FILTER (month = 1), max(sales) FILTER (month = 7) FROM housing WHERE year = 2005")
def pivot_then_max():
    months = mr.read_csv("housing.csv").filter(col("year") == 2005)
    return months.pivot("month", index="city", values="sales").select(col("1").max(), col("7").max())


@program("SELECT DISTINCT wind_dir FROM weather ORDER BY 1 NULLS FIRST", ordered=True, text=["direction"])
def rename_and_unique_then_sort():
    return mr.read_csv("weather.csv").rename({"wind_dir": "direction"}).select("direction").unique().sort("direction")


@program("SELECT city, max(sales) FROM housing WHERE year >= 2010 GROUP BY ALL")
def cache_then_max():
    recent = mr.read_csv("housing.csv").filter(col("year") >= 2010).cache()
    return recent.group_by("city").agg(col("sales").max())


@program(
    """UNPIVOT (SELECT count(v) AS count, count(*) - count(v) AS null_count, avg(v) AS mean, stddev(v) AS std,
    min(v) AS min, max(v) AS max FROM (SELECT lag(Ozone) OVER (ORDER BY rowid) AS v FROM air)) ON COLUMNS(*)"""
)
def shift_then_describe():
    return mr.read_csv("air.csv").select(col("Ozone").shift()).describe(percentiles=None)


@program("SELECT CASE WHEN Temp > 80 THEN Ozone END FROM air ORDER BY rowid", ordered=True)
def when_then_collect():
    return mr.read_csv("air.csv").select(mr.when(col("Temp") > 80).then(col("Ozone")))
