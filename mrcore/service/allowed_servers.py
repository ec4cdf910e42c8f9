"""Restricts the topics, schema registries and tables that a submission can access with the service's credentials.

No part of a submitted URL is passed on unless a root allows it. A job gets only brokers that belong to a single root.
For a database, it gets the operator's URL and parameters instead of the submitted ones.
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
"""Marks a root as a schema registry, so that a root meant for files is never sent the registry's credentials."""
GROUP_PREFIX = "mrcore."
"""The required prefix of consumer groups in submissions. Groups that hold sink cursors begin with ``mrcore-``."""
_CURSORS = "mrcore_cursors"


def is_server_root(root: str) -> bool:
    """Returns whether a value of ``--allow`` names brokers, a registry or a database."""
    return bool(server_kind(root)) or root.startswith(REGISTRY)


def server_root(raw_url: str) -> str:
    """Normalizes an ``--allow`` value that names brokers, a registry or a database. Raises UsageError if invalid."""
    if raw_url.startswith(REGISTRY):
        check_registry(raw_url.removeprefix(REGISTRY))
        return raw_url.rstrip("/")
    if server_kind(raw_url) == KAFKA:
        return str(topic_url(raw_url, needs_topic=False))
    url = database_url(raw_url)
    if not url.database or "*" in url.database + url.below or "/" in url.below:
        remedy = "write postgresql://USER@HOST:PORT/DATABASE, or for one table .../DATABASE/TABLE"
        raise UsageError(f"--allow needs the name of a database, and takes no pattern: {shown(raw_url)}: {remedy}")
    return url._replace(database=f"{url.database}/{url.below}".removesuffix("/")).dsn


class AllowedServers:
    """Checks submitted topics, tables, registries and consumer groups against the allowed roots.

    Its methods raise Refusal if access is not allowed, or UsageError for an invalid URL.

    Args:
        roots: all roots of the service. Only those from :func:`server_root` are used.
    """

    def __init__(self, roots: Sequence[str]) -> None:
        self.roots = [root for root in roots if is_server_root(root)]
        self._topics = [topic_url(root, needs_topic=False) for root in roots if server_kind(root) == KAFKA]
        self._databases = [database_url(root) for root in roots if server_kind(root) == POSTGRES]

    def topic(self, raw_url: str) -> str:
        """Checks that a topic is allowed, and returns its normalized URL."""
        if server_kind(raw_url) != KAFKA:
            raise UsageError(
                f"a database can only be an output: {shown(database_url(raw_url).dsn)}: name another input"
            )
        url = topic_url(raw_url)
        for root in self._topics:
            # Internal topics begin with an underscore.
            is_allowed = url.topic == root.topic if root.topic else not url.topic.startswith("_")
            if is_allowed and all(broker in root.brokers for broker in url.brokers):
                return str(url)
        raise self._outside_roots_error(str(url), "kafka://")

    def output(self, given: str, table: object) -> str:
        """Checks that an output topic or database table is allowed, and returns the URL that the job should use."""
        if server_kind(given) == KAFKA:
            return self.topic(given)
        url = database_url(given)
        if table is None or url.below:
            raise UsageError(
                f"a database output needs the name of a table: {shown(url.dsn)}: give it in the option 'table', not "
                "in the URL"
            )
        names = str(table).split(".")
        is_ordinary = names[-1] != _CURSORS and not names[0].startswith("pg_")
        for root in self._databases:
            if _is_same_database(url, root) and (str(table) == unquote(root.below) if root.below else is_ordinary):
                return root.dsn
        raise self._outside_roots_error(f"table {table} of {url.dsn}", "postgresql://")

    def registry(self, url: str) -> str:
        """Checks that a schema registry is allowed, and returns its URL."""
        check_registry(url)
        if REGISTRY + url.rstrip("/") not in self.roots:
            raise self._outside_roots_error(REGISTRY + url, REGISTRY)
        return url.rstrip("/")

    def group(self, name: str) -> str:
        """Checks a consumer group's prefix and returns its name. This protects the offsets of other programs."""
        if not name.startswith(GROUP_PREFIX):
            raise Refusal(403, "not_allowed", f"not allowed: group {name}: begin its name with {GROUP_PREFIX!r}")
        return name

    def _outside_roots_error(self, subject: str, scheme: str) -> Refusal:
        roots = [root for root in self.roots if root.startswith(scheme)]
        remedy = f"use {' or '.join(roots)}, or ask" if roots else "ask"
        return Refusal(
            403, "not_allowed", f"not allowed: {subject}: {remedy} the service's admin to add it with --allow"
        )


def _is_same_database(url: DatabaseUrl, root: DatabaseUrl) -> bool:
    """Returns whether a URL names the root's database. It may omit the root's user and parameters."""
    hosts = [parsed_url.hosts.lower().removesuffix(":5432") for parsed_url in (url, root)]
    is_same_location = hosts[0] == hosts[1] and url.database == root.database
    return is_same_location and url.user in ("", root.user) and url.query in ("", root.query)
