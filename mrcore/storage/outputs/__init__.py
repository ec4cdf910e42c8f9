"""The results of jobs: part files, manifests, checksums, key files of views, and who owns an output."""
