"""Answers a question about tables in mrcore: run_mrcore.py SUITE QUESTION OUTPUT WORKERS NAME=PATH...

SUITE is a folder in `queries/`. Tables are files of CSV or Parquet. OUTPUT is a folder of CSV
files; for questions in SINGLE it is one file. MEMORY in the environment, such as 300MB, is the
job's budget. The exit status is 3 if mrcore cannot express the question yet.
"""

import os
import sys
from importlib import import_module
from typing import Any

from warm_process import answer_as_asked

import mrcore as mr
from mrcore.resources import cores

NOT_THERE_YET = 3


def main() -> None:
    chosen, question, output, workers, *tables = sys.argv[1:]
    paths = dict(table.split("=", 1) for table in tables)

    def read(name: str) -> mr.Dataset[Any]:
        path = paths[name]
        return mr.read_parquet(path) if path.endswith(".parquet") else mr.read_csv(path)

    asked = import_module(f"queries.{chosen}.mrcore")
    # With as many cores as workers, the default is what a user would run. It needs no worker for a small job.
    executor = mr.Local(workers=None if int(workers) == cores() else int(workers), memory=os.environ.get("MEMORY"))

    def write_answer(path: str) -> None:
        try:
            answer = asked.QUESTIONS[question](read)
        except (AttributeError, TypeError, mr.UsageError) as error:
            print(f"{type(error).__name__}: {error}", file=sys.stderr)
            sys.exit(NOT_THERE_YET)
        if question in getattr(asked, "SINGLE", ()):
            answer.write_csv(path, single=True, executor=executor)
        else:
            answer.write_csv(f"{path}/", executor=executor)

    answer_as_asked(write_answer, output)


if __name__ == "__main__":
    main()
