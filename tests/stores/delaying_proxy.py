"""A TCP proxy that adds latency, for kernels without ``tc netem``."""

import contextlib
import queue
import threading
import time

from tests.stores.tcp_proxy import TcpProxy

PIECE_BYTES = 1 << 18
PIECES_MAX = 256  # that are under way in one direction


class DelayingProxy(TcpProxy):
    """Delivers each byte ``delay_s`` after it has arrived. Many bytes are under way at once, as on a long cable."""

    delay_s = 0.02

    def relay(self, source, target, *, is_request):
        under_way = queue.Queue(PIECES_MAX)
        sender = threading.Thread(target=_deliver, args=(under_way, target), daemon=True)
        sender.start()
        try:
            while piece := source.recv(PIECE_BYTES):
                under_way.put((time.monotonic() + self.delay_s, piece))
        finally:
            under_way.put(None)
            sender.join()


def _deliver(under_way, target):
    for due_s, piece in iter(under_way.get, None):
        time.sleep(max(0, due_s - time.monotonic()))
        with contextlib.suppress(OSError):  # the other direction ends the connection
            target.sendall(piece)
