"""The URL at which a browser reaches the service, which may be another one than a program beside it has."""

from __future__ import annotations

import os
from urllib.parse import urlsplit


def public_url(url: str, proxied: str = "") -> str:
    """Returns the URL for a browser, with a slash at its end.

    That is ``$MRCORE_LINK``, in which ``{port}`` stands for the service's port. Else, under JupyterHub, a service on
    this machine has a path of the hub's proxy.

    Args:
        proxied: the URL of a proxy, if the service knows of one.
    """
    parts = urlsplit(url)
    link = os.environ.get("MRCORE_LINK")
    hub = os.environ.get("JUPYTERHUB_SERVICE_PREFIX")
    if not link and hub and is_loopback(parts.hostname or ""):
        link = f"{proxied}{hub.rstrip('/')}/proxy/{{port}}"
    return (link or proxied or url).replace("{port}", str(parts.port)).rstrip("/") + "/"


def is_loopback(host: str) -> bool:
    """Whether a name or an address means this machine."""
    import ipaddress

    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
