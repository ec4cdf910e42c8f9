"""``listen()`` as a source: its spool is one partition of files."""

from __future__ import annotations

from mrcore.connectors.listen.source import ListeningEnumerator
from mrcore.connectors.sources import StreamSource
from mrcore.streaming.inputs.files import FileOpener

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.connectors.listen.listener import Listener
    from mrcore.connectors.partitions import EnumeratorContext, OpenerContext, PartitionEnumerator, PartitionOpener


class ListeningSource(StreamSource):
    """A source of lines sent by other programs. The arguments are passed to its enumerator."""

    is_local = True

    def __init__(self, listener: Listener, *, is_durable: bool) -> None:
        self._listener = listener
        self._is_durable = is_durable

    def open_enumerator(self, place: EnumeratorContext) -> PartitionEnumerator:
        return ListeningEnumerator(self._listener, is_durable=self._is_durable, state=place.state)

    def open_partitions(self, place: OpenerContext) -> PartitionOpener:
        return FileOpener(place)
