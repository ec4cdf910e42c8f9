"""Wires together the components of a running service."""

from __future__ import annotations

from mrcore.service.access import Access
from mrcore.service.attempt_tables import AttemptTables
from mrcore.service.bundles import Bundles
from mrcore.service.changes import Changes
from mrcore.service.cluster_watch import ClusterWatch
from mrcore.service.command_line import CommandLines
from mrcore.service.commands import Commands
from mrcore.service.gate import Gate
from mrcore.service.job_controller import JobController
from mrcore.service.job_meters import JobMeters
from mrcore.service.job_watch import JobWatch
from mrcore.service.output_checks import recover_owners
from mrcore.service.stream_controller import StreamController
from mrcore.service.upkeep import Upkeep
from mrcore.service.view_catalog import ViewCatalog
from mrcore.telemetry.metrics import Metric

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.service.database import Database
    from mrcore.service.settings import Settings


class Service:
    """The components of a running service, shared by all request handlers. Must be used on the event loop.

    Args:
        folder: the state directory, which this process has locked.
        note: writes a line to the log.

    Attributes:
        document: the OpenAPI document, as JSON.
        listeners: the number of clients that receive server-sent events.
    """

    def __init__(self, settings: Settings, folder: str, database: Database, note: Callable[[str], None]) -> None:
        self.settings = settings
        self.folder = folder
        self.database = database
        self.note = note
        recover_owners(note)
        self.access = Access(database)
        self.bundles = Bundles(folder)
        self.changes = Changes()
        self.commands = Commands()
        self.meters = JobMeters()
        self.tables = AttemptTables()
        self.gate = Gate(settings, folder, database, self.access)
        self.lines = CommandLines(settings, self.bundles)
        self.views = ViewCatalog(settings.views)
        self.watch = JobWatch(settings, database, self.changes, self.meters, note)
        self.jobs = JobController(settings, database, self.watch, self.lines, self.changes, self.commands)
        self.streams = StreamController(settings, database, self.bundles, note)
        self.cluster = ClusterWatch(settings.cluster)
        self.upkeep = Upkeep(settings, database, self.watch, self.changes, self.bundles, note)
        self.requests = Metric("mrcore_http_requests_total", "Requests that were answered.", "route", "method", "code")
        self.document = b""
        self.listeners = 0
