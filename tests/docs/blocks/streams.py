"""The blocks of the pages on streams that need special treatment, by their first line."""

from tests.docs.blocks.how import NOT, How

PAGES: dict[str, dict[str, How]] = {
    "docs/operations/stream-upgrades.md": {
        "mrcore stream stop": How(NOT, "needs a running stream: the tests of upgrades have one")
    },
    "docs/guides/logs.md": {},
    "docs/guides/windows.md": {},
    "docs/guides/streams.md": {},
    "docs/guides/pipelines.md": {"# carts.py": How("save", "carts.py")},
    "docs/guides/views.md": {},
    "docs/guides/connectors.md": {
        f"# {name}": How("save", name) for name in ("logs.py", "ledger.py", "test_connectors.py")
    },
}
