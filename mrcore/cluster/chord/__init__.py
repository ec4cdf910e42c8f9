"""Chord: a ring of nodes that finds the owner of a key without a central directory.

Read in this order: ``identifiers`` (positions and members), ``messages``, ``actions`` (a node's outputs), ``questions``
(pending requests), ``node`` (ring maintenance), ``search`` (lookups), ``values`` (replicated storage). ``config`` has
the settings. Unlike in :mod:`mrcore.cluster.membership`, a node needs to know only a few other nodes.
"""
