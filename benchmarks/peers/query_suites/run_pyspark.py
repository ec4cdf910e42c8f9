"""Answers a question about tables in PySpark: run_pyspark.py SUITE QUESTION OUTPUT THREADS NAME=PATH...

SUITE is a folder in `queries/`. Tables are files of CSV. OUTPUT becomes a folder.
"""

import sys
from importlib import import_module
from pathlib import Path

from pyspark.sql import DataFrame, SparkSession


def main() -> None:
    chosen, question, output, threads, *tables = sys.argv[1:]
    paths = dict(table.split("=", 1) for table in tables)
    spark = (
        SparkSession.builder.master(f"local[{threads}]")
        .config("spark.driver.memory", "8g")
        .config("spark.local.dir", str(Path(output).parent))
        .config("spark.sql.shuffle.partitions", 2 * int(threads))
        .config("spark.ui.enabled", "false")
        .getOrCreate()
    )

    def read(name: str) -> DataFrame:
        return spark.read.csv(paths[name], header=True, inferSchema=True)

    import_module(f"queries.{chosen}.pyspark").QUESTIONS[question](read).write.csv(output, header=True)
    gateway = spark.sparkContext._gateway
    spark.stop()
    gateway.proc.stdin.close()  # Java ends, and its processor time counts as that of a child
    gateway.proc.wait()


if __name__ == "__main__":
    main()
