"""Seeded plans, each the text of a short program that uses only the public API of an earlier release.

A plan is named ``FAMILY-SEED``. Its program runs in the folder of the inputs, builds the dataset ``rows``, writes below
``out/`` if it writes at all, and leaves what the last call returned in ``result``. The generator imports no mrcore and
follows the columns itself, so that the text does not depend on the release. A plan need not be valid: an error is an
answer too.
"""

from tests.compatibility.plans.inputs import Draws

# Columns by name, with the kind that decides which expressions get them. Nothing computes on the kind "other".
SALES = {"id": "int", "shop": "text", "item": "int", "amount": "int", "price": "float"}
SALES |= {"paid": "bool", "time": "time", "note": "text"}
ITEMS = {"item": "int", "shop": "text", "label": "text", "weight": "float"}
EVENTS = {"id": "int", "item": "int", "tags": "texts", "scores": "ints", "user": "other"}
TYPED = {"id": "int", "item": "int", "tiny": "int", "unsigned": "int", "single": "float", "money": "decimal"}
TYPED |= {"day": "time", "millis": "time", "zoned": "time", "kind": "text", "shorts": "ints"}
TYPED |= dict.fromkeys(["clock", "span", "blob", "key", "point", "pairs"], "other")
DOCS = {"id": "int", "source": "text", "score": "int", "text": "other"}
AMOUNTS = {"id": "int", "item": "int", "amount": "int"}
ORDERED = ("int", "float", "text", "time", "bool", "decimal")

SALES_READERS = [
    'mr.read_csv("sales.csv")',
    'mr.read_csv("sales.csv.gz")',
    'mr.read_csv("sales.tsv")',
    'mr.read_csv("sales_semicolons.csv")',
    'mr.read_csv("sales_utf16.csv")',
    'mr.read_csv("sales_csv")',
    'mr.read_csv("sales_hive")',
    'mr.read_jsonl("sales.jsonl")',
    'mr.read_jsonl("sales.jsonl.zst")',
    'mr.read_jsonl("sales_jsonl/*.jsonl")',
    'mr.read_json("sales.json")',
    'mr.read_parquet("sales.parquet")',
    'mr.read_parquet("sales_polars.parquet")',
    'mr.read_parquet("sales_duckdb.parquet")',
    'mr.read_parquet("sales_by_shop")',
    'mr.read_ipc("sales.arrow")',
    'mr.from_arrow(mr.read_ipc("sales.arrow").to_arrow(mr.Inline()))',
]
ITEMS_FILES = ["items.csv", "items.csv.lz4", "items.jsonl", "items.jsonl.xz", "items.parquet", "items.arrow"]
TYPED_FILES = ["typed.parquet", "typed_polars.parquet", "typed_duckdb.parquet", "typed.arrow"]
DOCS_READERS = [
    *['mr.read_jsonl("docs")'] * 3,
    'mr.read_jsonl("docs_0.jsonl.gz")',
    'mr.read_parquet("docs.parquet")',
    'mr.read_ipc("docs.arrow")',
    'mr.read_csv("docs.csv")',
]
ROW_FORMATS = ["csv", "tsv", "jsonl", "parquet", "ipc"]
CODECS = {"gzip": "gz", "zstd": "zst", "bzip2": "bz2", "xz": "xz", "lz4": "lz4"}


class Program:
    """A plan while it is drawn: its lines so far, and the columns that ``rows`` has after them."""

    def __init__(self, name):
        self.draw = Draws(name)
        self.seed = int(name.rpartition("-")[2])
        self.lines = []
        self.columns = {}
        self.executor = 'mr.Inline(memory="256MiB")'
        self.splits = [None, None, "4KiB", "file"]

    def text(self):
        return "\n".join(["import mrcore as mr", "from mrcore import col", f"executor = {self.executor}", *self.lines])

    def read(self, source, columns=()):
        self.lines.append(f"rows = {source}")
        self.columns = dict(columns)

    def apply(self, call):
        self.lines.append(f"rows = rows.{call}")

    def names(self, *kinds):
        return [name for name, kind in self.columns.items() if not kinds or kind in kinds]

    def column(self, *kinds):
        """Returns the name of a column of one of these kinds. If there is none, it adds one of ints."""
        if not self.names(*kinds):
            name = self.new_name()
            self.apply(f"with_row_index({name!r})")
            self.columns = {name: "int"} | self.columns
            return name
        return self.draw.pick(*self.names(*kinds))

    def keys(self, most=2):
        return self.draw.several(self.names(*ORDERED), 1, most) or [self.column("int")]

    def new_name(self):
        return f"c{len(self.lines)}"

    def keep(self, names):
        self.columns = {name: self.columns[name] for name in names}

    def add_steps(self, steps, least, most):
        for _ in range(self.draw.between(least, most)):
            self.draw.pick(*steps)(self)

    def in_turn(self, options):
        """Returns each option for one of any consecutive seeds, where chance might leave some out."""
        return options[self.seed % len(options)]


def arguments(*values, **keywords):
    """Returns the text of a call's arguments, without the keywords that are None."""
    named = [f"{name}={value!r}" for name, value in keywords.items() if value is not None]
    return ", ".join([*map(repr, values), *named])


# ---- expressions --------------------------------------------------------------------------------

