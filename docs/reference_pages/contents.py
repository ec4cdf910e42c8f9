"""The table of contents of the Python reference: which name stands on which page, under which task.

A new public function, class or ``Dataset`` method needs a place here, or ``tests/docs/test_reference.py`` fails.
"""

from __future__ import annotations

from typing import NamedTuple


class Page(NamedTuple):
    """A page in ``reference/python/``.

    Attributes:
        about: what it has, for the index.
        sections: names by heading, separated by spaces. ``.name`` is a member of ``subject``. Any other class is
            followed by all of its members.
        subject: the class whose docstring opens the page.
        introduction: Markdown that opens a page without a subject.
        uses_sample_data: whether its examples need ``import mrcore as mr`` and the sample data.
    """

    file: str
    title: str
    about: str
    sections: dict[str, str]
    subject: str = ""
    introduction: str = ""
    uses_sample_data: bool = True


READING = Page(
    "reading.md",
    "Reading data",
    "`read_csv`, `read_parquet`, `read_text`, `from_pandas`, `read_kafka` and the other sources",
    {
        "Tables in files": "read_csv read_jsonl read_parquet read_ipc read_files",
        "Text and documents": "read_text read_whole_files read_documents read_warc",
        "Data in memory": "from_items from_dict from_dicts from_arrow from_pandas from_polars DataFrame",
        "Messages": "read_kafka listen read_source",
        "Several datasets": "concat mix",
    },
    introduction="These functions create a [`Dataset`](dataset.md). With `follow=True`, a reader returns a stream.",
)
DATASET = Page(
    "dataset.md",
    "Dataset",
    "filtering, joining, sorting, reshaping and writing rows, pairs and text",
    {
        "Getting results": (
            ".collect .take .show .size .is_empty .item .reduce .rows .to_dicts .to_arrow .to_pandas .to_polars"
        ),
        "Statistics": ".sum .mean .median .min .max .std .var .n_unique .describe",
        "Inspecting": ".columns .schema .collect_schema .dtypes .height .width .shape .null_count .explain",
        "Choosing columns": ".select .with_columns .drop .rename .cast .fill_null .with_row_index .field",
        "Choosing rows": ".filter .where .drop_nulls .unique .distinct .limit .head .tail .slice .gather_every .sample",
        "Sorting and ranking": ".sort .sort_by .top .bottom .top_k .bottom_k .reverse",
        "Grouping": ".group_by .group_by_dynamic .agg .count",
        "Joining": ".join .join_asof .union",
        "Reshaping": ".explode .unnest .pivot .unpivot .named",
        "Applying your functions": ".map .flat_map .map_batches .map_partitions .map_reduce .pipe_through .with_index",
        "Key-value pairs": (
            ".key_by .reduce_by_key .group_by_key .cogroup .map_values .flat_map_values .keys .values .partition_by"
        ),
        "Text": ".words .ngrams .lines .extract .index",
        "Corpora": ".dedup .quality .decontaminate .classify .score .rewrite .block .mask .shuffle .stats",
        "Event time and streams": ".with_time .window .late .changes .upto",
        "Writing": (
            ".write_csv .write_tsv .write_jsonl .write_parquet .write_ipc .write_files .write_text .write_like "
            ".write_tokens .write_view .write_kafka .write_postgres"
        ),
        "Controlling the job": ".run .submit .cache .checkpoint .iterate .verify .bench .pipe .lazy",
        "One column": ".get_column .to_series Series",
    },
    subject="Dataset",
)
GROUPED = Page(
    "grouped.md",
    "Grouped datasets",
    "the methods that you can call after `group_by()`",
    {
        "Aggregating": ".agg .len .count .sum .mean .median .min .max .n_unique",
        "Rows of each group": ".first .last .head .top",
        "State and timers": ".process .late",
    },
    subject="Grouped",
)
FUNCTIONS = Page(
    "functions.md",
    "Expression functions",
    "`col`, `lit`, `when` and the other functions that start an expression",
    {
        "Columns and constants": "col all exclude lit",
        "Counting": "len n_unique",
        "Conditions": "when When Then coalesce",
        "Across columns": "concat_str sum_horizontal min_horizontal max_horizontal any_horizontal all_horizontal",
        "Dates and times": "date datetime duration from_epoch",
    },
    introduction=(
        "These functions create an [`Expr`](expr.md). The [expression reference](../expressions.md) has the rules for "
        "operators and nulls."
    ),
)
EXPR = Page(
    "expr.md",
    "Expr",
    "the methods of column expressions, including aggregates and window functions",
    {
        "Names and types": ".alias .exclude .cast",
        "Conditions": ".is_in .is_between .between .not_",
        "Nulls and NaN": (
            ".is_null .is_not_null .fill_null .forward_fill .backward_fill .is_nan .is_not_nan .is_finite "
            ".is_infinite .fill_nan"
        ),
        "Numbers": ".abs .sign .round .floor .ceil .clip .pow .sqrt .exp .log .log10 .log1p .hash",
        "Strings": (
            ".contains .starts_with .ends_with .like .extract .replace .length .substr .split_part .strip .lower "
            ".upper .tokens"
        ),
        "Dates and times": ".timestamp .date .year .month .day .hour .minute .second",
        "Aggregates": (
            ".len .count .null_count .n_unique .approx_n_unique .sum .mean .median .quantile .min .max .std .var "
            ".first .last .any .all .implode .top_k .filter .drop_nulls"
        ),
        "Window functions": ".over .rank .shift .diff .pct_change .cum_sum .cum_min .cum_max .cum_count",
        "Moving windows": (
            ".rolling_sum .rolling_mean .rolling_min .rolling_max .rolling_sum_by .rolling_mean_by .rolling_min_by "
            ".rolling_max_by"
        ),
        "Duplicates and order": ".is_duplicated .is_unique .is_first_distinct .is_last_distinct .unique .sort .head",
        "Namespaces": ".str .dt .list .struct .name",
    },
    subject="Expr",
)
STRINGS = Page(
    "expr-str.md",
    "Expr.str",
    "searching, replacing, splitting and parsing strings",
    {
        "Searching": ".contains .contains_any .starts_with .ends_with .find .count_matches",
        "Extracting and replacing": ".extract .extract_all .extract_groups .replace .replace_all",
        "Lengths and substrings": ".len_chars .len_bytes .slice .head .tail .reverse .split .splitn .split_exact",
        "Trimming and padding": (
            ".strip_chars .strip_chars_start .strip_chars_end .strip_prefix .strip_suffix .pad_start .pad_end .zfill"
        ),
        "Case and Unicode": ".to_lowercase .to_uppercase .to_titlecase .normalize",
        "Parsing": ".to_integer .to_date .to_datetime .strptime",
    },
    subject="StringMethods",
)
TIMES = Page(
    "expr-dt.md",
    "Expr.dt",
    "dates, timestamps, durations and time zones",
    {
        "Parts of a date": (
            ".date .year .quarter .month .day .weekday .week .iso_year .ordinal_day .days_in_month .is_leap_year"
        ),
        "Parts of a time": ".hour .minute .second .millisecond .microsecond .nanosecond",
        "Rounding and shifting": ".truncate .round .offset_by .month_start .month_end",
        "Converting": ".to_string .strftime .epoch .timestamp",
        "Durations": ".total_days .total_hours .total_minutes .total_seconds .total_milliseconds .total_microseconds",
        "Time zones": ".convert_time_zone .replace_time_zone",
    },
    subject="TimeMethods",
)
LISTS = Page(
    "expr-list.md",
    "Expr.list",
    "columns of lists",
    {
        "Elements": ".get .first .last .contains",
        "Aggregating a list": ".len .n_unique .sum .mean .min .max .join",
        "New lists": ".head .tail .slice .reverse .sort .unique",
    },
    subject="ListMethods",
)
STRUCTS = Page(
    "expr-struct.md",
    "Expr.struct and Expr.name",
    "fields of structs, and names of results",
    {"Fields of structs": "StructMethods", "Names of results": "NameMethods"},
    introduction="These are two small namespaces of [`Expr`](expr.md).",
)
AGGREGATES = Page(
    "aggregates.md",
    "Aggregates",
    "`mr.count`, `mr.sum`, `mr.quantile` and others, and aggregates of your own",
    {
        "Counts and sums": "Count Distinct Sum Mean",
        "Statistics": "Min Max median Quantile Var Std Corr",
        "Values of a group": "First Last TopK Collect",
        "Your own aggregate": "Aggregate",
    },
    introduction=(
        'An aggregate combines the values of a group. For rows, name a column, as in `mr.sum("amount")`, and '
        "pass the aggregate to [`agg()`](grouped.md#groupedagg). Nulls are ignored, as in SQL.\n\n"
        "For key-value pairs, omit the column, as in `mr.Sum()`. Pass that aggregate to "
        "[`reduce_by_key()`](dataset.md#datasetreduce_by_key), or set it as the `combine` attribute of a "
        "[`MapReduce`](mapreduce.md) class. `mr.sum` and `mr.Sum` are two names for the same class."
    ),
)
MAPREDUCE = Page(
    "mapreduce.md",
    "MapReduce",
    "the base class of jobs with `map` and `reduce`",
    {"The two phases": ".map .reduce", "Optional methods": ".setup .teardown .partition .map_batches"},
    subject="MapReduce",
)
CONTEXT = Page(
    "context.md",
    "Context",
    "counters, logging, the current record's file, and data files in your functions",
    {
        "Reporting from a task": ".counter .log .status Counter",
        "In any function": "context data_file RecordInput",
        "Reading counters": "capture_counters",
    },
    subject="Context",
)
RUNNING = Page(
    "running.md",
    "Running jobs",
    "`mr.run` and `mr.submit`, and several outputs from one job",
    {"Starting a job": "run submit RunOptions", "Several outputs": "Sink"},
    introduction="These functions run a [`MapReduce`](mapreduce.md) class, or several outputs of datasets as one job.",
)
RESULTS = Page(
    "results.md",
    "Results and handles",
    "outputs, counters and progress of batch jobs",
    {"Finished jobs": "JobResult JobResults", "Running jobs": "JobHandle"},
    introduction="`run()` and the `write_*()` methods return a result, and `submit()` returns a handle.",
)
EXECUTORS = Page(
    "executors.md",
    "Executors",
    "workers, memory and retries, on one machine or on a cluster",
    {"One machine": "Local Inline", "Several machines": "Cluster Dask Ray"},
    introduction="An executor says where a job runs, and with which limits. Actions and sinks take it as `executor=`.",
)
WINDOWS = Page(
    "windows.md",
    "Windows",
    "tumbling, sliding and session windows, and the methods that you can call after `window()`",
    {"Kinds of windows": "Tumbling Sliding Sessions", "Aggregating windows": "Windowed WindowGroups"},
    introduction="[`Dataset.window`](dataset.md#datasetwindow) groups the rows of files or streams by event time.",
)
STREAMS = Page(
    "streams.md",
    "Streams and views",
    "stream options, stopping and draining, and querying views",
    {
        "Running a stream": "StreamOptions StreamHandle StreamResult ForEachEpoch",
        "Views of a stream": "View open_view StreamView",
        "Views in a folder": "serve ServedView AsOf ViewResult",
    },
    introduction=(
        "A dataset that is read with `follow=True` runs as a stream. [`Dataset.submit`](dataset.md#datasetsubmit) "
        "starts it in the background, and the `write_*()` methods run it until it is interrupted."
    ),
)
KEYED_PROCESS = Page(
    "keyed-process.md",
    "KeyedProcess",
    "your own state and timers for each key",
    {"Methods to implement": ".on_row .on_timer", "State and timers": "ProcessContext"},
    subject="KeyedProcess",
)
CONNECTORS = Page(
    "connectors.md",
    "Sources and sinks",
    "the base classes for connectors of your own",
    {
        "Writing a source": "StreamSource SourceReader SourcePartition Messages",
        "Writing a sink": "StreamSink EpochRows SinkCursor SinkContext",
    },
    introduction=(
        "Subclass these to connect a stream to another system. The [guide](../../guides/connectors.md) walks through "
        "a source and a sink."
    ),
)
STORES = Page(
    "stores.md",
    "Stores",
    "settings for object stores, and stores of your own",
    {"Settings": "configure_store StoreSettings", "Writing a store": "register_store Store ObjectInfo"},
    introduction=(
        "A store reads and writes the files behind one URL scheme, such as `s3://`. See the "
        "[guide to stores](../../guides/stores.md)."
    ),
)
CLIENT = Page(
    "client.md",
    "Service client",
    "submitting jobs to `mrcore serve`",
    {"Submitting jobs": "Client", "Following a job": "ServedHandle ServedResult"},
    introduction="The client submits jobs to the [job service](../../operations/service.md), and follows them.",
)
TESTING = Page(
    "testing.md",
    "Testing",
    "a driver for stream tests, and test suites for your sources, sinks and stores",
    {
        "Testing a stream": "stream_source StreamDriver",
        "Testing a connector or a store": "SourceContract SinkContract StoreContract ReadOnlyStoreContract",
    },
    introduction="`mr.testing` has tools for the tests of your own streams, connectors and stores.",
)
ERRORS = Page(
    "errors.md",
    "Errors",
    "the exception classes",
    {
        "The base class": "MrcoreError",
        "Your program": "UsageError UserCodeError SerializationError JobCancelledError",
        "Input and output": "InputError BadRecordError OutputExistsError CorruptionError",
        "Resources": "BudgetError DiskFullError",
        "Servers and workers": (
            "StoreUnavailableError InputUnavailableError OutputUnavailableError Unavailable AuthenticationError "
            "WorkerLostError ProtocolError"
        ),
    },
    introduction="Each error has an `exit_code`. The `mrcore` command exits with that status when the error occurs.",
)
CLUSTER = Page(
    "cluster.md",
    "mrcore.cluster",
    "logical clocks, CRDTs, gossip membership, Chord, Raft and PBFT, for your own distributed programs",
    {
        "Clocks": "LamportClock VectorClock Order HybridClock IntervalClock Interval",
        "CRDTs": (
            "Lattice Replica GCounter PNCounter GSet ORSet LWWRegister MVRegister ORMap HyperLogLog check_resendable"
        ),
        "Gossip membership": "Membership MembershipConfig Member MemberStatus SendMessage ReportMember",
        "Chord": "ChordNode ValueNode ChordConfig make_member place_of",
        "Raft": "RaftNode RaftConfig Durable Snapshot Group",
        "PBFT": "PbftReplica PbftClient PbftConfig",
    },
    introduction=(
        "`mrcore.cluster` is a [library of distributed protocols](../../library/index.md) that do no I/O themselves. "
        "You do not need it to run jobs. Its pages on [clocks](../../library/clocks.md), "
        "[CRDTs](../../library/crdts.md), [membership](../../library/membership.md), [Chord](../../library/chord.md), "
        "[Raft](../../library/raft.md) and [PBFT](../../library/pbft.md) have complete programs and the limits.\n\n"
        "Chord, Raft and PBFT return actions, which the caller performs in order. Their classes are in the module "
        "`actions` of each package, such as `mrcore.cluster.raft.actions`. In Chord's signatures, `Member` is the "
        "result of `make_member`, and not the record of gossip membership."
    ),
    uses_sample_data=False,
)

