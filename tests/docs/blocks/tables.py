"""The blocks of the pages on tables and functions that need special treatment, by their first line."""

from tests.docs.blocks.how import How

PAGES: dict[str, dict[str, How]] = {
    "docs/guides/datasets.md": {},
    "docs/guides/pairs.md": {},
    "docs/guides/files.md": {},
    "docs/guides/frames.md": {},
    "docs/guides/parquet.md": {},
    "docs/guides/malformed-rows.md": {},
    "docs/guides/csv.md": {},
    "docs/guides/json.md": {},
    "docs/guides/functions.md": {
        "    def combine(self, key": How("save", "combine.py"),
        "mrcore: combine() is not": How("shown", "mrcore run --verify combine.py visits.txt"),
    },
    "docs/reference/expressions.md": {},
    "docs/guides/cookbook.md": {},
    "docs/guides/regex.md": {},
    "docs/guides/window-functions.md": {},
    "docs/reference/types.md": {},
    "docs/guides/writing.md": {},
    "docs/guides/aggregations.md": {},
}
