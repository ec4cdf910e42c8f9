"""Finds the credentials, region and endpoint for S3: in the settings, in the environment, or by botocore's chain.

botocore takes 0.2 s to load, so it is asked only for what the other two leave open.
"""

from __future__ import annotations

import datetime
import functools
import os
import re
import threading
import time
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.errors import UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.stores.base import StoreSettings

ASK_S = 1.0  # how long renewable credentials are used before botocore is asked again, which renews them in time
_KEYS = ("access_key_id", "secret_access_key", "session_token")
_ENDPOINTS = ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT")
_NONE = (
    "no credentials found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE; for a public bucket add "
    "--store PREFIX,anonymous (anonymous=True); to send the driver's to workers, forward (forward=True)"
)


class Keys(NamedTuple):
    """The credentials with which requests are signed, under the names of their options."""

    access_key_id: str | None
    secret_access_key: str | None
    session_token: str | None

    def __repr__(self) -> str:
        return "Keys(...)"


def take_access_options(options: dict[str, Any]) -> tuple[Keys, str | None, str | None]:
    """Removes the keys, the endpoint and the region from the options of a store, and returns them."""
    keys = Keys(_take(options, _KEYS[0]), _take(options, _KEYS[1]), _take(options, _KEYS[2], "token"))
    return keys, _take(options, "endpoint", "endpoint_url"), _take(options, "region", "default_region")


def _take(options: dict[str, Any], *names: str) -> str | None:
    """Removes an option under all of its names, which obstore also takes with ``aws_``, and returns its value."""
    found = [options.pop(one) for one in [*options] if one.lower().removeprefix("aws_") in names]
    return next((str(value).strip() for value in found if value), None)


class AwsAccess:
    """How to reach a bucket.

    Args:
        options: of the store; the keys, the endpoint and the region are taken out.

    Attributes:
        source: where the credentials come from.

    Raises:
        UsageError: the profile does not exist, or keys are incomplete.
        PermissionError: there are no credentials.
    """

    def __init__(self, settings: StoreSettings, options: dict[str, Any]) -> None:
        self._profile = settings.profile
        get = os.environ.get
        keys, endpoint, region = take_access_options(options)
        self.source = "the options"
        if not any(keys) and not settings.profile:
            keys = Keys(*[get(f"AWS_{name.upper()}", "").strip() or None for name in _KEYS])
            self.source = "the environment"
        if not all(key.isprintable() for key in keys if key):
            raise UsageError(f"a key or the session token in {self.source} has a control character: copy it again")
        if bool(keys[0]) != bool(keys[1]) and not settings.anonymous:
            raise UsageError(f"{self.source} must have both an access key id and a secret access key: add the other")
        self.endpoint = settings.endpoint or endpoint or next(filter(None, map(get, _ENDPOINTS)), None)
        self.region = settings.region or region or get("AWS_REGION") or get("AWS_DEFAULT_REGION")
        config = os.path.expanduser(get("AWS_CONFIG_FILE") or "~/.aws/config")
        if not (self.endpoint and self.region) and os.path.exists(config):
            self._read_profile()
        if self.region and not re.fullmatch(r"[\w.-]+", self.region, re.ASCII):
            raise UsageError(f"invalid region: {shown(self.region)!r}: write a name such as us-east-1")
        self._keys = keys
        self._asked_at = 0.0
        self._lock = threading.Lock()
        self._renewable: Any = None
        if not keys[0] and not settings.anonymous:
            self._use_chain()

    @functools.cached_property
    def _session(self) -> Any:
        from botocore.exceptions import BotoCoreError, ProfileNotFound
        from botocore.session import Session

        session = Session(profile=self._profile)
        try:
            session.get_scoped_config()
        except BotoCoreError as error:
            known = ", ".join(session.available_profiles) if isinstance(error, ProfileNotFound) else ""
            remedy = f"choose one of {known}" if known else "correct it with aws configure"
            raise UsageError(f"AWS configuration: {shown(str(error))}: {remedy}") from None
        return session

    def _read_profile(self) -> None:
        profile = self._session.get_scoped_config()
        service = self._session.full_config.get("services", {}).get(profile.get("services"), {}).get("s3", {})
        self.endpoint = self.endpoint or service.get("endpoint_url") or profile.get("endpoint_url")
        self.region = self.region or profile.get("region")

    def _use_chain(self) -> None:
        from botocore.credentials import RefreshableCredentials

        session = self._session
        if "mfa_serial" in (profile := session.get_scoped_config()) and "role_arn" in profile:
            what = f"profile {session.profile or 'default'} asks for an MFA code, which workers cannot do"
            raise PermissionError(f"{what}: set its keys with aws configure export-credentials --format env")
        try:
            found = session.get_credentials()
            frozen = None if found is None else found.get_frozen_credentials()
        except Exception as error:  # whose text may have what a credential process has printed
            what = f"cannot get the credentials of profile {session.profile or 'default'}: {type(error).__name__}"
            if type(error).__name__ == "MissingDependencyException":  # aws login signs with the AWS Common Runtime
                how = "pip install 'botocore[crt]'"
                raise PermissionError(f"{what}: this kind of credential needs a library: {how}") from None
            raise PermissionError(f"{what}: check them with aws sts get-caller-identity, or log in again") from None
        if frozen is None:
            raise PermissionError(_NONE)
        self._keys = Keys(frozen.access_key, frozen.secret_key, frozen.token)
        self._asked_at = time.monotonic()
        self._renewable = found if isinstance(found, RefreshableCredentials) else None
        self.source = f"{found.method} (profile {session.profile or 'default'})"

    def keys(self) -> Keys:
        """Returns the current keys."""
        with self._lock:
            if self._renewable is not None and time.monotonic() - self._asked_at > ASK_S:
                try:
                    frozen = self._renewable.get_frozen_credentials()
                    self._keys = Keys(frozen.access_key, frozen.secret_key, frozen.token)
                except Exception:  # the store says so if the old ones have expired
                    pass
                self._asked_at = time.monotonic()
            return self._keys

    def credentials_for_obstore(self) -> dict[str, Any]:
        """Returns the current keys, as obstore's credential providers do."""
        key, secret, token = self.keys()
        until = self._renewable and datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=ASK_S)
        return {"access_key_id": key, "secret_access_key": secret, "token": token, "expires_at": until}

    def settings_for_workers(self, shared: StoreSettings, region: str | None) -> StoreSettings:
        """Adds the endpoint and the region that this process has found, and with ``forward`` its current keys."""
        shared = shared._replace(endpoint=self.endpoint, region=region)
        if not shared.forward or shared.anonymous:
            return shared
        return shared._replace(options={**shared.options, **self.keys()._asdict()})
