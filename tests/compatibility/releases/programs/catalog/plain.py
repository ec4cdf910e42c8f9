"""Everyday programs over files whose columns have clear types."""

from pairing import program

import mrcore as mr
from mrcore import col


@program("SELECT Region, Category, sum(Sales), avg(Discount), count(*) FROM superstore GROUP BY ALL")
def sales_by_region():
    groups = mr.read_csv("superstore.csv.gz").group_by("Region", "Category")
    return groups.agg(col("Sales").sum(), col("Discount").mean(), mr.len())


@program("SELECT State, sum(Profit) AS profit FROM superstore GROUP BY ALL ORDER BY profit LIMIT 5", ordered=True)
def states_with_the_largest_losses():
    return mr.read_csv("superstore.csv.gz").group_by("State").agg(col("Profit").sum()).sort("Profit").head(5)


@program(
    """SELECT Region, sum(Quantity) FILTER (Segment = 'Consumer'), sum(Quantity) FILTER (Segment = 'Corporate')
    FROM superstore GROUP BY ALL"""
)
def pivot_of_segments():
    orders = mr.read_csv("superstore.csv.gz")
    wide = orders.pivot("Segment", index="Region", values="Quantity", aggregate_function="sum")
    return wide.select("Region", "Consumer", "Corporate")


@program("SELECT class, sex, avg(survived), median(age), count(age) FROM titanic GROUP BY ALL")
def survival_rates():
    groups = mr.read_csv("titanic.csv").group_by("class", "sex")
    return groups.agg(col("survived").mean(), col("age").median(), known=col("age").count())


@program("SELECT upper(split_part(name, ',', 1)), count(*) FROM titanic GROUP BY ALL HAVING count(*) >= 6")
def large_families():
    family = col("name").str.split(",").list.first().str.to_uppercase()
    return mr.read_csv("titanic.csv").group_by(family=family).len().filter(col("len") >= 6)


@program("SELECT name, count(*), sum(distance) FROM flights JOIN airlines USING (carrier) GROUP BY ALL")
def miles_by_airline():
    flights = mr.read_csv("flights.csv").join(mr.read_csv("airlines.csv"), on="carrier")
    return flights.group_by("name").agg(mr.len(), col("distance").sum())


@program("SELECT DISTINCT dest FROM flights ANTI JOIN airports ON dest = faa")
def destinations_without_an_airport():
    unknown = mr.read_csv("flights.csv").join(mr.read_csv("airports.csv"), left_on="dest", right_on="faa", how="anti")
    return unknown.select("dest").unique()


@program("SELECT faa, alt FROM airports WHERE name LIKE '%Intl%' AND alt > 3000 ORDER BY alt DESC, faa", ordered=True)
def high_international_airports():
    high = mr.read_csv("airports.csv").filter(col("name").str.contains("Intl") & (col("alt") > 3000))
    return high.sort("alt", "faa", descending=[True, False]).select("faa", "alt")


@program("SELECT Origin, avg(Miles_per_Gallon), max(Horsepower), count(Horsepower) FROM cars GROUP BY ALL")
def cars_by_origin():
    groups = mr.read_json("cars.json").group_by("Origin")
    return groups.agg(col("Miles_per_Gallon").mean(), col("Horsepower").max(), known=col("Horsepower").count())


@program("SELECT year, wheat / wages FROM wheat ORDER BY rowid", ordered=True)
def objects_that_lack_a_key():
    return mr.read_json("wheat.json").select("year", weeks=col("wheat") / col("wages"))


@program("SELECT c.name, c.medals.gold FROM (SELECT unnest(data) AS c FROM olympics) WHERE c.medals.total > 0")
def medals_in_nested_json():
    countries = mr.read_json("olympics.json").select("data").explode("data").unnest("data")
    return countries.filter(col("medals.total") > 0).select("name", "medals.gold")


@program("SELECT weather, quantile_cont(wind, 0.9), stddev(temp_max), corr(temp_min, temp_max) FROM seattle GROUP BY 1")
def statistics_by_weather():
    groups = mr.read_csv("seattle.csv").group_by("weather")
    return groups.agg(col("wind").quantile(0.9, "linear"), col("temp_max").std(), r=mr.corr("temp_min", "temp_max"))


@program("SELECT column1, count(*), max(column8::DOUBLE) FROM counties GROUP BY ALL")
def codes_with_leading_zeros_and_no_header():
    return mr.read_csv("counties.csv.gz").group_by("c2").agg(mr.len(), col("c9").max())


@program(
    """SELECT "Country Code", "1960" - "2010" AS fall FROM fertility WHERE fall > 4 ORDER BY fall DESC""", ordered=True
)
def years_as_column_names():
    falls = mr.read_csv("fertility.csv").select("Country Code", fall=col("1960") - col("2010"))
    return falls.filter(col("fall") > 4).sort("fall", descending=True)


@program(
    "SELECT kind, max(pounds) FROM (UNPIVOT meat ON beef, broilers, turkey INTO NAME kind VALUE pounds) GROUP BY 1"
)
def unpivot_of_columns_that_begin_empty():
    long = mr.read_csv("meat.csv").unpivot(["beef", "broilers", "turkey"], index="date")
    return long.group_by("variable").agg(col("value").max())


@program("SELECT date // 10000, avg(co2), count(*) - count(co2) FROM co2 GROUP BY ALL")
def dates_as_integers():
    years = mr.read_csv("co2.csv").group_by(year=col("date") // 10000)
    return years.agg(col("co2").mean(), gaps=col("co2").null_count())


@program("""SELECT metal, min(try_cast("year discovered" AS INT)), avg(density) FROM elements GROUP BY ALL""")
def cast_of_years_among_words():
    return mr.read_csv("elements.csv").group_by("metal").agg(col("year discovered").cast(int).min(), mr.mean("density"))


@program(
    """SELECT county, item_name, total_cost FROM shipments
    QUALIFY row_number() OVER (PARTITION BY county ORDER BY total_cost DESC, rowid) = 1"""
)
def dearest_item_of_each_county():
    dearest = mr.read_csv("shipments.csv").sort("total_cost", descending=True).unique("county", keep="first")
    return dearest.select("county", "item_name", "total_cost")
