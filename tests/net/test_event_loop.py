"""The thread that minds processes and connections: whoever has it do things without an end keeps no client waiting."""

import threading

from mrcore.net.event_loop import EventLoop


class Client:
    """Counts its turns."""

    timeout_s = None
    turns = 0

    def __init__(self):
        self.has_had_some = threading.Event()

    def work(self, now_ns):
        self.turns += 1
        if self.turns > 5:
            self.has_had_some.set()

    def leave(self, error):
        pass


def test_chained_calls_do_not_starve_clients():
    loop = EventLoop()
    client = Client()

    def again():
        loop.soon(again)

    loop.soon(lambda: loop.add(client))
    loop.soon(again)
    assert client.has_had_some.wait(10)
    loop.close()
