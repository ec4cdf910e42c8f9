"""What every kernel builds on: memory, hashes, the choice of a CPU path, and the guard around mapped files."""
