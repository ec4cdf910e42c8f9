"""S3, Google Cloud Storage and Azure Blob Storage, through obstore."""

from __future__ import annotations

import functools
import io
import os
import re
from typing import Any

import obstore
from obstore.store import AzureStore, GCSStore, S3Store

from mrcore.errors import UsageError, shown
from mrcore.storage.stores.base import ObjectInfo
from mrcore.storage.stores.obstore_client import NoRangesError, ObstoreClient, check_version, info_of
from mrcore.storage.stores.settings import check_endpoint

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from typing import BinaryIO

    from typing_extensions import Buffer

    from mrcore.storage.stores.base import StoreSettings

PART_BYTES, PARTS_MAX = 5 << 20, 9000  # S3 takes no smaller parts, and at most 10,000
PARTS_IN_FLIGHT = 3
PAGE = 1000  # keys in an answer to a listing
_LARGE_TIMEOUT = "120s"  # for the answer to a copy or to an upload in parts, which the server has to assemble


class Cloud(ObstoreClient):
    """A bucket or a container. Subclasses have the configuration."""

    kind: Any  # obstore's class
    config: dict[str, Any]
    provider: Any = None  # of credentials

    def connect(self, settings: StoreSettings, endpoint: str | None) -> None:
        """Makes the client, once :attr:`config` is complete."""
        if endpoint is not None:
            check_endpoint(endpoint)
        if not re.fullmatch(r"[\w.@-]+", self.root.partition("://")[2], re.ASCII):
            raise UsageError(f"invalid name of a bucket: {shown(self.root)}: write its exact name, without wildcards")
        self.address, self.endpoint = endpoint or f"the service of {shown(self.root)}", endpoint
        if (endpoint or "").startswith("http://"):
            self.client["allow_http"] = "true"
        self._large_timeout = self.client["read_timeout"] if "read_timeout" in settings.options else _LARGE_TIMEOUT
        if settings.anonymous:
            self.config["skip_signature"], self.credentials = True, "none: access is anonymous"
        self._store = self._make(self.client)

    def _make(self, client: dict[str, str]) -> Any:
        bucket = self.root.partition("://")[2]
        make, place = (self.kind.from_url, self.root) if "@" in bucket else (self.kind, bucket)
        with self.errors():
            return make(
                place, config=self.config, client_options=client, retry_config=self.retries,
                credential_provider=self.provider,
            )  # fmt: skip

    @functools.cached_property
    def _for_large(self) -> Any:
        return self._make(self.client | {"read_timeout": self._large_timeout})

    def list(self, prefix: str, deep: bool) -> Iterator[ObjectInfo]:
        """See :meth:`mrcore.Store.list`."""
        with self.errors():
            if deep:
                for page in obstore.list(self._store, prefix, chunk_size=PAGE):
                    yield from map(info_of, page)
                return
            level = obstore.list_with_delimiter(self._store, prefix)
        yield from map(info_of, level["objects"])
        yield from [ObjectInfo(f"{folder}/") for folder in level["common_prefixes"]]

    def head(self, key: str) -> ObjectInfo | None:
        """See :meth:`mrcore.Store.head`."""
        try:
            with self.errors():
                return info_of(obstore.head(self._store, key))
        except FileNotFoundError:
            return None

    def read(self, key: str, version: str, start: int, stop: int) -> Buffer:
        """See :meth:`mrcore.Store.read`."""
        try:
            return self.get(self._store, key, version, start, stop)
        except NoRangesError:  # small objects, such as leases and manifests, are read whole
            if start or self.head(key) != ObjectInfo(key, stop, version):
                raise
        with self.errors():
            response = obstore.get(self._store, key)
            check_version(response.meta, version)
            return memoryview(response.bytes())

    def read_into(self, key: str, version: str, start: int, buffer: memoryview) -> Buffer:
        """See :meth:`mrcore.Store.read_into`."""
        try:
            return self.get(self._store, key, version, start, start + len(buffer), buffer)
        except NoRangesError:
            return super().read_into(key, version, start, buffer)

    def put(self, key: str, file: BinaryIO) -> None:
        """See :meth:`mrcore.Store.put`."""
        size = file.seek(0, io.SEEK_END)
        file.seek(0)
        with self.errors():
            if size <= 2 * PART_BYTES:
                obstore.put(self._store, key, file.read(), use_multipart=False)
                return
            part = max(PART_BYTES, -(-size // PARTS_MAX))
            parts = iter(lambda: file.read(part), b"")
            obstore.put(self._for_large, key, parts, chunk_size=part, max_concurrency=PARTS_IN_FLIGHT)

    def put_new(self, key: str, data: bytes) -> bool:
        """See :meth:`mrcore.Store.put_new`."""
        try:
            with self.errors():
                obstore.put(self._store, key, data, mode="create")
        except FileExistsError:
            return False
        return True

    def copy(self, key: str, to: str) -> None:
        """See :meth:`mrcore.Store.copy`."""
        with self.errors():
            obstore.copy(self._for_large, key, to)

    def delete(self, keys: Sequence[str]) -> None:
        """See :meth:`mrcore.Store.delete`. Only S3 takes absent keys in a batch."""
        try:
            with self.errors():
                obstore.delete(self._store, keys[0] if len(keys) == 1 else [*keys])
        except FileNotFoundError:
            if len(keys) > 1:
                self.delete(keys[: len(keys) // 2])
                self.delete(keys[len(keys) // 2 :])


class S3(Cloud):
    """``s3://BUCKET``, at AWS or a compatible server."""

    kind, copy_bytes_max = S3Store, 5 << 30

    def __init__(self, root: str, settings: StoreSettings) -> None:
        from mrcore.storage.stores.aws_credentials import AwsAccess

        super().__init__(root, settings)
        self._access = access = AwsAccess(settings, self.options)
        self.provider, self.credentials = None if settings.anonymous else access.credentials, access.source
        named = {"endpoint": access.endpoint, "aws_endpoint_url_s3": access.endpoint, "region": access.region}
        self.config = self.options | {name: value for name, value in named.items() if value}
        self.connect(settings, access.endpoint)

    def list_matches(self, prefix: str, stem: str) -> Iterator[ObjectInfo]:
        """Lists only the keys with a beginning, if they come in order. obstore's own prefixes are whole names."""
        start, found = prefix + stem, list[ObjectInfo]()
        if not " " < stem[-1] <= "~" or self.root.endswith("--x-s3"):  # directory buckets list in any order
            yield from self.list(prefix, False)
            return
        last = start[:-1] + chr(ord(stem[-1]) - 1).replace("/", ".") + "~"
        with self.errors():
            for page in obstore.list(self._store, prefix, offset=last, chunk_size=PAGE):
                keys = [last, *[meta["path"] for meta in page if meta["size"]]]  # folder markers lack their slash
                found += [info_of(meta) for meta in page if meta["path"].startswith(start)]
                last = max(keys[-1], page[-1]["path"])
                is_past = last > start and not last.startswith(start) and len(page) >= PAGE
                if keys != sorted(keys) or (is_past and not self._skips_to(prefix, max(last, f"{prefix}~") + "~")):
                    found = [*self.list(prefix, False)]
                    break
                if is_past:
                    break
        yield from found

    def _skips_to(self, prefix: str, absent: str) -> bool:
        """Whether a listing can begin after an absent key. A server that lists in another order cannot do that."""
        first = next(iter(obstore.list(self._store, prefix, offset=absent, chunk_size=1)), ())
        return all(meta["path"] > absent for meta in first)

    def settings_for_workers(self, settings: StoreSettings) -> StoreSettings:
        """Adds the endpoint and the region that this process has found, and with ``forward`` its current keys."""
        shared = super().settings_for_workers(settings)._replace(endpoint=self.endpoint, region=self._access.region)
        if not settings.forward or settings.anonymous:
            return shared
        keys = self._access.credentials()
        keys = {name: keys[name] for name in ("access_key_id", "secret_access_key")} | {"session_token": keys["token"]}
        return shared._replace(options={**shared.options, **keys})


class Gcs(Cloud):
    """``gs://BUCKET``. obstore finds Google's application default credentials."""

    kind = GCSStore

    def __init__(self, root: str, settings: StoreSettings) -> None:
        super().__init__(root, settings)
        self.config = self.options | ({"base_url": settings.endpoint} if settings.endpoint else {})
        self.credentials = "Google's application default credentials, unless options name others"
        self.connect(settings, settings.endpoint)


_AZURE_VARIABLES = {
    "account_name": ("AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_ACCOUNT"), "endpoint": ("AZURE_STORAGE_ENDPOINT",),
    "account_key": ("AZURE_STORAGE_ACCOUNT_KEY", "AZURE_STORAGE_ACCESS_KEY", "AZURE_STORAGE_KEY"),
    "sas_key": ("AZURE_STORAGE_SAS_KEY", "AZURE_STORAGE_SAS_TOKEN"), "token": ("AZURE_STORAGE_TOKEN",),
    "client_secret": ("AZURE_CLIENT_SECRET",), "federated_token_file": ("AZURE_FEDERATED_TOKEN_FILE",),
    "client_id": ("AZURE_CLIENT_ID",), "tenant_id": ("AZURE_TENANT_ID",),
}  # fmt: skip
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


class Azure(Cloud):
    """``az://CONTAINER``, and ``abfss://CONTAINER@ACCOUNT.dfs.core.windows.net``.

    Credentials are those of the options, of the environment, of the Azure CLI, or of a managed identity.
    """

    kind = AzureStore

    def __init__(self, root: str, settings: StoreSettings) -> None:
        super().__init__(root, settings)
        text = self.options.pop("connection_string", None)
        given = _connection_options(text or "") | {_azure_option(name): value for name, value in self.options.items()}
        by_string = _connection_options(os.environ.get("AZURE_STORAGE_CONNECTION_STRING", ""))
        found: dict[str, Any] = {}
        for option, names in _AZURE_VARIABLES.items():
            if value := next(filter(None, map(os.environ.get, names)), None):
                found[option] = value.strip()
        chosen: dict[str, Any] = {}  # the last source that has credentials; obstore would mix them with the variables
        for source in (by_string, given):
            if settings.anonymous or source.keys() & {*_AZURE_CREDENTIALS}:
                found, chosen = {name: value for name, value in found.items() if name not in _AZURE_CREDENTIALS}, source
            found |= source
        self.config = found | ({"endpoint": settings.endpoint} if settings.endpoint else {})
        if "@" in root:
            self.config.pop("account_name", None)
        elif "account_name" not in self.config:
            how = "set AZURE_STORAGE_ACCOUNT_NAME, or add --store PREFIX,account_name=NAME"
            raise UsageError(f"no storage account for {shown(root)}: {how}")
        name = next((name for name in _AZURE_CREDENTIALS if name in self.config), "")
        self.credentials = f"{name} in the {'options' if name in given else 'environment'}"
        if name in chosen and not settings.anonymous:
            self.config = {"credential_type": _AZURE_CREDENTIALS[name], "skip_signature": False} | self.config
        if not name and not settings.anonymous:
            is_signed_in = os.path.exists(os.path.join(_azure_folder(), "azureProfile.json"))
            self.credentials = "the Azure CLI" if is_signed_in else "a managed identity"
            self.config |= {"use_azure_cli": True} if is_signed_in else {}
        self.connect(settings, settings.endpoint or found.get("endpoint"))

    def settings_for_workers(self, settings: StoreSettings) -> StoreSettings:
        """Adds the account and the endpoint that this process has found, and with ``forward`` its secrets."""
        names = [*_AZURE_VARIABLES] if settings.forward else ["account_name"]
        found = {name: self.config[name] for name in names if name in self.config and not name.endswith("_file")}
        shared = super().settings_for_workers(settings)
        return shared._replace(endpoint=self.endpoint, options={**shared.options, **found})


def _connection_options(text: str) -> dict[str, Any]:
    """Returns the options that an Azure connection string has."""
    fields = dict([field.strip().partition("=")[::2] for field in text.split(";")])
    if "AccountName" in fields and "EndpointSuffix" in fields:
        host = f"{fields['AccountName']}.blob.{fields['EndpointSuffix']}"
        fields.setdefault("BlobEndpoint", f"{fields.get('DefaultEndpointsProtocol', 'https')}://{host}")
    return {option: fields[name] for name, option in _AZURE_FIELDS.items() if name in fields}


def _azure_option(name: str) -> str:
    """Returns one name for all those that obstore has for an option."""
    name = name.lower().removeprefix("azure_").removeprefix("storage_")
    return _AZURE_ALIASES.get(name, name)


def _azure_folder() -> str:
    return os.environ.get("AZURE_CONFIG_DIR") or os.path.expanduser("~/.azure")
