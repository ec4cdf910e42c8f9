"""The peers' programs of bench_text.py: text_peers.py PEER FORMULATION VERB FORMAT FOLDER. Each writes ``out``.

The peers may rely on what mrcore may not: words are separated by one space or newline, and no line is empty. They also
do less: only top and sort order their output, and dedup keeps any one of equal documents. All write Parquet with zstd.
"""

from __future__ import annotations

import os
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    import polars as pl

THREADS = 2
TOP = 100
PATTERN = "[a-z']+"
UNICODE_WORD = r"[\p{L}\p{M}\p{N}]+"
# No peer has Unicode's simple case folding. These letters of the corpus are where it differs from lower case.
FOLDED = {"\u03c2": "\u03c3", "\u00b5": "\u03bc", "\uab80": "\u13b0"}
DOTTED_I = "\u0130"

SPLITTING = ("words", "unicode", "pattern", "bigrams", "index", "top")


def formulations(verb: str, form: str) -> list[str]:
    """Returns the programs that can do a case, as PEER/FORMULATION.

    With ``late``, a pattern runs only on the distinct words between spaces. With ``small-blocks``, rows stay in the
    cache after they have been split. ``bitmask`` has a bit for each of up to 64 files, and ``grouped`` uses GROUP BY.
    """
    names = ["chdb/plain", "duckdb/plain", "polars/plain"]
    if verb in ("unicode", "pattern"):
        names += ["chdb/late", "duckdb/late", "polars/late"]
    if verb == "index":
        names.append("chdb/bitmask")
    if verb in SPLITTING:
        return [*names, "chdb/small-blocks"]
    names.append("polars/in-memory")
    if verb != "sort":
        names.append("chdb/grouped")
    if form == "txt":
        names.append("gnu/plain")
    return names


