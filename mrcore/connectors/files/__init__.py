"""Where the rows of streams come from: files to which others write.

Read in this order: ``identity`` (which file it is, and how far it was read), ``open_file`` (reading it while it
changes), ``writers`` (who has it open), ``rotation`` (what a file may have been renamed to), ``copies`` (what holds
only what was read), ``trail`` and ``lineage`` (a file and all that it is rotated into), ``renamed_logs`` (what a
lineage has left to its writers), ``listing`` (which files a folder means), ``known_files`` (what was read to its end),
``arrivals`` (what is to be read), ``at_work`` (what is being read), ``followed`` (all that a program follows).
"""
