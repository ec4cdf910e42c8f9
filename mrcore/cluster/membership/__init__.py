"""Who is in the cluster and who lives, as all members tell each other.

Read in this order: ``member`` (what is known of one, and which of two records wins), ``messages`` (what goes over the
network), ``news`` (what others have to be told), ``membership`` (what is done about messages and time), ``config``.
``docs/library/membership.md`` explains why it works.
"""
