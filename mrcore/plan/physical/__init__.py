"""The physical plan: stages, their splits and partitions, and the resources that they get."""