CONDITIONS = {
    "int": ["{} > 10", "{} <= 60", "{} % 3 != 0", "{}.is_in([1, 2, 3, 8, 13, 21])", "{}.between(5, 120)", "{} != 7"],
    "float": ["{} > 4.5", "{} * 2 < 150"],
    "decimal": ["{} > 100"],
    "text": ['{} != "Oslo"', '{} >= "P"', '{}.contains("o")', '{}.str.contains("^[a-z]")', "{}.length() > 3"],
    "bool": ["{} == True", "{}.is_not_null()"],
    "time": ['{}.timestamp() >= "2026-03-01"', "{}.timestamp().day() != 28"],
}
VALUES = {
    "int": [
        ("{} * 3 - 1", "int"),
        ("{} // 7", "int"),
        ("{} % 4", "int"),
        ("{} / 8", "float"),
        ("{}.fill_null(0).abs()", "int"),
        ("{}.cast(str)", "text"),
        ("{} > 12", "bool"),
        ('mr.when({} > 20).then(mr.lit("high")).otherwise(mr.lit("low"))', "text"),
    ],
    "float": [("{} * 1.1", "float"), ("{}.round(1)", "float"), ("{}.floor().cast(int)", "int")],
    "decimal": [("{} * 2", "decimal"), ("{}.cast(float)", "float")],
    "text": [
        ("{}.upper()", "text"),
        ("{}.str.slice(0, 2)", "text"),
        ("{}.length()", "int"),
        ('{}.str.replace_all("[aeiou]", "_")', "text"),
        ('{}.str.split(" ")', "texts"),
        ('mr.coalesce({}, mr.lit("none"))', "text"),
    ],
    "bool": [("{}.is_null()", "bool")],
    "time": [
        ("{}.timestamp().hour()", "int"),
        ('{}.timestamp().dt.truncate("6h")', "time"),
        ("{}.timestamp() + mr.duration(days=1)", "time"),
        ('{}.timestamp().dt.strftime("%Y/%m")', "text"),
    ],
    "texts": [("{}.list.len()", "int"), ("{}.list.first()", "text")],
    "ints": [("{}.list.sum()", "int")],
}
ANY_AGGREGATES = [("{}.min()", None), ("{}.max()", None), ("{}.first()", None), ("{}.last()", None)]
ANY_AGGREGATES += [("{}.count()", "int"), ("{}.n_unique()", "int"), ("{}.implode()", "other")]
NUMBER_AGGREGATES = [("{}.sum()", None), ("{}.sum()", None), ("{}.mean()", "float"), ("{}.median()", "float")]
NUMBER_AGGREGATES += [("{}.std()", "float"), ("{}.quantile(0.9)", "float"), ("{}.max() - {}.min()", None)]
"""Templates with the kind of their result; None is that of the column."""


def condition(program, depth=2):
    draw = program.draw
    if depth and draw.chance(0.4):
        left = condition(program, depth - 1)
        right = condition(program, depth - 1)
        return draw.pick(f"({left}) & ({right})", f"({left}) | ({right})", f"({left}) | ~({right})")
    name = program.column(*CONDITIONS)
    return draw.pick(*CONDITIONS[program.columns[name]]).format(f"col({name!r})")


def value(program):
    """Returns an expression and its kind."""
    name = program.column(*VALUES)
    template, kind = program.draw.pick(*VALUES[program.columns[name]])
    return template.format(f"col({name!r})"), kind


def aggregates(program):
    """Returns the arguments of ``agg``, and the columns that they make."""
    texts = [f"{program.new_name()}=mr.count()"]
    columns = {program.new_name(): "int"}
    for name in program.draw.several(program.names(*ORDERED), 1, 3):
        is_number = program.columns[name] in ("int", "float") and program.draw.chance(0.7)
        template, kind = program.draw.pick(*(NUMBER_AGGREGATES if is_number else ANY_AGGREGATES))
        result_name = f"{name}_{program.new_name()}"
        texts.append(f"{result_name}=" + template.replace("{}", f"col({name!r})"))
        columns[result_name] = kind or program.columns[name]
    return ", ".join(texts), columns


# ---- steps on rows ------------------------------------------------------------------------------


def where(program):
    program.apply(f"filter({condition(program)})")


def select(program):
    names = program.draw.several(program.names(), 2, 5)
    program.apply(f"select({arguments(*names)})")
    program.keep(names)


def with_columns(program):
    expression, kind = value(program)
    name = program.column() if program.draw.chance(0.3) else program.new_name()
    program.apply(f"with_columns({name}={expression})")
    program.columns[name] = kind


def rename(program):
    first, *others = program.draw.several(program.names(), 1, 2)
    # A swap shows a filter that is pushed through with the wrong name.
    mapping = {first: others[0], others[0]: first} if others else {first: program.new_name()}
    program.apply(f"rename({mapping})")
    program.columns = {mapping.get(name, name): kind for name, kind in program.columns.items()}


def drop(program):
    if len(program.columns) > 1:
        name = program.column()
        program.apply(f"drop({name!r})")
        del program.columns[name]


def explode(program):
    if not program.names("texts", "ints"):
        source = program.column("text", "int")
        name = program.new_name()
        program.apply(f'with_columns({name}=col({source!r}).cast(str).str.split("o"))')
        program.columns[name] = "texts"
    name = program.column("texts", "ints")
    program.apply(f"explode({arguments(name, empty_as_null=program.draw.pick(None, True))})")
    program.columns[name] = program.columns[name].removesuffix("s")


def concat(program):
    program.lines.append(f"rows = mr.concat([rows.filter({condition(program)}), rows])")


def group_by(program):
    keys = program.keys()
    texts, results = aggregates(program)
    program.apply(f"group_by({arguments(*keys, maintain_order=program.draw.pick(None, None, True))}).agg({texts})")
    program.keep(keys)
    program.columns |= results


def aggregate_all(program):
    texts, results = aggregates(program)
    program.apply(f"agg({texts})")
    program.columns = results


def sort(program):
    keys = program.keys()
    descending = [program.draw.chance(0.5) for _ in keys]
    if program.draw.chance(0.5):
        program.apply(f"sort_by({arguments(*keys, descending=descending)})")
    else:
        program.apply(f"sort({arguments(*keys, descending=descending, nulls_last=program.draw.pick(None, True))})")


