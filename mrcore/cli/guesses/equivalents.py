"""The equivalents of commands and options of coreutils, awk, Miller, xsv, csvkit, jq, DuckDB and Hadoop.

This module holds only lookup tables. :mod:`mrcore.cli.guesses.advice` uses them, and the tests run every command in
them.
"""

from __future__ import annotations

from mrcore.base.tuples import NamedTuple


class Recipe(NamedTuple):
    """A command template and its purpose. The placeholders are keys of :data:`EXAMPLES`."""

    purpose: str
    command: str


SPLIT_PROGRAM = (
    "import mrcore as mr; lines = mr.read_text({path!r}); files = max(1, -(-lines.size() // {lines})); "
    "lines.with_index().partition_by(files, lambda index, files: index // {lines}).values().write_text('parts/')"
)
"""The equivalent of ``split -l``."""

EXAMPLES = {
    "table": "sales.csv",
    "text": "book.txt",
    "two_tables": "sales.csv countries.csv",
    "first_text": "book.txt",
    "second_text": "visits.txt",
    "columns": "country,amount",
    "kept": "country,amount",  # the columns to keep; the user named the ones to drop
    "key": "country",
    "value": "amount",
    "group": "country",
    "aggregated": "amount",
    "order": "amount:desc",
    "condition": "'amount > 9'",
    "pattern": "'whales*'",
    "count": "10",
    "aggregates": "count",
    "put": """"import mrcore as mr; mr.read_csv('sales.csv').with_columns(twice=mr.col('amount') * 2)"""
    """.write_csv('out.csv')\"""",
    "rename": """"import mrcore as mr; mr.read_csv('sales.csv').rename({'amount': 'price'}).write_csv('out.csv')\"""",
    "split_text": f'"{SPLIT_PROGRAM.format(path="book.txt", lines=1000)}"',
    "job": "count.py book.txt",
    "streaming": "-input book.txt -output out -mapper cat -reducer uniq",
}
"""An example value for each placeholder, used unless the user's arguments fill all placeholders of a command."""

