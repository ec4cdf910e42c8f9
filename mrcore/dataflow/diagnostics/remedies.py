"""Suggestions of what to write instead of the pandas, Polars and Spark names and arguments that mrcore lacks.

Each key is a space-separated list of names, and the key ``*`` holds the fallback. In a remedy, ``NAME`` is replaced by
the name that the user wrote. For RDDs and bags, see :mod:`mrcore.dataflow.diagnostics.rdd_remedies`.
"""

from __future__ import annotations

from mrcore.dataflow.diagnostics.rdd_remedies import OF_MODULE
from mrcore.dataflow.diagnostics.text_remedies import JOB_OF_FUNCTIONS

_NO_EQUIVALENT = (
    "mrcore has no equivalent: filter or aggregate the rows first, and continue with to_polars() or to_pandas()"
)
_BY_FUNCTION = "compute it with a function, as in with_columns(x=f), where f is defined as 'def f(row) -> str: ...'"
_COUNTS = "write group_by('column').len().sort('len', descending=True)"

_DATASET = {
    "tokenize": "write token shards with write_tokens(path, tokenizer), or split words with words()",
    "to_list tolist": "write collect()",
    "shape n_rows num_rows empty": (
        "a dataset is lazy: size() runs a job that counts its rows, and .columns lists its columns"
    ),
    "quantile last shift diff rank": "write select(mr.col('column').NAME()), or mr.all() for each column",
    "cumsum": "write with_columns(mr.col('column').cum_sum())",
    "ffill bfill": "write with_columns(mr.all().forward_fill()), or backward_fill()",
    "pivot_table crosstab": "write pivot('kind', index='key', values='v', aggregate_function='sum')",
    "melt": "write unpivot(['a', 'b'], index='id')",
    "columns schema dtypes width": (
        "its columns are unknown: read this attribute before map(), or declare them with named()"
    ),
    "print_schema info": "use schema, or describe()",
    "nunique": "write select(mr.all().n_unique())",
    "len": "write size(), or select(mr.len())",
    "value_counts": f"{_COUNTS}; for words, write count()",
    "sort_values order_by": "write sort('column'), or sort('column', descending=True)",
    "nlargest": "write top_k(10, by='column')",
    "nsmallest": "write bottom_k(10, by='column')",
    "drop_duplicates": "write unique(), or unique('column', keep='first')",
    "duplicated is_duplicated is_unique": "write filter(mr.len().over('column') > 1)",
    "dropna na": "write drop_nulls(), or fill_null(0)",
    "fillna": "write fill_null(0)",
    "fill_nan drop_nans": "write with_columns(mr.col('column').fill_nan(None)), and then drop_nulls() or fill_null()",
    "isna isnull notna notnull": "write null_count(), or filter(mr.col('column').is_null())",
    "assign with_column insert insert_column eval": "write with_columns(total=mr.col('a') + mr.col('b'))",
    "with_column_renamed with_columns_renamed": "write rename({'old': 'new'})",
    "with_row_count reset_index set_index": "rows have no index: with_row_index() adds an index column",
    "query loc": "write filter(mr.col('column') > 1), and select('column')",
    "iloc row": "write slice(offset, length).collect()",
    "select_expr sql create_or_replace_temp_view": "mrcore has no SQL, but duckdb.sql() reads a dataset by its name",
    "astype": "write cast({'column': float})",
    "merge": "write join(other, on='column', how='left')",
    "cross_join": "write join(other, how='cross')",
    "join_where": "use join_asof() for the closest row, or join on a coarser key and filter the result",
    "extend append concat union_all union_by_name": "write mr.concat([this, other])",
    "hstack": "call with_row_index() on both datasets, and join them on 'index'",
    "except_all intersect": "write join(other, on='column', how='anti'), or how='semi'",
    "resample rolling": (
        "write group_by(mr.col('ts').dt.truncate('1h')), or with_time('ts').window(mr.Sliding('1h', '10m'))"
    ),
    "apply map_rows map_elements applymap transform": f"use map(f) or map_batches(f), or {_BY_FUNCTION}",
    "map_in_pandas map_in_arrow": "use map_batches()",
    "to_dict iter_rows iterrows itertuples": "collect() returns a list of dicts",
    "to_numpy": "write to_polars().to_numpy()",
    "glimpse display": "write show()",
    "fetch": "write take(10)",
    "to_csv": "write write_csv(path)",
    "to_parquet": "write write_parquet(path)",
    "to_json write_json": "write write_jsonl(path), which has an object on each line",
    "to_feather": "write write_ipc(path)",
    "write": "use write_csv(), write_parquet(), write_jsonl() or write_text()",
    "to_excel write_excel write_database to_sql write_delta": "write to_polars().write_excel(...), and the like",
    "clone copy rechunk rdd": "a dataset never changes, so leave it out",
    "corr": "write agg(r=mr.corr('a', 'b'))",
    "plot hist": "write to_pandas().NAME",
    "with_watermark": "write with_time('ts', disorder='5s')",
    "tumbling_window": "write with_time('ts').window(mr.Tumbling('1m'))",
    "to_topic": "write write_kafka(brokers, topic, state='DIR')",
    "interpolate transpose T to_dummies upsample": _NO_EQUIVALENT,
    "*": "a column is mr.col('name'); help(mr.Dataset) lists the methods",
}