def top(program):
    key = program.column(*ORDERED)
    group = program.column(*ORDERED)
    calls = [f"top_k(20, by={key!r})", f"bottom_k(20, by={key!r})", f"group_by({group!r}).top(2, {key!r})"]
    program.apply(program.draw.pick(*calls, f"sort({key!r}).limit(25)", f"group_by({group!r}).head(2)"))


def limit(program):
    program.apply(program.draw.pick("limit(70)", "limit(130)", "head(-5)", "tail(40)", "slice(10, 90)"))


def distinct(program):
    keys = program.keys()
    if program.draw.chance(0.4):
        program.apply(f"select({arguments(*keys)}).distinct()")
        program.keep(keys)
    else:
        keep = program.draw.pick("first", "last", "none")
        program.apply(f"unique({arguments(keys, keep=keep, maintain_order=program.draw.chance(0.5))})")


def sample(program):
    program.apply(f"sample({program.draw.pick('0.5', '0.8', 'n=30')}, seed={program.draw.between(0, 9)})")


def row_index(program):
    name = program.new_name()
    program.apply(f"with_row_index({name!r}, {program.draw.pick(0, 10)})")
    program.columns = {name: "int"} | program.columns


def nulls(program):
    program.apply(program.draw.pick(f"drop_nulls({program.column()!r})", "fill_null(0)", 'fill_null("none")'))


def over(program):
    number = program.column("int", "float")
    key = program.column(*ORDERED)
    name = program.new_name()
    program.apply(f"with_columns({name}=col({number!r}).{program.draw.pick('sum', 'max', 'mean')}().over({key!r}))")
    program.columns[name] = "float"


def materialize(program):
    program.apply(program.draw.pick("cache()", "checkpoint()"))
    if program.draw.chance(0.5):
        program.lines.append("rows.size(executor)")


def join(program, how=None):
    draw = program.draw
    how = how or draw.pick("inner", "left", "semi")
    other = f"mr.read_files({draw.pick(*ITEMS_FILES)!r})"
    other += draw.pick("", "", '.filter(col("weight") > 2)', '.unique("item")', '.sort("label")')
    key = "item" if program.columns.get("item") == "int" else program.column("int")
    suffix = f"_{program.new_name()}"
    shared = []
    if how == "cross":
        other += ".limit(3)"
        keys = {}
    elif key != "item":
        keys = {"left_on": key, "right_on": "item"}
        shared = ["item"]
    else:
        shared = ["item", "shop"] if program.columns.get("shop") == "text" and draw.chance(0.3) else ["item"]
        keys = {"on": shared}
    program.apply(f"join({other}, {arguments(how=how, suffix=suffix, **keys)})")
    if how not in ("semi", "anti"):
        for name, kind in ITEMS.items():
            if name not in shared:
                program.columns[name + suffix if name in program.columns else name] = kind


# ---- steps with Python functions ----------------------------------------------------------------


def python_filter(program):
    program.apply(f"filter(lambda row: len(str(row[{program.column()!r}])) % 3 != 0)")


def python_column(program):
    source = program.column()
    name = program.new_name()
    program.lines.append(f"def {name}(row) -> int:\n    return len(repr(row[{source!r}]))")
    program.apply(f"with_columns({name}={name})")
    program.columns[name] = "int"


def python_map(program):
    number = program.column("int")
    other = program.column()
    row = f'{{"number": row[{number!r}], "shown": str(row[{other!r}])}}'
    program.apply(program.draw.pick(f"map(lambda row: {row})", f"flat_map(lambda row: [{row}] * 2)"))
    program.apply("named(number=int, shown=str)")
    program.columns = {"number": "int", "shown": "text"}


def map_batches(program):
    source = program.column(*ORDERED)
    name = program.new_name()
    batch = f"batch.append_column({name!r}, batch[{source!r}].is_null())"
    program.apply(f"map_batches(lambda batch: {batch}{program.draw.pick('', ', batch_rows=64')})")
    program.columns[name] = "bool"


def reduce_pairs(program):
    """Ends a chain of pairs whose values are ints."""
    draw = program.draw
    aggregate = draw.pick(
        "Sum()", "Min()", "Max()", "Mean()", "Count()", "Collect()", "TopK(2)", "First()", "Distinct()"
    )
    calls = [
        f"reduce_by_key(mr.{aggregate})",
        f"reduce_by_key(mr.{aggregate})",
        "reduce_by_key(mr.Sum()).top(5)",
        "reduce_by_key(lambda left, right: left + right)",
        "reduce_by_key(mr.Aggregate(0, lambda total, value: total + value, lambda left, right: left + right, str))",
        "reduce_by_key(mr.Sum()).map(lambda pair: (pair[1] % 5, 1)).reduce_by_key(mr.Sum())",
        "group_by_key().map(lambda pair: (pair[0], list(pair[1])[:3]))",
        "partition_by(3)",
        "partition_by(2, lambda key, parts: len(str(key)))",
        "distinct()",
    ]
    program.apply(draw.pick(*calls))


STATELESS = [where, where, select, with_columns, with_columns, rename, drop, nulls]
NATIVE = [*STATELESS, explode, concat, group_by, group_by, sort, sort, top, limit, distinct, sample, row_index]
NATIVE += [over, materialize, join]
PYTHON = [python_filter, python_column, python_map, map_batches]


# ---- corpus steps -------------------------------------------------------------------------------


