"""The shuffle inside a task: range sampling, sorted runs on the map side, and their merge on the reduce side."""
