"""Window functions and joins that give each row one partner. Both keep the rows in their order, and add columns."""
