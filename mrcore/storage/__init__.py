"""Files on disk and in object stores, by their role in a job. All other packages here build on ``filesystem``."""
