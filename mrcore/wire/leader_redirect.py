"""The message that redirects a worker or a driver to the leading coordinator."""

import msgspec

from mrcore.wire.cluster_fields import Text

NO_LEADER_MESSAGE = "no coordinator is the leader: a majority must be up and able to reach each other"


class LedBy(msgspec.Struct, frozen=True, array_like=True, tag="led_by"):
    """Redirects the client to the leader. It is the only message on its connection."""

    address: Text  # HOST:PORT, or empty if the sender knows of no leader
