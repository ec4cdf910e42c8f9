"""mrcore is a MapReduce and stream engine for text and tables, with native kernels that are driven from Python.

>>> import mrcore as mr
>>> counts = mr.read_text("corpus/").words(lower=True).count()
>>> counts.top(20).collect()                          # [(b"the", 12345), ...]
>>> counts.write_tsv("out/", executor=mr.Local(workers=4))

Public names are imported lazily on first use, so importing mrcore costs almost nothing.

To read the source, follow a batch job: ``dataflow`` (the API) builds a ``plan``, ``runtime`` drives its ``stages``, the
``scheduler`` assigns the tasks to ``executors``, and ``engine`` runs each task with the native ``kernels``.

- Data: ``formats`` (CSV, JSON, Parquet, Arrow), ``storage`` (files and object stores) and ``corpus`` (documents).
- Streams: ``streaming``, ``windowing``, ``connectors`` and ``views``.
- Clusters: ``distributed`` (the processes), ``cluster`` (protocols without I/O), ``net``, ``wire`` and ``transfer``.
- Front ends: ``cli``, the job ``service`` and its ``client``.
- Support: ``base``, ``errors``, ``resources``, ``telemetry``, ``bench``, ``testing`` and ``moved`` (old module names).
"""

from __future__ import annotations

import sys as _sys

_DEFINED_IN = {
    "__version__": "mrcore.version",
    "testing": "mrcore.testing",  # a package
    **dict.fromkeys(("Dataset", "concat"), "mrcore.dataflow.dataset"),
    "read_text": "mrcore.dataflow.readers.sources",
    **dict.fromkeys(("Cluster", "Dask", "Inline", "Local", "Ray"), "mrcore.dataflow.executors"),
    "JobResult": "mrcore.runtime.results",
    "JobResults": "mrcore.runtime.results",
    "PipelineResult": "mrcore.runtime.results",
    **dict.fromkeys(("Context", "context"), "mrcore.engine.context"),
    "capture_counters": "mrcore.dataflow.counting",
    "MapReduce": "mrcore.dataflow.mapreduce",
    "run": "mrcore.dataflow.running",
    "submit": "mrcore.dataflow.running",
    "Sink": "mrcore.dataflow.sink",
    "JobHandle": "mrcore.runtime.handle",
    "Client": "mrcore.client.client",
    "from_items": "mrcore.dataflow.readers.sources",
    **dict.fromkeys(
        ("DataFrame", "from_arrow", "from_dict", "from_dicts", "from_pandas", "from_polars"),
        "mrcore.dataflow.readers.frames",
    ),
    **dict.fromkeys(("mix", "read_documents", "read_warc"), "mrcore.dataflow.readers.corpora"),
    "read_whole_files": "mrcore.dataflow.readers.records",
    "data_file": "mrcore.storage.inputs.attachments",
    **dict.fromkeys(("ObjectInfo", "Store", "StoreSettings"), "mrcore.storage.stores.base"),
    **dict.fromkeys(("configure_store", "register_store"), "mrcore.storage.stores.settings"),
    "listen": "mrcore.dataflow.readers.listening",
    **dict.fromkeys(("read_kafka", "read_source"), "mrcore.dataflow.readers.messages"),
    **dict.fromkeys(("Messages", "SourcePartition", "SourceReader"), "mrcore.connectors.source_reader"),
    "StreamSource": "mrcore.connectors.sources",
    **dict.fromkeys(("ForEachEpoch", "View", "open_view"), "mrcore.dataflow.unbounded.stream_ends"),
    **dict.fromkeys(("SinkContext", "SinkCursor", "StreamSink"), "mrcore.connectors.sinks"),
    "EpochRows": "mrcore.connectors.epoch_rows",
    "serve": "mrcore.dataflow.unbounded.view_ends",
    **dict.fromkeys(
        ("read_csv", "read_files", "read_ipc", "read_jsonl", "read_parquet"), "mrcore.dataflow.readers.sources"
    ),
    **dict.fromkeys(
        ("Expr", "coalesce", "col", "exclude", "lit", "n_unique", "when"), "mrcore.dataflow.expr.expressions"
    ),
    **dict.fromkeys(
        ("read_json", "read_ndjson", "scan_csv", "scan_ipc", "scan_ndjson", "scan_parquet"),
        "mrcore.dataflow.readers.sources",
    ),
    **dict.fromkeys(("duration", "from_epoch"), "mrcore.dataflow.expr.time_functions"),
    **dict.fromkeys(
        ("all_horizontal", "any_horizontal", "concat_str", "max_horizontal", "min_horizontal", "sum_horizontal"),
        "mrcore.dataflow.expr.horizontal",
    ),
    **dict.fromkeys(("Sessions", "Sliding", "Tumbling"), "mrcore.windowing.windows"),
    "KeyedProcess": "mrcore.engine.keyed.keyed_process",
    "ProcessContext": "mrcore.kernels.streaming.keyed_process",
    "Aggregate": "mrcore.engine.aggregates.function_aggregates",
    **dict.fromkeys(("Count", "First", "Last", "Max", "Mean", "Min", "Sum"), "mrcore.engine.aggregates"),
    **dict.fromkeys(("Collect", "TopK"), "mrcore.engine.aggregates.list_aggregates"),
    **dict.fromkeys(("Corr", "Std", "Var"), "mrcore.engine.aggregates.moments"),
    **dict.fromkeys(("Distinct", "Quantile"), "mrcore.engine.aggregates.value_aggregates"),
    **dict.fromkeys(
        (
            "collect",
            "corr",
            "count",
            "distinct",
            "first",
            "last",
            "max",
            "mean",
            "median",
            "min",
            "quantile",
            "std",
            "sum",
            "top_k",
            "var",
        ),
        "mrcore.engine.aggregates.column_aggregates",
    ),
    **dict.fromkeys(
        (
            "MrcoreError",
            "UsageError",
            "InputError",
            "BadRecordError",
            "OutputExistsError",
            "BudgetError",
            "DiskFullError",
            "UserCodeError",
            "SerializationError",
            "CorruptionError",
            "WorkerLostError",
            "JobCancelledError",
            "ProtocolError",
            "AuthenticationError",
            "StoreUnavailableError",
            "InputUnavailableError",
            "OutputUnavailableError",
            "Unavailable",
        ),
        "mrcore.errors",
    ),
}

