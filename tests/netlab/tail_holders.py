"""Serves one small output for each fetch of experiment N16, on several data ports, until its standard input ends.

    python tail_holders.py ADDRESS PORT...

Each port is another holder, and all have the same files.
"""

from __future__ import annotations

import os
import socket
import sys

from mrcore.net.certificates import own_certificate
from mrcore.transfer.segment_server import SegmentServer

JOB = "tail"
KEY = bytes(32)
FILE_BYTES = 1000


def main(address: str, *ports: str) -> None:
    """Writes the files, serves them, and says when it is ready."""
    folder = b"served"
    os.makedirs(folder)
    for number in range(int(os.environ["TAIL_FILES"])):
        with open(os.path.join(folder, b"tail.0.%d.0" % number), "wb") as file:
            file.write(bytes(FILE_BYTES))
    certificate = own_certificate(folder)
    for port in ports:
        server = SegmentServer(socket.create_server((address, int(port))), certificate.context, certificate.binding)
        server.serve(JOB, KEY, folder)
    print("ready", flush=True)
    sys.stdin.read()


if __name__ == "__main__":
    main(*sys.argv[1:])