PARTS = {
    "Datasets": (READING, DATASET, GROUPED),
    "Expressions": (FUNCTIONS, EXPR, STRINGS, TIMES, LISTS, STRUCTS, AGGREGATES),
    "Jobs": (MAPREDUCE, CONTEXT, RUNNING, RESULTS, EXECUTORS),
    "Streams": (WINDOWS, STREAMS, KEYED_PROCESS),
    "Other systems, tests and errors": (CONNECTORS, STORES, CLIENT, TESTING, ERRORS),
    "Distributed protocols": (CLUSTER,),
}
PAGES = [page for pages in PARTS.values() for page in pages]

UNNAMED = {
    "client.handle": ("ServedHandle", "ServedResult"),
    "cluster.crdt.lattice": ("Lattice",),
    "dataflow.expr.expressions": ("When", "Then", "NameMethods"),
    "dataflow.expr.series": ("Series",),
    "dataflow.methods.grouped": ("Grouped",),
    "dataflow.methods.windowed": ("Windowed", "WindowGroups"),
    "dataflow.namespaces.lists": ("ListMethods",),
    "dataflow.namespaces.strings": ("StringMethods",),
    "dataflow.namespaces.structs": ("StructMethods",),
    "dataflow.namespaces.times": ("TimeMethods",),
    "dataflow.running": ("RunOptions",),
    "dataflow.streams": ("StreamOptions",),
    "dataflow.unbounded.view_ends": ("ViewResult",),
    "engine.context": ("Counter", "RecordInput"),
    "streaming.runner.handle": ("StreamHandle",),
    "streaming.runner.run": ("StreamResult",),
    "streaming.view.view_reader": ("StreamView",),
    "views.moment": ("AsOf",),
    "views.reader": ("ServedView",),
}
"""Classes that users receive, although ``mr`` has no name for them."""

