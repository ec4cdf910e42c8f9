"""Follows files and directories while other programs write, rotate and compress them.

Start with ``followed``, which discovers the partitions of a source, and ``lineage``, which reads one partition: a log
and its rotated files. This package delivers bytes and file positions. Sources with message offsets use
:mod:`mrcore.connectors.messages` instead.

- Discovery: ``listing`` lists files, ``arrivals`` selects the files to read, and ``unseen_logs`` finds logs that
  rotated unobserved. ``wake_up``, ``writers`` and ``idle_timer`` detect changes, writers and idleness.
- Tracking: ``active_partitions`` holds the active partitions, ``known_files`` and ``rotated_files`` the finished files,
  and ``renamed_logs`` the renamed files that may still grow. ``delegation`` connects them to worker processes.
- Reading: ``growing`` is the interface, ``open_file`` and ``compressed_file`` read plain and compressed files, and
  ``descriptors`` limits open files.
- Rotation: ``identity`` defines file keys and positions, ``rotation`` parses names, ``copies`` compares content, and
  ``lineage_finder`` searches for the files of a log.
- Saved positions: ``cut`` passes them to batch jobs. ``changed_inputs``, ``remount`` and ``lost_epochs`` adapt them on
  restart.
"""