def quoted(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def folded_sql(lower: str) -> str:
    word = f"{lower}(replace(w, '{DOTTED_I}', 'i'))"
    for letter, folded in FOLDED.items():
        word = f"replace({word}, '{letter}', '{folded}')"
    return word


def run_chdb(formulation: str, verb: str, form: str, folder: str) -> None:
    import chdb

    is_table = form != "txt"
    has_documents = is_table and verb in ("sort", "dedup")
    reader = {"txt": "LineAsString", "parquet": "Parquet"}.get(form, "JSONEachRow")
    rows = f"file({quoted(folder + '/*')}, {reader}, '{'id String, ' if has_documents else ''}text String')"
    line = "arrayJoin(splitByChar('\\n', text))" if is_table else "text"
    words = f"select arrayJoin(splitByWhitespace(text)) as word, count() as c from {rows} group by word"
    pattern = quoted(UNICODE_WORD if verb == "unicode" else PATTERN).replace("\\", "\\\\")
    matches = f"select arrayJoin(extractAll(text, {pattern})) as w, count() as n from {rows} group by w"
    if formulation == "late":
        matches = f"select arrayJoin(extractAll(word, {pattern})) as w, sum(c) as n from ({words}) group by w"
    if formulation == "grouped":
        lines = f"select {line} as line from {rows} group by line"
        line_count = f"select count() from ({lines})"
        documents = f"select any(id) as id, text from {rows} group by text"
    else:
        lines = f"select distinct {line} from {rows}"
        line_count = f"select uniqExact({line}) from {rows}"
        documents = f"select id, text from {rows} limit 1 by text"
    bigrams = f"arrayMap((a, b) -> concat(a, ' ', b), arrayPopBack(splitByChar(' ', {line}) as t), arrayPopFront(t))"
    keys = "text, id" if is_table else "splitByChar(' ', text, 2)[2], text"
    query = {
        "words": words,
        "unicode": f"select {folded_sql('lowerUTF8')} as folded, sum(n) from ({matches}) group by folded",
        "pattern": matches,
        "bigrams": f"select arrayJoin({bigrams}) as g, count() from {rows} group by g",
        "index": "select w, arrayStringConcat(arraySort(groupArray(f)), ',') from"
        f" (select _path as f, arrayJoin(splitByWhitespace(text)) as w from {rows} group by f, w) group by w",
        "top": f"{words} order by c desc, word limit {TOP}",
        "distinct": line_count,
        "values": lines,
        "sort": f"select * from {rows} order by {keys}",
        "dedup": documents if is_table else lines,
    }[verb]
    if formulation == "bitmask":
        paths = f"[{', '.join(quoted(f'{folder}/{name}') for name in sorted(os.listdir(folder)))}]"
        query = (
            f"select w, arrayStringConcat(arrayMap(i -> {paths}[i + 1], bitPositionsToArray(groupBitOr(bit))), ',')"
            f" from (select text, bitShiftLeft(toUInt64(1), indexOf({paths}, _path) - 1) as bit from {rows})"
            " array join splitByWhitespace(text) as w group by w"
        )
    settings = f"max_threads = {THREADS}"
    if formulation in ("small-blocks", "late"):
        block_rows = 512 if is_table else 8192
        settings += f", max_block_size = {block_rows}, input_format_parquet_max_block_size = {block_rows}"
    writer = reader if has_documents else "TSVRaw"
    chdb.query(f"{query} into outfile 'out' format {writer} settings {settings}")  # type: ignore[no-untyped-call]


def run_duckdb(formulation: str, verb: str, form: str, folder: str) -> None:
    import duckdb

    is_table = form != "txt"
    files = quoted(f"{folder}/*")
    rows = {
        "txt": f"read_csv({files}, delim = '\x01', header = false, quote = '', escape = '', auto_detect = false,"
        " columns = {'text': 'varchar'})",
        "parquet": f"read_parquet({files})",
    }.get(form, f"read_json({files}, format = 'newline_delimited', columns = {{'id': 'varchar', 'text': 'varchar'}})")
    lines = f"(select unnest(string_split(text, '\n')) as text from {rows})" if is_table else rows
    word = "unnest(string_split(replace(text, '\n', ' '), ' '))" if is_table else "unnest(string_split(text, ' '))"
    words = f"select word, count(*) as c from (select {word} as word from {rows}) group by word"
    pattern = quoted(UNICODE_WORD if verb == "unicode" else PATTERN)
    tokens = f"select unnest(regexp_extract_all(text, {pattern})) as w, 1 as c from {rows}"
    if formulation == "late":
        tokens = f"select unnest(regexp_extract_all(word, {pattern})) as w, c from ({words})"
    matches = f"select w, sum(c) as n from ({tokens}) group by w"
    keys = "text, id" if is_table else "split_part(text, ' ', 2), text"
    query = {
        "words": words,
        "unicode": f"select {folded_sql('lower')} as folded, sum(n) from ({matches}) group by folded",
        "pattern": matches,
        "bigrams": "select a || ' ' || b, count(*) from (select unnest(t[:-2]) as a, unnest(t[2:]) as b from"
        f" (select string_split(text, ' ') as t from {lines})) group by a, b",
        "index": "select w, array_to_string(list_sort(list(f)), ',') from"
        f" (select distinct filename as f, {word} as w from {rows}) group by w",
        "top": f"{words} order by c desc, word limit {TOP}",
        "distinct": f"select count(distinct text) from {lines}",
        "values": f"select distinct text from {lines}",
        "sort": f"select * from {rows} order by {keys}",
        "dedup": f"select distinct on (text) * from {rows}",
    }[verb]
    writer = "csv, delimiter '\t', header false, quote '', escape ''"
    if is_table and verb in ("sort", "dedup"):
        writer = "parquet, compression zstd, compression_level 1" if form == "parquet" else "json"
    connection = duckdb.connect(config={"threads": THREADS, "preserve_insertion_order": verb in ("top", "sort")})
    connection.execute(f"copy ({query}) to 'out' (format {writer})")


def run_polars(formulation: str, verb: str, form: str, folder: str) -> None:
    os.environ["POLARS_MAX_THREADS"] = str(THREADS)  # read once, when Polars is imported
    import polars as pl

    files = f"{folder}/*"
    path_column = "file" if verb == "index" else None
    if form == "txt":
        rows = pl.scan_lines(files, name="text", include_file_paths=path_column)
    elif form == "parquet":
        rows = pl.scan_parquet(files, include_file_paths=path_column)
    else:
        rows = pl.scan_ndjson(files, schema={"id": pl.String, "text": pl.String}, include_file_paths=path_column)
    answer = polars_query(rows, verb, is_table=form != "txt", is_late=formulation == "late")
    if formulation == "in-memory":
        answer = answer.collect(engine="in-memory").lazy()
    if form == "txt" or verb not in ("sort", "dedup"):
        answer.sink_csv("out", separator="\t", include_header=False, quote_style="never", engine="streaming")
    elif form == "parquet":
        answer.sink_parquet("out", compression="zstd", compression_level=1, engine="streaming")
    else:
        answer.sink_ndjson("out", engine="streaming")


def polars_query(rows: pl.LazyFrame, verb: str, *, is_table: bool, is_late: bool) -> pl.LazyFrame:
    import polars as pl

    text = pl.col("text")
    lines = rows.with_columns(text.str.split("\n")).explode("text") if is_table else rows
    split = lines.with_columns(text.str.split(" "))
    words = split.explode("text").group_by("text").len()
    tokens = (words if is_late else rows).with_columns(
        text.str.extract_all(UNICODE_WORD if verb == "unicode" else PATTERN)
    )
    matches = tokens.explode("text").group_by("text").agg(pl.sum("len") if is_late else pl.len()).drop_nulls()
    folded = text.str.replace_all(DOTTED_I, "i", literal=True).str.to_lowercase().str.replace_many(FOLDED)
    neighbours = split.filter(text.list.len() > 1).select(a=text.list.head(text.list.len() - 1), b=text.list.slice(1))
    postings = split.explode("text").select("text", "file").unique()
    second_word = text.str.splitn(" ", 3).struct.field("field_1")
    return {
        "words": words,
        "unicode": matches.group_by(folded).agg(pl.sum("len")),
        "pattern": matches,
        "bigrams": neighbours.explode("a", "b").group_by(pl.concat_str("a", "b", separator=" ")).len(),
        "index": postings.group_by("text").agg("file").with_columns(pl.col("file").list.sort().list.join(",")),
        "top": words.sort("len", "text", descending=[True, False]).head(TOP),
        "distinct": lines.select(text.n_unique()),
        "values": lines.select(text).unique(),
        "sort": rows.sort("text", "id") if is_table else rows.sort(second_word, text),
        "dedup": rows.unique("text"),
    }[verb]


def command_of(program: str, verb: str, form: str, folder: str) -> list[str]:
    """Returns the command of a PEER/FORMULATION."""
    peer, formulation = program.split("/")
    if peer != "gnu":
        return [sys.executable, "-P", os.path.abspath(__file__), peer, formulation, verb, form, folder]
    sort = f'LC_ALL=C sort --parallel={THREADS} -S 2G "$0"/*'
    script = {"distinct": f"{sort} -u | wc -l", "sort": f"{sort} -k2,2"}.get(verb, f"{sort} -u")
    return ["sh", "-c", f"{script} > out", folder]


if __name__ == "__main__":
    {"chdb": run_chdb, "duckdb": run_duckdb, "polars": run_polars}[sys.argv[1]](*sys.argv[2:])
