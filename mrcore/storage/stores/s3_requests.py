"""Sends single requests to a bucket of S3: their addresses, signatures and errors, in the bucket's own region."""

from __future__ import annotations

import hashlib
import re
import time
import urllib.parse
from xml.etree import ElementTree

from mrcore.errors import shown
from mrcore.storage.stores.s3_address import Address, ambiguous_bucket
from mrcore.storage.stores.s3_signing import UNSIGNED_PAYLOAD, encode_query, signed_headers
from mrcore.storage.stores.service_errors import CONTROL_CHARACTER, RefusalError, error_field, no_answer

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping

    from mrcore.storage.stores.aws_credentials import AwsAccess, Keys
    from mrcore.storage.stores.http_client import HttpClient, Response
    from mrcore.storage.stores.s3_options import S3Options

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
        address: the one that was given, until the server names another region.
    """

    def __init__(self, name: str, address: Address, access: AwsAccess, options: S3Options, client: HttpClient) -> None:
        self.name = name
        self.address = address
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
            address = self.address
            tried_regions.append(address.region)
            url = _url(address, key, query)
            keys = None if self._options.is_anonymous else self._access.keys()
            signed = self._signed(method, url, headers, body, address, keys, skips_hash=skips_hash)
            response = self._client.send(method, url, signed, body, timeout_s)
            response.secrets += filter(None, keys or ())
            if 200 <= response.status < 300:
                return response
            with response:
                text = response.error_text()
            named_region = _region_in(response, text)
            if named_region and named_region not in tried_regions and len(tried_regions) <= 2:
                self.address = address.in_region(named_region)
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
        if method == "PUT" and response.header("content-length") == "0":
            raise RefusalError(501, "the server takes a copy for an empty upload")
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

    def copy_source(self, key: str) -> str:
        """Returns the header ``x-amz-copy-source`` for an object."""
        return urllib.parse.quote(f"{self.name}/object/{key}" if self.name.startswith("arn:") else f"{self.name}/{key}")

    def check_address(self) -> None:
        """Raises UsageError if the server shows that it takes the address for something else than this bucket."""
        url = self.address.url
        has_path = url.count("/") > 2
        root, name = self._probe("")
        if root == "NoSuchKey" and has_path:
            raise ambiguous_bucket(self.name, f"the server takes {url} for an object, so the endpoint names a bucket")
        if root == "ListBucketResult" and name:
            if name.lower() != self.name.lower() and not self.name.endswith("-s3alias"):
                raise ambiguous_bucket(self.name, f"the server takes {url} for the bucket {shown(name[:100])}")
        # A server without virtual hosts would take the first folder of each key for the bucket.
        elif root == "ListAllMyBucketsResult" or self._probe(self.name)[0] == "ListBucketResult":
            raise ambiguous_bucket(self.name, f"the server finds no bucket in the address {url}")
        elif not root and self.name in ("s3", "minio", "storage") and url in (self.address.endpoint or ""):
            raise ambiguous_bucket(self.name, f"{url} may be the whole service, and allows no listing that would tell")

    def _probe(self, key: str) -> tuple[str, str]:
        """Asks for a listing, and returns the root and the name in the answer; both are empty if it tells nothing."""
        try:
            with self.send("GET", key, {"list-type": "2", "max-keys": "1"}) as response:
                document = ElementTree.fromstring(response.read(1 << 20).lstrip())
        except ConnectionError:
            raise
        except (OSError, ElementTree.ParseError, LookupError, ValueError) as error:  # a job may lack the right to list
            return "NoSuchKey" if str(error).startswith("404 NoSuchKey") else "", ""
        return document.tag.rpartition("}")[2], document.findtext("{*}Name", "").strip()

    def _signed(
        self,
        method: str,
        url: str,
        headers: Mapping[str, str],
        body: bytes | None,
        address: Address,
        keys: Keys | None,
        *,
        skips_hash: bool,
    ) -> Mapping[str, str]:
        headers = {**self._client.headers, **self._options.every_request, **headers}
        if keys is None:
            return headers
        is_hashed = (self._options.signs_payload and not skips_hash) or not body
        payload_hash = hashlib.sha256(body or b"").hexdigest() if is_hashed else UNSIGNED_PAYLOAD
        return signed_headers(
            method, url, headers, payload_hash, keys, address.region, time.time(), address.signing_name
        )


def _url(address: Address, key: str, query: Mapping[str, str]) -> str:
    has_path = address.url.count("/") > 2
    url = address.url if has_path and not key else f"{address.url}/{urllib.parse.quote(key)}"
    return f"{url}?{encode_query(query)}" if query else url


def _region_in(response: Response, error_text: str) -> str:
    """Returns the region that an error names as the bucket's; empty if it names none."""
    if response.status not in (301, 302, 307, 400, 403):
        return ""
    region = response.header("x-amz-bucket-region") or error_field(error_text, "Region")
    return region if re.fullmatch(r"[\w-]{1,64}", region, re.ASCII) else ""  # it becomes a part of a host name
