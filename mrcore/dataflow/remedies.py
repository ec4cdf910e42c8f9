"""What to write instead of the names and arguments of pandas, Polars and Spark that mrcore lacks.

A key lists names. In a remedy, ``NAME`` stands for the one that was asked for, and ``*`` is the key for all others.
"""

from __future__ import annotations

_NONE = "mrcore has nothing like it: reduce the rows first, and continue with to_polars() or to_pandas()"
_NO_NEIGHBOURS = (
    "mrcore has no expression that reads neighbouring rows: use with_row_index() and a join, window() for spans of "
    "time, or continue with to_polars()"
)
_BY_FUNCTION = "compute it with a function, as in with_columns(x=f) after: def f(row) -> str: ..."
_COUNTS = "write group_by('column').len().sort('len', descending=True)"

_DATASET = {
    "height shape n_rows num_rows empty is_empty": "a dataset is lazy: size() counts its rows, and columns lists these",
    "width": "write len(dataset.columns)",
    "columns schema dtypes": "its columns are unknown: ask before map(), or declare them with named()",
    "collect_schema print_schema info": "use schema, or describe()",
    "sum mean min max median std var quantile n_unique first last": (
        "write select(mr.col('column').NAME()), or mr.all() for each column; head(1) keeps the first row"
    ),
    "nunique": "write select(mr.all().n_unique())",
    "len": "write size(), or select(mr.len())",
    "value_counts count_by_value": f"{_COUNTS}; for words, count()",
    "sort_values order_by": "write sort('column', descending=True)",
    "sort_by_key": "pairs are sorted by key already after count() and reduce_by_key()",
    "nlargest": "write top_k(10, by='column')",
    "nsmallest": "write bottom_k(10, by='column')",
    "drop_duplicates": "write unique(), or unique('column', keep='first')",
    "duplicated is_duplicated is_unique": "write filter(mr.len().over('column') > 1)",
    "dropna na": "write drop_nulls(), or fill_null(0)",
    "fillna": "write fill_null(0)",
    "fill_nan drop_nans": "write with_columns(mr.col('column').fill_nan(None)), and then drop_nulls() or fill_null()",
    "isna isnull notna notnull": "write null_count(), or filter(mr.col('column').is_null())",
    "assign with_column insert insert_column eval": "write with_columns(total=mr.col('a') + mr.col('b'))",
    "with_column_renamed with_columns_renamed to_df": "write rename({'old': 'new'})",
    "with_row_count reset_index set_index zip_with_index": "rows have no index: with_row_index() adds a column for one",
    "query loc remove": "write filter(mr.col('column') > 1), and select('column')",
    "iloc row": "write slice(offset, length).collect()",
    "select_expr sql create_or_replace_temp_view": "mrcore has no SQL, but duckdb.sql() reads a dataset by its name",
    "astype": "write cast({'column': float})",
    "merge": "write join(other, on='column', how='left')",
    "cross_join": "write join(other, how='cross')",
    "join_asof join_where": "mrcore joins only on equal keys: join on a coarser key, and filter the result",
    "vstack extend append concat union_all union_by_name": "write mr.concat([this, other])",
    "hstack": "call with_row_index() on both, and join them on 'index'",
    "subtract except_all intersect intersection": "write join(other, on='column', how='anti'), or how='semi'",
    "aggregate": "write agg(mr.col('column').sum()), or group_by('key').agg(...)",
    "group_by_dynamic resample rolling": (
        "write group_by(mr.col('ts').dt.truncate('1h')), or with_time('ts').window(mr.Sliding('1h', '10m'))"
    ),
    "apply map_rows map_elements applymap transform": f"use map(f) or map_batches(f), or {_BY_FUNCTION}",
    "map_partitions map_in_pandas map_in_arrow": "use map_batches()",
    "map_values": "write map(lambda pair: (pair[0], f(pair[1])))",
    "reduce fold": "write key_by(lambda _: 0).reduce_by_key(f); for rows, agg()",
    "to_dict to_list tolist iter_rows iterrows itertuples foreach rows": "collect() returns a list of dicts",
    "item": "write collect()[0]['column']",
    "get_column to_series keys values": "write field('column').collect()",
    "to_numpy": "write to_polars().to_numpy()",
    "glimpse display": "write show()",
    "fetch": "write take(10)",
    "to_csv sink_csv": "write write_csv(path)",
    "to_parquet sink_parquet": "write write_parquet(path)",
    "to_json write_json write_ndjson sink_ndjson": "write write_jsonl(path), which has an object on each line",
    "to_feather sink_ipc": "write write_ipc(path)",
    "write save_as_text_file": "use write_csv(), write_parquet(), write_jsonl() or write_text()",
    "to_excel write_excel write_database to_sql write_delta": "write to_polars().write_excel(...), and the like",
    "persist": "write cache()",
    "repartition coalesce": "mrcore chooses the partitions: pass reducers=N or single=True to a write method",
    "clone copy rechunk rdd": "a dataset never changes, so leave it out",
    "reverse": "write with_row_index().sort('index', descending=True).drop('index')",
    "unnest": "a dot names a field: write select('user.name', 'user.id')",
    "melt unpivot": "write mr.concat([rows.select('id', variable=mr.lit(c), value=mr.col(c)) for c in ('a', 'b')])",
    "pivot pivot_table crosstab": (
        "write group_by('key').agg(a=mr.col('v').filter(mr.col('kind') == 'a').sum(), ...), or pivot after to_polars()"
    ),
    "corr": "write agg(r=mr.corr('a', 'b'))",
    "plot hist": "write to_pandas().NAME",
    "shift diff cumsum cum_sum rank interpolate ffill bfill": _NO_NEIGHBOURS,
    "transpose T to_dummies upsample": _NONE,
    "*": "a column is mr.col('name'); help(mr.Dataset) lists the methods",
}

