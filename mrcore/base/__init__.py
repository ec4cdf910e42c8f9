"""Small modules that every layer may import: names, sizes, URLs, notes for the user, and the finder of modules."""