def corpus_step(program):
    draw = program.draw
    keep = draw.pick(None, None, "longest", "max:score" if "score" in program.columns else None)
    within = draw.pick(None, None, "source" if "source" in program.columns else None)
    calls = [
        f"dedup({arguments(keep=keep, within=within, normalize=draw.pick(None, True))})",
        f"dedup({arguments(near=draw.pick(0.8, 0.6), keep=keep, clusters=draw.pick(None, 'components'))})",
        f"dedup({arguments(near=0.8, within=within)})",
        f"dedup({arguments(of=draw.pick('lines', 'paragraphs'))})",
        f"dedup({arguments(against='docs/1.jsonl', near=draw.pick(None, 0.8))})",
        f"quality({draw.pick('gopher', 'gopher', 'fineweb')!r})",
        'quality("c4", line_min_words=5, min_sentences=3)',  # the default limits differ between releases
        f"decontaminate({arguments('examples.jsonl', n=draw.pick(None, 8), ignore_common=draw.pick(None, 2))})",
    ]
    program.apply(draw.pick(*calls))


def before_corpus_step(program):
    calls = [
        'map(lambda row: row | {"text": row["text"].lower()})',
        'filter(lambda row: row["id"] % 5)',
        'filter(col("score") > 3)',
        'with_columns(text=col("text").lower())',
        'sort_by("score", descending=True)',
        "map_batches(lambda batch: batch)",
        "union(rows)",
        "limit(70)",
        "cache()",
    ]
    program.apply(program.draw.pick(*calls))


# ---- sinks --------------------------------------------------------------------------------------


def write(program, method, path="out/result", **options):
    split = program.draw.pick(*program.splits)
    program.lines.append(f"result = rows.{method}({arguments(path, split=split, **options)}, executor=executor)")


def write_rows(program, form=None):
    draw = program.draw
    form = form or draw.pick(*ROW_FORMATS)
    options = {}
    if form in ("parquet", "ipc"):
        options["plain_types"] = draw.pick(None, None, None, True)
    elif draw.chance(0.2):
        options["compression"] = draw.pick(*CODECS)
    if form in ("csv", "tsv") and draw.chance(0.15):
        options["escape_formulas"] = True
    layout = draw.pick("parts", "parts", "reducers", "single", "single", "folders")
    if layout == "folders" and form != "tsv" and "shop" in program.columns and len(program.columns) > 1:
        options["partition_by"] = "shop"
    elif layout == "reducers" and any(call in program.text() for call in ("group_by", "sort", "join", "distinct")):
        options["reducers"] = draw.between(2, 4)
    elif layout == "single":
        options["single"] = True
    write(program, f"write_{form}", **options)


def end_rows(program):
    if program.draw.chance(0.7):
        write_rows(program)
    else:
        calls = ["collect(executor)", "collect(executor)", "to_arrow(executor)", "size(executor)", "take(7, executor)"]
        program.lines.append(f"result = rows.{program.draw.pick(*calls, 'run(executor=executor)')}")


def end_elements(program, methods):
    draw = program.draw
    if draw.chance(0.25):
        program.lines.append(f"result = rows.{draw.pick('collect(executor)', 'size(executor)', 'take(7, executor)')}")
    else:
        layout = draw.pick({}, {}, {"single": True}, {"reducers": 3})
        write(program, draw.pick(*methods), compression=draw.pick(None, None, None, draw.pick(*CODECS)), **layout)


# ---- families -----------------------------------------------------------------------------------


def read_rows(program):
    if program.draw.chance(0.15):
        program.read(f"mr.read_files({program.draw.pick('events.jsonl', 'events.parquet', 'events.arrow')!r})", EVENTS)
    else:
        program.read(program.draw.pick(*SALES_READERS), SALES)


def formats_family(program):
    """Each reader with each writer: their numbers have no common divisor."""
    program.read(program.in_turn(SALES_READERS), SALES)
    program.add_steps([where, select], 0, 1)
    write_rows(program, program.in_turn(ROW_FORMATS))


def rows_family(program):
    read_rows(program)
    program.add_steps(NATIVE, 1, 4)
    if program.draw.chance(0.1):
        aggregate_all(program)
    end_rows(program)


def pushdown_family(program):
    """A filter and a projection behind each operator that they might pass."""
    program.read(program.draw.pick('mr.read_parquet("sales.parquet")', *SALES_READERS[-7:]), SALES)
    program.in_turn([rename, drop, with_columns, sort, concat, explode, limit, top, row_index, sample, distinct])(
        program
    )
    program.add_steps([rename, with_columns, sort, group_by, over], 0, 1)
    if program.columns.get("id") == "int" and program.draw.chance(0.6):
        program.apply(f'filter(((col("id") < 40) & ({condition(program, 0)})) | (col("id") > 260))')
    else:
        where(program)
    program.add_steps([select, group_by], 0, 1)
    end_rows(program)


def joins_family(program):
    read_rows(program)
    program.add_steps([where, with_columns, sort, python_filter], 0, 1)
    join(program, program.in_turn(["inner", "left", "right", "outer", "full", "semi", "anti", "cross"]))
    program.add_steps([where, where, select, group_by, sort, limit, join], 0, 2)
    end_rows(program)


def join_filters_family(program):
    """Each kind of join with a condition on each side, which may pass it only if that side is not padded with nulls."""
    conditions = [
        'col("amount") > 30',
        'col("amount").is_null()',
        'col("item") < 12',
        'col("weight") > 4',
        'col("label").is_null()',
        '((col("amount") > 50) & (col("weight") > 4)) | ((col("amount") < 0) & (col("weight") < 3))',
        '(col("id") < 100) | (col("weight") > 8)',
    ]
    how = program.in_turn(["inner", "left", "right", "outer", "full"])
    program.read(program.draw.pick(*SALES_READERS), SALES | {"label": "text", "weight": "float"})
    program.apply(f"join(mr.read_files({program.draw.pick(*ITEMS_FILES)!r}), on='item', how={how!r})")
    program.apply(f"filter({program.in_turn(conditions)})")
    program.add_steps([select], 0, 1)
    end_rows(program)


