"""The result of writing a dataset: its files, its counters, and a way to read the elements back."""

from __future__ import annotations

from typing import Any, Protocol, TypeVar

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

T_co = TypeVar("T_co", covariant=True)


class Result(Protocol[T_co]):
    """The result of a write method, such as ``write_tsv`` or ``write_text``."""

    @property
    def outputs(self) -> tuple[str, ...]:
        """Paths of the files that were written."""
        ...

    @property
    def counters(self) -> dict[str, int]:
        """The job's counters by name. Their values are exact."""
        ...

    @property
    def seconds(self) -> dict[str, float]:
        """The seconds that each phase took, and the total."""
        ...

    @property
    def used(self) -> dict[str, int]:
        """The peak memory use and the peak size of intermediate files, in bytes."""
        ...

    @property
    def id(self) -> str:
        """The id of the job in the history (``mrcore jobs``); empty if it has none."""
        ...

    @property
    def was_complete(self) -> bool:
        """Whether an earlier run had written the whole output already, so that nothing was run."""
        ...

    @property
    def skipped(self) -> tuple[dict[str, Any], ...]:
        """The rows and records that ``skip_bad`` skipped. If there are very many, only the first ones are kept."""
        ...

    @property
    def types(self) -> tuple[tuple[str | None, ...], ...]:
        """The column types of each output, if functions wrote pairs or text."""
        ...

    def read(self) -> Iterator[T_co]:
        """Yields the elements that were written, with their types, one part file after another."""
        ...
