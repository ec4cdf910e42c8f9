"""Signs requests to S3 with AWS Signature Version 4. The tests compare the signatures with botocore's."""

from __future__ import annotations

import hashlib
import hmac
import time
import urllib.parse

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.storage.stores.aws_credentials import Keys

UNSIGNED_PAYLOAD = "UNSIGNED-PAYLOAD"
_SIGNED = ("x-amz-", "content-md5", "content-type", "if-")  # name prefixes; proxies may change other headers
_DEFAULT_PORTS = {"http": ":80", "https": ":443"}


def encode_query(query: Mapping[str, str]) -> str:
    """Returns a query string in SigV4's canonical form, which is used both for signing and for sending."""
    return "&".join([f"{name}={urllib.parse.quote(value, safe='')}" for name, value in sorted(query.items())])


def signed_headers(
    method: str,
    url: str,
    headers: Mapping[str, str],
    payload_hash: str,
    keys: Keys,
    region: str,
    now_s: float,
    service: str = "s3",
) -> dict[str, str]:
    """Returns the headers of a request with its signature.

    Args:
        url: the URL, with its path and query in canonical form.
        headers: the headers, with names in lower case.
        payload_hash: the SHA-256 of the body in hexadecimal, or :data:`UNSIGNED_PAYLOAD`.
    """
    parts = urllib.parse.urlsplit(url)
    timestamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(now_s))
    result = {**headers, "x-amz-date": timestamp, "x-amz-content-sha256": payload_hash}
    if keys.session_token:
        result["x-amz-security-token"] = keys.session_token
    covered = {name: " ".join(value.split()) for name, value in result.items() if name.startswith(_SIGNED)}
    covered["host"] = headers.get("host") or parts.netloc.lower().removesuffix(_DEFAULT_PORTS[parts.scheme])
    names = sorted(covered)
    header_lines = [f"{name}:{covered[name]}" for name in names]
    canonical_request = "\n".join([method, parts.path, parts.query, *header_lines, "", ";".join(names), payload_hash])
    scope = f"{timestamp[:8]}/{region}/{service}/aws4_request"
    text = f"AWS4-HMAC-SHA256\n{timestamp}\n{scope}\n{hashlib.sha256(canonical_request.encode()).hexdigest()}"
    digest = f"AWS4{keys.secret_access_key}".encode()
    for step in (*scope.split("/"), text):
        digest = hmac.digest(digest, step.encode(), "sha256")
    fields = f"Credential={keys.access_key_id}/{scope}, SignedHeaders={';'.join(names)}, Signature={digest.hex()}"
    result["authorization"] = f"AWS4-HMAC-SHA256 {fields}"
    return result
