"""A process on a machine of the lab that connects as a worker does, and then sends back what it gets.

``visitor.py ADDRESS TOKEN_FILE NAME``: the one that is called ``deaf`` reads nothing of it. An error ends it; otherwise
it goes on until it is killed.
"""

import os
import select
import signal
import sys

from poll_loop import PollLoop

from mrcore.errors import MrcoreError
from mrcore.net.addresses import COORDINATOR_PORT, parse_addresses, resolve
from mrcore.net.dialler import Dialler, dialler_greeting
from mrcore.net.greeting import AuthenticatedConnection
from mrcore.net.tokens import TokenSource
from mrcore.wire.greetings import Role


def visit(address: str, token_file: str, name: str) -> None:
    """Connects, and answers for ever."""
    loop = PollLoop()
    known = list[AuthenticatedConnection]()
    errors = list[MrcoreError]()
    endpoints = resolve(parse_addresses(address, COORDINATOR_PORT)[0])
    begin = dialler_greeting(Role.WORKER, name, TokenSource(os.fsencode(token_file)))
    dialler = Dialler(endpoints, begin, loop.watch, known.append, errors.append)
    loop.until(lambda: known or errors)
    if errors:
        raise errors[0]
    if name == "deaf":
        signal.pause()
    connection = known[0].connection
    connection.send(known[0].rest)

    def answer(mask: int) -> None:
        if mask & select.POLLOUT:
            connection.on_writable()
        while data := connection.receive():
            connection.send(data)

    loop.watch(connection.fd, select.POLLIN, answer)
    while connection.end is None:
        loop.turn(1000)
    dialler.close()


if __name__ == "__main__":
    try:
        visit(*sys.argv[1:])
    except MrcoreError as error:
        sys.exit(str(error))
