"""Suggestions of what to write instead of the methods of Spark RDDs and Dask bags.

The tables have the same form as in :mod:`mrcore.dataflow.diagnostics.remedies`. A remedy consists of clauses separated
by semicolons. Everything after ``write`` in a clause is code, which the tests run. That code is a method call on the
dataset, unless it mentions ``dataset`` or begins with ``mr.``.
"""

from __future__ import annotations

_HASH = "zlib.crc32(repr(x).encode())"
_KEY_BY_IDENTITY = "key_by(lambda x: x)"
_PARTITIONS = "mrcore chooses the partitions, so leave it out; for 4 part files, write"
_NO_SETTING = "mrcore has no such setting, so leave it out"

OF_ELEMENTS = {
    "flatMap": "write flat_map(f)",
    "flatten": "write flat_map(lambda x: x)",
    "keyBy": "write key_by(f)",
    "starmap": "write map(lambda x: f(*x))",
    "pluck": "write map(lambda x: x[key])",
    "remove": "write filter(lambda x: not f(x))",
    "unzip": "write [dataset.map(operator.itemgetter(i)) for i in range(n)]",
    "str": "write map(lambda x: x.upper()); any method of str will do",
    "mapPartitions": "write map_partitions(f)",
    "mapPartitionsWithIndex mapPartitionsWithSplit": (
        "write map_partitions(lambda part: f(mr.context().task, part)); to number the elements, write with_index()"
    ),
    "glom": "write map_partitions(lambda part: [list(part)])",
    "groupBy groupby": "write key_by(f).group_by_key()",
    "foldby": "write key_by(f).reduce_by_key(mr.Aggregate(zero, add, merge))",
    "frequencies": "write count(); for the most frequent first, write count().top(n)",
    "countByValue": "write dict(dataset.count().collect())",
    "countApprox": "write size()",
    "countApproxDistinct": "write distinct(approx=True).size()",
    "histogram": "write map(lambda x: x // 10 * 10).count().collect(); its buckets have a width of 10",
    "sortBy": "write sort(key=f); for the largest first, write sort(key=f, reverse=True)",
    "takeOrdered": "write bottom(n).collect(); with a key, write bottom(n, key=f).collect()",
    "topk": "write top(n, key=lambda x: x); with a key, write top(n, key=f)",
    "first": "write take(1)[0]",
    "isEmpty": "write is_empty()",
    "compute collectWithJobGroup toLocalIterator": "write collect()",
    "foreach": "write map(f).size(); a task that is repeated calls f again",
    "foreachPartition": "write map_partitions(lambda part: [f(part)]).size(); a task that is repeated calls f again",
    "fold": "write reduce(mr.Aggregate(zero, f, merge)); merge combines two states; without a zero, write reduce(f)",
    "treeReduce": "write reduce(f)",
    "aggregate treeAggregate": "write reduce(mr.Aggregate(zero, add, merge))",
    "reduction": "write g(dataset.map_partitions(lambda part: [f(part)]).collect())",
    "accumulate": "write mr.from_items(itertools.accumulate(dataset.collect(), f)); that holds all elements in memory",
    "all": "write map(bool).min(default=True)",
    "any": "write map(bool).max(default=False)",
    "sumApprox": "write sum()",
    "meanApprox": "write mean()",
    "stdev": "write std(ddof=0)",
    "variance": "write var(ddof=0)",
    "sampleStdev": "write std(ddof=1)",
    "sampleVariance": "write var(ddof=1)",
    "cartesian product": "write join(other, how='cross')",
    "subtract": f"write {_KEY_BY_IDENTITY}.join(other.{_KEY_BY_IDENTITY}, how='anti').keys()",
    "intersection": f"write {_KEY_BY_IDENTITY}.join(other.{_KEY_BY_IDENTITY}, how='semi').keys().distinct()",
    "zip": "write with_index().join(other.with_index()).values()",
    "zipWithIndex zipWithUniqueId": "write with_index().map(lambda pair: pair[::-1])",
    "random_sample": "write sample(0.1, seed=0)",
    "takeSample": f"write bottom(n, key=lambda x: {_HASH}).collect(); for a fraction, write sample(0.1).collect()",
    "randomSplit": f"write filter(lambda x: {_HASH} % 100 < 80); the opposite condition gives the rest",
    "repartition coalesce": f"{_PARTITIONS} with_index().partition_by(4).values().write_text(path)",
    "getNumPartitions npartitions": "mrcore chooses the partitions when a job runs; to see its tasks, write explain()",
    "toDebugString visualize": "write explain()",
    "persist": "write cache(); it returns the cached dataset",
    "unpersist cleanShuffleDependencies": (
        "leave it out, because cached files are deleted with the last dataset that needs them"
    ),
    "localCheckpoint": "write checkpoint()",
    "isCheckpointed isLocallyCheckpointed getCheckpointFile getStorageLevel": "to see what is stored, write explain()",
    "id name setName context barrier to_delayed": _NO_SETTING,
    "withResources getResourceProfile": "write collect(mr.Local(resources={'cpu': 1}))",
    "toDF to_dataframe": "write named(key=str, value=int); give a name and a type for each part of an element",
    "saveAsTextFile to_textfiles": "write map(str).write_text(path); text needs no map()",
    "saveAsPickleFile saveAsSequenceFile saveAsHadoopFile saveAsHadoopDataset saveAsNewAPIHadoopFile "
    "saveAsNewAPIHadoopDataset to_avro": (
        "mrcore lacks that format; to get the elements back with their types, write with_index().write_tsv(path).read()"
    ),
}
"""Remedies for datasets with any type of element."""

