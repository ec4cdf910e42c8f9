"""What a reader needs of a partition of files: the lineage of a followed file, or the spool of ``listen()``."""

from __future__ import annotations

from typing import Protocol

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing_extensions import Buffer

    from mrcore.connectors.files.identity import Position
    from mrcore.connectors.files.lineage import End


class Growing(Protocol):
    """A partition: files that grow, one after the other, as :class:`mrcore.connectors.files.lineage.Lineage` says."""

    name: str
    header: bytes
    """What the reader has found before the rows of the last file. It is kept in positions."""
    packing: str
    """The format in which the present file is compressed; empty: it is not. Offsets are those of its text."""

    @property
    def is_costly_to_leave(self) -> bool:
        """Whether to read on here, although others are behind."""

    @property
    def fd(self) -> int:
        """The descriptor of the present file; -1: there is none."""

    @property
    def path(self) -> bytes:
        """Its path."""

    def open(self, position: Position | None = None) -> int:
        """Opens the file of a position, and returns the offset from which to read; None: the beginning."""

    def begin(self, *, is_replay: bool = False) -> int:
        """Returns the offset of the text of the present file; to be called before each read at 0."""

    def read_into(self, buffer: Buffer, offset: int) -> int:
        """Reads from the present file; returns how many bytes. 0: ask :meth:`end`."""

    def position(self, offset: int) -> Position | None:
        """Returns the position at an offset of the present file."""

    @property
    def beginning(self) -> Position | None:
        """Where the partition has begun; None: at its very beginning."""

    def offset_of(self, position: Position) -> int:
        """Returns the offset of a position in the present file; -1: it is in another one."""

    def end(self, offset: int, now_s: float, tail: int = 0) -> End:
        """Says what it means that nothing stands behind an offset. It may go on to the next file."""

    def end_at(self, position: Position | None) -> None:
        """Ends where an earlier run has found that nothing comes any more."""
