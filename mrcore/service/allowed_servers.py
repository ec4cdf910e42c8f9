"""Which topics, schema registries and tables a submission may name, and so reach with the service's credentials.

No part of a submitted URL is passed on unless a root has it: a job gets only brokers of one root, and the operator's
own URL of a database, with the operator's parameters.
"""

from __future__ import annotations

from urllib.parse import unquote

from mrcore.base.server_urls import (
    KAFKA,
    POSTGRES,
    DatabaseUrl,
    check_registry,
    database_url,
    server_kind,
    topic_url,
)
from mrcore.errors import UsageError, shown
from mrcore.service.refusal import Refusal

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

REGISTRY = "registry+"
"""Precedes the URL of a registry in a root. A root that is there for its files must not get the registry's login."""
GROUP_PREFIX = "mrcore."
"""Of the consumer groups that submissions may name. Those that hold the cursors of sinks begin with ``mrcore-``."""
_CURSORS = "mrcore_cursors"


def is_server_root(root: str) -> bool:
    """Whether a value of ``--allow`` names brokers, a registry or a database."""
    return bool(server_kind(root)) or root.startswith(REGISTRY)


def server_root(given: str) -> str:
    """Returns the root for such a value, or raises UsageError."""
    if given.startswith(REGISTRY):
        check_registry(given.removeprefix(REGISTRY))
        return given.rstrip("/")
    if server_kind(given) == KAFKA:
        return str(topic_url(given, needs_topic=False))
    url = database_url(given)
    if not url.database or "*" in url.database + url.below or "/" in url.below:
        remedy = "write postgresql://USER@HOST:PORT/DATABASE, or for one table .../DATABASE/TABLE"
        raise UsageError(f"--allow needs the name of a database, and takes no pattern: {shown(given)}: {remedy}")
    return url._replace(database=f"{url.database}/{url.below}".removesuffix("/")).dsn


class AllowedServers:
    """See the module. Its methods raise Refusal, or UsageError for an invalid URL.

    Args:
        roots: of the service. Only those from :func:`server_root` count.
    """

    def __init__(self, roots: Sequence[str]) -> None:
        self.roots = [root for root in roots if is_server_root(root)]
        self._topics = [topic_url(root, needs_topic=False) for root in roots if server_kind(root) == KAFKA]
        self._databases = [database_url(root) for root in roots if server_kind(root) == POSTGRES]

    def topic(self, given: str) -> str:
        """Returns the URL of a topic."""
        if server_kind(given) != KAFKA:
            raise UsageError(f"a database can only be an output: {shown(database_url(given).dsn)}: name another input")
        url = topic_url(given)
        for root in self._topics:
            is_named = url.topic == root.topic if root.topic else not url.topic.startswith("_")  # as internal ones do
            if is_named and all(broker in root.brokers for broker in url.brokers):
                return str(url)
        raise self._outside(str(url), "kafka://")

    def output(self, given: str, table: object) -> str:
        """Returns the URL of a topic or a database, given the option ``table``."""
        if server_kind(given) == KAFKA:
            return self.topic(given)
        url = database_url(given)
        if table is None or url.below:
            raise UsageError(f"a database needs the name of a table: {shown(url.dsn)}: write it as the option table")
        names = str(table).split(".")
        is_ordinary = names[-1] != _CURSORS and not names[0].startswith("pg_")
        for root in self._databases:
            if _is_same_database(url, root) and (str(table) == unquote(root.below) if root.below else is_ordinary):
                return root.dsn
        raise self._outside(f"table {table} of {url.dsn}", "postgresql://")

    def registry(self, given: str) -> str:
        """Returns the URL of a schema registry."""
        check_registry(given)
        if REGISTRY + given.rstrip("/") not in self.roots:
            raise self._outside(REGISTRY + given, REGISTRY)
        return given.rstrip("/")

    def group(self, given: str) -> str:
        """Returns the name of a consumer group. A stream would overwrite the offsets of another program's group."""
        if not given.startswith(GROUP_PREFIX):
            raise Refusal(403, "not_allowed", f"not allowed: group {given}: begin its name with {GROUP_PREFIX!r}")
        return given

    def _outside(self, what: str, scheme: str) -> Refusal:
        roots = [root for root in self.roots if root.startswith(scheme)]
        remedy = f"use {' or '.join(roots)}, or ask" if roots else "ask"
        return Refusal(403, "not_allowed", f"not allowed: {what}: {remedy} for another --allow")


def _is_same_database(url: DatabaseUrl, root: DatabaseUrl) -> bool:
    """A submitter may leave out the user and the parameters of a root."""
    hosts = [one.hosts.lower().removesuffix(":5432") for one in (url, root)]
    is_same_place = hosts[0] == hosts[1] and url.database == root.database
    return is_same_place and url.user in ("", root.user) and url.query in ("", root.query)