SELECT = Recipe("keep some columns", "mrcore convert --select {columns} {table}")
DROP = Recipe("drop some columns, by naming the others", "mrcore convert --select {kept} {table}")
FILTER = Recipe("filter rows", "mrcore convert --where {condition} {table}")
SEARCH = Recipe("search lines", "mrcore grep {pattern} {text}")
SORT = Recipe("sort rows by columns", "mrcore convert --sort {order} {table}")
UNIQUE_ROWS = Recipe("remove duplicate rows", "mrcore convert --unique {table}")
FIRST_LINES = Recipe("keep the first copy of each line", "mrcore dedup --format text {text}")
UNIQUE_LINES = Recipe("sort lines and remove duplicates", "mrcore sort -u {text}")
VALUES = Recipe("list the distinct values of a column", "mrcore convert --select {key} --unique {table}")
FIRST_OF_KEY = Recipe(
    "keep one row for each key, with first:COLUMN for each other column",
    "mrcore aggregate --by {group} --agg first:{aggregated} {table}",
)
COUNT_ROWS = Recipe("count rows", "mrcore aggregate --agg count {table}")
COUNT_LINES = Recipe("count lines", "mrcore grep -c '' {text}")
COUNT_WORDS = Recipe("count each word", "mrcore wordcount {text}")
FREQUENCIES = Recipe(
    "count each value of a column", "mrcore aggregate --by {key} --agg count --sort count:desc {table}"
)
LINE_FREQUENCIES = Recipe("count each line", "mrcore wordcount --of lines {text}")
GROUP = Recipe(
    "group rows (--agg also takes sum:COLUMN and others)", "mrcore aggregate --by {key} --agg {aggregates} {table}"
)
TOTALS = Recipe("aggregate all rows", "mrcore aggregate --agg {aggregates} {table}")
CHAIN = Recipe(
    "combine steps, which apply in the order --where, --select, --unique, --sort, -n",
    "mrcore head --where {condition} --sort {order} -n {count} {table}",
)
PUT = Recipe("compute a column", "python -c {put}")
RENAME = Recipe("rename columns", "python -c {rename}")
QUERY = Recipe(
    "filter, group and sort rows, with options instead of SQL",
    "mrcore aggregate --where {condition} --by {key} --agg count,sum:{value} --sort count:desc {table}",
)
PRINT_ROWS = Recipe("print all rows", "mrcore convert {table}")
PRINT_LINES = Recipe("print all lines", "mrcore grep -h '' {text}")
HEAD = Recipe("print the first rows", "mrcore head -n {count} {table}")
HEAD_LINES = Recipe("print the first lines", "mrcore grep -h -m {count} '' {text}")
TAIL = Recipe("print the last rows", "mrcore convert {table} | tail -n {count}")
TAIL_LINES = Recipe("print the last lines", "mrcore grep -h '' {text} | tail -n {count}")
TOP_ROWS = Recipe("print the rows with the largest values", "mrcore head -n {count} --sort {value}:desc {table}")
TOP_WORDS = Recipe("print the most frequent words", "mrcore top {count} {text}")
SAMPLE = Recipe("draw random rows", "mrcore convert --sample {count} {table}")
SAMPLE_LINES = Recipe("draw random lines", "mrcore shuffle --format text {text} | head -n {count}")
SHUFFLE = Recipe("put lines in random order", "mrcore shuffle --format text {text}")
DESCRIBE = Recipe("print statistics of each column", "mrcore describe {table}")
DESCRIBE_SOME = Recipe("print statistics of some columns", "mrcore describe --select {columns} {table}")
SCHEMA = Recipe("list the columns", "mrcore schema {table}")
TO_CSV = Recipe("convert to CSV", "mrcore convert --to csv {table}")
TO_JSON = Recipe("convert to JSON Lines", "mrcore convert --to jsonl {table}")
TO_PARQUET = Recipe("convert to Parquet", "mrcore convert -o out.parquet {table}")
JOIN = Recipe("join two tables", "mrcore join --on {key} {two_tables}")
DIFFERENCE = Recipe("find the keys that a second table lacks", "mrcore join --how anti --on {key} {two_tables}")
LINE_DIFFERENCE = Recipe(
    "print the lines of the first file that the second one lacks",
    "mrcore grep -a -v -x -F -f {second_text} {first_text}",
)
SPLIT_LINES = Recipe("write a fixed number of lines to each of up to 4096 files in parts/", "python -c {split_text}")
PARTITION = Recipe("write a directory for each value", "mrcore convert --partition-by {key} -o parts/ {table}")
RUN = Recipe("run a job written in Python", "mrcore run {job}")
TRANSFORM = Recipe("change rows or lines in other ways, with a job written in Python", RUN.command)
STREAMING = Recipe("run a Hadoop Streaming job, without Java", "mrcore streaming {streaming}")
READ_URL = Recipe("read files or URLs such as hdfs://HOST/PATH", "mrcore grep -h '' {text}")
JOBS = Recipe("list jobs", "mrcore jobs list")

_AGGREGATES = {
    "sum": "sum total", "mean": "mean avg average", "min": "min", "max": "max", "median": "median",
    "std": "std stddev stdev", "var": "var variance",
}  # fmt: skip
_BY_AGGREGATE = {
    names: (Recipe(f"compute the {function} of a column", f"mrcore aggregate --agg {function}:{{value}} {{table}}"),)
    for function, names in _AGGREGATES.items()
}