NAMESPACES = {
    "StringMethods": "Expr.str",
    "TimeMethods": "Expr.dt",
    "ListMethods": "Expr.list",
    "StructMethods": "Expr.struct",
    "NameMethods": "Expr.name",
}
"""Classes that the pages call by the attribute through which users reach them."""

ONLY_RECEIVED = {"Context", "Dataset", "EpochRows", "Expr", "JobHandle", "JobResult", "JobResults", "Sink"}
"""Classes of ``mr`` that users do not call, so the pages show no constructor."""

PRIVATE = {
    "Context": "other_key spec env",
    "Dataset": "plan",
    "EpochRows": "column_batches letter_texts",
    "Expr": "made output_name unresolved",
    "ForEachEpoch": "end_of",
    "JobHandle": "start",
    "Messages": "part",
    "PbftReplica": "advance advance_all begin_view restore",
    "RaftNode": "follow put commit_to write send",
    "ServedHandle": "start",
    "Sink": "end place stream_end options steps show_steps",
    "StreamHandle": "ask_to_end begun_state describe start",
    "StreamSource": "inputs prefix open_enumerator open_partitions",
    "View": "end_of",
    "WindowGroups": "process top",  # they only raise an error
}
"""Members that only mrcore uses, beside those whose docstrings say ``(for the engine)`` and those of aggregates.

``docs/internals/protocols.md`` describes them.
"""
