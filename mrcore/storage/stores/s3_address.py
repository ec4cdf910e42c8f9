"""Resolves the settings of S3 to the address of a bucket, once, in the driver.

botocore reads the profile and builds a request, which is intercepted before it is sent: its URL and the scope of its
signature are the result. That takes half a second, so it is skipped if the settings already determine the address.
Local workers find the result in :mod:`mrcore.storage.stores.machine_cache`, and remote workers get it as an option.
"""

from __future__ import annotations

import contextlib
import functools
import json
import math
import os
import re
import urllib.parse
from typing import Any, NoReturn

from mrcore.base.notes import note
from mrcore.base.tuples import NamedTuple
from mrcore.errors import UsageError, shown
from mrcore.storage.inputs.attachments import FILES_VARIABLE
from mrcore.storage.stores import machine_cache
from mrcore.storage.stores.aws_credentials import aws_topic, open_session, profiles_text, take_option
from mrcore.storage.stores.client_options import is_true
from mrcore.storage.stores.settings import check_endpoint

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.stores.base import StoreSettings

DEFAULT_REGION = "us-east-1"
RESOLVED = "resolved_address"  # an option that only the driver sets, for its workers
VIRTUAL = "virtual_hosted_style_request"
_ENDPOINTS = ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT")
_IGNORED = (
    "auth_scheme_preference", "sigv4a_signing_region_set", "signature_version", "multipart_threshold",
    "multipart_chunksize", "max_bandwidth", "proxy_ca_bundle", "proxy_client_cert", "proxy_use_forwarding_for_https",
)  # fmt: skip
# Names of settings, in a profile or as AWS_* variables, that may change the address.
_ADDRESS_SETTING = r"(?i:s3\w*|use_\w+|defaults_mode|data_path)"
_ANY_SETTING = "|".join([_ADDRESS_SETTING, r"\w*endpoint_urls?|ca_bundle|request_checksum_calculation", *_IGNORED])
_ORDINARY_REGION = r"(us|eu|ap|sa|ca|me|af|il|mx)-[a-z]+-[0-9]"
_ORDINARY_BUCKET = r"(?!.*--)[a-z0-9][a-z0-9-]{1,61}[a-z0-9]"  # suffixes such as --op-s3 have hosts of their own
_BUCKET_IN_HOST = r"(.+)\.(?:s3(?:[.-](?!.*\bvpce\.)[\w.-]+)?\.amazonaws\.com(?:\.cn)?|storage\.googleapis\.com)"


class Address(NamedTuple):
    """The resolved address of an S3 bucket.

    Attributes:
        url: the URL of the bucket. An object's URL adds a slash and the key.
        region, signing_name: the scope of signatures.
        endpoint: the endpoint that the user has set, if any.
        ca_bundle: the path, on the driver, of a file with extra CA certificates.
        needs_check: whether a request is needed to verify that the URL refers to this bucket.
    """

    url: str
    region: str
    signing_name: str = "s3"
    endpoint: str | None = None
    ca_bundle: str = ""
    needs_check: bool = False

    def in_region(self, region: str) -> Address:
        """Returns this address moved to another region, such as one that the server has named."""
        if region == self.region or self.endpoint:
            return self._replace(region=region)
        _, _, host, *path = self.url.split("/")
        host = re.sub(r"\bs3\.amazonaws\.com$", f"s3.{self.region}.amazonaws.com", host)
        host = f".{region}.".join(host.rsplit(f".{self.region}.", 1))
        return self._replace(url="/".join([f"https://{host}", *path]), region=region)

    def settings_for_workers(self, shared: StoreSettings) -> StoreSettings:
        """Returns the settings with this address added, so that a worker's own AWS settings cannot change it."""
        resolved = self._replace(needs_check=False)._asdict()
        return shared._replace(options={**shared.options, RESOLVED: resolved})

    def files_for_workers(self) -> dict[str, str]:
        """Returns ``{name on the workers: local path}`` for the CA bundle, or an empty dict if there is none.

        The bundle is sent as a file, because it may be too large for an environment variable.
        """
        return {self._bundle_name(): self.ca_bundle} if os.path.isfile(self.ca_bundle) else {}

    def _bundle_name(self) -> str:
        from xxhash import xxh3_64_hexdigest

        return f".mrcore-ca-{xxh3_64_hexdigest(os.fsencode(self.ca_bundle))}.pem"

    def authorities(self) -> str:
        """Returns the certificates of the CA bundle in PEM format, or an empty string if none can be read."""
        if not self.ca_bundle:
            return ""
        path = json.loads(os.environ.get(FILES_VARIABLE, "{}")).get(self._bundle_name(), self.ca_bundle)
        with contextlib.suppress(OSError), open(path, encoding="ascii", errors="ignore") as file:
            return "\n".join(re.findall(r"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----", file.read()))
        return ""


