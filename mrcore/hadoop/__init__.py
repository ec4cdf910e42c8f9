"""Runs the jobs of Hadoop Streaming: any programs as mapper, combiner and reducer, with Hadoop's partitions and order.

The driver reads a command line (:mod:`.command_line`) into a :class:`~mrcore.hadoop.job.StreamingJob`, and makes one
stage of it (:mod:`.plan`, :mod:`.stage_tasks`). Its tasks (:mod:`.map_task`, :mod:`.reduce_task`) use the shuffle of
all other jobs.
"""
