"""Stream sinks: files, standard output, functions and views, each committed by epoch."""
