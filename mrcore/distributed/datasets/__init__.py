"""Datasets: files with a name of their own that live on the disks of workers."""
