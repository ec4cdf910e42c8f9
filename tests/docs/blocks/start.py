"""The blocks of the README and the first pages that need special treatment, by their first line."""

from tests.docs.blocks.how import NOT, How

PAGES: dict[str, dict[str, How]] = {
    "README.md": {
        "pip install '.[arrow,fast]'": How(NOT, "installs: .ci/run runs it, and test_installed.py the rest"),
        "country,count": How("shown", "mrcore aggregate --by country --agg count,sum:amount sales.csv"),
        "pip install '.[test]'": How(NOT, "installs, and runs these tests: .ci/run runs it"),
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
