"""The checks of ``mrcore doctor`` for an object store: settings, credentials, and the requests that jobs need."""

from __future__ import annotations

import contextlib
import os
import re

from mrcore.base.urls import StoredObject, is_http, split_url
from mrcore.errors import InputError, MrcoreError, UsageError
from mrcore.storage.stores import access, copying
from mrcore.storage.stores.settings import accepted_url, configure_store, configured, settings_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.cli.tools.doctor import Check

LISTED_MAX = 100
PROBE = ".mrcore-probe-"  # readers skip hidden names
_SEE_DOCTOR = r": [^:]*mrcore doctor .*"
_KEYS = {"S3": "AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN", "Azure": "AZURE_STORAGE_*"}


class StoreChecks:
    """The checks of one object store URL. They must run in order, because later ones use earlier results.

    Raises:
        UsageError: the URL is invalid.
    """

    def __init__(self, url: str) -> None:
        self.url = accepted_url(url, "store")
        self._prefix, self._settings = settings_of(self.url)
        self._store_argument = access.store_argument(self.url)  # before the checks add an option
        self._scheme = self.url.partition("://")[0]
        prefixes = configured()["prefixes"]
        self._configured = next((prefix for prefix in (self._prefix, f"{self._scheme}://") if prefix in prefixes), "")
        root, key = split_url(self.url)
        literal = key if is_http(root) else re.sub(r"(?s)[^/]*[*?[].*", "", key)
        self._place = f"{root}/{literal}"  # the object or directory, without any glob pattern
        self._folder = self._place.removesuffix("/") + "/"
        self._objects: list[StoredObject] = []
        self._can_clean_up = False  # an object was created and deleted

    def checks(self) -> dict[str, Check]:
        """Returns the checks by their names."""
        return {
            "settings": self._describe,
            "credentials": self._credentials,
            "store": self._address,
            "list": self._list,
            "ranged read": self._read,
            "create-only": self._create,
            "copy": self._copy,
        }

    def _describe(self) -> str:
        """Returns the ``--store`` settings that apply to the URL."""
        if not self._configured:
            return "no --store prefix applies, so the environment decides"
        *fields, (_, options) = self._settings._asdict().items()
        words = [name if value is True else f"{name}={value}" for name, value in fields if value]
        return f"{self._configured}: {', '.join([*words, *[f'option {name}' for name in options]]) or 'none'}"

    def _credentials(self) -> str:
        """Returns where the store's credentials come from. Also limits retries, so that later checks fail fast."""
        # By default, requests are retried for a minute.
        if self._scheme in access.BUILT_IN and self._scheme not in configured()["schemes"]:
            fail_fast = self._settings._replace(options={"max_retries": 1, **self._settings.options})
            configure_store(self._prefix, **fail_fast._asdict())
        access.refresh()
        source = access.store_of(self.url).credentials or "as the store's library finds them"
        return source if source.startswith(("none", "as ")) else f"from {source}"

    def _address(self) -> str:
        """Returns the store's type, endpoint and region."""
        store = access.store_of(self.url)
        region = getattr(store, "region", None)
        return f"{type(store).__name__} at {self._endpoint()}" + (f", region {region}" if region else "")

    def _endpoint(self) -> str:
        return str(getattr(access.store_of(self.url), "endpoint", split_url(self.url)[0]) or "its public endpoint")

    def _list(self) -> str | tuple[str, list[str]]:
        """Checks that the URL can be listed or names an object, and remembers the objects for the read check."""
        can_list = access.store_of(self.url).can_list
        with self._with_remedies():
            if not can_list or not self._place.endswith("/"):
                # The listing below gives a better error.
                with contextlib.suppress(InputError) if can_list else contextlib.nullcontext():
                    self._objects = list(filter(None, [access.head(self._place)]))
            if self._objects:
                self._folder = self._place.rpartition("/")[0] + "/"
            if not can_list and not self._objects:
                raise InputError(f"not found: {self.url}: name a file, because this store cannot list directories")
            if not can_list:
                return "this store has no listings, so a URL names one file"
            try:
                listed = access.list_folder(self._folder, deep=True, most=LISTED_MAX)
            except InputError as error:
                if not self._objects or not access.is_denied(error):
                    raise
                return "denied", [
                    "jobs can read objects only by their exact names: to use patterns, ask for permission to list"
                ]
        self._objects += listed
        count = (
            f"{len(listed)}{' or more' if len(listed) == LISTED_MAX else ''} object{'s' if len(listed) != 1 else ''}"
        )
        return f"{count} under {self._folder}"

    def _read(self) -> str:
        """Checks ranged reads, by reading one byte of an object that the list check found."""
        readable = next((candidate for candidate in self._objects if candidate.size > 1), None)
        if readable is None:
            return "not tried: there is nothing to read"
        with self._with_remedies():
            access.read_range(readable, 1, 2)
        return f"byte 1 of {readable.url}"

    def _create(self) -> str | tuple[str, list[str]]:
        """Checks that the store enforces create-only writes, by writing a probe object twice and then deleting it."""
        try:
            access.check_writable(self.url)
        except UsageError:
            return f"not tried: mrcore only reads {self._scheme}://"
        probe = f"{self._folder}{PROBE}{os.urandom(8).hex()}"
        is_denied = False
        warnings = list[str]()
        try:
            with self._with_remedies():
                try:
                    if not access.put_new(probe, b"first"):
                        raise MrcoreError(
                            f"the store reports that a new random key already exists: {probe}: write to another store"
                        )
                except MrcoreError as error:
                    if not (is_denied := access.is_denied(error)):
                        raise
                    return "access is read-only", [f"jobs cannot write to {self._folder}: ask for write permission"]
                if not access.sends_conditions(probe):
                    return "the store takes objects, and with only_writer no condition is sent", warnings
                if not access.put_new(probe, b"second"):
                    return "the store refuses to create an object twice, so it can take output", warnings
        finally:
            try:
                access.delete([] if is_denied else [probe])
                self._can_clean_up = not is_denied
            except MrcoreError:
                warnings.append(f"cannot delete {probe}: remove it, and ask for permission to delete, which jobs need")
        if not self._settings.only_writer:
            remedy = f"if no other job writes to the same place, add {self._store_argument},only_writer"
            warnings.append(
                "jobs refuse to write part files to this store, because without create-only writes two jobs could "
                f"mix their parts: {remedy}"
            )
        if self._settings.only_writer:
            return "the store ignores the condition, which only_writer accepts", warnings
        return "the store ignores the condition", warnings

    def _copy(self) -> str | tuple[str, list[str]]:
        """Checks that the store can copy objects, which is how output parts get their final names."""
        if not self._can_clean_up or getattr(access.store_of(self.url), "archives", False):
            return "not tried: it needs an object that can be written, read and deleted"
        probe = StoredObject(f"{self._folder}{PROBE}{os.urandom(8).hex()}", 1, "")
        with self._with_remedies():
            access.put(probe.url, b"?")
            try:
                copying.check_copy(probe, self._folder)
                warning = copying.large_part_warning(probe, self._folder)
            finally:
                access.delete([probe.url])
        return "the store can give parts their names", [warning] if warning else []

    @contextlib.contextmanager
    def _with_remedies(self) -> Iterator[None]:
        """Rewrites store errors to name the setting to change, instead of advising to run ``mrcore doctor``."""
        try:
            yield
        except MrcoreError as error:
            store = access.store_of(self.url)
            text = re.sub(_SEE_DOCTOR, "", str(error)).replace(access.store_argument(self.url), self._store_argument)
            if access.is_denied(error):
                variables = _KEYS.get(type(store).__name__) if "environment" in store.credentials else None
                remedy = f"correct {variables}" if variables else "correct the credentials"
                remedy = "remove anonymous and set credentials" if self._settings.anonymous else remedy
                text += f": {remedy}, or ask for permission to do this"
            elif not self._objects and error.__context__ is not None and hasattr(store, "endpoint"):
                text += f"; requests go to {self._endpoint()}: name another with {self._store_argument},endpoint=URL"
            raise type(error)(text) from None
