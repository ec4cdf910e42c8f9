"""Jobs on the workers of another engine, such as Dask or Ray: it gives slots, and our coordinator does the rest."""