__all__ = sorted(_DEFINED_IN)

_UNLISTED = {  # not in __all__, so that `import *` does not shadow Python's own names
    "all": ("mrcore.dataflow.expr.expressions", "all_columns"),
    "len": ("mrcore.dataflow.expr.expressions", "row_count"),
    **{name: ("mrcore.dataflow.expr.time_functions", name) for name in ("date", "datetime")},
}


class DataType(str):
    """A type name, as a ``str`` subclass so that ``col()`` can distinguish it from a column name.

    Expressions always compute with 64-bit numbers.

    Attributes:
        family: the Polars name of a parameterized type, such as ``Datetime``; otherwise empty.
        width: a sized type such as ``int8``, whose range or precision ``cast()`` can apply; otherwise empty.
        time_unit: the resolution of a ``Datetime``.
        inner: the element type of a ``List``.
    """

    family: str
    width = ""
    time_unit = "us"
    inner: object = None

    def __new__(cls, name: str, family: str = "", width: str = "") -> DataType:
        data_type = super().__new__(cls, name)
        data_type.family = family
        data_type.width = width
        return data_type

    def __call__(self, *arguments: object, **keywords: object) -> DataType:
        """Returns the type with parameters, as in ``Datetime("ms")``; see :mod:`mrcore.dataflow.expr.data_types`."""
        import importlib

        parameters_of = importlib.import_module("mrcore.dataflow.expr.data_types").parameters_of
        parameters = parameters_of(str(self), self.family, arguments, keywords)
        data_type = DataType(parameters.name, self.family, self.width)
        data_type.time_unit = parameters.time_unit
        data_type.inner = parameters.inner
        return data_type


