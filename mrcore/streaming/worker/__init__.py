"""A worker of a stream: reads its partitions, feeds an operator, and stages the output of each epoch."""
