"""A response that cannot be decoded is a ProtocolError, whichever error msgspec raises for it."""

import io

import pytest

from mrcore.client.requests import Requests
from mrcore.errors import ProtocolError


@pytest.mark.parametrize("body", [b"<html>", b'["\xff"]', b"[" * 100_000], ids=["html", "not UTF-8", "nested"])
def test_a_malformed_response_is_a_protocol_error(tmp_path, monkeypatch, body):
    token_file = tmp_path / "token"
    token_file.write_text("mrcore-api-" + "a" * 43)
    token_file.chmod(0o600)
    monkeypatch.setattr(Requests, "_open", lambda *_: io.BytesIO(body))
    requests = Requests("http://localhost:1", bytes(token_file), None)
    with pytest.raises(ProtocolError, match="not a response from mrcore"):
        requests.get("jobs", list)
