"""Estimates from their footers how much of some Parquet files a scan decodes.

A query of one column of a wide table, or of one day of a sorted one, reads a tiny part of its files. With as many tasks
and partitions as their size calls for, it would spend most of its time on starting tasks. A wrong estimate costs only
time, and the number of a result's part files never follows from it.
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
GROUPS_SAMPLED = 64  # of all files together
VALUE_BYTES = 2  # as many bytes of text take about as long as a value does, however well it is encoded


def scan_work(
    inputs: Sequence[Input], form: Parquet, columns: Sequence[Column], where: Sequence[Expression]
) -> int | None:
    """Returns about how many bytes of text would take as long as the scan; None if a footer cannot be read.

    Args:
        inputs: local files.
        where: conditions by which the scan skips row groups.
    """
    files = inputs[:: -(-len(inputs) // FILES_SAMPLED)]
    # A sample of the files could miss the only ones that a condition leaves.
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
    step = -(-len(footer.row_groups) // groups_sampled) or 1
    sample = footer.row_groups[::step]
    wanted = pruner.wanted(footer, sample)
    if step > 1 and len(wanted) < len(sample):  # those between the sampled ones may be wanted, too
        wanted.append(sample[0])
    leaves = leaves_under(footer, columns)
    sizes = [footer.size_of(group, leaves) + VALUE_BYTES * group.rows * len(leaves) for group in wanted]
    return footer.size + step * sum(sizes)
