"""The checks of ``mrcore doctor`` for a Kafka cluster or a PostgreSQL database."""

from __future__ import annotations

from mrcore.base.server_urls import DATABASE_FORM, KAFKA, database_url, server_kind, topic_url
from mrcore.cli.printing.colour import GREEN, RED, YELLOW, painted
from mrcore.cli.printing.output import write_out
from mrcore.cli.servers.flags import as_flags
from mrcore.errors import UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

_LABELS = {"ok": ("ok", GREEN), "warning": ("warn", YELLOW), "error": ("FAIL", RED)}


def report_server(url: str, table: str | None) -> int:
    """Prints a line for each finding, and returns how many checks have failed."""
    findings = _findings(url, table)
    write_out("", shown(url))
    failed = 0
    for level, subject, text in findings:
        label, colour = _LABELS[level]
        failed += level == "error"
        line = f"{painted(label, colour)}{' ' * (6 - len(label))}{subject}: {shown(as_flags(text, of_inputs=False))}"
        write_out(line, is_raw=True)
    return failed


def _findings(url: str, table: str | None) -> Iterable[tuple[str, str, str]]:
    """Checks a Kafka or PostgreSQL URL, and returns (level, subject, text) for each finding."""
    if server_kind(url) == KAFKA:
        from mrcore.connectors.kafka.checks import check_brokers
        from mrcore.connectors.kafka.clients import Brokers

        place = topic_url(url, needs_topic=False)
        return check_brokers(Brokers(place.brokers), place.topic)
    from mrcore.connectors.postgres.doctor import check_database

    if (database := database_url(url)).below:
        raise UsageError(f"the URL must not include a table: write {DATABASE_FORM} --table NAME")
    return check_database(database.dsn, table)
