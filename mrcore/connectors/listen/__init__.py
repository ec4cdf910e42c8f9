"""Takes what other programs send to a stream.

Read in this order: ``lines`` (whole lines out of pieces), ``addresses`` (where to listen), ``connections`` (what is
known of a sender), ``server`` (the thread that reads and spools), ``source`` (the stream's view of it).
"""