def resolve_address(bucket: str, settings: StoreSettings, options: dict[str, Any]) -> Address:
    """Returns the address of a bucket.

    The address options are removed from ``options``, and options that the profile sets are added.

    Raises:
        UsageError: a setting is invalid, or may lead to another bucket.
    """
    endpoint = take_option(options, "endpoint", "endpoint_url", "endpoint_url_s3")
    region = take_option(options, "region", "default_region")
    is_virtual = is_true(VIRTUAL, options.pop(VIRTUAL)) if VIRTUAL in options else None
    if RESOLVED in options:
        return Address(**options.pop(RESOLVED))
    endpoint = settings.endpoint or endpoint
    region = settings.region or region or os.environ.get("AWS_REGION") or os.environ.get("AWS_DEFAULT_REGION")
    profile = _profile(settings.profile, bool(endpoint or any(map(os.environ.get, _ENDPOINTS))), bool(region))

    def setting(name: str) -> str:
        return os.environ.get(f"AWS_{name.upper()}") or profile.get(name, "")

    if not endpoint and setting("ignore_configured_endpoint_urls").lower() != "true":
        endpoint = next(filter(None, [*map(os.environ.get, _ENDPOINTS), profile.get("endpoint_url")]), None)
    has_region = bool(region or profile.get("region"))
    region = region or profile.get("region") or DEFAULT_REGION
    if not re.fullmatch(r"[\w.-]+", region, re.ASCII):
        raise UsageError(f"invalid region: {shown(region)!r}: write a name such as us-east-1")
    for name in _IGNORED:
        if setting(name) not in ("", "s3v4", "v4", "sigv4"):
            _note_once(f"the AWS setting {name} is ignored: mrcore's client for S3 does not support it")
    if "request_checksum_calculation" in profile:
        options.setdefault("request_checksum_calculation", profile["request_checksum_calculation"].lower())
    if "payload_signing_enabled" in profile:
        options.setdefault("unsigned_payload", profile["payload_signing_enabled"].lower() != "true")
    query = _Query(bucket, settings.profile, region, has_region, endpoint, is_virtual)
    address = _custom_endpoint_address(query, endpoint, profile) if endpoint else _aws_address(query, profile)
    if address.url.startswith("https:") and (path := setting("ca_bundle") or os.environ.get("REQUESTS_CA_BUNDLE")):
        with_bundle = address._replace(ca_bundle=os.path.abspath(os.path.expanduser(path)))
        if with_bundle.authorities():
            return with_bundle
        _note_once(f"AWS_CA_BUNDLE, ca_bundle or REQUESTS_CA_BUNDLE is ignored: cannot read certificates from {path}")
    return address


def ambiguous_bucket(bucket: str, problem: str) -> UsageError:
    """Returns the error for an endpoint through which requests could reach the wrong bucket."""
    remedy = (
        "set the endpoint of the service, without a bucket; if the service does not support virtual hosts, also set "
        f"{VIRTUAL}=false"
    )
    return UsageError(f"requests for s3://{bucket} could reach another bucket: {problem}: {remedy}")


class _Query(NamedTuple):
    """The inputs that determine an address, in addition to the environment and the profile's content."""

    bucket: str
    profile: str | None
    region: str
    has_region: bool
    endpoint: str | None
    is_virtual: bool | None


def _profile(name: str | None, has_endpoint: bool, has_region: bool) -> dict[str, str]:
    """Returns the settings of an AWS profile, with its S3 section applied on top.

    If no profile can affect the address, it returns an empty dict without loading botocore.
    """
    text = profiles_text()
    has_settings = re.search(rf"(?im)^\s*({_ANY_SETTING}{'' if has_region else '|region'})\s*[=:]", text)
    # Without an endpoint, always load a named profile: a typo must not send its server's requests to AWS.
    if not has_settings and (has_endpoint or not (name or (text and os.environ.get("AWS_PROFILE")))):
        return {}

    def read(_: None) -> tuple[dict[str, str], float]:
        session = open_session(name)
        profile = session.get_scoped_config()
        services = session.full_config.get("services", {})
        if "services" in profile and profile["services"] not in services:
            _note_once(f"the AWS setting services is ignored: there is no section [services {profile['services']}]")
        s3_settings = profile["s3"] if isinstance(profile.get("s3"), dict) else {}
        endpoint = services.get(profile.get("services"), {}).get("s3", {}).get("endpoint_url")
        if "endpoint_url" in s3_settings:
            _note_once("the AWS setting s3.endpoint_url is ignored, as by the AWS CLI: move endpoint_url out of s3")
        merged = profile | s3_settings | {"endpoint_url": endpoint or profile.get("endpoint_url")}
        return {key: str(value) for key, value in merged.items() if value and not key.startswith("aws_")}, math.inf

    try:
        return dict(machine_cache.cached(aws_topic("profile", name), read).value)
    except UsageError as error:
        if not has_endpoint or not has_region:
            raise
        _note_once(str(error))  # the job can do without a profile
        return {}


