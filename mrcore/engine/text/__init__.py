"""Native map and reduce tasks over text: tokenizing, counting and indexing."""
