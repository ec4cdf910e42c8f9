import datetime
from collections.abc import Callable, Sequence
from typing import Any

from mrcore.kernels.python.codec import ValueCodec
from mrcore.kernels.streaming.event_records import OutputRows
from mrcore.kernels.streaming.keyed_table import KeyedTable
from mrcore.kernels.streaming.sorted_records import RecordBuffer

class Key: ...
class KeyCache: ...

class ProcessContext:
    """The ``ctx`` argument of :class:`mrcore.KeyedProcess`. It is valid only during the call that receives it.

    Attributes:
        state: the key's state, which can be any picklable object. It is initially None, and assigning None deletes it.
    """

    state: Any
    @property
    def time(self) -> datetime.datetime:
        """The event time of the row or the timer, as a naive datetime in UTC."""

    def set_timer(self, name: str, time: datetime.datetime) -> None:
        """Schedules ``on_timer`` for this key at an event time, replacing the key's timer of the same name."""

    def cancel_timer(self, name: str) -> None:
        """Removes the key's timer of this name, if there is one."""

def plain_datetime(time: datetime.datetime) -> datetime.datetime: ...

class RowEncoder:
    def __init__(self, names: Sequence[str], types: Sequence[str], convert: Callable[[int, Any], Any]) -> None: ...

class KeyedCalls:
    may_skip: bool
    last_event: int
    @property
    def count(self) -> int: ...
    def __init__(
        self,
        on_row: Callable[..., Any],
        on_timer: Callable[..., Any],
        names: Sequence[str],
        types: Sequence[str],
        key: Sequence[int],
        table: KeyedTable,
        wake_ups: RecordBuffer,
        codec: ValueCodec,
        encoder: RowEncoder,
        output: OutputRows,
        memory: int,
        ttl: int,
        on_error: Callable[[BaseException, Any, Any], None],
        on_unfit: Callable[[Any, Exception, bool], None],
    ) -> None: ...
    def run(self, events: bytes, limit: bytes | None, offset: int) -> int | None: ...
    def save(self) -> None: ...
