"""The differences from 0.10.0 that are meant. Each is as narrow as it can be, and has its reason.

A corrected result or default also needs a row in ``docs/reference/compatibility.md``.
"""

import re
from typing import NamedTuple


class Change(NamedTuple):
    """A kind of difference. It explains those in which all of its regular expressions are found.

    Attributes:
        example: a recorded plan that differs in this way. A test checks that it still does. Empty if only plans
            of other seeds show it.
        program: in the text of the plan, where a dot also matches a line end.
        aspect: in the name of the aspect that differs.
        earlier, today: in its two values.
    """

    reason: str
    example: str
    program: str
    aspect: str
    earlier: str = ""
    today: str = ""

    def explains(self, program, difference):
        patterns = (self.program, self.aspect, self.earlier, self.today)
        texts = (program, difference.aspect, str(difference.earlier), str(difference.today))
        return all(re.search(pattern, text, re.DOTALL) for pattern, text in zip(patterns, texts, strict=True))


WINDOWS = r"\.(over|cum_\w+|shift|diff|rank|rolling_\w+|forward_fill|backward_fill|is_duplicated)\("

DELIBERATE = [
    Change(
        "a job is named after its steps, and a step parses the times in text by which it sorts",
        example="rows-24",
        program=r"\.(sort|sort_by|top|top_k|bottom_k|min|max)\([^)]*'(time|day)\w*'|'(time|day)'\)\.(min|max)\(",
        aspect=r"_manifest.json \.job\.name",
    ),
    Change(
        "a job starts again for a key or a type of JSON from after the sample, where it failed",
        example="faults-18",
        program=r"late_(key|type)\.jsonl",
        aspect="^error$",
        earlier="UserCodeError|BadRecordError",
        today="^None$",
    ),
    Change(
        "a join counts the intermediate rows of one side as input beside the other's scan, and a sort decides on these",
        example="functions-14",
        program=r"\.join\(mr\.read_files\('[^']*'\)\.sort\(|\.sort(_by)?\(.*\.join\(",
        aspect="^counter (records_in|bytes_in)$",
    ),
    Change(
        "a slice of Parquet reads only its own rows",
        example="pushdown-50",
        program=r"parquet.*(\.(slice|tail)\(|head\(-)",
        aspect="^counter (records_in|bytes_in)$",
    ),
    Change(
        "a job is named after its steps, and agg(), a cross join and a slice are one step each now",
        example="rows-99",
        program=r"rows\.agg\(|how='cross'|\.(slice|tail|reverse)\(|head\(-",
        aspect=r"_manifest.json \.job\.(name|stages|verb|by|agg)",
    ),
    Change(
        "null_count() is an agg() of all rows, which is one native step now",
        example="reshapes-3",
        program=r"\.null_count\(\)",
        aspect=r"_manifest.json \.job\.(name|stages|verb|by|agg)",
    ),
    Change(
        "agg() of all rows has no Python stage, and so no counters of one",
        example="reshapes-23",
        program=r"rows\.agg\(|\.null_count\(\)",
        aspect="^counter (map_pairs|combined_records)$",
        earlier="^0$",
        today="absent",
    ),
    Change(
        "a cross join or a slice has no shuffle, and a job without one has no counters of reduce tasks",
        example="joins-31",
        program=r"how='cross'|\.tail\(|head\(-",
        aspect="^counter (reduce_tasks|merge_passes|merged_bytes|fetched_bytes)$",
        today="absent",
    ),
    Change(
        "a job is named after its steps, and the window functions of a key are one step now",
        example="rows-8",
        program=WINDOWS,
        aspect=r"_manifest.json \.job\.(name|stages|verb|by|agg)",
    ),
    Change(
        "the part files after a window have equally many rows, where a sample of the row numbers chose their bounds",
        example="reshapes-25",
        program=rf"({WINDOWS}).*reducers=",
        aspect=r"_manifest.json \.parts\.|^content .*part-",
    ),
    Change(
        "a window reads its input once, so it counts a skipped record once",
        example="skips-21",
        program=rf"skip_bad.*({WINDOWS})",
        aspect="^counter records_skipped$",
    ),
    Change(
        "the manifest of a chain with corpus steps describes all of the job, and described only what followed them",
        example="chains-37",
        program=r"\.(dedup|quality|decontaminate|shuffle)\(",
        aspect=r"_manifest.json \.job\.(name|stages|verb|by|agg)",
    ),
    Change(
        "a cache keeps nested values in column files, as it keeps others, and reading these counts as no input",
        example="rows-95",
        program=r"'events\..*\.cache\(",
        aspect="^counter (records_in|bytes_in)$",
        today="absent",
    ),
    Change(
        "stages with nested values are native, so they lack the counters of tasks that run Python",
        example="reshapes-38",
        program=r"'events\.",
        aspect="^counter (tokens|map_records)$",
        today="absent",
    ),
    Change(
        "Parquet's INTERVAL is text, and was 12 bytes",
        example="corrections-0",
        program=r'typed_duckdb.parquet"\).select\("span"\)',
        aspect="^(schema|content|counter bytes_out)",
    ),
    Change(
        "the preset c4 needs 5 words a line, and needed 3",
        example="corrections-1",
        program=r'quality\("c4"\)',
        aspect="^(content|counter)",
    ),
    Change(
        "a single CSV file quotes column names that look like numbers",
        example="corrections-2",
        program=r'rename\({"id": "10"}\)',
        aspect="^(content|counter bytes_out)",
    ),
    Change(
        "nested columns that a batch function leaves alone keep their type, and were text",
        example="functions-3",
        program=r"read_files\('events\..*map_batches\(lambda batch: batch\.append_column",
        aspect=r"^(schema|elements|content|counter bytes_out|bytes )|_manifest.json \.parts\.\d+\.(bytes|xxh3)",
    ),
    Change(
        "part files behind a cross join or a slice from the end are in order, and follow the splits or reducers=",
        example="",
        program=r"(how='cross'|\.(tail|reverse)\(|\.slice\(-|head\(-).*(reducers|split)=",
        aspect=r"^(files$|outputs$|counter bytes_out)|_manifest.json \.(parts\.|job\.reducers)|^(\w+ )+.*part-",
    ),
    Change(
        "a join whose right side needs no sort, or follows a corpus step, may be broadcast, and has no reduce tasks",
        example="",
        program=r"\.join\([^\n]*\.sort\([^\n]*how='(semi|anti)'|\.dedup\(.*\.join\(",
        aspect="^counter (reduce_tasks|merge_passes|merged_bytes|fetched_bytes)$",
        today="absent",
    ),
    Change(
        "windows need no join, and lists in agg() no Python stage, so they lack the counters of these",
        example="",
        program=rf"{WINDOWS}|\.implode\(",
        aspect="^counter (adaptive_broadcasts|map_pairs)$",
        today="absent",
    ),
    Change(
        "malformed records before a corpus step are counted and listed",
        example="",
        program=r"skip_bad.*malformed.*\.(dedup|quality|decontaminate|shuffle)\(",
        aspect="^(files|skipped|counter records_skipped|content .*_skipped.jsonl)$",
    ),
    Change(
        "the decimals in lists of agg() have one precision in a table, which was inferred from the values",
        example="",
        program=r"\.implode\(.*to_arrow",
        aspect="^arrow schema",
        today=r"list<item: decimal",
    ),
    Change(
        "an empty result has one empty part, and had none if the step before it had no rows",
        example="",
        program=r"\.write_",
        aspect=r"^(files$|outputs$|counter bytes_out|encoding |(arrow )?schema |bytes )|json \.(parts$|job\.reducers)",
        earlier=r"^(0|\[\]|\(absent\)|\['result/_SUCCESS', 'result/_manifest.json'\])$",
    ),
    Change(
        "that part has no rows, and at most a header",
        example="",
        program=r"\.write_",
        aspect="^content result/part-00000",
        earlier="absent",
        today="^(0 elements|[01] lines)",
    ),
    Change(
        "steps behind a shuffle of documents work, where planning them raised an internal error",
        example="",
        program=r"\.shuffle\(",
        aspect="^error$",
        earlier="^AttributeError$",
        today="^None$",
    ),
    Change(
        "plain_types= turns the lists of a group_by into text in a stage of its own, so the job is no lone aggregation",
        example="",
        program=r"\.group_by\(.*(top_k|collect|implode)\(.*plain_types=True",
        aspect=r"_manifest.json \.job\.(name|stages|verb|by|agg)",
    ),
]
