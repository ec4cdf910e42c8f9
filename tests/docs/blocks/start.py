"""The blocks of the README and the first pages that need special treatment, by their first line."""

from tests.docs.blocks.how import NOT, How

PAGES: dict[str, dict[str, How]] = {
    "README.md": {
        "python3 -m venv": How(NOT, "installs: .ci/run runs both lines"),
        "the ": How("shown", "mrcore wordcount --lower --top 3 LICENSE"),
        "import mrcore as mr\\n\\nclicks": How("stream", "minutes"),
    },
    "docs/getting-started.md": {
        "python3 -m venv": How(NOT, "makes an environment: .ci/run does the same"),
        "import mrcore as mr\\n\\n\\nclass PageSeconds": How("save", "visits.py"),
        "class Path": How("append", "visits.py"),
        "cp visits.txt": How("sh", status=1),
    },
    "CONTRIBUTING.md": {"make develop": How(NOT, "installs, and runs these tests")},
    "docs/examples/README.md": {},
}
