"""The HTTP connection options of a store. They use obstore's names, regardless of the client."""

from __future__ import annotations

from typing import Any

from mrcore.errors import UsageError, shown
from mrcore.storage.stores.settings import seconds_of

TIMEOUTS = {"connect_timeout": 5.0, "read_timeout": 20.0, "timeout": 24 * 3600.0}
"""The defaults in seconds. ``timeout`` covers the whole body, so it is long: only a stalled transfer should fail."""
ASSEMBLY_TIMEOUT_S = 120.0  # for the response to a copy or multipart upload, which the server has to assemble
NAMES = (
    *TIMEOUTS,
    "allow_http",
    "allow_invalid_certificates",
    "default_headers",
    "http1_only",
    "http2_only",
    "proxy_url",
    "proxy_ca_certificate",
    "proxy_excludes",
    "root_certificate",
    "user_agent",
)
_BOOLEANS = {
    **dict.fromkeys(("1", "true", "on", "yes", "y"), True),
    **dict.fromkeys(("0", "false", "off", "no", "n"), False),
}


def take_client_options(options: dict[str, Any]) -> dict[str, Any]:
    """Removes the HTTP connection options from a store's options and returns them, with all timeouts in seconds.

    Raises:
        UsageError: an option is invalid.
    """
    client_options = {name: options.pop(name) for name in NAMES if name in options}
    timeouts = {
        name: seconds_of(name, client_options[name]) if name in client_options else TIMEOUTS[name] for name in TIMEOUTS
    }
    if not isinstance(client_options.get("default_headers", {}), dict):
        raise UsageError("default_headers of a store must be a dict: pass it in the options of mr.configure_store()")
    return client_options | timeouts


def is_true(name: str, value: object) -> bool:
    """Parses a boolean option, given as a bool or a word such as ``yes`` or ``off``. Raises UsageError otherwise."""
    try:
        return _BOOLEANS[str(value).lower()]
    except KeyError:
        raise UsageError(f"invalid {name} of a store: {shown(str(value))}: write true or false") from None
