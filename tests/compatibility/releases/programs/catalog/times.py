"""Programs that use a text column of dates or times in one step."""

from datetime import date, datetime

from pairing import program

import mrcore as mr
from mrcore import col


@program("SELECT min(Date), max(Date) FROM sp500")
def range_of_us_dates():
    return mr.read_csv("sp500.csv.gz").select(first=col("Date").min(), last=col("Date").max())


@program("SELECT Date, Close FROM sp500 ORDER BY Date DESC LIMIT 10", ordered=True, text=["Date"])
def sort_of_us_dates():
    return mr.read_csv("sp500.csv.gz").sort("Date", descending=True).head(10).select("Date", "Close")


@program("SELECT count(*), avg(DPB) FROM brent WHERE day >= '2008-01-01' AND day < '2009-01-01'")
def filter_of_us_dates():
    year = mr.read_csv("brent.csv").filter((col("day") >= "2008-01-01") & (col("day") < "2009-01-01"))
    return year.select(mr.len(), col("DPB").mean())


@program("SELECT year(ship_date), sum(total_cost) FROM shipments GROUP BY ALL")
def years_of_us_times():
    return mr.read_csv("shipments.csv").group_by(year=col("ship_date").dt.year()).agg(col("total_cost").sum())


@program("SELECT date_trunc('month', day), sum(rain) FROM catchment GROUP BY ALL")
def months_of_german_dates():
    months = mr.read_csv("catchment.csv").group_by(month=col("Date").dt.truncate("1mo"))
    return months.agg(col("rainfall[mm]").sum())


@program("SELECT count(*) FROM catchment WHERE day BETWEEN '2013-02-10' AND '2014-03-05'")
def german_dates_between_two_dates():
    return mr.read_csv("catchment.csv").filter(col("Date").is_between(date(2013, 2, 10), date(2014, 3, 5))).size()


@program("SELECT amount FROM spanish_bank ORDER BY date, rowid", ordered=True)
def sort_of_spanish_dates():
    return mr.read_csv("spanish_bank.csv").sort("date").select("amount")


@program("""SELECT replace(Solde, '''', '')::DOUBLE FROM swiss_bank ORDER BY "Date de valeur" """, ordered=True)
def sort_of_swiss_dates():
    return mr.read_csv("swiss_bank.csv").sort("Date de valeur").select("Solde")


@program("SELECT id FROM baboons ORDER BY strptime(date, '%d/%m/%y'), id", ordered=True)
def sort_of_two_digit_years():
    return mr.read_csv("baboons.csv").with_row_index("id", offset=1).sort("date", "id").select("id")


@program("SELECT symbol, min(date), max(date) FROM stocks GROUP BY ALL")
def range_of_english_dates():
    return mr.read_csv("stocks.csv").group_by("symbol").agg(first=col("date").min(), last=col("date").max())


@program("SELECT symbol, price FROM stocks WHERE date = '2005-03-01'")
def equality_with_a_date():
    return mr.read_csv("stocks.csv").filter(col("date") == date(2005, 3, 1)).select("symbol", "price")


@program("SELECT hour(date), avg(temp) FROM temperatures GROUP BY ALL")
def hours_of_times_with_slashes():
    return mr.read_csv("temperatures.csv").group_by(hour=col("date").dt.hour()).agg(col("temp").mean())


@program("SELECT isodow(date), sum(precipitation) FROM seattle WHERE date >= '2015-01-01' GROUP BY ALL")
def weekdays_of_dates_with_slashes():
    days = mr.read_csv("seattle.csv").filter(col("date") >= "2015-01-01")
    return days.group_by(weekday=col("date").dt.weekday()).agg(col("precipitation").sum())


@program("SELECT count(*) FROM sea WHERE time >= '2016-07-01 12:00' AND time < '2016-07-03 06:00'")
def filter_of_utc_times_with_a_space():
    time = col("time (UTC)")
    return mr.read_csv("sea.csv.gz").filter((time >= "2016-07-01 12:00") & (time < "2016-07-03 06:00")).size()


@program("SELECT origin, min(time_hour), max(time_hour) FROM weather GROUP BY ALL", text=["first", "last"])
def range_of_iso_times():
    return mr.read_csv("weather.csv").group_by("origin").agg(first=col("time_hour").min(), last=col("time_hour").max())


