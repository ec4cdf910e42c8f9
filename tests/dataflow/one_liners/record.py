#!/usr/bin/env python3
"""Runs the one-liners in real PySpark and Dask, and records their answers and the libraries' public names.

With ``--check`` it writes nothing, and exits with 1 if ``answers.json`` differs. It needs Java, pyspark and dask.
"""

import argparse
import contextlib
import json
import os
import sys
import tempfile
from pathlib import Path

import dask
import dask.bag as db
import pyspark

sys.path.insert(0, str(Path(__file__).parents[2] / "support"))
import one_liners

ANSWERS = Path(__file__).resolve().with_name("answers.json")
PARTITIONS = 2


def rdd_answers():
    os.environ.update(PYSPARK_PYTHON=sys.executable, SPARK_LOCAL_IP="127.0.0.1")
    settings = pyspark.SparkConf().setMaster("local[1]").set("spark.ui.enabled", "false")
    settings.set("spark.ui.showConsoleProgress", "false").set("spark.local.dir", str(Path("spark").resolve()))
    with pyspark.SparkContext(conf=settings) as sc:
        names = {name: sc.parallelize(elements, PARTITIONS) for name, elements in one_liners.ELEMENTS.items()}
        names |= {"sc": sc, "lines": sc.textFile("book.txt")}
        return answers(one_liners.RDD, names, lambda value: value.collect() if hasattr(value, "collect") else value)


def bag_answers():
    names = {name: db.from_sequence(elements, npartitions=PARTITIONS) for name, elements in one_liners.ELEMENTS.items()}
    names |= {"db": db, "lines": db.read_text("book.txt").str.rstrip("\n")}
    with dask.config.set(scheduler="synchronous"):
        return answers(one_liners.BAG, names, lambda value: value.compute())


def answers(table, names, run):
    names = one_liners.NAMES | names
    return {entry.original: one_liners.answer_text(run(eval(entry.original, names)), entry) for entry in table}


def public_names(owner):
    return " ".join(name for name in dir(owner) if not name.startswith("_"))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        one_liners.write_files(Path(folder))
        recorded = {"rdd": rdd_answers(), "bag": bag_answers()}
    if not arguments.check:
        recorded["versions"] = {"pyspark": pyspark.__version__, "dask": dask.__version__}
        recorded["names"] = {"RDD": public_names(pyspark.RDD), "Bag": public_names(db.Bag)}
        ANSWERS.write_text(json.dumps(recorded, indent=1) + "\n")
        return 0
    stored = json.loads(ANSWERS.read_text())
    differences = [
        f"{code}: {answer}, but recorded {stored[library].get(code)}"
        for library, results in recorded.items()
        for code, answer in results.items()
        if stored[library].get(code) != answer
    ]
    print("\n".join(differences) or f"{sum(map(len, recorded.values()))} answers are as recorded")
    return 1 if differences else 0


if __name__ == "__main__":
    sys.exit(main())
