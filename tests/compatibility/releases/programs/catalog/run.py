"""A script that each build runs: runs the programs of this folder, and pickles their answers.

Modules here import each other by their bare names. With the repository on the path, each build would import its mrcore.
"""

import contextlib
import importlib
import json
import pickle
import sys
import tempfile
from pathlib import Path

import pandas
from pairing import PROGRAMS

import mrcore as mr


def table_of(result):
    if isinstance(result, mr.Dataset):
        result = result.collect()
    elif isinstance(result, pandas.DataFrame):
        result = result.astype(object).where(result.notna(), None).to_dict("records")
    elif not isinstance(result, list):
        result = [{"value": result}]
    columns = list(dict.fromkeys(column for row in result for column in row))
    return {"columns": columns, "rows": [[row.get(column) for column in columns] for row in result]}


def answer_of(function, paths):
    """Runs a program in a new folder that has links to all data files."""
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        for name, path in paths.items():
            Path(name).symlink_to(path)
        try:
            return table_of(function())
        except Exception as error:
            return {"error": f"{type(error).__name__}: {error}"}


def main(paths, matching, output):
    for module in sorted(Path(__file__).parent.glob("*.py")):
        if module != Path(__file__):
            importlib.import_module(module.stem)
    answers = {}
    for name, (function, description) in PROGRAMS.items():
        if matching in name:
            print("running", name, file=sys.stderr, flush=True)  # the last such line names the cause of a crash
            answers[name] = description | answer_of(function, paths)
    Path(output).write_bytes(pickle.dumps(answers))


if __name__ == "__main__":
    main(**json.loads(sys.argv[1]))
