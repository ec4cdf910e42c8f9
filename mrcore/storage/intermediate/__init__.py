"""The files that tasks pass to other tasks, with their work directory and its disk budget.

- Shuffle data: start with ``runfile``, the format of sorted runs. ``run_footer`` and ``run_index`` encode its metadata,
  and ``run_slices`` extracts a partition or key range for a remote reduce task.
- Typed rows between stages: ``column_file`` and ``column_slices``.
- Hash tables of broadcast joins: ``table_file``.
- Work directories: ``workdir``, ``work_files`` and ``owned_folder``. ``budget`` limits their disk usage.

These files are temporary. :mod:`mrcore.storage.outputs` has the files that the user keeps.
"""
