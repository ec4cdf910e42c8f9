"""Configures the obstore-based stores: Google Cloud Storage, Azure Blob Storage, and special S3 buckets."""

from __future__ import annotations

import os
import re
import urllib.parse
from typing import Any

from obstore.store import AzureStore, GCSStore, S3Store

from mrcore.errors import UsageError, shown
from mrcore.storage.stores.obstore_store import ObstoreStore
from mrcore.storage.stores.s3_options import CHECKSUMS, COPY_BYTES_MAX, OBJECT_HEADERS
from mrcore.storage.stores.settings import bucket_of, check_endpoint

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.stores.aws_credentials import AwsAccess
    from mrcore.storage.stores.base import StoreSettings
    from mrcore.storage.stores.s3_address import Address


class ObstoreS3(ObstoreStore):
    """A bucket of S3 that needs an option which :class:`mrcore.storage.stores.s3.S3` lacks, such as ``s3_express``."""

    kind = S3Store
    copy_bytes_max = COPY_BYTES_MAX

    def __init__(
        self,
        root: str,
        settings: StoreSettings,
        address: Address,
        access: AwsAccess,
        options: dict[str, Any],
        client_options: dict[str, Any],
    ) -> None:
        super().__init__(root, settings)
        if "://arn:" in root:  # obstore would name the sources of copies wrongly
            problem = (
                f"some of the store's options need the obstore client, which does not work with an ARN: {shown(root)}"
            )
            raise UsageError(f"{problem}: use the alias of the access point, or check the options for mistakes")
        self.options = {name: str(value) if type(value) is int else value for name, value in options.items()}
        self._client_options = client_options
        self.options.pop(CHECKSUMS, None)  # obstore has checksum_algorithm instead
        if names := self.options.keys() & {*OBJECT_HEADERS}:
            problem = (
                f"{min(names)} does not work with the obstore client, which is used for directory buckets and for "
                "options that mrcore's own S3 client lacks"
            )
            raise UsageError(f"{problem}: {shown(root)}: remove this option, or check the other options for mistakes")
        self._access = access
        self.sends_conditions = not settings.only_writer
        self.region = address.region
        self._resolved = address
        self._files_for_workers = address.files_for_workers()
        access.keys()  # waits for a busy service here, since obstore would hide its error
        self.provider = None if settings.anonymous else access.credentials_for_obstore
        self.credentials = access.source
        # In virtual-hosted mode, obstore uses the endpoint as the bucket's URL, whichever style that URL has.
        self.config = self.options | {"virtual_hosted_style_request": True, "region": address.region}
        self.config |= {"endpoint": address.url, "aws_endpoint_url_s3": address.url}
        if not any(name.lower().endswith("copy_if_not_exists") for name in self.config):
            self.config["copy_if_not_exists"] = "multipart"  # otherwise obstore has no conditional copy on S3
        self.connect(settings, address.endpoint)

    def _forget_credentials(self) -> None:
        self._access.invalidate()

    def settings_for_workers(self, settings: StoreSettings) -> StoreSettings:
        """Returns the settings for workers, with the resolved address and, if ``forward`` is set, the credentials."""
        complete = settings._replace(options={**self.options, **settings.options})
        shared = self._access.settings_for_workers(super().settings_for_workers(complete))
        return self._resolved.settings_for_workers(shared)


class Gcs(ObstoreStore):
    """The store for ``gs://BUCKET``. obstore finds Google's application default credentials."""

    kind = GCSStore
    # Otherwise the service decompresses an object with Content-Encoding: gzip, ignores ranges, and states no size.
    read_headers = {"accept-encoding": "gzip"}  # noqa: RUF012

    def __init__(self, root: str, settings: StoreSettings) -> None:
        super().__init__(root, settings)
        self.config = self.options | ({"base_url": settings.endpoint} if settings.endpoint else {})
        base_urls = [value for name, value in self.config.items() if name.lower().endswith("base_url")]
        for endpoint in base_urls or [os.environ.get("GOOGLE_BASE_URL", "")]:
            if re.search(r"(?i)\.storage\.googleapis\.com|//storage\.googleapis\.com(:443)?/[^/]", str(endpoint)):
                raise UsageError(f"the endpoint of {shown(root)} names a bucket: remove the bucket from the endpoint")
        self.credentials = "Google's application default credentials, unless options name others"
        self.connect(settings, settings.endpoint)

    def unsigned_url(self, key: str) -> str:
        """Returns an object's URL if access is anonymous, or else an empty string."""
        base = self.config.get("base_url", "https://storage.googleapis.com").rstrip("/")
        return f"{base}/{bucket_of(self.root)}/{urllib.parse.quote(key)}" if self.config.get("skip_signature") else ""


