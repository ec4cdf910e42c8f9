"""How a worker or a driver hears that another coordinator leads its cluster."""

import msgspec

from mrcore.wire.cluster_fields import Text

NOBODY_LEADS = "no coordinator is the leader: a majority must be up and able to reach each other"


class LedBy(msgspec.Struct, frozen=True, array_like=True, tag="led_by"):
    """Dial this coordinator instead. It is the first message on a connection, and the last."""

    address: Text  # HOST:PORT; empty: nobody leads, as far as this one knows
