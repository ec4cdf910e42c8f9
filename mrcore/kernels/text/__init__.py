"""Jobs on plain text: tokens, n-grams, stop words and posting lists."""
