"""The blocks of the pages on internals that need special treatment, by their first line."""

from tests.docs.blocks.how import NOT, How

PAGES: dict[str, dict[str, How]] = {
    "docs/internals/architecture.md": {},
    "docs/internals/testing.md": {
        "coverage run": How(NOT, "runs these tests"),
    },
    "docs/internals/scheduler.md": {
        "mrcore simulate --seeds 0:300": How(NOT, "a minute: tests/simulation plays half of them"),
    },
}
