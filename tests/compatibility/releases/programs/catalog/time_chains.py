"""Programs that pass a text column of dates or times through a step, and then use the result."""

from pairing import program

import mrcore as mr
from mrcore import col


@program("SELECT max(previous) FROM (SELECT lag(Date) OVER (ORDER BY rowid) AS previous FROM sp500)", text=["Date"])
def shift_then_max():
    return mr.read_csv("sp500.csv.gz").with_columns(col("Date").shift()).select(col("Date").max())


@program("SELECT Date FROM sp500 QUALIFY Date - lag(Date) OVER (ORDER BY rowid) > 4", text=["Date"])
def gaps_between_rows():
    days = mr.read_csv("sp500.csv.gz").with_columns(previous=col("Date").shift())
    return days.filter((col("Date").date() - col("previous").date()).dt.total_days() > 4).select("Date")


@program("SELECT count(*) FROM (FROM brent QUALIFY day > lag(day) OVER (ORDER BY rowid))")
def comparison_with_the_previous_row():
    return mr.read_csv("brent.csv").filter(col("day") > col("day").shift()).size()


@program("SELECT count(*) FROM (FROM catchment QUALIFY lead(day) OVER (ORDER BY rowid) >= '2015-06-15')")
def shift_then_filter():
    days = mr.read_csv("catchment.csv").with_columns(following=col("Date").shift(-1))
    return days.filter(col("following") >= "2015-06-15").size()


@program(
    """SELECT count(*) FROM (FROM catchment
    QUALIFY max(CASE WHEN rain > 10 THEN day END) OVER (ORDER BY rowid) < '2014-01-01')"""
)
def when_and_forward_fill_then_filter():
    last_storm = mr.when(col("rainfall[mm]") > 10).then(col("Date")).forward_fill()
    return mr.read_csv("catchment.csv").with_columns(storm=last_storm).filter(col("storm") < "2014-01-01").size()


@program("SELECT symbol, min(date) FILTER (price > 100) FROM stocks GROUP BY ALL", text=["day"])
def when_then_min():
    return mr.read_csv("stocks.csv").group_by("symbol").agg(day=mr.when(col("price") > 100).then(col("date")).min())


@program("SELECT CASE WHEN price > 100 THEN year(date)::TEXT END, count(*) FROM stocks GROUP BY ALL")
def when_then_slice():
    days = mr.read_csv("stocks.csv").with_columns(day=mr.when(col("price") > 100).then(col("date")))
    return days.group_by(year=col("day").str.slice(-4)).len()


@program("SELECT county FROM shipments GROUP BY 1 ORDER BY first(ship_date ORDER BY rowid), county", ordered=True)
def first_then_sort():
    counties = mr.read_csv("shipments.csv").group_by("county").agg(col("ship_date").first())
    return counties.sort("ship_date", "county").select("county")


@program("SELECT county FROM shipments GROUP BY 1 HAVING last(ship_date ORDER BY rowid) >= '2012-01-01'")
def last_then_filter():
    counties = mr.read_csv("shipments.csv").group_by("county").agg(col("ship_date").last())
    return counties.filter(col("ship_date") >= "2012-01-01").select("county")


@program("SELECT symbol, arg_max(price, date) FROM stocks GROUP BY ALL")
def latest_date_joined_back():
    prices = mr.read_csv("stocks.csv")
    latest = prices.group_by("symbol").agg(col("date").max())
    return prices.join(latest, on=["symbol", "date"]).select("symbol", "price")


@program("SELECT origin, arg_max(temp, time_hour) FROM weather GROUP BY ALL", text=["temp"])
def latest_iso_time_joined_back():
    hours = mr.read_csv("weather.csv")
    latest = hours.group_by("origin").agg(col("time_hour").max())
    return hours.join(latest, on=["origin", "time_hour"]).select("origin", "temp")


@program("SELECT symbol, arg_min(price, date) FROM stocks GROUP BY ALL")
def rows_with_the_earliest_date_of_their_group():
    return mr.read_csv("stocks.csv").filter(col("date") == col("date").min().over("symbol")).select("symbol", "price")


@program("SELECT Date, vix, Close FROM vix JOIN sp500 USING (Date) ORDER BY Date", ordered=True, text=["Date", "vix"])
def join_then_sort():
    days = mr.read_csv("vix.csv.gz").join(mr.read_csv("sp500.csv.gz"), on="Date")
    return days.sort("Date").select("Date", "vix", "Close")


@program("SELECT min(coalesce(day, Date)), max(coalesce(Date, day)) FROM wti FULL JOIN vix ON day = Date", text="*")
def outer_join_then_range():
    days = mr.read_csv("wti.csv.gz").join(mr.read_csv("vix.csv.gz"), on="Date", how="outer")
    return days.select(first=col("Date").min(), last=col("Date").max())


