"""What a job reads: mapped and remote files, pipes, its own source file, and the files that are sent with it."""
