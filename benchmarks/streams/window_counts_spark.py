"""The count of ``window_counts.py`` in Spark's structured streaming, with one thread. It ends when all is read."""

import os
import sys
from pathlib import Path

from pyspark.sql import SparkSession, functions
from window_counts_job import COLUMNS, DISORDER_S, WINDOW_S

SETTINGS = {
    "spark.sql.shuffle.partitions": "1",
    "spark.sql.session.timeZone": "UTC",
    "spark.ui.enabled": "false",
    "spark.driver.memory": "4g",
}


def main(case: str, source: str, folder: str) -> None:
    os.environ["SPARK_LOCAL_IP"] = "127.0.0.1"
    place = Path(folder).resolve()
    temporary = {"spark.driver.extraJavaOptions": f"-Djava.io.tmpdir={place}"}  # Java ignores TMPDIR.
    spark = SparkSession.builder.master("local[1]").config(map=SETTINGS | temporary).getOrCreate()
    spark.sparkContext.setLogLevel("ERROR")
    reader = spark.readStream.schema(", ".join(f"{name} LONG" for name in COLUMNS)).format(case)
    events = reader.load(source).withColumn("happened", functions.expr("timestamp_millis(ts)"))
    window = functions.window("happened", f"{WINDOW_S} seconds").alias("window")
    groups = events.withWatermark("happened", f"{DISORDER_S} seconds").groupBy(window, "key")
    counts = groups.agg(functions.count("*").alias("n"))
    rows = counts.selectExpr("window.start AS window_start", "window.end AS window_end", "key", "n")
    writer = rows.writeStream.format("json").outputMode("append").option("checkpointLocation", str(place / "state"))
    writer.trigger(availableNow=True).start(str(place / "out")).awaitTermination()
    spark.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
