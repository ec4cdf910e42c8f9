"""The write-ahead journal of coordinators and streams, the disks beneath it, and the file of their clock."""
