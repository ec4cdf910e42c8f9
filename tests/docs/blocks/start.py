"""The blocks of the README and the first pages that need special treatment, by their first line."""

from tests.docs.blocks.how import NOT, SERVERS, How

PAGES: dict[str, dict[str, How]] = {
    "README.md": {
        "pip install . &&": How(NOT, "installs: .ci/run runs it"),
        "pip install '.[test]'": How(NOT, "installs, and runs these tests: .ci/run runs it"),
        "import mrcore as mr\\n\\nclicks": How("stream", "counts"),
        "import mrcore as mr\\n\\norders": How(NOT, SERVERS),
    },
    "docs/getting-started.md": {
        "python3 -m venv": How(NOT, "installs: .ci/run does the same, and test_main runs doctor"),
        "import mrcore as mr\\n\\n\\nclass PageSeconds": How("save", "visits.py"),
        "class Path": How("append", "visits.py"),
        "echo 'dan /home soon'": How("sh", status=1),
    },
    "CONTRIBUTING.md": {"make develop": How(NOT, "installs, and runs these tests")},
    "docs/examples/README.md": {},
}