_EXPRESSION = {
    "isin": "write is_in([...])",
    "isna isnull": "write is_null()",
    "notna notnull": "write is_not_null()",
    "fillna": "write fill_null(value)",
    "forward_fill backward_fill ffill bfill interpolate": "mrcore has no fill from other rows: use fill_null(value)",
    "astype": "write cast(float)",
    "nunique count_distinct": "write n_unique()",
    "avg": "write mean()",
    "rename": "write alias('name')",
    "eq ne lt le gt ge and_ or_ xor add sub mul truediv floordiv mod neg": "use an operator, such as ==, & or +",
    "eq_missing ne_missing eq_null_safe": "write (a == b).fill_null(a.is_null() & b.is_null())",
    "asc desc sort sort_by reverse": "sort the rows: write dataset.sort('column', descending=True)",
    "unique": "write dataset.select('column').unique(); n_unique() counts them",
    "value_counts unique_counts mode": f"on the dataset, {_COUNTS}",
    "is_duplicated is_unique is_first_distinct": "write mr.len().over('column') > 1, or dataset.unique('column')",
    "top_k bottom_k arg_max arg_min max_by min_by": (
        "write dataset.top_k(3, by='column'), or group_by('key').top(3, 'column') for each group"
    ),
    "head tail limit slice sample gather": "take rows from the dataset, as with dataset.head(5)",
    "explode": "write dataset.explode('column')",
    "implode": "write mr.collect('column'), which leaves out nulls",
    "rank": "write dataset.sort('column').with_row_index('rank', offset=1)",
    "shift diff pct_change cum_sum cumsum cum_count cum_max cum_min cum_prod rolling rolling_mean rolling_sum "
    "rolling_max rolling_min rolling_std ewm_mean": _NO_NEIGHBOURS,
    "map_elements map_batches apply map": _BY_FUNCTION,
    "replace_strict map_dict": "write replace({old: new}), or mr.when(...).then(...).otherwise(...)",
    "cut qcut": "write (mr.col('column') // 10 * 10), or mr.when(...).then(...).otherwise(...)",
    "when otherwise then": "a condition begins with mr.when(condition).then(value)",
    "struct get_field get_item": "a dot names a field, as in mr.col('user.name'); list.get(0) is an element",
    "arr": "write .list",
    "cat": "categories are strings: use .str",
    "rlike": "write str.contains(pattern)",
    "split to_lowercase to_uppercase len_chars to_datetime": "write str.NAME()",
    "truncate weekday strftime": "write dt.NAME()",
    "*": f"if no other method fits, {_BY_FUNCTION}",
}

_MODULE = {
    "SparkSession Session SparkContext": "mrcore needs no session: begin with mr.read_csv() or mr.read_text()",
    "Series": "mrcore has no series: write mr.from_dict({'column': [1, 2]})",
    "LazyFrame": "each dataset is lazy: write mr.from_dict({'column': [1, 2]})",
    "parallelize from_records": "write mr.from_items([...])",
    "range int_range arange date_range datetime_range": "write mr.from_items(range(10)).named(i=int)",
    "text_file read_lines scan_lines": "write mr.read_text(path)",
    "read_table read_tsv": "write mr.read_csv(path), which detects the delimiter",
    "read_feather": "write mr.read_ipc(path)",
    "read_excel read_database read_database_uri read_sql read_avro read_delta": "write mr.from_polars(pl.NAME(...))",
    "sql SQLContext sql_expr expr": "mrcore has no SQL, but duckdb.sql() reads a dataset by its name",
    "merge": "write left.join(right, on='column')",
    "avg": "write mr.col('column').mean()",
    "stddev": "write mr.col('column').std()",
    "count_distinct countDistinct": "write mr.col('column').n_unique()",
    "collect_list": "write mr.collect('column')",
    "any approx_n_unique abs round sqrt log exp floor ceil": "write mr.col('column').NAME()",
    "lower upper": "write mr.col('column').str.to_NAMEcase()",
    "year month day hour": "write mr.col('column').dt.NAME()",
    "to_datetime to_date split": "write mr.col('column').str.NAME(...)",
    "explode": "write dataset.explode('column')",
    "asc desc": "write dataset.sort('column', descending=True)",
    "format concat_ws": "write mr.concat_str('a', 'b', separator='-'), or add strings with +",
    "struct concat_list element": f"mrcore has no such expression: {_BY_FUNCTION}",
    "udf": _BY_FUNCTION,
    "selectors nth": "select columns by name or by pattern, as in mr.col('^price_.*$'); dataset.schema has their types",
    "Int8 Int16 Int32 UInt8 UInt16 UInt32 UInt64": "expressions have 64-bit integers: write mr.Int64",
    "Float32": "expressions have 64-bit floats: write mr.Float64",
    "Categorical Enum": "mrcore encodes repeated strings by itself: write mr.String",
    "Window row_number": "write mr.col('v').sum().over('key'), or group_by('key').top(3, 'v')",
    "*": "help(mr) lists its names",
}

