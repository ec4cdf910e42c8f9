"""Builds the URL at which a browser reaches the service. Behind a proxy, it differs from the local URL."""

from __future__ import annotations

import os
from urllib.parse import urlsplit


def public_url(url: str, proxied: str = "") -> str:
    """Returns the service's URL for a browser, with a trailing slash.

    ``$MRCORE_LINK`` takes precedence; ``{port}`` in it stands for the service's port. Otherwise, under JupyterHub, a
    local service is reached through the hub's proxy.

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
    """Returns whether a host is ``localhost`` or a loopback address."""
    import ipaddress

    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
