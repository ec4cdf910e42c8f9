"""Asks a NameNode which DataNodes have a block, for error messages. hdfs-native names none, and has no such call.

The request is ``getBlockLocations`` in version 9 of Hadoop's RPC, with simple authentication. The field numbers are
those of RpcHeader.proto, IpcConnectionContext.proto, ProtobufRpcEngine.proto, ClientNamenodeProtocol.proto and
hdfs.proto.
"""

from __future__ import annotations

import contextlib
import getpass
import io
import os
import socket

from mrcore.base.protobuf import bytes_field, decode_fields, number_field, read_varint, text_field

_GREETING = b"hrpc\x09\x00\x00"
_PROTOCOL = "org.apache.hadoop.hdfs.protocol.ClientProtocol"
_CONTEXT_CALL = 5  # the call ID -3, in zigzag encoding
_ANSWER_BYTES_MAX = 1 << 20
_TIMEOUT_S = 3.0


def data_nodes_of(name_nodes: list[str], path: str, offset: int) -> list[str]:
    """Returns ``HOST:PORT`` of each DataNode of the block at an offset, or of the last block if the file is shorter.

    Returns none if no NameNode tells, as with Kerberos.
    """
    for address in name_nodes:
        with contextlib.suppress(OSError, ValueError, LookupError):
            located = decode_fields(decode_fields(_ask(address, path, offset))[1][1][0])[1]
            block = decode_fields((located.get(2) or located[4])[0])[1]
            identities = [decode_fields(decode_fields(node)[1][1][0]) for node in block[3]]
            return [f"{texts[1][0].decode()}:{numbers[4]}" for numbers, texts in identities]
    return []


def _ask(address: str, path: str, offset: int) -> bytes:
    user = os.environ.get("HADOOP_USER_NAME") or getpass.getuser()
    context = bytes_field(2, text_field(1, user)) + text_field(3, _PROTOCOL)
    method = text_field(1, "getBlockLocations") + text_field(2, _PROTOCOL) + number_field(3, 1)
    request = text_field(1, path) + number_field(2, offset) + number_field(3, 1)
    host, _, port = address.rpartition(":")
    with socket.create_connection((host.strip("[]"), int(port)), _TIMEOUT_S) as link, link.makefile("rb") as stream:
        link.sendall(_GREETING + _frame(_CONTEXT_CALL, context) + _frame(0, method, request))
        answer = io.BytesIO(stream.read(min(int.from_bytes(stream.read(4)), _ANSWER_BYTES_MAX)))
    answer.read(min(read_varint(answer), _ANSWER_BYTES_MAX))  # the header, which after an error is all there is
    read_varint(answer)
    return answer.read()


def _frame(call_id: int, *messages: bytes) -> bytes:
    header = number_field(1, 2) + number_field(2, 0) + number_field(3, call_id) + bytes_field(4, bytes(16))
    body = b"".join(bytes_field(1, message)[1:] for message in (header, *messages))  # with lengths, but no tags
    return len(body).to_bytes(4) + body
