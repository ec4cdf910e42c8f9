"""The modules that the workers of a job load. One process imports them before it is cloned, so that no clone has to.

A module that is missing here is still imported when a task needs it, but then once in every worker.
"""

from __future__ import annotations

import contextlib
import importlib
import sys

from mrcore.stages import KINDS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.plan.physical.stages import StageGraph

PYARROW = "pyarrow"
_DECOMPRESSORS = {
    "gzip": "isal.igzip",
    "zstd": "compression.zstd" if sys.version_info >= (3, 14) else "backports.zstd",
    "bzip2": "bz2",
    "xz": "lzma",
    "lz4": "lz4.frame",
}
"""By compression. All names but these and that of pyarrow are relative to ``mrcore``."""
EVERY_JOB = (
    "executors.attempt_runner",
    "executors.worker_client",
    "engine.copy_task",
    "engine.parts.text_part",
    *KINDS["text"].modules,  # the readers and the shuffles of all other kinds use most of what these import
)
ROWS = KINDS["aggregate"].modules
COLUMNAR = (*ROWS, "engine.scan.parquet_rows", "engine.scan.pushdown", "engine.expr.expression_types")
BY_PYARROW = (PYARROW, *COLUMNAR, "engine.scan.table_rows", "formats.parquet.pyarrow_reader")
FUNCTIONS = KINDS["operators"].modules
ROW_STAGES = (
    *FUNCTIONS,
    "engine.functions.operator_functions",
    "engine.scan.column_rows",
    "engine.rows.join_tasks",
    "engine.shuffle.least_keys",
    "engine.aggregates.column_fallbacks",
)
STORES = ("engine.store_tasks", "storage.stores.s3")  # which start no thread
PROGRAMS = ("engine.udf.job_file", "engine.udf.module_files")


def load_protocol() -> None:
    """Imports what both the coordinator and its workers need, so that a fork that follows has it."""
    from mrcore.net import process_clock  # noqa: F401
    from mrcore.wire import cluster_messages, handshake, stamped_frames  # noqa: F401


def load_module(name: str) -> None:
    """Imports one of the modules. If a library is missing, the task that needs it will report that."""
    from mrcore.errors import MrcoreError
    from mrcore.formats.arrow.arrow_library import import_pyarrow

    with contextlib.suppress(MrcoreError, ImportError):
        if name == PYARROW:
            import_pyarrow()
        else:
            importlib.import_module(name if name in _DECOMPRESSORS.values() else f"mrcore.{name}")


def warm_up() -> None:
    """Does the work that libraries put off until their first use, which every clone would repeat."""
    import hmac

    import msgspec

    from mrcore.base.ids import parse_attempt
    from mrcore.engine.spec import TaskSpec

    msgspec.msgpack.Decoder(TaskSpec)  # evaluates the annotations of all its classes, which keep the result
    hmac.digest(b"key", b"", "sha256")
    with contextlib.suppress(ValueError):
        parse_attempt("")  # compiles its pattern


def modules_of(
    graph: StageGraph, packings: Iterable[str], *, has_user_code: bool, needs_pyarrow: bool
) -> tuple[str, ...]:
    """Returns the modules that the tasks of a graph need.

    Args:
        packings: the compressions of its input files.
        needs_pyarrow: to read some of these.
    """
    from mrcore.engine.spec import REGEX
    from mrcore.formats.row_form import Columnar
    from mrcore.plan.physical.scans import Documents, Text

    names = [*EVERY_JOB]
    for packing in sorted(_DECOMPRESSORS.keys() & packings):
        names += ["engine.scan.pieces", _DECOMPRESSORS[packing]]
    for stage in graph.stages:
        names += stage.kind.worker_modules(stage)
    reads = [read for read in graph.inputs if not isinstance(read, Documents)]  # these have readers of their own
    if any(isinstance(read, Text) and read.keys.tokenizer.startswith(REGEX) for read in reads):
        names += ["engine.text.regex", "engine.regex.tokens"]
    if any(isinstance(read, Text) and read.keys.ngrams for read in reads):
        names += ["kernels.text.ngrams"]
    if any(read.form is not None for read in reads):
        names += ROWS
    if any(isinstance(read.form, Columnar) for read in reads):
        names += BY_PYARROW if needs_pyarrow else COLUMNAR
    if any(stage.table for stage in graph.stages):
        names += [PYARROW, "engine.parts.table_part", "formats.parquet.pyarrow_reader"]
    if FUNCTIONS[0] in names and ROWS[0] in names:
        names += ROW_STAGES
    if any(stage.merge or stage.sources[0].sides for stage in graph.stages):
        names += ["engine.rows.join_tasks"]
    if has_user_code:  # which needs pyarrow with NumPy, whose threads prevent cloning
        names = [name for name in (*names, *PROGRAMS) if name != PYARROW]
    return tuple(dict.fromkeys(names))