FOR_NUMBERS = ("histogram", "sumApprox", "meanApprox", "stdev", "variance", "sampleStdev", "sampleVariance")
"""Methods whose remedy must first convert text or pairs to numbers."""

OF_PAIRS = {
    "mapValues": "write map_values(f)",
    "flatMapValues": "write flat_map_values(f)",
    "reduceByKey": "write reduce_by_key(f)",
    "reduceByKeyLocally": "write dict(dataset.reduce_by_key(f).collect())",
    "foldByKey": "write reduce_by_key(mr.Aggregate(zero, f, merge)); merge combines two states",
    "aggregateByKey": "write reduce_by_key(mr.Aggregate(zero, add, merge))",
    "combineByKey": "write map_values(create).reduce_by_key(merge)",
    "groupByKey": "write group_by_key()",
    "groupWith": "write cogroup(other)",
    "countByKey": "write dict(dataset.keys().count().collect())",
    "collectAsMap": "write dict(dataset.collect())",
    "lookup": "write filter(lambda pair: pair[0] == key).values().collect()",
    "sortByKey": "write sort(key=lambda pair: pair[0]); reverse=True sorts the largest first",
    "leftOuterJoin": "write join(other, how='left')",
    "rightOuterJoin": "write join(other, how='right')",
    "fullOuterJoin": "write join(other, how='outer')",
    "subtractByKey": "write join(other, how='anti')",
    "partitionBy repartitionAndSortWithinPartitions": (
        "write partition_by(4); with a partitioner, write partition_by(4, lambda key, partitions: f(key))"
    ),
    "sampleByKey": f"write filter(lambda x: {_HASH} % 100 < 100 * fractions[x[0]])",
}
"""Remedies for datasets that have, or may have, pairs. For other datasets, ``key_by()`` is prepended."""

OF_TEXT = {
    "cartesian product": "write map(lambda x: x).join(other, how='cross')",  # otherwise it gives rows
    "flatten": "the elements are text; for their words, write words()",
    "saveAsTextFile to_textfiles": "write write_text(path)",
    "toDF to_dataframe": "write named('line'); extract() parses the lines instead",
}
"""Overrides of :data:`OF_ELEMENTS` for text."""

OF_KNOWN_PAIRS = {"cartesian product": OF_TEXT["cartesian product"]}
"""Overrides of :data:`OF_ELEMENTS` for elements that are known to be pairs."""

