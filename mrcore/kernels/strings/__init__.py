"""The properties of characters in Unicode: case, classes and normalization."""