COMMANDS: dict[str, tuple[Recipe, ...]] = {
    "cut select project pick keep reorder csvcut": (SELECT,),
    "drop": (DROP,),
    "filter where csvgrep": (FILTER, SEARCH),
    "search find match rg ag egrep fgrep zgrep": (SEARCH, FILTER),
    "awk gawk jq mlr miller xsv qsv csvtk csvkit": (SELECT, FILTER, GROUP),
    "sql query q duckdb sqlite sqlite3 csvsql sqlp hive": (QUERY,),
    "order orderby order-by sortby sort-by csvsort extsort": (SORT,),
    "uniq unique dedupe deduplicate drop-duplicates extdedup": (FIRST_LINES, UNIQUE_LINES, UNIQUE_ROWS),
    "wc": (COUNT_LINES, COUNT_WORDS, COUNT_ROWS),
    "count len nrows size": (COUNT_ROWS, COUNT_LINES, COUNT_WORDS),
    "freq frequency frequencies value-counts count-distinct most-frequent tally hist": (FREQUENCIES, LINE_FREQUENCIES),
    "groupby group-by group agg aggregation stats1 datamash pivot rollup": (GROUP,),
    "cat print dump read csvstack concat union": (PRINT_ROWS, PRINT_LINES),
    "zcat gunzip decompress": (PRINT_LINES,),
    "show look preview peek less more table column csvlook limit first take slice": (HEAD, HEAD_LINES),
    "tail last": (TAIL, TAIL_LINES),
    "sample random": (SAMPLE, SAMPLE_LINES),
    "shuf": (SHUFFLE, SAMPLE),
    "summary summarize summarise profile stat csvstat": (DESCRIBE,),
    "headers columns cols fields types dtypes info sniff": (SCHEMA,),
    "csv tocsv to-csv in2csv json2csv parquet2csv fmt csvformat": (TO_CSV,),
    "json jsonl tojson tojsonl to-json csvjson csv2json": (TO_JSON,),
    "parquet to-parquet csv2parquet export copy cp to": (TO_PARQUET,),
    "merge csvjoin lookup": (JOIN,),
    "diff comm except": (LINE_DIFFERENCE, DIFFERENCE),
    "put mutate": (PUT,),
    "rename": (RENAME,),
    "apply replace sed tr insert update explode unnest melt unpivot reshape transpose": (TRANSFORM,),
    "nlargest topk top-k": (TOP_ROWS, TOP_WORDS),
    "split": (SPLIT_LINES, PARTITION),
    "partition": (PARTITION,),
    "map reduce mapreduce map-reduce mr mrjob python exec spark-submit": (RUN, STREAMING),
    "hadoop jar mapred yarn hadoop-streaming pipe": (STREAMING,),
    "hdfs fs dfs": (READ_URL,),
    "ps status history list": (JOBS,),
    "kill cancel stop": (Recipe("see how to cancel a job", "mrcore help jobs cancel"),),
    "logs log": (Recipe("see how to print a job's log", "mrcore help jobs logs"),),
    "version": (Recipe("print the version", "mrcore --version"),),
    "man docs usage commands": (Recipe("list the commands", "mrcore --help"),),
    **_BY_AGGREGATE,
}
"""The recipes for commands that mrcore lacks. Each key is a space-separated list of command names."""
CAVEATS = {
    "uniq": "uniq merges only adjacent lines, but mrcore compares all lines of the input",
    "diff": "unlike diff, mrcore ignores the order of lines and how often they occur, and compares in one direction",
    "split": "mrcore divides large files among its workers itself, so its input needs no splitting",
}
"""How the recipes differ from the shell's command of this name."""
GROUPED: dict[str, tuple[Recipe, ...]] = {
    "count len nrows size": (FREQUENCIES,),
    "uniq unique": (VALUES, FIRST_OF_KEY),
    "dedupe deduplicate drop-duplicates": (FIRST_OF_KEY,),
    **{
        names: (
            Recipe(
                f"compute the {function} of a column for each group",
                f"mrcore aggregate --by {{group}} --agg {function}:{{aggregated}} {{table}}",
            ),
        )
        for function, names in _AGGREGATES.items()
    },
}
"""The recipes that take precedence over :data:`COMMANDS` if the command line has a :data:`GROUPING` option."""
GROUPING = ("-g", "--by", "--group-by", "--groupby", "--group", "--key", "--keys", "--subset")
"""The options whose value names the columns of a group."""
TOOLS = ("mlr", "miller", "xsv", "qsv", "csvtk", "hadoop")
"""Other tools that have subcommands. These are looked up in :data:`COMMANDS` and :data:`SUBCOMMANDS`."""
SUBCOMMANDS: dict[str, tuple[Recipe, ...]] = {
    "stats": (DESCRIBE,),
    "sort": (SORT,),
    "join": (JOIN,),
    "dedup": (UNIQUE_ROWS,),
    "head": (HEAD,),
    "top": (TOP_ROWS,),
    "grep": (SEARCH,),
    "schema": (SCHEMA,),
}
"""The recipes for subcommands of :data:`TOOLS` that have the same name as an mrcore command."""

