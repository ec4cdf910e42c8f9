"""The options of a store that concern its HTTP connections. They have obstore's names, whichever client gets them."""

from __future__ import annotations

from typing import Any

from mrcore.errors import UsageError, shown
from mrcore.storage.stores.settings import seconds_of

TIMEOUTS = {"connect_timeout": 5.0, "read_timeout": 20.0, "timeout": 24 * 3600.0}
"""In seconds. A silent server ends a request, and a slow one does not: ``timeout`` covers the whole body."""
ASSEMBLY_TIMEOUT_S = 120.0  # for the answer to a copy or to an upload in parts, which the server has to assemble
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
    """Removes these options from those of a store and returns them, with all timeouts in seconds.

    Raises:
        UsageError: one is invalid.
    """
    given = {name: options.pop(name) for name in NAMES if name in options}
    timeouts = {name: seconds_of(name, given[name]) if name in given else TIMEOUTS[name] for name in TIMEOUTS}
    if not isinstance(given.get("default_headers", {}), dict):
        raise UsageError("default_headers of a store must be a dict: pass it in the options of mr.configure_store()")
    return given | timeouts


def is_true(name: str, value: object) -> bool:
    """Returns the value of an option that is a boolean, or a word for one."""
    try:
        return _BOOLEANS[str(value).lower()]
    except KeyError:
        raise UsageError(f"invalid {name} of a store: {shown(str(value))}: write true or false") from None