@program("SELECT max(coalesce(Date, day)) FROM wti LEFT JOIN vix ON day = Date", text=["day"])
def coalesce_then_max():
    volatility = mr.read_csv("vix.csv.gz").with_columns(traded=col("Date"))
    days = mr.read_csv("wti.csv.gz").join(volatility, on="Date", how="left")
    return days.select(day=mr.coalesce(col("traded"), col("Date"))).select(col("day").max())


@program("SELECT count(*), avg(DPB - price) FROM brent JOIN wti USING (day)")
def join_of_two_spellings_after_parsing():
    brent = mr.read_csv("brent.csv").with_columns(col("day").date())
    days = brent.join(mr.read_csv("wti.csv.gz").with_columns(day=col("Date").date()), on="day")
    return days.select(mr.len(), spread=(col("DPB") - col("DCOILWTICO")).mean())


@program("SELECT name, max(unemploy) FROM economics ASOF JOIN presidents ON date >= start GROUP BY ALL")
def asof_join():
    months = mr.read_csv("economics.csv").join_asof(mr.read_csv("presidents.csv"), left_on="date", right_on="start")
    return months.group_by("name").agg(col("unemploy").max())


@program(
    "SELECT day FROM (SELECT Date AS day FROM vix UNION SELECT Date FROM sp500) ORDER BY 1", ordered=True, text="*"
)
def concat_then_sort():
    days = mr.concat([mr.read_csv("vix.csv.gz").select("Date"), mr.read_csv("sp500.csv.gz").select("Date")])
    return days.unique().sort("Date")


@program("SELECT min(day), max(day) FROM (SELECT day FROM brent UNION ALL SELECT date FROM seattle)", text="*")
def concat_of_two_spellings_then_range():
    days = mr.concat([mr.read_csv("brent.csv").select("day"), mr.read_csv("seattle.csv").select(day=col("date"))])
    return days.select(first=col("day").min(), last=col("day").max())


@program(
    'SELECT kind, max(day) FROM (UNPIVOT presidents ON start, "end" INTO NAME kind VALUE day) GROUP BY 1', text="*"
)
def unpivot_then_max():
    events = mr.read_csv("presidents.csv").unpivot(["start", "end"], index="name")
    return events.group_by("variable").agg(col("value").max())


@program("SELECT min(Date) FROM sp500 WHERE High > 2000", text=["Date"])
def index_of_unpivot_then_min():
    prices = mr.read_csv("sp500.csv.gz").unpivot(["High", "Low"], index="Date")
    return prices.filter(col("value") > 2000).select(col("Date").min())


@program("SELECT symbol, max(date) FROM stocks GROUP BY ALL", text=["date"])
def list_then_max():
    return mr.read_csv("stocks.csv").group_by("symbol").agg(col("date")).select("symbol", col("date").list.max())


@program("SELECT date, symbol FROM stocks ORDER BY ALL", ordered=True, text=["date"])
def explode_then_sort():
    days = mr.read_csv("stocks.csv").group_by("symbol").agg(col("date")).explode("date")
    return days.sort("date", "symbol").select("date", "symbol")


@program("SELECT date, sum(price) FROM stocks GROUP BY ALL ORDER BY date", ordered=True, text=["date"])
def group_key_then_sort():
    return mr.read_csv("stocks.csv").group_by("date").agg(col("price").sum()).sort("date")


@program("SELECT sum(amount) OVER (ORDER BY date, rowid) FROM spanish_bank ORDER BY rowid", ordered=True)
def running_total_in_order_of_dates():
    payments = mr.read_csv("spanish_bank.csv").with_columns(account=mr.lit(1))
    return payments.select(col("amount").cum_sum().over("account", order_by="date"))


@program("SELECT county, dense_rank() OVER (PARTITION BY county ORDER BY ship_date) FROM shipments")
def rank():
    return mr.read_csv("shipments.csv").select("county", col("ship_date").rank("dense").over("county"))


@program(
    "SELECT avg(flow) OVER (ORDER BY time RANGE INTERVAL 359 MINUTE PRECEDING) FROM water ORDER BY rowid", ordered=True
)
def moving_average_across_a_change_of_clocks():
    return mr.read_csv("water.csv").select(col("Water flow [l/s]").rolling_mean_by("Time", "6h"))


@program("SELECT signal, strftime(max(date), '%Y-%m') FROM ohlc GROUP BY ALL")
def max_then_slice():
    latest = mr.read_json("ohlc.json").group_by("signal").agg(col("date").max())
    return latest.with_columns(col("date").str.slice(0, 7))


@program("SELECT 'min', min(Date) FROM vix UNION ALL SELECT 'max', max(Date) FROM vix", text=["Date"])
def describe():
    statistics = mr.read_csv("vix.csv.gz").describe()
    return statistics.filter(col("statistic").is_in(["min", "max"])).select("statistic", "Date")
