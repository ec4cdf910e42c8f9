"""Makes JSON lines of WARC and WET files, and of files that are one document each."""
