"""Token shards: the step that ends a chain with them, their layouts, and the passes and tasks that write them."""