_AZURE_VARIABLES = {
    "account_name": ("AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_ACCOUNT"), "endpoint": ("AZURE_STORAGE_ENDPOINT",),
    "account_key": ("AZURE_STORAGE_ACCOUNT_KEY", "AZURE_STORAGE_ACCESS_KEY", "AZURE_STORAGE_KEY"),
    "sas_key": ("AZURE_STORAGE_SAS_KEY", "AZURE_STORAGE_SAS_TOKEN"), "token": ("AZURE_STORAGE_TOKEN",),
    "client_secret": ("AZURE_CLIENT_SECRET",), "federated_token_file": ("AZURE_FEDERATED_TOKEN_FILE",),
    "client_id": ("AZURE_CLIENT_ID",), "tenant_id": ("AZURE_TENANT_ID",),
    "encryption_key": ("AZURE_STORAGE_ENCRYPTION_KEY",),
}  # fmt: skip
_NEEDS_KEY = "has_encryption_key"  # an option that only the driver sets, for its workers
_AZURE_FIELDS = {
    "AccountName": "account_name", "AccountKey": "account_key", "SharedAccessSignature": "sas_key",
    "BlobEndpoint": "endpoint",
}  # fmt: skip
_AZURE_ALIASES = {
    "access_key": "account_key", "master_key": "account_key", "sas_token": "sas_key", "bearer_token": "token",
}  # fmt: skip
_AZURE_CREDENTIALS = {  # in obstore's order, each with its credential_type
    "token": "bearer_token", "account_key": "access_key", "federated_token_file": "workload_identity",
    "client_secret": "client_secret", "sas_key": "sas_token", "use_azure_cli": "azure_cli",
}  # fmt: skip


