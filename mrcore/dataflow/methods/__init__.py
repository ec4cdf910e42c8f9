"""What the methods of a dataset build on: grouping, windows, reshaping, and the methods for rows and corpora."""
