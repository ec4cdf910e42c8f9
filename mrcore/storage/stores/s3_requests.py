"""Sends single requests to a bucket of S3: their addresses, signatures and errors, in the bucket's own region."""

from __future__ import annotations

import hashlib
import re
import time
import urllib.parse
from xml.etree import ElementTree

from mrcore.errors import shown
from mrcore.storage.stores.s3_signing import UNSIGNED_PAYLOAD, encode_query, signed_headers
from mrcore.storage.stores.service_errors import CONTROL_CHARACTER, error_field, no_answer

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.storage.stores.aws_credentials import AwsAccess
    from mrcore.storage.stores.http_client import HttpClient, Response
    from mrcore.storage.stores.s3_options import S3Options

DEFAULT_REGION = "us-east-1"
_DOCUMENT_BYTES_MAX = 64 << 20  # a page of 1,000 keys has at most 4 MiB
_HASHED_BYTES_MAX = 1 << 20  # of a body that gets both MD5 and SHA-256
# The root of the answer, by the method and a parameter of the request. Some servers name it after the operation.
_ROOTS = {
    ("GET", "list-type"): "List(Bucket|Objects)(V2)?",
    ("GET", "uploads"): "ListMultipartUploads",
    ("GET", "uploadId"): "ListParts",
    ("POST", "uploads"): "(Initiate|Create)MultipartUpload",
    ("POST", "uploadId"): "CompleteMultipartUpload",
    ("POST", "delete"): "Delete(Objects)?",
    ("PUT", ""): "Copy(Object|Part)|UploadPartCopy",
}


class Bucket:
    """The way to one bucket. Nothing here is repeated, except in another region or with a signed body.

    Attributes:
        region: the one that was given, until the server names another.
    """

    def __init__(self, name: str, access: AwsAccess, options: S3Options, client: HttpClient) -> None:
        self.name = name
        self.region = access.region or DEFAULT_REGION
        self._access = access
        self._options = options
        self._client = client
        self._may_skip_payload_hash = options.may_skip_payload_hash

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
        query = query or {}
        headers = dict(headers or {})
        if method == "PUT" and "x-amz-copy-source" not in headers:
            headers |= self._options.checksum(body or b"")
        if (method == "PUT" and not query) or (method == "POST" and "uploads" in query):
            headers |= self._options.attributes_of(key)
        # The signature covers the MD5, so a second pass over a large body would only double the cost.
        skips_hash = self._may_skip_payload_hash and "content-md5" in headers and len(body or b"") > _HASHED_BYTES_MAX
        tried_regions = []
        while True:
            region = self.region
            tried_regions.append(region)
            url = self._url(region, key, query)
            signed = self._signed(method, url, headers, body, region, skips_hash=skips_hash)
            response = self._client.send(method, url, signed, body, timeout_s)
            if not self._options.is_anonymous:
                response.secrets += filter(None, self._access.keys())
            if 200 <= response.status < 300:
                return response
            with response:
                text = response.error_text()
            named_region = _region_in(response, text)
            if named_region and named_region not in tried_regions and len(tried_regions) <= 2:
                self.region = named_region
            elif skips_hash and response.status in (400, 403, 501):  # a server or a policy may insist on the hash
                skips_hash = False
                self._may_skip_payload_hash = False
            else:
                break
        if named_region and response.status < 400:
            raise OSError(f"the bucket is in the region {named_region}: give the endpoint of that region")
        raise response.error(text)

    def ask(
        self,
        method: str,
        key: str,
        query: Mapping[str, str] | None = None,
        headers: Mapping[str, str] | None = None,
        body: bytes | None = None,
        timeout_s: float = 0.0,
    ) -> ElementTree.Element:
        """Does what :meth:`send` does, and returns the XML of the answer, with local names as its tags.

        A slow operation answers 200 at once, and reports its failure in the body. Only the root element tells, since
        the rest repeats keys, which may be named like errors.
        """
        with self.send(method, key, query, headers, body, timeout_s) as response:
            text = response.read(_DOCUMENT_BYTES_MAX).lstrip()
        if re.search(rb"(?i)<!DOCTYPE|<html", text[:200]):
            raise OSError(f"{shown(self._client.address)} answers with a web page: give the endpoint of its S3 API")
        if b"\0" not in text[:4]:  # else it is UTF-16
            text = re.sub(CONTROL_CHARACTER.encode(), b"\x7f", text)  # such keys are refused later
        try:
            document = ElementTree.fromstring(text)
        except (ElementTree.ParseError, LookupError, ValueError):  # the latter two: for the name of its encoding
            # Without a length, nothing else shows that it was cut.
            raise no_answer(self._client.address, "connection lost") from None
        for element in document.iter():
            element.tag = element.tag.rpartition("}")[2]
            if element.text and element.tag not in ("Key", "Prefix"):
                element.text = element.text.strip()
        if document.tag in ("Error", "ErrorResponse"):
            raise response.error(ElementTree.tostring(document, encoding="unicode"))
        root = next(_ROOTS[method, name] for name in (*(query or ()), "") if (method, name) in _ROOTS)
        if not re.fullmatch(f"({root})(Result|Output|Response)", document.tag):
            what = f"the answer is no {'listing' if method == 'GET' else 'confirmation'}, but <{document.tag[:60]}>"
            raise OSError(f"{what}: check the endpoint, and virtual_hosted_style_request")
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
        self, method: str, url: str, headers: Mapping[str, str], body: bytes | None, region: str, *, skips_hash: bool
    ) -> Mapping[str, str]:
        headers = {**self._client.headers, **self._options.every_request, **headers}
        if self._options.is_anonymous:
            return headers
        is_hashed = (self._options.signs_payload and not skips_hash) or not body
        payload_hash = hashlib.sha256(body or b"").hexdigest() if is_hashed else UNSIGNED_PAYLOAD
        return signed_headers(method, url, headers, payload_hash, self._access.keys(), region, time.time())


def _region_in(response: Response, error_text: str) -> str:
    """Returns the region that an error names as the bucket's; empty if it names none."""
    if response.status not in (301, 302, 307, 400, 403):
        return ""
    region = response.header("x-amz-bucket-region") or error_field(error_text, "Region")
    return region if re.fullmatch(r"[\w-]{1,64}", region, re.ASCII) else ""  # it becomes a part of a host name