OF_ROWS = {
    "groupBy groupby": "write group_by('column').agg(n=mr.count()); by a function, write key_by(f).group_by_key()",
    "sortBy": "write sort('column'); by a function, write sort(key=f)",
    "takeOrdered": "write bottom_k(n, by='column').collect(); by a function, write bottom(n, key=f).collect()",
    "topk": "write top_k(n, by='column'); by a function, write top(n, key=f)",
    "takeSample": "write sample(n=n).collect()",
    "pluck": "write field('column')",
    "starmap": "write map(lambda row: f(**row))",
    "flatten": "write explode('column'); that column must have lists",
    "unzip": "write [dataset.field(name) for name in dataset.columns]",
    "str": "write with_columns(mr.col('column').cast(str).str.to_uppercase())",
    "remove": "write filter(~(mr.col('column') > 1)); with a function, write filter(lambda row: not f(row))",
    "first": "write take(1)[0]; for one column, write select(mr.col('column').first())",
    "frequencies countByValue": "write group_by('column').len().sort('len', descending=True)",
    "countApproxDistinct": "write select(mr.col('column').approx_n_unique())",
    "histogram": "write group_by(mr.col('column') // 10 * 10).len()",
    "aggregate treeAggregate": (
        "write agg(mr.col('column').sum()); with functions, write reduce(mr.Aggregate(zero, add, merge))"
    ),
    "accumulate": "write with_columns(mr.col('column').cum_sum())",
    "all any": "write select((mr.col('column') > 1).NAME())",
    "sumApprox": "write select(mr.col('column').sum())",
    "meanApprox": "write select(mr.col('column').mean())",
    "stdev": "write field('column').map(float).std(ddof=0)",
    "variance": "write field('column').map(float).var(ddof=0)",
    "sampleStdev": "write select(mr.col('column').std())",
    "sampleVariance": "write select(mr.col('column').var())",
    "subtract": "write join(other, on='column', how='anti')",
    "intersection": "write join(other, on='column', how='semi')",
    "zip": "write with_row_index().join(other.with_row_index(), on='index')",
    "zipWithIndex zipWithUniqueId": "write with_row_index()",
    "leftOuterJoin": "write join(other, on='column', how='left')",
    "rightOuterJoin": "write join(other, on='column', how='right')",
    "fullOuterJoin": "write join(other, on='column', how='outer')",
    "sortByKey": "write sort('column')",
    "repartition coalesce": f"{_PARTITIONS} sort('column').write_csv(path, reducers=4)",
    "toDF": "the dataset has rows already; to name their columns, write rename({'column': 'new'})",
    "to_dataframe": "write to_pandas()",
    "saveAsTextFile to_textfiles": "write write_csv(path); for JSON, write write_jsonl(path)",
    "saveAsPickleFile saveAsSequenceFile saveAsHadoopFile saveAsHadoopDataset saveAsNewAPIHadoopFile "
    "saveAsNewAPIHadoopDataset to_avro": "mrcore lacks that format; to keep the types, write write_parquet(path)",
}
"""Overrides of :data:`OF_ELEMENTS` and :data:`OF_PAIRS` for rows whose columns are known."""

OF_MODULE = {
    "SparkContext SparkConf getOrCreate": "mrcore needs no context; to begin, write mr.read_text(path)",
    "textFile text_file": "write mr.read_text(path, encoding='utf-8')",
    "parallelize from_sequence Bag RDD": "write mr.from_items([1, 2, 3])",
    "emptyRDD": "write mr.from_items([])",
    "wholeTextFiles": "write mr.read_whole_files(path)",
    "binaryFiles": "write mr.read_whole_files(path, encoding=None)",
    "binaryRecords": (
        "write mr.read_whole_files(path, encoding=None).values()"
        ".flat_map(lambda data: [data[i : i + n] for i in range(0, len(data), n)])"
    ),
    "pickleFile sequenceFile hadoopFile hadoopRDD newAPIHadoopFile newAPIHadoopRDD": (
        "mrcore lacks Hadoop's input formats; for text with a record delimiter, write mr.read_text(path, delimiter='|')"
    ),
    "from_url": "write mr.read_text(path); a path may be a URL",
    "from_delayed": "write mr.from_items([1, 2, 3]).flat_map(f); f loads the elements of one part",
    "union": "write dataset.union(other)",
    "map map_partitions": "write dataset.NAME(f)",
    "zip": "write dataset.with_index().join(other.with_index()).values()",
    "to_textfiles": "write dataset.map(str).write_text(path)",
    "compute runJob": "write mr.run([dataset.collect(run=False), other.collect(run=False)])",
    "broadcast": "leave it out, because the variables that a function uses are sent to the workers with it",
    "accumulator": "write dataset.map(lambda x: mr.context().counter('seen').add(1)).run().counters",
    "addFile addArchive": "write dataset.collect(mr.Local(files=[path])); a function finds it with mr.data_file(name)",
    "addPyFile": "leave it out, because the modules next to your program are sent to the workers with its functions",
    "setCheckpointDir": "write dataset.checkpoint().collect(mr.Local(tmp='.'))",
    "defaultParallelism defaultMinPartitions": (
        "write dataset.collect(mr.Local(workers=2)); the default is one worker per core"
    ),
    "stop setLogLevel setJobGroup setJobDescription getConf": _NO_SETTING,
    "cancelAllJobs cancelJobGroup": "write dataset.submit().cancel()",
}
"""Remedies for the methods of ``SparkContext`` and the functions of ``dask.bag``."""
