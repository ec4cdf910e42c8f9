"""A stream of messages that has skipped one because of ``require_fields=True``. It runs in the current folder."""

import mrcore as mr
from tests.support.failover_streams import SCHEMA, Chain, Log

COMPLETE = '{"ts": 1, "user": 2}'
INCOMPLETE = '{"ts": 3}'


def start(*messages, require_fields):
    """Sends messages, and starts the stream."""
    Log(".").send(*messages)
    rows = mr.read_source(Log("."), schema=SCHEMA, follow=True, require_fields=require_fields)
    totals = rows.group_by(all=mr.lit(1)).agg(rows=mr.count(), users=mr.sum("user")).changes()
    return totals.submit(Chain("."), state="state", skip_bad=1, snapshot="1h", executor=mr.Local(workers=1))


def last_total():
    return Chain(".").rows()[-1]["rows"]
