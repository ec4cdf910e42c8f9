"""A client closes its idle connections when it is collected."""

import gc
import http.client
import socket
import warnings

from mrcore.storage.stores.http_client import HttpClient


def test_a_client_in_a_cycle_closes_its_connections():
    with socket.create_server(("127.0.0.1", 0)) as server:
        host, port = server.getsockname()
        connection = http.client.HTTPConnection(host, port)
        connection.connect()  # before the client exists, so that a collection would finalize the socket first
        client = HttpClient({"read_timeout": 60, "timeout": 60, "connect_timeout": 60}, host)
        client.return_to_pool(("http", host, port), connection)
        client.cycle = client
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            del client, connection
            gc.collect()
        accepted, _ = server.accept()
        with accepted:
            assert accepted.recv(1) == b"" and not any(str(port) in str(warning.message) for warning in caught)