def windows_family(program):
    draw = program.draw
    program.read(draw.pick(*SALES_READERS), SALES)
    program.add_steps([where, python_filter], 0, 1)
    program.apply(f"with_time({arguments('time', disorder=draw.pick(None, None, '10m'))})")
    windows = [
        'Tumbling("1h")',
        'Tumbling("1d", zone="Asia/Tokyo")',
        'Sliding("6h", "2h")',
        'Sessions("2800500ms")',  # no two rows are exactly this far apart, which is among the corrections
        'Tumbling("5h", offset="1h")',
        'Tumbling("1mo")',
    ]
    window = f"window(mr.{program.in_turn(windows)})"
    shape = draw.pick("groups", "groups", "groups", "all", "repeats")
    texts, results = aggregates(program)
    if shape == "repeats":
        program.apply('distinct("shop", within="2h")')
    else:
        program.apply(window + ('.group_by("shop")' if shape == "groups" else "") + f".agg({texts})")
        program.columns = results
        program.add_steps([where, sort], 0, 1)
    end_rows(program)


def types_family(program):
    """Columns of exact types through each operator, into outputs that have a schema."""
    program.read(f"mr.read_files({program.in_turn(TYPED_FILES)!r})", TYPED)
    if "duckdb" in program.text():  # the intervals of DuckDB are among the corrections
        program.apply('drop("span")')
        del program.columns["span"]
    program.add_steps([*NATIVE, python_filter, python_column, map_batches], 0, 2)
    sink = program.draw.pick("parquet", "parquet", "ipc", "jsonl", "csv", "to_arrow", "collect")
    if sink in ROW_FORMATS:
        write_rows(program, sink)
    else:
        program.lines.append(f"result = rows.{sink}(executor)")


def read_text(program):
    source = program.draw.pick(
        "text", "text", "text/*.txt", "text_0.txt.bz2", ["text/2.txt", "empty.txt"], "latin1.txt"
    )
    encoding = "latin-1" if source == "latin1.txt" else program.draw.pick(None, "utf-8")
    program.read(f"mr.read_text({arguments(source, encoding=encoding)})")


def text_family(program):
    draw = program.draw
    read_text(program)
    shape = program.in_turn(["count", "count", "top", "index", "distinct", "sort", "extract", "column", "plain"])
    tokenizer = draw.pick(None, "ascii", "unicode", "regex:[a-z]+")
    options = arguments(tokenizer=tokenizer, lower=draw.pick(None, True), stop_words=draw.pick(None, None, "english"))
    tokens = draw.pick(f"words({options})", f"words({options})", f"ngrams(2, {options})", "ngrams(1, 3)", "lines()")
    if shape == "extract":
        pattern = r"(?P<time>\S+) item=(?P<item>\w+) took (?P<amount>\S+)ms"
        source = f'mr.read_text("access.log", encoding="utf-8").extract({pattern!r}, {{"item": int, "amount": int}})'
        program.read(source, {"time": "time", "item": "int", "amount": "int"})
        program.add_steps(NATIVE, 0, 2)
        end_rows(program)
    elif shape == "column":
        program.read(draw.pick(*DOCS_READERS))
        program.apply(draw.pick(f'field("text").{tokens}.count()', 'words("text", by="source").group_by("word").len()'))
        end_elements(program, ["write_tsv", "write_jsonl"])
    elif shape in ("sort", "distinct", "plain"):
        order = draw.pick("", "reverse=True", "unique=True", "numeric=True, stable=True", '"2,2", ignore_case=True')
        plain = draw.pick(tokens, "sample(0.5, 1)", "limit(50)", "union(rows)", f"{tokens}.cache()")
        program.apply({"sort": f"sort({order})", "distinct": f"{tokens}.distinct()", "plain": plain}[shape])
        end_elements(program, ["write_text"])
    else:
        counts = f"count({draw.pick('', 'min_count=2')})"
        index = f"index(counts={draw.chance(0.5)})"
        program.apply(tokens + "." + {"count": counts, "top": "count().top(12)", "index": index}[shape])
        end_elements(program, ["write_tsv", "write_tsv", "write_jsonl"])


def functions_family(program):
    read_rows(program)
    program.add_steps(NATIVE, 0, 1)
    program.in_turn(PYTHON)(program)
    program.add_steps([*NATIVE, *PYTHON], 0, 2)
    end_rows(program)


JOB_CLASS = """\
class Lengths(mr.MapReduce):
    combine = {combine}
    def map(self, record, ctx):
        ctx.counter("lines").add()
        for word in record.split():
            yield word[:5], len(word)
    def reduce(self, key, values, ctx):
        yield key, sum(values)"""


def pairs_family(program):
    draw = program.draw
    shape = program.in_turn(["words", "words", "rows", "items", "batches", "class"])
    if shape == "class":
        program.lines.append(JOB_CLASS.format(combine=draw.pick("None", "mr.Sum()")))
        options = arguments("text", draw.pick(None, "out/result"), reducers=draw.pick(None, 3), split="4KiB")
        program.lines.append(f"result = mr.run(Lengths, {options}, executor=executor)")
        return
    if shape == "words":
        read_text(program)
        program.apply(
            draw.pick("words()", "flat_map(lambda line: line.split())", "words().filter(lambda word: word[1:])")
        )
        program.apply("map(lambda word: (word[:5], len(word)))")
    elif shape == "rows":
        read_rows(program)
        program.add_steps([where, sort], 0, 1)
        program.apply('map(lambda row: (row["item"] or 0, row["id"]))')
    elif shape == "items":
        program.read("mr.from_items(range(200)).key_by(lambda number: (number % 3, str(number % 2)))")
    else:
        program.read('mr.read_text("text").words()')
        program.apply("map_batches(lambda data, offsets: [(int(end - start), 1) for start, end in offsets])")
    reduce_pairs(program)
    end_elements(program, ["write_tsv", "write_jsonl"])


