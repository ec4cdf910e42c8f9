"""Computes the right answers with DuckDB, which is told what each file means: its markers, and its format of dates.

Each file is a table with the name of the file. Its ``rowid`` is the order of the file, and its times are in UTC.
"""

import duckdb

NA = "nullstr = 'NA'"
ROW_NAMES = "header = true, names = ['id']"
US_DATES = "dateformat = '%m/%d/%Y'"
OPTIONS = {
    "air.csv": f"{NA}, {ROW_NAMES}",
    "auto_mpg.csv": ROW_NAMES,
    "baboons.csv": f"{ROW_NAMES}, types = {{'date': 'VARCHAR'}}",
    "brent.csv": US_DATES,
    "catchment.csv": "delim = ';', dateformat = '%d.%m.%Y', nullstr = 'nan', names = ['day', 'rain', 'turc', 'flow']",
    "counties.csv.gz": "header = false, all_varchar = true",
    "cycling.csv.gz": ROW_NAMES,
    "eurusd.csv": "header = true, names = ['time']",
    "fertility.csv": "header = true",
    "flights.csv": NA,
    "glucose.csv.gz": "strict_mode = false",  # it mixes line endings
    "goog.csv": "header = true, names = ['day']",
    "housing.csv": NA,
    "lung.csv": f"{NA}, {ROW_NAMES}",
    "movies.csv": f"{NA}, {ROW_NAMES}",
    "nests.csv": NA,
    "penguins.csv": NA,
    "planes.csv": NA,
    "sea.csv.gz": "names = ['time', 'celsius']",
    "seattle.csv": "dateformat = '%Y/%m/%d'",
    "shipments.csv": "timestampformat = '%m/%d/%Y %H:%M:%S', types = {'ship_date': 'TIMESTAMP'}",
    "sleep.csv": NA,
    "sp500.csv.gz": US_DATES,
    "spanish_bank.csv": "dateformat = '%d/%m/%Y'",
    "stocks.csv": "dateformat = '%b %d %Y', types = {'date': 'DATE'}",
    "survey.csv": f"{NA}, {ROW_NAMES}",
    "swiss_bank.csv": "delim = ';', dateformat = '%d.%m.%Y'",
    "temperatures.csv": "timestampformat = '%Y/%m/%d %H:%M', types = {'date': 'TIMESTAMP'}",
    "vix.csv.gz": f"{US_DATES}, nullstr = '.'",
    "water.csv": "names = ['time', 'flow']",
    "weather.csv": NA,
    "wti.csv.gz": f"{US_DATES}, nullstr = '.', names = ['day', 'price']",
}


def expected_rows(queries, paths):
    """Returns the rows of each query by its name. A query may also read a file by its name, with options of its own."""
    with duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 1}) as database:
        database.execute("SET TimeZone = 'UTC'")
        database.execute("SET file_search_path = ?", [",".join({str(path.parent) for path in paths.values()})])
        for name in paths:
            load_table(database, name)
        rows = {}
        for name, query in queries.items():
            rows[name] = rows_of(database, query)
            if all(value is None for row in rows[name] for value in row):
                raise ValueError(f"the SQL of {name} gives no value, so the program would prove nothing")
        return rows


def load_table(database, name):
    table = name.partition(".")[0]
    reader = "read_json" if name.endswith(".json") else "read_csv"
    options = f", {OPTIONS[name]}" if name in OPTIONS else ""
    rows_of(database, f"CREATE TABLE {table} AS FROM {reader}('{name}', sample_size = -1{options})")
    for column, column_type, *_ in database.execute(f"DESCRIBE {table}").fetchall():
        if column_type == "TIMESTAMP WITH TIME ZONE":
            database.execute(f'ALTER TABLE {table} ALTER "{column}" TYPE TIMESTAMP')


def rows_of(database, query):
    try:
        return database.execute(query).fetchall()
    except duckdb.Error as error:
        raise ValueError(f"DuckDB cannot run {query}: {error}") from None
