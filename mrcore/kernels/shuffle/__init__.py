"""Both ends of a shuffle: the combiner, the sort buffer, buckets by key range, and the merge of runs."""