def corpus_family(program):
    """Corpus steps that copy the kept records, with their reports."""
    draw = program.draw
    if draw.chance(0.1):
        program.read('mr.read_text("docs.txt")')
    else:
        program.read(draw.pick(*DOCS_READERS), DOCS)
        if draw.chance(0.25):
            program.apply(draw.pick('where(col("score") > 3)', "sample(0.8, 1)"))
    if program.seed % 12 == 11:
        program.apply(f"stats(by={draw.pick(None, 'source')!r}, executor=executor)")
        program.lines.append("result = rows.collect(executor)")
        return
    program.add_steps([corpus_step], 1, 2)
    if draw.chance(0.2):
        program.apply(f"shuffle({draw.between(0, 9)})")
        write(program, "write_like", reducers=draw.pick(None, 2))
    else:
        options = [{}, {}, {}, {"mark": "verdict"}, {"by": "source"}, {"single": True}, {"compression": "gzip"}]
        write(program, "write_like", **draw.pick(*options))


def chains_family(program):
    """Corpus steps before, between and behind other steps."""
    draw = program.draw
    program.read(draw.pick(*DOCS_READERS), DOCS)
    program.add_steps([before_corpus_step], 0, 1)
    corpus_step(program)
    if draw.chance(0.3):
        before_corpus_step(program)
        corpus_step(program)
    if draw.chance(0.15):
        program.apply("shuffle(3)")
    if draw.chance(0.15):
        write(program, "write_like")
    elif "map(" in program.text():  # the columns are unknown
        program.apply(draw.pick('group_by("source").len()', 'map(lambda row: (row["id"], len(row["text"])))'))
        write(program, "write_jsonl")
    else:
        program.add_steps([where, select, group_by, group_by, sort, limit, join, python_column, materialize], 0, 2)
        end_rows(program)


def faults_family(program):
    """Malformed rows, values and keys that the schema does not have, overflow, and functions that raise."""
    draw = program.draw
    columns = {name: kind for name, kind in SALES.items() if name != "note"}
    sources = [
        ('mr.read_csv("malformed.csv")', columns),
        ('mr.read_jsonl("malformed.jsonl")', columns),
        ('mr.read_csv("mistyped.csv", types={"amount": int})', columns),
        ('mr.read_jsonl("late_key.jsonl")', AMOUNTS),
        ('mr.read_jsonl("late_key.jsonl")', AMOUNTS),
        ('mr.read_jsonl("late_type.jsonl")', AMOUNTS),
        ('mr.read_jsonl("sales.jsonl", schema="id int, item int, amount int")', AMOUNTS),
        ('mr.read_csv("huge.csv")', AMOUNTS),
        ('mr.read_csv("huge.csv").with_columns(amount=col("amount") * (col("id") // 4))', AMOUNTS),
        ('mr.read_csv("huge.csv").group_by("item").agg(amount=mr.sum("amount"))', {"item": "int", "amount": "int"}),
        ('mr.read_csv("sales.csv").with_columns(note=col("note").cast(int, strict=True))', AMOUNTS),
        ('mr.read_csv("sales.csv").filter(lambda row: 1 / (row["id"] - 150))', SALES),
        ('mr.read_csv("header_only.csv", types={"id": int, "item": int, "amount": int})', AMOUNTS),
        ('mr.read_parquet("sales.parquet").filter(col("id") < 0)', SALES),
        ('mr.read_jsonl("malformed_docs.jsonl").dedup()', DOCS),
    ]
    program.read(*program.in_turn(sources))
    program.splits = [None, "file", "300KiB"]
    if "malformed" in program.text() or "type" in program.text():
        program.executor = f'mr.Local(workers=0, memory="256MiB", skip_bad={draw.pick(0, 1, 5, 5, 5)})'
    if "dedup" in program.text() and draw.chance(0.5):
        write(program, "write_like")
        return
    program.add_steps([where, where, select, with_columns, group_by, sort, join, top, distinct, python_filter], 0, 2)
    end_rows(program)


def skips_family(program):
    """Each operator directly behind a reader that skips malformed rows."""
    program.executor = 'mr.Local(workers=0, memory="256MiB", skip_bad=5)'
    source = program.in_turn(['mr.read_csv("malformed.csv")', 'mr.read_jsonl("malformed.jsonl")'])
    program.read(source, {name: kind for name, kind in SALES.items() if name != "note"})
    operators = [select, group_by, aggregate_all, sort, top, join, distinct, concat, over, row_index, materialize]
    program.in_turn([*operators, python_map, map_batches])(program)
    write_rows(program)


def sinks_family(program):
    """Several sinks of one job, which share their first steps."""
    read_rows(program)
    program.add_steps([*STATELESS, python_filter, group_by, join], 1, 2)
    first = f'rows.filter({condition(program)}).write_{program.draw.pick(*ROW_FORMATS)}("out/first", run=False)'
    program.lines.append(f"sinks = [{first}, rows.{program.draw.pick('size', 'collect')}(run=False)]")
    program.add_steps([group_by, sort, top], 1, 1)
    program.lines.append(f'sinks.append(rows.write_{program.draw.pick(*ROW_FORMATS)}("out/second", run=False))')
    program.lines.append("result = mr.run(sinks, executor=executor)")


