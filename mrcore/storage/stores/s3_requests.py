"""Sends single requests to a bucket of S3: their addresses, signatures and errors, in the bucket's own region."""

from __future__ import annotations

import hashlib
import re
import time
import urllib.parse
from xml.etree import ElementTree

from mrcore.errors import shown
from mrcore.storage.stores.s3_signing import UNSIGNED_PAYLOAD, encode_query, signed_headers
from mrcore.storage.stores.service_errors import error_code, error_for, no_answer

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.storage.stores.aws_credentials import AwsAccess
    from mrcore.storage.stores.http_client import HttpClient, Response
    from mrcore.storage.stores.s3_options import S3Options

DEFAULT_REGION = "us-east-1"
_DOCUMENT_BYTES_MAX = 64 << 20  # a page of 1,000 keys has at most 4 MiB
# XML 1.0 has no control characters, but keys have, and servers send them anyway. Such keys are refused later.
_CONTROL_CHARACTER = rb"[\0-\x08\x0b\x0c\x0e-\x1f]|&#(?:x0*(?:1?[0-9a-fA-F])|0*(?:[12]?[0-9]|3[01]));"


class Bucket:
    """The way to one bucket. Nothing here is repeated, except in another region.

    Attributes:
        region: the one that was given, until the server names another.
    """

    def __init__(self, name: str, access: AwsAccess, options: S3Options, client: HttpClient) -> None:
        self.name = name
        self.region = access.region or DEFAULT_REGION
        self._access = access
        self._options = options
        self._client = client

    def send(
        self,
        method: str,
        key: str,
        query: Mapping[str, str] | None = None,
        headers: Mapping[str, str] | None = None,
        body: bytes | None = None,
        timeout_s: float = 0.0,
    ) -> Response:
        """Returns a successful answer to a request about a key, or with an empty one about the bucket.

        Raises:
            OSError: see :func:`mrcore.storage.stores.service_errors.error_for`.
        """
        tried_regions = []
        while True:
            region = self.region
            tried_regions.append(region)
            url = self._url(region, key, query or {})
            signed = self._signed(method, url, headers or {}, body, region)
            response = self._client.send(method, url, signed, body, timeout_s)
            if 200 <= response.status < 300:
                return response
            with response:
                text = response.error_text()
            named_region = _region_in(response, text)
            if not named_region or named_region in tried_regions or len(tried_regions) > 2:
                break
            self.region = named_region
        if named_region and response.status < 400:
            raise OSError(f"the bucket is in the region {named_region}: give the endpoint of that region")
        raise error_for(response.status, error_code(text), response.retry_after_s)

    def ask(
        self,
        method: str,
        key: str,
        query: Mapping[str, str] | None = None,
        headers: Mapping[str, str] | None = None,
        body: bytes | None = None,
        timeout_s: float = 0.0,
    ) -> ElementTree.Element:
        """Does what :meth:`send` does, and returns the XML of the answer, with its namespace removed.

        A slow operation answers 200 at once, and reports its failure in the body. Only the root element tells, since
        the rest repeats keys, which may be named like errors.
        """
        with self.send(method, key, query, headers, body, timeout_s) as response:
            text = response.read(_DOCUMENT_BYTES_MAX).strip()
        if re.search(rb"(?i)<!DOCTYPE|<html", text[:200]):
            raise OSError(f"{shown(self._client.address)} answers with a web page: give the endpoint of its S3 API")
        text = re.sub(rb' xmlns="[^"]*"', b"", re.sub(_CONTROL_CHARACTER, b"\x7f", text), count=1)
        try:
            document = ElementTree.fromstring(text)
        except ElementTree.ParseError:  # without a length, nothing else shows that it was cut
            raise no_answer(self._client.address, "connection lost") from None
        if document.tag == "Error":
            raise error_for(response.status, error_code(text.decode(errors="replace")) or "InternalError")
        return document

    def _url(self, region: str, key: str, query: Mapping[str, str]) -> str:
        is_virtual = self._options.is_virtual_hosted
        if self._access.endpoint is not None:  # with virtual hosts, it has the name of the bucket already
            base = self._access.endpoint.rstrip("/") + ("" if is_virtual else f"/{self.name}")
        else:
            host = f"s3.{region}.amazonaws.com{'.cn' if region.startswith('cn-') else ''}"
            base = f"https://{self.name}.{host}" if is_virtual else f"https://{host}/{self.name}"
        url = f"{base}/{urllib.parse.quote(key)}" if key or is_virtual else base
        return f"{url}?{encode_query(query)}" if query else url

    def _signed(
        self, method: str, url: str, headers: Mapping[str, str], body: bytes | None, region: str
    ) -> Mapping[str, str]:
        headers = {**self._client.headers, **self._options.every_request, **headers}
        if self._options.is_anonymous:
            return headers
        is_hashed = self._options.signs_payload or not body
        payload_hash = hashlib.sha256(body or b"").hexdigest() if is_hashed else UNSIGNED_PAYLOAD
        return signed_headers(method, url, headers, payload_hash, self._access.keys(), region, time.time())


def _region_in(response: Response, error_text: str) -> str:
    """Returns the region that an error names as the bucket's; empty if it names none."""
    if response.status not in (301, 302, 307, 400, 403):
        return ""
    in_body = re.search(r"<Region>([^<]*)</Region>", error_text)
    region = response.header("x-amz-bucket-region") or (in_body[1] if in_body else "")
    return region if re.fullmatch(r"[\w-]{1,64}", region, re.ASCII) else ""  # it becomes a part of a host name
