"""One folder for each kind of stage."""