_EXPRESSION = {
    "isin": "write is_in([...])",
    "isna isnull": "write is_null()",
    "notna notnull": "write is_not_null()",
    "fillna": "write fill_null(value)",
    "astype": "write cast(float)",
    "nunique count_distinct": "write n_unique()",
    "avg": "write mean()",
    "rename": "write alias('name')",
    "eq ne lt le gt ge and_ or_ xor add sub mul truediv floordiv mod neg": "use an operator, such as ==, & or +",
    "eq_missing ne_missing eq_null_safe": "write (a == b).fill_null(a.is_null() & b.is_null())",
    "asc desc sort_by reverse": "sort the rows: write dataset.sort('column', descending=True)",
    "value_counts unique_counts mode": f"on the dataset, {_COUNTS}",
    "bottom_k arg_max arg_min max_by min_by": (
        "write dataset.top_k(3, by='column'), or group_by('key').top(3, 'column') for each group"
    ),
    "tail limit slice sample gather": "take rows from the dataset, as with dataset.head(5)",
    "explode": "write dataset.explode('column')",
    "ffill bfill": "write forward_fill() or backward_fill()",
    "cumsum cummax cummin": "write cum_sum(), cum_max() or cum_min()",
    "rolling": "write rolling_mean(3), or rolling_mean_by('time', '1h') for a time window",
    "interpolate cum_prod rolling_std ewm_mean": _NO_EQUIVALENT,
    "tolist collect": "write dataset['column'].to_list()",
    "map_elements map_batches apply map": _BY_FUNCTION,
    "replace_strict map_dict": "write replace({old: new}), or mr.when(...).then(...).otherwise(...)",
    "cut qcut": "write (mr.col('column') // 10 * 10), or mr.when(...).then(...).otherwise(...)",
    "when otherwise then": "a condition begins with mr.when(condition).then(value)",
    "get_field get_item": "write struct.field('name') for a field, and list.get(0) for an element",
    "arr": "write .list",
    "cat": "categories are strings: use .str",
    "rlike": "write str.contains(pattern)",
    "split to_lowercase to_uppercase len_chars to_datetime": "write str.NAME()",
    "truncate weekday strftime": "write dt.NAME()",
    "*": f"if no other method fits, {_BY_FUNCTION}",
}

_MODULE = {
    **OF_MODULE,
    "SparkSession Session": "mrcore needs no session: begin with mr.read_csv() or mr.read_text()",
    "Series": "mrcore has no series: write mr.from_dict({'column': [1, 2]})",
    "LazyFrame": "each dataset is lazy: write mr.from_dict({'column': [1, 2]})",
    "from_records": "write mr.from_items([...])",
    "range": "write mr.from_items(range(10)); for rows, write mr.from_items(range(10)).named(i=int)",
    "int_range arange date_range datetime_range": (
        "write mr.from_items(range(10)).named(i=int); to number the rows of groups, mr.lit(1).cum_count().over('key')"
    ),
    "read_lines scan_lines": "write mr.read_text(path)",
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
    "input_file_name": "inside a function passed to map(), use mr.context().input.file",
    "udf": _BY_FUNCTION,
    "selectors nth": "select columns by name or by pattern, as in mr.col('^price_.*$'), or by type: mr.col(mr.Int64)",
    "Duration": "a difference of timestamps is a float of seconds: write mr.Float64, or mr.duration() for a constant",
    "Time": "mrcore has no type for the time of day: write mr.String, or dt.strftime('%T')",
    "Array": "write mr.List(mr.Int64), which has any length",
    "Field Schema": "write a dict of types by name, such as {'id': mr.Int64}",
    "Int128 UInt128": "ints have 64 bits: write mr.Int64, or mr.String to keep all digits",
    "Object Null Unknown": "write 'json', the type whose values may be anything",
    "Enum": "mrcore encodes repeated strings by itself: write mr.String",
    "Window row_number": "write mr.col('v').sum().over('key'), or group_by('key').top(3, 'v')",
    "*": "a job begins with a reader such as mr.read_text(path), or is a class for mr.run(); help(mr) lists all names",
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
        "std var quantile": "write agg(mr.col('column').NAME())",
        "all": "write agg(mr.all())",
        "tail nlargest": "write top(3, 'column')",
        "having filter": "write agg(...).filter(...)",
        "transform": "write dataset.with_columns(mr.col('v').sum().over('key'))",
        "apply map_groups": "write dataset.key_by(lambda row: row['key']).group_by_key().map(f)",
        "pivot": _DATASET["pivot_table crosstab"],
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
        "join concat cat": "add strings with +, or use mr.concat_str(); mr.collect('column') lists a group's values",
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
    ".struct": {"unnest": "write dataset.unnest('column')", "*": "write field('name')"},
}
"""The remedies for missing attributes, keyed by how error messages refer to the object."""

