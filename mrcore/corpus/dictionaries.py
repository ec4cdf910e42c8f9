"""Keeps the values of removed rows and the old values of changed texts out of the dictionaries of Arrow columns.

Filtering a dictionary-encoded column drops only indices. Parquet and Arrow writers store the whole dictionary, so the
output would still hold every value of the input.

The entries of an ordered dictionary are kept, because they declare a ranking that the rows alone do not show.
"""

from __future__ import annotations

import contextlib
import functools
import tempfile
from typing import Any

from mrcore.formats.arrow.arrow_leaves import leaf_types, transform_batch_leaves
from mrcore.formats.arrow.arrow_library import import_pyarrow
from mrcore.storage.filesystem.files import writing

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.formats.arrow.arrow_leaves import Path


def dictionary_paths(schema: Any, changed_field: str) -> list[Path]:
    """Returns the paths of the dictionaries that must not have unused entries."""
    types = import_pyarrow().types
    return [
        path
        for path, kind in leaf_types(schema)
        if types.is_dictionary(kind)
        and not types.is_nested(kind.value_type)
        and (not kind.ordered or ".".join(path) == changed_field)
    ]


def without_unused_entries(rows: Any, paths: Sequence[Path]) -> Any:
    """Returns a record batch whose dictionaries at ``paths`` have only the entries that its rows use, in order."""
    return transform_batch_leaves(rows, dict.fromkeys(paths, _pruned), with_dictionaries=True)


def _pruned(array: Any) -> Any:
    used = array.indices.unique().drop_null().sort()
    return _with_dictionary(array, array.dictionary.take(used), _compute().index_in(array.indices, used))


def _with_dictionary(array: Any, dictionary: Any, indices: Any) -> Any:
    indices = indices.cast(array.type.index_type)
    return import_pyarrow().DictionaryArray.from_arrays(indices, dictionary, ordered=array.type.ordered)


def _compute() -> Any:
    return import_pyarrow(with_compute=True).compute


class DictionaryUnifier:
    """Holds record batches in a temporary file, and returns them with one dictionary for each column.

    An Arrow file allows only one, which precedes the rows. Delta dictionaries would need no temporary file, but Polars
    cannot read them.
    """

    def __init__(self, schema: Any, paths: Sequence[Path], folder: bytes) -> None:
        self._folder = folder
        self._paths = paths
        self._dictionaries: dict[Path, Any] = {}
        with writing(self._folder):
            self._file = tempfile.TemporaryFile(dir=self._folder)  # noqa: SIM115 - see close()
            self._stream = import_pyarrow().ipc.new_stream(self._file, schema)

    def add(self, rows: Any) -> None:
        """Stores a record batch."""
        self._transform(rows, self._add_entries)
        with writing(self._folder):
            self._stream.write_batch(rows)

    def batches(self) -> Iterator[Any]:
        """Yields the stored batches."""
        with writing(self._folder):
            self._stream.close()
            self._file.seek(0)
        for rows in import_pyarrow().ipc.open_stream(self._file):
            yield self._transform(rows, self._unified)

    def close(self) -> None:
        """Deletes the temporary file."""
        with contextlib.suppress(OSError):  # a full disk, which add() or batches() has reported
            self._file.close()

    def _transform(self, rows: Any, change: Any) -> Any:
        changes = {path: functools.partial(change, path) for path in self._paths}
        return transform_batch_leaves(rows, changes, with_dictionaries=True)

    def _add_entries(self, path: Path, array: Any) -> Any:
        earlier = self._dictionaries.get(path, array.dictionary)
        self._dictionaries[path] = import_pyarrow().concat_arrays([earlier, array.dictionary]).unique()
        return array

    def _unified(self, path: Path, array: Any) -> Any:
        dictionary = self._dictionaries[path]
        return _with_dictionary(
            array, dictionary, _compute().index_in(array.dictionary, dictionary).take(array.indices)
        )