def budgets_family(program):
    """Input that spills, and a budget that is refused."""
    program.executor = f"mr.Inline(memory={program.draw.pick('10MiB', '12MiB', '16MiB')!r})"
    program.splits = [None, "1MiB"]
    rows = 'mr.read_csv("large.csv")'
    text = 'mr.read_text("large.txt")'
    plans = [
        (f'{rows}.sort("item", "amount", descending=True)', "write_csv"),
        (f'{rows}.group_by("note").agg(n=mr.count(), total=mr.sum("amount"))', "write_jsonl"),
        (f'{rows}.join({rows}, left_on="item", right_on="id", how="left")', "write_csv"),
        (f'{rows}.unique("item", keep="last")', "write_tsv"),
        (f'{rows}.group_by("amount").agg(middle=mr.median("id"), notes=mr.distinct("note"))', "write_csv"),
        (f'{rows}.with_time("id", unit="s").window(mr.Tumbling("1m")).group_by("amount").len()', "write_csv"),
        (f'{rows}.map_batches(lambda batch: batch, batch_rows=999).sort("item")', "write_csv"),
        (f'{rows}.dedup("note")', "write_like"),
        (f"{text}.words().count()", "write_tsv"),
        (f"{text}.words().index()", "write_tsv"),
        (f"{text}.sort()", "write_text"),
        (f"{text}.map(lambda line: (line, 1)).reduce_by_key(mr.Sum())", "write_tsv"),
        (f'{rows}.sort("note")', "write_parquet"),
    ]
    source, method = program.in_turn(plans)
    if method == "write_like":
        program.executor = 'mr.Inline(memory="24MiB")'
    program.read(source)
    write(program, method, single=program.draw.pick(None, True))


def workers_family(program):
    """Plans of the other families in worker processes, or where the default executor puts them."""
    families = [rows_family, joins_family, text_family, functions_family, pairs_family, corpus_family, chains_family]
    program.splits = ["2KiB", "8KiB", "file"]
    program.executor = f'mr.Local({program.draw.pick("workers=1, ", "workers=2, ", "workers=3, ", "")}memory="1GiB")'
    program.in_turn(families)(program)


def reshapes_family(program):
    """Operators that are made of several others, or depend on the order of rows."""
    draw = program.draw
    calls = [
        'unpivot(["amount", "item"], index="id")',
        'drop_nulls("shop").pivot("shop", index="item", values="amount", aggregate_function="sum")',
        'select("amount", "price", "shop").describe(executor=executor)',
        "null_count()",
        'with_columns(running=col("amount").cum_sum().over("shop"), before=col("price").shift(1))',
        'with_columns(rank=col("amount").rank().over("item"), filled=col("price").forward_fill())',
        'with_columns(average=col("price").rolling_mean(3))',
        'filter(col("amount") > col("amount").mean().over("shop"))',
        'filter((col("amount") > col("item")) | (col("price") < col("id")))',
        'with_columns(time=col("time").timestamp()).group_by_dynamic("time", every="12h", group_by="shop").len()',
        'group_by("shop").agg(r=mr.corr("amount", "price"), best=mr.top_k("id", 3), n=mr.distinct("id", approx=True))',
        'group_by("shop").agg(big=col("amount").filter(col("price") > 50).sum(), p=mr.quantile("id", .5, approx=True))',
        'group_by(tens=col("amount") // 10).first()',
        'select("id", "amount").iterate(lambda step: step.with_columns(amount=col("amount") * 2).sort("amount"), 3)',
        'pipe(lambda left: mr.concat([left, mr.read_csv("items.csv")], how="diagonal"))',
        'pipe(lambda left: left.join(left.group_by("item").agg(most=mr.max("amount")), on="item"))',
        'field("note")',
    ]
    nested_calls = ['unnest("user")', 'explode("scores").group_by("scores").len()', 'explode("tags").explode("scores")']
    call = program.in_turn(calls + nested_calls)
    if call in nested_calls:
        program.read(f"mr.read_files({draw.pick('events.jsonl', 'events.parquet')!r})", EVENTS)
    else:
        program.read(draw.pick(*SALES_READERS), SALES)
    program.add_steps([where, sort, python_filter], 0, 1)
    program.apply(call)
    program.columns = {}
    if call.startswith("field"):
        end_elements(program, ["write_jsonl"])
    else:
        end_rows(program)


def outputs_family(program):
    """Single files whose name tells the format, and outputs that are replaced, resumed or refused."""
    draw = program.draw
    read_rows(program)
    program.add_steps([where, group_by, sort, join, python_filter, limit], 0, 2)
    suffixes = ["csv", "tsv", "jsonl", "parquet", "arrow", "csv.gz", "jsonl.zst", "tsv.bz2", "csv.xz", "jsonl.lz4"]
    suffix = program.in_turn([*suffixes, None, None, None, None])
    if suffix:
        write(program, "write_files", f"out/result.{suffix}")
    else:
        method = f"write_{draw.pick(*ROW_FORMATS)}"
        program.splits = ["4KiB"]
        write(program, method, resume=True)
        write(program, method, **draw.pick({"resume": True}, {"overwrite": True}, {"overwrite": True}, {}))


def corrections_family(program):
    """Results that were corrected after 0.10.0. The other families avoid them, so that they excuse nothing there."""
    sources = [
        'mr.read_parquet("typed_duckdb.parquet").select("span")',
        'mr.from_dicts([{"text": "Four words are here.\\n" * 6}]).quality("c4")',
        'mr.read_csv("sales.csv").select("id").limit(2).rename({"id": "10"})',
    ]
    program.read(program.in_turn(sources))
    program.lines.append('result = rows.write_csv("out/result.csv", executor=executor)')


def analytic_family(program):
    """Window functions and as-of joins, with steps before and behind them."""
    draw = program.draw
    program.read(draw.pick(*SALES_READERS), SALES)
    program.add_steps([where, sort, python_filter], 0, 1)
    items = f"mr.read_files({draw.pick(*ITEMS_FILES)!r})"
    strategy = draw.pick("backward", "forward", "nearest")
    expressions = [
        'col("amount").cum_sum().over("shop", order_by="id")',
        'col("amount").shift(-2).over("item")',
        'col("amount").rank("dense").over("shop", "paid")',
        'col("amount").rolling_max(4).over("shop")',
        'col("item").diff()',
        'col("item").backward_fill()',
    ]
    joins = [
        f'join_asof({items}, on="item", strategy={strategy!r})',
        f'join_asof({items}, on="item", by="shop", strategy={strategy!r}, tolerance=3)',
        'join_asof(rows.filter(col("amount") > 50), on="id", by="item", allow_exact_matches=False)',
    ]
    program.apply(program.in_turn([*[f"with_columns(computed={expression})" for expression in expressions], *joins]))
    if "computed" in program.lines[-1]:
        program.columns["computed"] = "int"
    program.add_steps([where, select, group_by, sort, limit], 0, 2)
    end_rows(program)