class Azure(ObstoreStore):
    """The store for ``az://CONTAINER``, ``abfss://`` and ``wasbs://CONTAINER@ACCOUNT.blob.core.windows.net``.

    The last two are Hadoop's forms. Credentials come from the options, the environment, the Azure CLI, or a managed
    identity.
    """

    kind = AzureStore

    def __init__(self, root: str, settings: StoreSettings) -> None:
        super().__init__(root, settings)
        connection_string = self.options.pop("connection_string", None)
        user_options = _connection_options(connection_string or "") | {
            _azure_option(name): value for name, value in self.options.items()
        }
        env_connection_options = _connection_options(os.environ.get("AZURE_STORAGE_CONNECTION_STRING", ""))
        merged: dict[str, Any] = {}
        for option, names in _AZURE_VARIABLES.items():
            if value := next(filter(None, map(os.environ.get, names)), None):
                merged[option] = value.strip()
        # Use only the last source that has credentials. obstore would mix them with the environment variables.
        credential_source: dict[str, Any] = {}
        for source in (env_connection_options, user_options):
            if settings.anonymous or source.keys() & {*_AZURE_CREDENTIALS}:
                merged = {name: value for name, value in merged.items() if name not in _AZURE_CREDENTIALS}
                credential_source = source
            merged |= source
        self.config = merged | ({"endpoint": settings.endpoint} if settings.endpoint else {})
        if self.config.pop(_NEEDS_KEY, False) and "encryption_key" not in self.config:
            remedy = "set AZURE_STORAGE_ENCRYPTION_KEY on every machine, or send it with forward (forward=True)"
            raise UsageError(f"the driver has an encryption_key for {shown(root)}, and this worker has none: {remedy}")
        self._account = root.partition("@")[2].partition(".")[0] or self.config.get("account_name")
        self._check_container()
        if "@" in root:
            self.config.pop("account_name", None)
        elif "account_name" not in self.config:
            remedy = "set AZURE_STORAGE_ACCOUNT_NAME, or add --store PREFIX,account_name=NAME"
            raise UsageError(f"no storage account for {shown(root)}: {remedy}")
        name = next((name for name in _AZURE_CREDENTIALS if name in self.config), "")
        self.credentials = f"{name} in the {'options' if name in user_options else 'environment'}"
        if name in credential_source and not settings.anonymous:
            self.config = {"credential_type": _AZURE_CREDENTIALS[name], "skip_signature": False} | self.config
        if not name and not settings.anonymous:
            is_signed_in = os.path.exists(os.path.join(_azure_folder(), "azureProfile.json"))
            self.credentials = "the Azure CLI" if is_signed_in else "a managed identity"
            self.config |= {"use_azure_cli": True} if is_signed_in else {}
        self.connect(settings, settings.endpoint or merged.get("endpoint"))

    def _check_container(self) -> None:
        """Raises UsageError if a setting refers to a different container or account than the URL."""
        container = bucket_of(self.root).partition("@")[0]
        if self.config.pop("container_name", container) != container:
            raise UsageError(f"container_name names another container than {shown(self.root)}: remove the option")
        if not (endpoint := self.config.get("endpoint")):
            return
        check_endpoint(endpoint)
        _, _, host, *path = endpoint.lower().rstrip("/").split("/")
        if host_match := re.match(r"(\w+)(-\w+)?\.(privatelink\.)?(blob|dfs)\.core\.", host):
            path.insert(0, host_match[1])  # put the account first, as in an emulator's path
        elif not path or path[0] not in (self._account, self.config.get("account_name")):
            return  # a gateway, which has its own path layout
        if len(path) > 1 or ("@" in self.root and path[0] != str(self._account).lower().partition("-")[0]):
            problem = f"the endpoint {endpoint} names a container, or another account than {shown(self.root)}"
            raise UsageError(
                f"{problem}: set the endpoint of the account {shown(str(self._account))}, without a container"
            )

    def settings_for_workers(self, settings: StoreSettings) -> StoreSettings:
        """Returns the settings for workers, with the resolved account and endpoint, and secrets if ``forward``."""
        names = [*_AZURE_VARIABLES] if settings.forward else ["account_name"]
        resolved_options = {
            name: self.config[name] for name in names if name in self.config and not name.endswith("_file")
        }
        if "encryption_key" in self.config:  # a worker without it would write objects in the clear
            resolved_options[_NEEDS_KEY] = True
        shared = super().settings_for_workers(settings)
        return shared._replace(endpoint=self.endpoint, options={**shared.options, **resolved_options})

    def unsigned_url(self, key: str) -> str:
        """Returns an object's URL if access is anonymous or uses a SAS token, or else an empty string."""
        base = (self.endpoint or f"https://{self._account}.blob.core.windows.net").rstrip("/")
        url = f"{base}/{bucket_of(self.root).partition('@')[0]}/{urllib.parse.quote(key)}"
        if "sas_key" in self.config:
            return f"{url}?{self.config['sas_key'].removeprefix('?')}"
        return url if self.config.get("skip_signature") else ""


def _connection_options(text: str) -> dict[str, Any]:
    """Parses an Azure connection string and returns its fields as obstore options."""
    fields = dict([field.strip().partition("=")[::2] for field in text.split(";")])
    if "AccountName" in fields and "EndpointSuffix" in fields:
        host = f"{fields['AccountName']}.blob.{fields['EndpointSuffix']}"
        fields.setdefault("BlobEndpoint", f"{fields.get('DefaultEndpointsProtocol', 'https')}://{host}")
    return {option: fields[name] for name, option in _AZURE_FIELDS.items() if name in fields}


def _azure_option(name: str) -> str:
    """Returns the canonical name of an Azure option, for which obstore accepts several aliases."""
    name = name.lower().removeprefix("azure_").removeprefix("storage_")
    return _AZURE_ALIASES.get(name, name)


def _azure_folder() -> str:
    return os.environ.get("AZURE_CONFIG_DIR") or os.path.expanduser("~/.azure")
