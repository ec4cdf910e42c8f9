"""The functions that make datasets: of files, data frames, objects of the program and sockets."""