ARGUMENTS = {
    "write_tokens.eos_token": "write eos=",
    "write_tokens.bos_token": "write bos=",
    "numPartitions numSlices npartitions partition_size split_every": "mrcore chooses the partitions: leave it out",
    "preservesPartitioning preserves_partitioning": "mrcore detects this automatically: leave it out",
    "sort.keyfunc sort_by.keyfunc sort_by.key": "write sort(key=f)",
    "sort_by.reverse": "write descending=True",
    "top.reverse top.ascending": "for the smallest, write bottom(n, key=f)",
    "distinct.key": "write key_by(f).reduce_by_key(mr.First()).values()",
    "reduce.initial reduce.initializer": "write mr.from_items([zero]).union(dataset).reduce(f)",
    "join.on_self join.on_other": "write key_by(f).join(other.key_by(g))",
    "partition_by.partitionFunc": "write partition_by(4, lambda key, partitions: f(key))",
    "sample.withReplacement": "write sample(0.1, seed=0); the sample has each element at most once",
    "take.compute": "write limit(n)",
    "read_text.header read_text.skip_header": "drop that line with filter(), or write mr.read_csv(path)",
    "ascending": "write descending=True for the largest first",
    "inplace": "a dataset never changes: assign the result",
    "axis": "leave it out: drop() removes columns, and filter() removes rows",
    "rename.columns": "write rename({'old': 'new'})",
    "drop.columns drop.labels": "write drop('a', 'b')",
    "drop_nulls.how drop_nulls.thresh": "a row with any null is dropped: write other conditions with filter()",
    "group_by_dynamic.period group_by_dynamic.offset": "write with_time('ts').window(mr.Sliding('1h', '10m'))",
    "forward_fill.limit backward_fill.limit": (
        "write mr.coalesce(v, v.shift(1), v.shift(2)); to fill backward, shift by -1 and -2"
    ),
    "sample.frac": "write fraction=",
    "sample.random_state": "write seed=",
    "sample.shuffle sample.with_replacement": "a sample has each row at most once, in input order: leave it out",
    "join.suffixes join.rsuffix": "write suffix='_right'",
    "join.join_nulls": "write nulls_equal=True",
    "join.validate": "mrcore does not check keys: compare size() with unique('key').size()",
    "collect.engine collect.streaming": "every job already streams its input: leave it out",
    "show.truncate show.vertical": "write show(count)",
    "round.decimals round.mode": "write round(2), which rounds ties to even",
    "fill_null.strategy": "pass it to the expression, as in with_columns(mr.col('column').fill_null(strategy='mean'))",
    "separator sep delimiter": "write_csv() writes commas, and write_tsv() writes tabs",
    "index": "rows have no index: leave it out",
    "header include_header": "CSV output always has a header: leave it out",
    "write_text.partition_by": "lines have no columns: make rows with named(), and use write_csv() or write_jsonl()",
    "run.partition_by submit.partition_by": "pass it to a write method of rows, such as write_csv()",
    "write_parquet.compression write_ipc.compression": "mrcore chooses the codec: leave it out",
    "write_postgres.mode write_postgres.overwrite write_postgres.if_exists": (
        "rows are appended, or upserted with key=; create=True creates a missing table"
    ),
    "write_kafka.mode write_kafka.overwrite": "messages are appended: leave it out",
    "checkpointLocation checkpoint_location": "write state=",
    "read_kafka.startingOffsets read_kafka.auto_offset_reset": "write start='earliest' or 'latest'",
    "read_kafka.group_id read_kafka.consumer_group": "a stream keeps its offsets in state=; group= is for lag monitors",
    "mode": "write overwrite=True to replace the output",
}
"""The remedies for unsupported keywords. ``keyword`` applies to all functions, and ``function.keyword`` to one."""

POSITIONAL = {
    "reduce_by_key group_by_key from_items": "mrcore chooses the number of partitions: leave it out",
    "sample": ARGUMENTS["sample.withReplacement"],
    "read_text": (
        "write read_text([path, other], encoding='utf-8'): pass several paths as a list, and options by keyword"
    ),
    "map_reduce": JOB_OF_FUNCTIONS,
    "map flat_map": "the function gets only the element, so write NAME(lambda x: f(x, 1))",
    "reduce": "write reduce(f, default=zero); with a state, write reduce(mr.Aggregate(zero, add, merge))",
}
"""The remedies for too many positional arguments, keyed by function name."""
