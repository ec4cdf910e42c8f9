"""Runs the jobs of Hadoop Streaming: any programs as mapper, combiner and reducer, with Hadoop's partitions and order.

The driver makes a :class:`~mrcore.stages.hadoop.job.StreamingJob` of the options (:mod:`.configuration`), and one stage
of that (:mod:`.plan`, :mod:`.driver`). Its tasks (:mod:`.map_task`, :mod:`.reduce_task`) use the sort buffer, the run
files and the merge of all other jobs.

Map tasks write sorted runs, because no sample of the keys exists before the mapper has run. They call the combiner
once, after merging these runs, because results must not depend on memory.
"""