LIMITS = ("--limit", "--head", "--first", "--take", "--nrows", "--max-rows")
DESCENDING = ("--desc", "--descending", "--reverse", "-r", "-R", "-nr", "-rn")
_LIMITS = " ".join(LIMITS)
COLUMNS = "--columns --column --cols --col --fields"
ORDERS = "--order-by --orderby --order --sort-by --sortby"

RENAMED: tuple[tuple[str, str, str], ...] = (
    ("convert head describe", f"{COLUMNS} --field --keep --cut -f -s", "--select {}"),
    ("convert describe", "-c", "--select {}"),
    ("join", f"{COLUMNS} --key --keys --by --using -k -c", "--on {}"),
    *[("join", f"--{how}", f"--how {how}") for how in ("inner", "left", "right", "outer", "semi", "anti")],
    ("join", "--full", "--how outer"),
    ("aggregate", "--group-by --groupby --group --key --keys -g -k", "--by {}"),
    ("aggregate", "--count", "--agg count"),
    ("aggregate", "--count-distinct --nunique", "--agg distinct:{}"),
    *[
        ("aggregate", " ".join([f"--{name}" for name in names.split()]), f"--agg {function}:{{}}")
        for function, names in _AGGREGATES.items()
    ],
    ("aggregate wordcount ngrams", _LIMITS, "--top {}"),
    ("aggregate wordcount", "-n", "--top {}"),
    ("head", f"{_LIMITS} --lines --count --top", "--rows {}"),
    ("wordcount top ngrams distinct index", "--column --col --select -s", "--field {}"),
    ("wordcount top ngrams distinct index", "--ignore-case --lowercase -i", "--lower"),
    ("distinct", "--lines -l", "--of lines"),
    ("convert head", "--distinct --uniq --dedup --dedupe -u", "--unique"),
    ("convert head aggregate", ORDERS, "--sort {}"),
    ("sort", "--delimiter --delim --sep --separator", "-t {}"),
    ("", "--filter --query --condition", "--where {}"),
    ("", "--sep --separator --delim --fs --ifs --field-separator -d -F -t", "--delimiter {}"),
    ("", "--tabs --itsv", "--delimiter tab"),
    ("", "--no-header-row --headerless --implicit-csv-header -H", "--no-header"),
    ("", "--skip --skiprows --skip-rows", "--skip-lines {}"),
    ("", "--from --input-format", "--format {}"),
    ("", "--icsv", "--format csv"),
    ("", "--ijson --ijsonl", "--format jsonl"),
    ("", "--output-format --out-format", "--to {}"),
    ("", "--csv --ocsv --j2c", "--to csv"),
    ("", "--tsv --otsv --c2t", "--to tsv"),
    ("", "--jsonl --ojson --ojsonl --c2j --c2l", "--to jsonl"),
    ("", "--parquet", "--to parquet"),
    ("", "--gzip", "--output-compression gzip"),
    ("", "--compress", "--output-compression {}"),
    ("", "--partition", "--partition-by {}"),
    ("", "--threads --jobs --cores --cpus --procs --processes --parallel", "--workers {}"),
    ("", "--mem --memory-limit --max-memory", "--memory {}"),
    ("", "--tmpdir --temp-dir --temp-directory", "--tmp {}"),
    ("", "--outfile --outdir --output-dir --output-file --dest", "--output {}"),
    ("", "--force", "--overwrite"),
    ("", "--random-state --random-seed", "--seed {}"),
    ("", "--input --infile --file", "{}"),
)
"""Entries of (mrcore commands or "" for any, options of other tools, replacement with ``{}`` for the value)."""

OPTIONS: dict[str, tuple[Recipe, ...]] = {
    f"{COLUMNS} --select --cut": (SELECT,),
    "--where --filter": (FILTER, SEARCH),
    "--grep --regex --pattern --search --match": (SEARCH,),
    f"{ORDERS} --sort --desc --descending --reverse": (SORT,),
    "--unique --uniq --distinct": (UNIQUE_ROWS, UNIQUE_LINES),
    "--by --group-by --groupby --agg": (GROUP,),
    "--count": (COUNT_ROWS, COUNT_LINES),
    f"{_LIMITS} --rows -n": (HEAD, HEAD_LINES),
    "--tail --last": (TAIL, TAIL_LINES),
    "--sample --fraction --frac": (SAMPLE, SAMPLE_LINES),
    "--exclude --drop": (DROP,),
    "--rename": (RENAME,),
    "--stats --summary --describe": (DESCRIBE,),
    "--sql": (QUERY,),
    "--pretty --opprint --c2p": (Recipe("print a table on a terminal", HEAD.command),),
    **{" ".join([f"--{name}" for name in names.split()]): recipes for names, recipes in _BY_AGGREGATE.items()},
}
"""The recipes for options that belong to another command. They apply to the commands for text and tables."""

