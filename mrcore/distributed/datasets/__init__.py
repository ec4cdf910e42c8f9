"""Cluster datasets (``cluster:NAME``): named sets of files on the workers' disks, which outlive their job.

The design follows the Google File System, but parts are whole files that are written once. That needs no write leases
and no order of mutations, and lets a reader switch replicas at any byte.

- One journal record commits a dataset, once its parts are replicated. Uncommitted files are collected as garbage.
- Workers report their parts when they register. Locations in the journal would be wrong whenever a disk loses files.
- The outputs of tasks become parts by hard links, without passing through the driver.
- Each block of 256 KiB has a checksum, so corruption costs one block of one replica.
- Only the coordinator removes parts, since only it knows how many intact replicas exist. After a restart it waits a
  minute before it orders copies, because most workers are about to reconnect.

The coordinator holds the names of all parts in memory, about 100 bytes each.

Start with ``dataset_writer`` and ``dataset_catalog``, the two sides of a commit.

- In the driver: ``dataset_writer`` and ``part_sender`` write, ``dataset_finder`` reads, and ``dataset_check`` verifies.
- In the coordinator: ``dataset_catalog`` (names and commits), ``part_upkeep`` (replication), ``part_places``
  (locations) and ``orphans`` (garbage collection).
- In a worker: ``part_agent`` executes orders, with ``part_store`` (disk), ``part_port`` (network) and ``part_scrubber``
  (background checks). ``part_locations`` finds moved parts through the ring.
"""
