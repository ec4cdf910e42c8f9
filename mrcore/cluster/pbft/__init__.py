"""A log on which several replicas agree though some of them lie: PBFT.

The algorithm is that of Castro and Liskov, "Practical Byzantine Fault Tolerance and Proactive Recovery", ACM TOCS
20(4), 2002, with signatures. Read ``messages``, ``slots`` and ``actions``, then ``replica``, which orders requests;
``decision``, which says what a new view begins with, and ``views``, which changes it; ``states``, for who lags; and
``client``.

MACs would be faster than signatures, but prove nothing to a third party. Tentative execution and unordered reads are
omitted; the latter can block clients forever (Berger, Reiser and Bessani, "Making Reads in BFT State Machine
Replication Fast, Linearizable, and Live", 2021).
"""
