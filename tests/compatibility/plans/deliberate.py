"""The differences from 0.10.0 that are meant. Each is as narrow as it can be, and has its reason.

A corrected result or default also needs an entry in ``docs/reference/compatibility.md``.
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
        "a job starts again for a key or a type of JSON from after the sample, where it failed",
        example="faults-18",
        program=r"late_(key|type)\.jsonl",
        aspect="^error$",
        earlier="UserCodeError|BadRecordError",
        today="^None$",
    ),
    Change(
        "a window reads its input once, so it counts a skipped record once",
        example="skips-21",
        program=rf"skip_bad.*({WINDOWS})",
        aspect="^counter records_skipped$",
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
        "reports are beside the output, so its manifest does not list them",
        example="corpus-2",
        program=r"\.write_like\(",
        aspect=r"_manifest\.json \.reports\.",
    ),
    Change(
        "a JSON key from after the sample survives a sort or a join into a typed file, where it was dropped",
        example="",
        program=r"late_key\.jsonl.*\.(sort|join)\(.*\.write_(ipc|parquet)\(",
        aspect=r"^(counter bytes_out|bytes |(arrow )?schema |content |\w+ of result$)|\.parts\.\d+\.(bytes|xxh3)",
    ),
    Change(
        "a grouping key of true and false in text can be compared with a bool, where that was refused",
        example="",
        program=r"group_by\('paid'.*col\('paid'\) == (True|False)",
        aspect="^error$",
        earlier="^UsageError$",
        today="^None$",
    ),
    Change(
        "a name that ends in .arrow or .lz4 is one file, and was a directory",
        example="outputs-4",
        program=r"write_files\('out/result\.(arrow|jsonl\.lz4)'",
        aspect=r"^(files|outputs|counter bytes_out.*)$|result\.(arrow|jsonl\.lz4)",
    ),
    Change(
        "reducers= divides the rows of a plan that does not end in a shuffle, where it was ignored",
        example="pushdown-7",
        program=r"\.(limit|head|slice|with_row_index|top_k|union|cache)\(.*reducers=",
        aspect=r"^(files|outputs|counter bytes_out.*)$|result/part-|_manifest\.json \.(parts|job\.reducers)",
    ),
]