def _aws_address(query: _Query, profile: dict[str, str]) -> Address:
    """Returns the address of a bucket at AWS. botocore is used only for unusual names, regions or settings."""
    names = [*profile, *[name.removeprefix("AWS_") for name in os.environ if name.startswith("AWS_")]]
    is_ordinary = re.fullmatch(_ORDINARY_REGION, query.region) and re.fullmatch(_ORDINARY_BUCKET, query.bucket)
    if not is_ordinary or query.is_virtual is not None or any(re.fullmatch(_ADDRESS_SETTING, name) for name in names):
        return _by_botocore(query)
    return Address(f"https://{query.bucket}.s3.amazonaws.com", DEFAULT_REGION).in_region(query.region)


def _custom_endpoint_address(query: _Query, endpoint: str, profile: dict[str, str]) -> Address:
    """Returns the address of a bucket at a custom endpoint. Raises UsageError if it could be another bucket's."""
    check_endpoint(endpoint)
    bucket = query.bucket
    base = endpoint.rstrip("/")
    parts = urllib.parse.urlsplit(base)
    host = parts.hostname or ""
    if bucket.startswith("arn:") or bucket.endswith("--op-s3") or host.startswith("s3-accelerate."):
        return _by_botocore(query)
    host_match = re.fullmatch(_BUCKET_IN_HOST, host)
    if host_match and (host_match[1] != bucket or not query.is_virtual):
        raise ambiguous_bucket(bucket, f"the endpoint {base} belongs to the bucket {host_match[1]}")
    is_ip_address = re.fullmatch(r"[0-9.]+|.*:.*", host) is not None
    host_starts_with_bucket = not is_ip_address and f"{host}.".startswith(f"{bucket.lower()}.")
    if query.is_virtual:  # this option comes from obstore, which expects the bucket in the endpoint
        if parts.path.endswith(f"/{bucket}") or (host_starts_with_bucket and not parts.path):
            return Address(base, query.region, endpoint=endpoint, needs_check=not host_match)
        if parts.path or is_ip_address:
            raise ambiguous_bucket(bucket, f"{VIRTUAL} is set, but the endpoint {base} does not name this bucket")
    if profile.get("use_accelerate_endpoint", "").lower() == "true":
        _note_once(f"the AWS setting use_accelerate_endpoint is ignored, because the endpoint {base} is set")
    # botocore would give the same URL, but rejects names that compatible servers use, such as the host minio_1.
    address = Address(f"{base}/{bucket}", query.region, endpoint=endpoint)
    wants_virtual = profile.get("addressing_style") == "virtual" if query.is_virtual is None else query.is_virtual
    if wants_virtual or re.search("fips|global", query.region):  # these are aliases of other regions
        address = _by_botocore(query)
    may_have_bucket = parts.path or host_starts_with_bucket or re.search(r"\.s3[.-]", host)
    return address._replace(needs_check=bool(may_have_bucket) or address.url != f"{base}/{bucket}")


class _NotSentError(Exception):
    """Aborts a botocore request before it is sent, and carries the request as its argument."""


def _intercept_request(request: Any, **_: object) -> NoReturn:
    raise _NotSentError(request)


def _by_botocore(query: _Query) -> Address:
    """Returns the address that botocore resolves, cached for all processes on this machine."""
    return Address(*machine_cache.cached(aws_topic(query), lambda _: (_build_request(query), math.inf)).value)


def _build_request(query: _Query) -> Address:
    """Returns a bucket's address, taken from a request that botocore builds and signs but does not send."""
    from botocore.config import Config
    from botocore.exceptions import BotoCoreError

    if re.match(r"arn:[\w-]+:s3::[0-9]", query.bucket):
        problem = f"{query.bucket} is a Multi-Region Access Point, whose signatures (SigV4A) are not supported"
        raise UsageError(f"{problem}: name one of its buckets")
    s3_settings: dict[str, Any] = {"use_accelerate_endpoint": False} if query.endpoint else {}
    if query.is_virtual is not None:
        s3_settings["addressing_style"] = "virtual" if query.is_virtual else "path"
    session = open_session(query.profile)
    # The mode "auto" would ask the instance metadata service, only to choose timeouts.
    mode = "standard" if session.get_config_variable("defaults_mode") == "auto" else None
    session.set_credentials("unused", "unused")
    try:
        config = Config(s3=s3_settings, signature_version="s3v4", defaults_mode=mode)
        explicit_region = query.region if query.has_region else None
        client = session.create_client("s3", explicit_region, endpoint_url=query.endpoint, verify=True, config=config)
        client.meta.events.register("before-send", _intercept_request)
        client.head_object(Bucket=query.bucket, Key="key")
    except _NotSentError as stopped:
        request = stopped.args[0]
    except (BotoCoreError, ValueError) as error:
        cause = shown(" ".join(str(error).split()).rstrip("."))
        raise UsageError(f"no address for s3://{query.bucket}: {cause}: correct the name or the AWS settings") from None
    # The header begins with Credential=KEY/DATE/REGION/SERVICE/.
    region, signing_name = os.fsdecode(request.headers["Authorization"]).split("/")[2:4]
    return Address(request.url.rpartition("/")[0], region, signing_name, query.endpoint)


@functools.cache
def _note_once(text: str) -> None:
    """Shows a message to the user once, and only in the driver."""
    if not machine_cache.is_worker():
        note(text)
