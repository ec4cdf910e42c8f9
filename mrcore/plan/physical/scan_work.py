"""Estimates from Parquet footers how much data a scan decodes.

A query on one column of a wide table, or on one day of a sorted table, reads a tiny part of the files. If its tasks and
partitions were based on the file size, it would spend most of its time starting tasks. A wrong estimate costs only
time, and never affects the number of part files in a result.
"""

from __future__ import annotations

from mrcore.engine.scan.parquet_splits import Pruner, leaves_under
from mrcore.errors import InputError, StoreUnavailableError
from mrcore.formats.parquet.parquet_footer import open_footer
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.mapped import open_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.formats.discovery.inputs import Input
    from mrcore.formats.parquet.parquet_footer import Footer
    from mrcore.formats.row_form import Column, Parquet

FILES_SAMPLED = 8
GROUPS_SAMPLED = 64  # row groups, over all files
VALUE_BYTES = 2  # decoding a value takes about as long as this many bytes of text, however well it is encoded


def scan_work(
    inputs: Sequence[Input], form: Parquet, columns: Sequence[Column], where: Sequence[Expression]
) -> int | None:
    """Returns about how many bytes of text would take as long as the scan; None if a footer cannot be read.

    Args:
        inputs: local files.
        where: conditions by which the scan skips row groups.
    """
    files = inputs[:: -(-len(inputs) // FILES_SAMPLED)]
    # Prune only if all files are examined: a sample could miss the only files that match.
    pruner = Pruner(where if len(files) == len(inputs) else (), columns)
    work = 0
    for file in files:
        try:
            with open_input(file.path) as fd, reading(file.path):
                footer = open_footer(fd, file.path, form)
                work += _work_of_file(footer, columns, pruner, GROUPS_SAMPLED // len(files))
        except StoreUnavailableError:
            raise
        except InputError:  # a task reports it
            return None
    return work * sum([file.bytes for file in inputs]) // max(1, sum([file.bytes for file in files]))


def _work_of_file(footer: Footer, columns: Sequence[Column], pruner: Pruner, groups_sampled: int) -> int:
    """Returns the cost of scanning one file in equivalent bytes of text, from a sample of its row groups."""
    step = -(-len(footer.row_groups) // groups_sampled) or 1
    sample = footer.row_groups[::step]
    matching_groups = pruner.wanted(footer, sample)
    if step > 1 and len(matching_groups) < len(sample):  # row groups between the sampled ones may match too
        matching_groups.append(sample[0])
    leaves = leaves_under(footer, columns)
    sizes = [footer.size_of(group, leaves) + VALUE_BYTES * group.rows * len(leaves) for group in matching_groups]
    return footer.size + step * sum(sizes)
