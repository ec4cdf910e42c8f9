"""Datasets: files with a name of their own that live on the disks of workers.

The design follows the Google File System, but parts are whole files that are written once. That needs no write leases
and no order of mutations, and lets a reader switch replicas at any byte.

- One journal record commits a dataset, once its parts are replicated. Uncommitted files are collected as garbage.
- Workers report their parts when they register. Locations in the journal would be wrong whenever a disk loses files.
- The outputs of tasks become parts by hard links, without passing through the driver.
- Each block of 256 KiB has a checksum, so corruption costs one block of one replica.
- Only the coordinator removes parts, since only it knows how many sound replicas exist. After a restart it waits a
  minute before it orders copies, because most workers are about to reconnect.

The coordinator holds the names of all parts in memory, about 100 bytes each.
"""
