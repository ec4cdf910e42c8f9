"""What streams keep on disk: the records of their epochs, dead letters, and the markers in their output."""