_OTHER_METHOD = {"*": _EXPRESSION["*"]}

NAMES = {
    "a dataset": _DATASET,
    "an expression": _EXPRESSION,
    "mrcore": _MODULE,
    "a grouped dataset": {
        "size": "write len()",
        "avg": "write mean()",
        "nunique": "write n_unique()",
        "aggregate": "write agg(mr.col('column').sum())",
        "std var quantile all": "write agg(mr.col('column').NAME()); mr.collect('column') lists the values",
        "tail nlargest": "write top(3, 'column')",
        "having filter": "write agg(...).filter(...)",
        "transform": "write dataset.with_columns(mr.col('v').sum().over('key'))",
        "apply map_groups": "write dataset.key_by(lambda row: row['key']).group_by_key().map(f)",
        "pivot": _DATASET["pivot pivot_table crosstab"],
        "*": "call agg(mr.col('column').sum()) or len() first, which return a dataset",
    },
    "when()": {"*": "continue with then(value)"},
    ".name": {"*": "use prefix(), suffix() or alias()"},
    ".str": {
        "lower upper": "write to_NAMEcase()",
        "title": "write to_titlecase()",
        "len length lengths n_chars": "write len_chars(), or len_bytes()",
        "strip trim": "write strip_chars()",
        "lstrip": "write strip_chars_start()",
        "rstrip": "write strip_chars_end()",
        "match": "write contains('^pattern')",
        "findall": "write extract_all(pattern)",
        "count": "write count_matches(pattern)",
        "join concat cat": "add strings with +, or use mr.concat_str(); mr.collect('column') lists those of a group",
        **_OTHER_METHOD,
    },
    ".dt": {
        "floor": "write truncate('1h')",
        "dayofweek day_of_week": "write weekday(), which counts from 1 for Monday",
        "dayofyear day_of_year": "write ordinal_day()",
        "day_name month_name": "write strftime('%A'), or '%B' for the month",
        "time": "mrcore has no type for the time of day: write strftime('%T')",
        "replace normalize": "use truncate('1d'), month_start() or offset_by()",
        "tz_convert": "write convert_time_zone()",
        **_OTHER_METHOD,
    },
    ".list": {
        "lengths": "write len()",
        "explode": "write dataset.explode('column')",
        "eval filter": "call dataset.explode('column'), and compute with the elements as rows",
        **_OTHER_METHOD,
    },
}
"""By what messages call an object, the remedies for its attributes."""

ARGUMENTS = {
    "ascending": "write descending=True for the largest first",
    "inplace": "a dataset never changes: assign the result",
    "axis": "leave it out: drop() removes columns, and filter() rows",
    "rename.columns": "write rename({'old': 'new'})",
    "drop.columns drop.labels": "write drop('a', 'b')",
    "drop_nulls.how drop_nulls.thresh": "a row with any null is dropped: write other conditions with filter()",
    "sample.n": "sample() takes a fraction: write sample(0.01).head(n)",
    "sample.frac": "write fraction=",
    "sample.random_state": "write seed=",
    "sample.shuffle sample.with_replacement": "a sample has each row at most once, in input order: leave it out",
    "join.suffixes join.rsuffix": "write suffix='_right'",
    "join.nulls_equal join.join_nulls": "a null key matches nothing: call fill_null() on the keys first",
    "join.validate": "mrcore does not check keys: compare size() with unique('key').size()",
    "join.maintain_order": "call with_row_index() before the join, and sort('index') after it",
    "collect.engine collect.streaming": "each job streams: leave it out",
    "show.truncate show.vertical": "write show(count)",
    "round.decimals round.mode": "write round(2), whose ties go to even",
    "fill_null.strategy": "write with_columns(mr.col('column').fill_null(strategy='mean'))",
    "separator sep delimiter": "write_csv() writes commas, and write_tsv() tabs",
    "index": "rows have no index: leave it out",
    "header include_header": "CSV output always has a header: leave it out",
    "mode": "write overwrite=True to replace the output",
}
"""The remedies for keywords, of any function or of one."""