PROCESS_CLASS = """\
import datetime
class Visits(mr.KeyedProcess):
    def on_row(self, key, row, ctx):
        ctx.state = (ctx.state or 0) + 1
        ctx.set_timer("quiet", ctx.time + datetime.timedelta(hours={quiet_hours}))
    def on_timer(self, key, name, ctx):
        yield {{"key": str(key), "visits": ctx.state, "end": ctx.time}}
        ctx.state = None"""


def keyed_family(program):
    """``process()`` and joins by event time. Their rows have no order, so a sort by all columns follows."""
    draw = program.draw
    program.read(draw.pick(*SALES_READERS), SALES)
    program.add_steps([where, python_filter], 0, 1)
    program.apply(f"with_time({arguments('time', disorder=draw.pick(None, None, '10m'))})")
    shape = program.in_turn(["process", "interval", "process", "asof"])
    if shape == "process":
        program.lines.append(PROCESS_CLASS.format(quiet_hours=draw.between(1, 9)))
        options = arguments(schema="key string, visits int, end timestamp", ttl=draw.pick(None, "1d"))
        program.apply(f"group_by({draw.pick('shop', 'item')!r}).process(Visits(), {options})")
        program.columns = {"key": "text", "visits": "int", "end": "time"}
    else:
        other = 'rows.filter(col("amount") > 50)'
        if shape == "interval":
            how = draw.pick("inner", "left", "full")
            program.apply(f'join({other}, on="item", before="5h", after="1h", how={how!r})')
        else:
            program.apply(f'join_asof({other}, on="time", by="item")')
        program.columns = {"id": "int", "id_right": "int", "amount": "int", "amount_right": "int"}
        program.apply(f"select({arguments(*program.columns)})")
    program.add_steps([where], 0, 1)
    program.apply(f"sort({arguments(*program.columns)})")
    end_rows(program)


def hadoop_family(program):
    """Hadoop Streaming, which only the command has. The result is its exit status."""
    draw = program.draw
    words = ["-mapper", "tr -s ' ' '\n'"]
    fields = ["-D", "stream.map.output.field.separator= ", "-D", "stream.num.map.output.key.fields=2"]
    fields += ["-D", "mapreduce.map.output.key.field.separator= ", "-partitioner", "KeyFieldBasedPartitioner"]
    fields += ["-D", "mapreduce.partition.keypartitioner.options=-k1,1"]
    jobs = [
        [*words, "-reducer", "uniq -c", "-numReduceTasks", "3"],
        [*words, "-numReduceTasks", "0"],
        [*words, "-combiner", "uniq", "-reducer", "uniq", "-numReduceTasks", "2"],
        [*words, "-reducer", "NONE"],
        ["-mapper", "cat"],
        ["-mapper", "sed 's/^\\(...\\).*/\\1/; s/.*/LongValueSum:&\t1/'", "-reducer", "aggregate"],
        [*fields, "-mapper", "cat", "-reducer", "cat", "-numReduceTasks", "2"],
        ["-mapper", "false", "--max-attempts", "1"],
    ]
    options = ["-input", draw.pick("text", "text/*.txt", "text_0.txt.bz2", "text/2.txt,empty.txt")]
    options += ["-output", "out/result", "-j", str(draw.between(1, 2)), "--split", draw.pick("2KiB", "file")]
    program.lines.append("import subprocess, sys")
    command = f"[sys.executable, '-P', '-m', 'mrcore', 'streaming', {arguments(*program.in_turn(jobs), *options)}]"
    program.lines.append(f"result = subprocess.run({command}, capture_output=True).returncode")


FAMILIES = {
    "formats": (formats_family, 85),
    "rows": (rows_family, 120),
    "pushdown": (pushdown_family, 66),
    "joins": (joins_family, 48),
    "join_filters": (join_filters_family, 35),
    "windows": (windows_family, 30),
    "types": (types_family, 60),
    "text": (text_family, 54),
    "functions": (functions_family, 48),
    "pairs": (pairs_family, 36),
    "corpus": (corpus_family, 48),
    "chains": (chains_family, 48),
    "faults": (faults_family, 75),
    "skips": (skips_family, 26),
    "sinks": (sinks_family, 12),
    "budgets": (budgets_family, 13),
    "workers": (workers_family, 14),
    "reshapes": (reshapes_family, 40),
    "outputs": (outputs_family, 28),
    "corrections": (corrections_family, 3),
    "analytic": (analytic_family, 36),
    "keyed": (keyed_family, 24),
    "hadoop": (hadoop_family, 16),
}
"""How each family draws a plan, and how many of its seeds are compared by default."""
FAMILIES_OF_RELEASES = {"0.11.0": ("analytic", "keyed", "hadoop")}
"""The families that each release was the first to run. Its answers to them are recorded."""
FAMILIES_OF_RELEASES["0.10.0"] = tuple(family for family in FAMILIES if family not in FAMILIES_OF_RELEASES["0.11.0"])


def plan_names(families=FAMILIES, seeds=None):
    return [f"{family}-{seed}" for family in families for seed in seeds or range(FAMILIES[family][1])]


def program_of(name):
    program = Program(name)
    draw_plan, _ = FAMILIES[name.rpartition("-")[0]]
    draw_plan(program)
    return program.text()
