"""The blocks of the guides to commands, text and corpora that need special treatment, by their first line."""

from tests.docs.blocks.how import NOT, How

PAGES: dict[str, dict[str, How]] = {
    "docs/guides/cli.md": {},
    "docs/guides/hadoop.md": {"python -m mrjob": How(NOT, "needs mrjob: tests/stages/hadoop/test_mrjob.py has it")},
    "docs/guides/grep.md": {},
    "docs/guides/text.md": {},
    "docs/guides/sorting.md": {},
    "docs/guides/corpus.md": {},
    "docs/guides/models.md": {},
    "docs/guides/corpus-recipes.md": {},
    "docs/guides/token-shards.md": {},
    "docs/guides/bench.md": {"bench:\n": How(NOT, "a workflow, whose command tests/bench/test_runs.py runs")},
}
