"""A deterministic environment for simulating any protocol: virtual time, a network, disks, and injected faults.

Nothing here reads a real clock, starts a thread or touches a file. Unlike :mod:`mrcore.testing.stories`, it is
independent of what the nodes do. Each component gets its own seeded ``random.Random``, so a seed gives the same trace
in every process. Start with :class:`world.World`, which assembles the components:

- Time: ``clock``.
- Network: ``network`` and ``connection``.
- Machines: ``host``, and ``disk`` with ``disk_blocks`` (file contents) and ``disk_names`` (directory entries).
- Faults and reporting: ``faults`` (rates), ``coverage`` (event counters) and ``trace`` (the event log).
"""
