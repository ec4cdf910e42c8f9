"""A program that either release runs: reads the CSV files named on standard input, and answers in JSON lines."""

import contextlib
import hashlib
import json
import sys
import tempfile

import mrcore as mr
from mrcore.cli.main import main


def dialect_of(path):
    with tempfile.TemporaryFile("w+") as printed:
        with contextlib.redirect_stdout(printed):
            status = main(["schema", "--json", path])
        printed.seek(0)
        return {} if status else json.load(printed).get("dialect", {})


def answer_for(path):
    """Returns what is known when the file has been read to its end, or to its first error."""
    answer = {}
    try:
        dataset = mr.read_csv(path)
        answer["dialect"] = dialect_of(path)
        answer["header"] = list(dataset.schema)
        answer["types"] = dict(dataset.schema)
        rows = dataset.collect()
    except mr.MrcoreError as error:
        return answer | {"error": f"{type(error).__name__}: {error}"}
    answer["rows"] = len(rows)
    answer["values"] = {name: summary_of([row[name] for row in rows]) for name in answer["header"]}
    return answer


def summary_of(values):
    """Returns the first values, for the reader of a report, and a digest of all."""
    digest = hashlib.sha256(repr(values).encode()).hexdigest()[:10]
    return f"{repr(values[:3])[1:-1][:50]} ({digest})"


if __name__ == "__main__":
    for path in sys.stdin.read().splitlines():
        print(json.dumps(answer_for(path)), flush=True)