OPTIONS_OF: dict[str, dict[str, tuple[Recipe, ...]]] = {
    "sort": {
        f"--by {COLUMNS} --select --on": (SORT,),
        "--desc --descending": (SORT, Recipe("sort lines in descending order", "mrcore sort -r {text}")),
    },
    "convert": {"--by -r": (SORT,)},
    "head": {"--by -r": (SORT,), "--bytes -c": (HEAD, HEAD_LINES), "-g": (FIRST_OF_KEY,)},
    "schema": {f"{COLUMNS} --names -n": (SCHEMA,)},
    "wordcount": {"--lines -l": (COUNT_LINES,), "--words -w": (COUNT_WORDS,)},
    "distinct": {f"{COLUMNS} --by --on": (VALUES,), "--count -c": (FREQUENCIES, LINE_FREQUENCIES)},
    "dedup": {f"{COLUMNS} --on --select": (VALUES, UNIQUE_ROWS), "--key --keys --subset -k -g": (FIRST_OF_KEY,)},
    "stats": {f"{COLUMNS} --select -s -f -c": (DESCRIBE_SOME,)},
    "shuffle": {"-n --head-count": (SAMPLE, SAMPLE_LINES)},
}
"""The recipes for unknown options of specific commands. They take precedence over :data:`OPTIONS`."""

IMPLIED: dict[Recipe, str] = {
    COUNT_LINES: "-l --lines",
    COUNT_ROWS: "-l --lines",
    FREQUENCIES: "-c --count",
    LINE_FREQUENCIES: "-c --count",
    SPLIT_LINES: "-l --lines",
    UNIQUE_ROWS: "-a",
    SCHEMA: "--names -n",
}
"""Options of other tools that a recipe already implies, and that are therefore not reported as omitted."""

WITH_COLUMN: dict[str, tuple[Recipe, ...]] = {
    "sort": (SORT,),
    "distinct": (VALUES,),
    "describe": (DESCRIBE_SOME,),
    "stats": (DESCRIBE_SOME,),
    "aggregate": (GROUP,),
    "wordcount": (FREQUENCIES,),
    "convert": (SELECT,),
    "head": (SELECT,),
    "extract": (SELECT,),
    "dedup": (VALUES,),
}
"""The recipes for commands that were given a column name instead of a file."""

WITH_TABLE: dict[str, tuple[Recipe, ...]] = {
    "sort": (SORT,),
    "distinct": (UNIQUE_ROWS,),
    "top": (TOP_ROWS, FREQUENCIES),
    "stats": (DESCRIBE,),
    "dedup": (UNIQUE_ROWS,),
    "view": (HEAD,),
    "inspect": (SCHEMA,),
}
"""The recipes for commands that were given a table although they are not meant for tables."""

SYNONYMS = {
    "ls": "list", "ps": "list", "status": "show", "info": "show", "kill": "cancel stop", "stop": "cancel",
    "cancel": "stop", "start": "run", "log": "logs", "full": "outer", "ndjson": "jsonl", "feather": "arrow",
    "ipc": "arrow", "gz": "gzip", "zst": "zstd", "bz2": "bzip2", "words": "tokens", "rows": "lines",
}  # fmt: skip
"""Maps a subcommand or option value that a user may try to its space-separated mrcore synonyms."""
AGGREGATES = {
    **{name: function for function, names in _AGGREGATES.items() for name in names.split()},
    "count_distinct": "distinct",
    "nunique": "distinct",
    "n_unique": "distinct",
    "percentile": "quantile",
    "list": "collect",
    "array_agg": "collect",
    "len": "count",
    "size": "count",
}
"""Maps the aggregate names of other tools to mrcore's names."""