Int8, Int16, Int32, Int64 = [DataType("int", width=f"int{bits}") for bits in (8, 16, 32, 64)]
UInt8, UInt16, UInt32, UInt64 = [DataType("int", width=f"uint{bits}") for bits in (8, 16, 32, 64)]
Float32, Float64 = [DataType("float", width=f"float{bits}") for bits in (32, 64)]
String = DataType("string")
Utf8 = String
Categorical = String
Boolean, Date, Binary = map(DataType, ("bool", "date", "binary"))
Datetime = DataType("timestamp", "Datetime")
Decimal = DataType("decimal(0)", "Decimal")
List = DataType("json", "List")
Struct = DataType("json", "Struct")

TYPE_CHECKING = False
if TYPE_CHECKING:
    from importlib.machinery import ModuleSpec

    from mrcore import testing as testing
    from mrcore.client.client import Client as Client
    from mrcore.connectors.epoch_rows import EpochRows as EpochRows
    from mrcore.connectors.sinks import SinkContext as SinkContext
    from mrcore.connectors.sinks import SinkCursor as SinkCursor
    from mrcore.connectors.sinks import StreamSink as StreamSink
    from mrcore.connectors.source_reader import Messages as Messages
    from mrcore.connectors.source_reader import SourcePartition as SourcePartition
    from mrcore.connectors.source_reader import SourceReader as SourceReader
    from mrcore.connectors.sources import StreamSource as StreamSource
    from mrcore.dataflow.counting import capture_counters as capture_counters
    from mrcore.dataflow.dataset import Dataset as Dataset
    from mrcore.dataflow.dataset import concat as concat
    from mrcore.dataflow.executors import Cluster as Cluster
    from mrcore.dataflow.executors import Dask as Dask
    from mrcore.dataflow.executors import Inline as Inline
    from mrcore.dataflow.executors import Local as Local
    from mrcore.dataflow.executors import Ray as Ray
    from mrcore.dataflow.expr.expressions import Expr as Expr
    from mrcore.dataflow.expr.expressions import coalesce as coalesce
    from mrcore.dataflow.expr.expressions import col as col
    from mrcore.dataflow.expr.expressions import exclude as exclude
    from mrcore.dataflow.expr.expressions import lit as lit
    from mrcore.dataflow.expr.expressions import n_unique as n_unique
    from mrcore.dataflow.expr.expressions import when as when
    from mrcore.dataflow.expr.horizontal import all_horizontal as all_horizontal
    from mrcore.dataflow.expr.horizontal import any_horizontal as any_horizontal
    from mrcore.dataflow.expr.horizontal import concat_str as concat_str
    from mrcore.dataflow.expr.horizontal import max_horizontal as max_horizontal
    from mrcore.dataflow.expr.horizontal import min_horizontal as min_horizontal
    from mrcore.dataflow.expr.horizontal import sum_horizontal as sum_horizontal
    from mrcore.dataflow.expr.time_functions import date as date
    from mrcore.dataflow.expr.time_functions import datetime as datetime
    from mrcore.dataflow.expr.time_functions import duration as duration
    from mrcore.dataflow.expr.time_functions import from_epoch as from_epoch
    from mrcore.dataflow.mapreduce import MapReduce as MapReduce
    from mrcore.dataflow.readers.corpora import mix as mix
    from mrcore.dataflow.readers.corpora import read_documents as read_documents
    from mrcore.dataflow.readers.corpora import read_warc as read_warc
    from mrcore.dataflow.readers.frames import DataFrame as DataFrame
    from mrcore.dataflow.readers.frames import from_arrow as from_arrow
    from mrcore.dataflow.readers.frames import from_dict as from_dict
    from mrcore.dataflow.readers.frames import from_dicts as from_dicts
    from mrcore.dataflow.readers.frames import from_pandas as from_pandas
    from mrcore.dataflow.readers.frames import from_polars as from_polars
    from mrcore.dataflow.readers.listening import listen as listen
    from mrcore.dataflow.readers.messages import read_kafka as read_kafka
    from mrcore.dataflow.readers.messages import read_source as read_source
    from mrcore.dataflow.readers.records import read_whole_files as read_whole_files
    from mrcore.dataflow.readers.sources import from_items as from_items
    from mrcore.dataflow.readers.sources import read_csv as read_csv
    from mrcore.dataflow.readers.sources import read_files as read_files
    from mrcore.dataflow.readers.sources import read_ipc as read_ipc
    from mrcore.dataflow.readers.sources import read_json as read_json
    from mrcore.dataflow.readers.sources import read_jsonl as read_jsonl
    from mrcore.dataflow.readers.sources import read_ndjson as read_ndjson
    from mrcore.dataflow.readers.sources import read_parquet as read_parquet
    from mrcore.dataflow.readers.sources import read_text as read_text
    from mrcore.dataflow.readers.sources import scan_csv as scan_csv
    from mrcore.dataflow.readers.sources import scan_ipc as scan_ipc
    from mrcore.dataflow.readers.sources import scan_ndjson as scan_ndjson
    from mrcore.dataflow.readers.sources import scan_parquet as scan_parquet
    from mrcore.dataflow.running import run as run
    from mrcore.dataflow.running import submit as submit
    from mrcore.dataflow.sink import Sink as Sink
    from mrcore.dataflow.unbounded.stream_ends import ForEachEpoch as ForEachEpoch
    from mrcore.dataflow.unbounded.stream_ends import View as View
    from mrcore.dataflow.unbounded.stream_ends import open_view as open_view
    from mrcore.dataflow.unbounded.view_ends import serve as serve
    from mrcore.engine.aggregates import Count as Count
    from mrcore.engine.aggregates import First as First
    from mrcore.engine.aggregates import Last as Last
    from mrcore.engine.aggregates import Max as Max
    from mrcore.engine.aggregates import Mean as Mean
    from mrcore.engine.aggregates import Min as Min
    from mrcore.engine.aggregates import Sum as Sum
    from mrcore.engine.aggregates.column_aggregates import collect as collect
    from mrcore.engine.aggregates.column_aggregates import corr as corr
    from mrcore.engine.aggregates.column_aggregates import count as count
    from mrcore.engine.aggregates.column_aggregates import distinct as distinct
    from mrcore.engine.aggregates.column_aggregates import first as first
    from mrcore.engine.aggregates.column_aggregates import last as last
    from mrcore.engine.aggregates.column_aggregates import max as max
    from mrcore.engine.aggregates.column_aggregates import mean as mean
    from mrcore.engine.aggregates.column_aggregates import median as median
    from mrcore.engine.aggregates.column_aggregates import min as min
    from mrcore.engine.aggregates.column_aggregates import quantile as quantile
    from mrcore.engine.aggregates.column_aggregates import std as std
    from mrcore.engine.aggregates.column_aggregates import sum as sum
    from mrcore.engine.aggregates.column_aggregates import top_k as top_k
    from mrcore.engine.aggregates.column_aggregates import var as var
    from mrcore.engine.aggregates.function_aggregates import Aggregate as Aggregate
    from mrcore.engine.aggregates.list_aggregates import Collect as Collect
    from mrcore.engine.aggregates.list_aggregates import TopK as TopK
    from mrcore.engine.aggregates.moments import Corr as Corr
    from mrcore.engine.aggregates.moments import Std as Std
    from mrcore.engine.aggregates.moments import Var as Var
    from mrcore.engine.aggregates.value_aggregates import Distinct as Distinct
    from mrcore.engine.aggregates.value_aggregates import Quantile as Quantile
    from mrcore.engine.context import Context as Context
    from mrcore.engine.context import context as context
    from mrcore.engine.keyed.keyed_process import KeyedProcess as KeyedProcess
    from mrcore.errors import AuthenticationError as AuthenticationError
    from mrcore.errors import BadRecordError as BadRecordError
    from mrcore.errors import BudgetError as BudgetError
    from mrcore.errors import CorruptionError as CorruptionError
    from mrcore.errors import DiskFullError as DiskFullError
    from mrcore.errors import InputError as InputError
    from mrcore.errors import InputUnavailableError as InputUnavailableError
    from mrcore.errors import JobCancelledError as JobCancelledError
    from mrcore.errors import MrcoreError as MrcoreError
    from mrcore.errors import OutputExistsError as OutputExistsError
    from mrcore.errors import OutputUnavailableError as OutputUnavailableError
    from mrcore.errors import ProtocolError as ProtocolError
    from mrcore.errors import SerializationError as SerializationError
    from mrcore.errors import StoreUnavailableError as StoreUnavailableError
    from mrcore.errors import Unavailable as Unavailable
    from mrcore.errors import UsageError as UsageError
    from mrcore.errors import UserCodeError as UserCodeError
    from mrcore.errors import WorkerLostError as WorkerLostError
    from mrcore.kernels.streaming.keyed_process import ProcessContext as ProcessContext
    from mrcore.runtime.handle import JobHandle as JobHandle
    from mrcore.runtime.results import JobResult as JobResult
    from mrcore.runtime.results import JobResults as JobResults
    from mrcore.runtime.results import PipelineResult as PipelineResult
    from mrcore.storage.inputs.attachments import data_file as data_file
    from mrcore.storage.stores.base import ObjectInfo as ObjectInfo
    from mrcore.storage.stores.base import Store as Store
    from mrcore.storage.stores.base import StoreSettings as StoreSettings
    from mrcore.storage.stores.settings import configure_store as configure_store
    from mrcore.storage.stores.settings import register_store as register_store
    from mrcore.version import __version__ as __version__
    from mrcore.windowing.windows import Sessions as Sessions
    from mrcore.windowing.windows import Sliding as Sliding
    from mrcore.windowing.windows import Tumbling as Tumbling

    def all() -> Expr: ...  # noqa: A001
    def len() -> Expr: ...  # noqa: A001