@program("SELECT count(*) FROM water WHERE time >= TIMESTAMPTZ '2022-04-01 00:00:00+00'")
def offsets_against_a_utc_time():
    return mr.read_csv("water.csv").filter(col("Time") >= "2022-04-01T00:00:00Z").size()


@program("SELECT count(*) FROM water WHERE time < TIMESTAMPTZ '2022-04-01 00:00:00+02'")
def offsets_against_a_time_with_an_offset():
    return mr.read_csv("water.csv").filter(col("Time") < "2022-04-01T00:00:00+02:00").size()


@program("SELECT count(*), sum(ac_power__752) FROM solar WHERE measured_on >= TIMESTAMPTZ '2022-03-19 00:00:00-07'")
def offsets_against_the_local_day():
    day = mr.read_csv("solar.csv").filter(col("measured_on") >= "2022-03-19")
    return day.select(mr.len(), col("ac_power__752").sum())


@program("SELECT strftime(measured_on - INTERVAL 7 HOUR, '%Y-%m-%d'), max(ac_power__752) FROM solar GROUP BY ALL")
def local_day_by_slicing():
    return mr.read_csv("solar.csv").group_by(day=col("measured_on").str.slice(0, 10)).agg(col("ac_power__752").max())


@program("SELECT (time::TIMESTAMPTZ AT TIME ZONE 'Europe/Paris')::DATE, count(*), avg(flow) FROM water GROUP BY ALL")
def local_days_across_a_change_of_clocks():
    day = col("Time").str.to_datetime().dt.convert_time_zone("Europe/Paris").dt.date()
    return mr.read_csv("water.csv").group_by(day=day).agg(mr.len(), col("Water flow [l/s]").mean())


@program("""SELECT name, start, "end" - start FROM presidents""")
def difference_of_parsed_dates():
    terms = mr.read_csv("presidents.csv").with_columns(col("start", "end").str.to_date())
    return terms.select("name", "start", days=(col("end") - col("start")).dt.total_days())


@program("SELECT date_trunc('day', datetime), count(*), max(glucose) FROM glucose GROUP BY ALL")
def daily_windows():
    days = mr.read_csv("glucose.csv.gz").group_by_dynamic("datetime", every="1d")
    return days.agg(mr.len(), col("glucose").max())


@program("SELECT sum(pageviews) FROM pageviews WHERE date_hour > '2013-02-20 12:30'")
def filter_by_a_datetime():
    hours = mr.read_csv("pageviews.csv").filter(col("date_hour") > datetime(2013, 2, 20, 12, 30))
    return hours.select(col("pageviews").sum())


@program("SELECT make_timestamp(avg(epoch_us(date_hour))::BIGINT) FROM pageviews")
def mean_of_timestamps():
    return mr.read_csv("pageviews.csv", types={"date_hour": "timestamp"}).select("date_hour").mean()


@program("SELECT last_day(Date), max(High) FROM sp500 GROUP BY ALL")
def month_ends_of_declared_dates():
    days = mr.read_csv("sp500.csv.gz", types={"Date": "date"})
    return days.group_by(month=col("Date").dt.month_end()).agg(col("High").max())


@program("SELECT year(Year), count(*) FROM cars WHERE Year >= '1978-01-01' GROUP BY ALL")
def dates_in_json():
    return mr.read_json("cars.json").filter(col("Year") >= "1978-01-01").group_by(year=col("Year").dt.year()).len()


@program("SELECT count(*) FROM economics WHERE year(date) >= 2000")
def iso_dates_against_a_year():
    return mr.read_csv("economics.csv").filter(col("date") >= "2000").size()


@program("SELECT count(*) FROM economics WHERE date < '2000-07-01'")
def iso_dates_up_to_a_month():
    return mr.read_csv("economics.csv").filter(col("date") < "2000-07").size()


@program("SELECT count(*) FROM pageviews WHERE date_hour::DATE > '2013-02-19'")
def iso_times_after_the_end_of_a_day():
    return mr.read_csv("pageviews.csv").filter(col("date_hour") > "2013-02-19 23:59:59").size()
