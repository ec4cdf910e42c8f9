"""Cluster membership and failure detection by gossip (SWIM).

Read in this order: ``member`` (a member's record, and which of two records wins), ``messages`` (the wire format),
``news`` (the gossip queue), ``table`` (all records), ``membership`` (the state machine), ``config``.
``docs/library/membership.md`` has an example and the limits.

The protocol differs from SWIM in four ways. The second and third are from Lifeguard (Dadgar, Phillips and Currey,
arXiv 1707.00788).

- Every second ping goes to the member's neighbour in a shared order, which bounds detection to two periods. The order
  is by a checksum of the names, because similar names often share a rack.
- A failed ping does not count if the sender has heard from no member meanwhile: its own network is probably down.
- Each message carries the sender's record of the receiver, so a suspect learns of the suspicion at once.
- A suspect is asked once more before it is declared dead, because its refutation may not have spread yet.

Lifeguard's longer timeout for suspicions with few confirmations is omitted: one neighbour watches each member, so there
would always be few.
"""