class _MovedModuleFinder:
    """Resolves the old names of moved modules, as the last finder on ``sys.meta_path``; see :mod:`mrcore.moved`."""

    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if not name.startswith("mrcore.") or name == "mrcore.moved":
            return None
        import importlib

        spec: ModuleSpec | None = importlib.import_module("mrcore.moved").find_moved(name)
        return spec


_sys.meta_path.append(_MovedModuleFinder())


def __getattr__(name: str) -> object:
    """Imports a public name on first use. For an unknown name, raises an error with a suggestion."""
    import importlib

    if name in _UNLISTED:
        return getattr(importlib.import_module(_UNLISTED[name][0]), _UNLISTED[name][1])
    if name not in _DEFINED_IN:
        from importlib.machinery import PathFinder

        # `from mrcore import submodule` first probes for an attribute, and needs only a plain AttributeError.
        if name.startswith("_") or PathFinder.find_spec(f"{__name__}.{name}", __path__):
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        raise importlib.import_module("mrcore.dataflow.diagnostics.guesses").unknown_name(__name__, name, __all__)
    importlib.import_module("mrcore.base.importing").install_finder()
    module = importlib.import_module(_DEFINED_IN[name])
    value = module if name == "testing" else getattr(module, name)
    globals()[name] = value
    return value


def __dir__() -> list[str]:
    return sorted({*__all__, *(name for name in globals() if name.startswith("__"))})
