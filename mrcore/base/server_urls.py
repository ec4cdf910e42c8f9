"""Parses the URLs of Kafka topics and PostgreSQL databases for commands and the service, and rejects passwords."""

from __future__ import annotations

import re

from mrcore.base.tuples import NamedTuple
from mrcore.errors import UsageError, shown

KAFKA = "kafka"
POSTGRES = "postgresql"
TOPIC_FORM = "kafka://HOST:PORT/TOPIC"
DATABASE_FORM = "postgresql://USER@HOST:PORT/DATABASE"
IN_KAFKA_CONFIG = "into a file, and name that with --kafka-config or MRCORE_KAFKA_CONFIG"

_SCHEMES = {"kafka": KAFKA, "postgres": POSTGRES, "postgresql": POSTGRES}
_HOST = r"([A-Za-z0-9_.-]+|\[[0-9a-fA-F:.]+\])(?::([0-9]{1,5}))?"
_TOPIC = r"(?!\.\.?\Z)[A-Za-z0-9._-]{1,249}"
_KAFKA_PORT = 9092


def server_kind(path: object) -> str:
    """Returns ``KAFKA`` or ``POSTGRES`` according to a URL's scheme, or "" for any other value."""
    if not isinstance(path, str) or "://" not in path:
        return ""
    return _SCHEMES.get(path.partition("://")[0].lower(), "")


def refuse_password(url: str) -> None:
    """Raises UsageError if a Kafka or PostgreSQL URL contains a password. The message does not quote the URL."""
    from urllib.parse import unquote

    rest = url.partition("://")[2]
    if server_kind(url) == KAFKA and ("@" in rest or "?" in rest):
        raise UsageError(
            "a kafka:// URL takes no user, password or settings, because others can see a command's arguments: put "
            f"lines such as sasl.password=... {IN_KAFKA_CONFIG}"
        )
    # A password may contain any character, so check everything before the last @.
    has_password = ":" in rest.rpartition("@")[0] or re.search(r"(?i)[?&]\w*(password|secret|_key)=", unquote(rest))
    if server_kind(url) == POSTGRES and has_password:
        raise UsageError(
            "the postgresql:// URL has a password, which others can see in a command's arguments: remove it, and set "
            "PGPASSWORD, or add it to ~/.pgpass; write any other @ as %40"
        )


def check_registry(url: str) -> None:
    """Raises UsageError unless ``url`` is a valid schema registry URL without credentials or a query."""
    if "@" in url or "?" in url:
        raise UsageError(
            "a schema registry URL takes no user, password or query, because others can see a command's arguments: put "
            f"schema.registry.url=URL and basic.auth.user.info=USER:PASSWORD {IN_KAFKA_CONFIG}"
        )
    if not re.fullmatch(rf"https?://{_HOST}(/[\w./~-]*)?", url, re.ASCII):
        raise UsageError(f"invalid schema registry URL: {shown(url)}: write one such as http://localhost:8081")


class TopicUrl(NamedTuple):
    """A parsed ``kafka://HOST:PORT[,HOST:PORT]/TOPIC`` URL.

    Attributes:
        brokers: each as ``host:port``, in lower case.
        topic: empty if the URL names only the cluster.
    """

    brokers: tuple[str, ...]
    topic: str

    def __str__(self) -> str:
        return f"kafka://{','.join(self.brokers)}/{self.topic}".removesuffix("/")


def topic_url(url: str, *, needs_topic: bool = True) -> TopicUrl:
    """Parses a ``kafka://`` URL, or raises UsageError."""
    refuse_password(url)
    hosts, _, topic = url.partition("://")[2].partition("/")
    brokers = []
    for host in hosts.split(","):
        match = re.fullmatch(_HOST, host)
        if match is None or not 0 < (port := int(match[2] or _KAFKA_PORT)) < 1 << 16:
            raise UsageError(f"invalid broker address: {shown(url)}: write {TOPIC_FORM}")
        brokers.append(f"{match[1].lower()}:{port}")
    if not topic and needs_topic:
        raise UsageError(f"the URL names no topic: {shown(url)}: write {TOPIC_FORM}")
    if topic and not re.fullmatch(_TOPIC, topic):
        raise UsageError(f"invalid topic name: {shown(url)}: write up to 249 letters, digits, '.', '_' and '-'")
    return TopicUrl(tuple(dict.fromkeys(brokers)), topic)


class DatabaseUrl(NamedTuple):
    """A parsed libpq connection URL. Its parts are not percent-decoded, and any may be empty.

    Attributes:
        hosts: the hosts and ports between the user and the database.
        below: any further path after the database name, such as a table.
        query: the connection parameters after the ``?``.
    """

    user: str
    hosts: str
    database: str
    below: str = ""
    query: str = ""

    @property
    def dsn(self) -> str:
        """The connection string for libpq: the URL without any path after the database name."""
        user = f"{self.user}@" if self.user else ""
        query = f"?{self.query}" if self.query else ""
        return f"postgresql://{user}{self.hosts}/{self.database}{query}"


def database_url(url: str) -> DatabaseUrl:
    """Parses a ``postgresql://`` URL, or raises UsageError."""
    refuse_password(url)
    location, _, query = url.partition("://")[2].partition("?")
    authority, _, path = location.partition("/")
    user, _, hosts = authority.rpartition("@")
    database, _, below = path.partition("/")
    if "@" in user + path + query or not url.isprintable():
        raise UsageError(f"invalid database URL: write {DATABASE_FORM}, with special characters percent-encoded")
    return DatabaseUrl(user, hosts, database, below, query)
