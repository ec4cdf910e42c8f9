"""What tasks leave for other tasks: run, column and join table files, their work directory and its disk budget."""
