"""Clocks that order causes before their effects, even when the machines' wall clocks disagree.

- :mod:`lamport`: one number, with no requirements. Use it for an order of events that all nodes agree on.
- :mod:`vector`: one number per node; each node needs a name. Use it to detect concurrent changes.
- :mod:`hybrid`: 64 bits that also give the approximate time; wall clocks must be nearly right. Use it for logs and
  histories that people read.
- :mod:`interval`: two numbers that show when a time has passed on all machines; the clock error must be bounded. Use it
  when the order must also hold for clients that communicate outside the system.

:mod:`offset` estimates another machine's clock offset from its hybrid timestamps.
"""
