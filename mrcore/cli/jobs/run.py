"""``mrcore run``: runs a job of the user's own, from a Python file."""

from __future__ import annotations

import argparse
import atexit
import contextlib
import os
import re
import sys

from mrcore.base.notes import note
from mrcore.base.tuples import NamedTuple
from mrcore.base.urls import is_url
from mrcore.cli.arguments.input_options import input_paths
from mrcore.cli.arguments.options import add_common, add_verb, check_streams, options_of, settle_output
from mrcore.cli.arguments.server_options import add_server_output, names_server
from mrcore.cli.parser import Commands
from mrcore.cli.printing.output import check_open
from mrcore.errors import InputError, MrcoreError, UsageError, UserCodeError, did_you_mean, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from types import ModuleType
    from typing import Any, TypeVar

    from mrcore.cli.stop_requests import Requests
    from mrcore.dataflow.sink import Sink
    from mrcore.plan.nodes import Node
    from mrcore.plan.options import Options, TaskResources
    from mrcore.plan.physical.stages import StageGraph
    from mrcore.runtime.results import JobResult
    from mrcore.runtime.sinks.base import Sink as Place

    R = TypeVar("R")

_EXAMPLES = """\
mrcore run count.py -o counts/ corpus/
mrcore run jobs.py:Grep corpus/ -- 'err(or)?'
"""
_NOTES = """\
NAME is a subclass of mrcore.MapReduce, or a function that takes the input paths and returns a dataset. It is optional
if the file has one such class. Arguments after -- are passed as strings to the class, or to the function after the
paths. The job can import modules from its own directory. With --reducers 0, only the map of a class runs, and its
output keeps the input order. Scripts that read standard input run with 'mrcore streaming'.

In place of a dataset, the function may return write_kafka(..., run=False) or write_postgres(..., run=False).
"""


def add_parser(verbs: Commands) -> None:
    """Adds the command."""
    parser = add_verb(
        verbs,
        "run [options] JOB.py[:NAME] [PATH ...] [-- ARG ...]",
        "run a batch job written in Python",
        _EXAMPLES,
        _NOTES,
        about="Run a MapReduce class or a pipeline function, and print 'key TAB value' lines, sorted by key.",
    )
    parser.set_defaults(run=run, job_arguments=[])
    parser.add_argument("job", metavar="JOB.py[:NAME]", help="Python file, and the class or function in it")
    parser.add_argument("paths", nargs="*", metavar="PATH", default=[], help="input files (default: standard input)")
    code = parser.group("job")
    code.add_argument("--env", action="append", metavar="NAME", help="pass this environment variable to all workers")
    code.add_argument("--file", action="append", metavar="FILE", help="send a file along, for mrcore.data_file(NAME)")
    code.add_argument("--verify", action="store_true", help="check on the data that combiners are associative")
    code.add_argument("--combiner", choices=("on", "off"), default="on", help="off: shuffle all values uncombined")
    code.add_argument("--like-input", action="store_true", help="write documents and reports as the corpus commands do")
    add_common(parser)
    add_server_output(parser)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs the verb and returns the exit status."""
    settle_output(arguments)
    check_streams(arguments, closed)
    if arguments.requests.is_installed:
        own_process(arguments)
    _start_workers(arguments)
    from mrcore.cli.jobs.graph_run import perform, report, sink_and_graph
    from mrcore.dataflow.lineage import call_on
    from mrcore.plan.reader_flags import naming_arguments
    from mrcore.storage.inputs.attachments import attachments_of, variables_set

    if arguments.json and arguments.output is None:
        raise UsageError("--json requires an output path: add -o PATH")
    if arguments.output is None or arguments.json or arguments.dry_run:
        check_open()
    attachments = attachments_of(arguments.env, arguments.file)

    def run_job(job: LoadedJob, stdout: int) -> tuple[StageGraph, Options, JobResult | None]:
        if arguments.like_input:
            sink, graph = _corpus_sink_and_graph(job, arguments, stdout)
        else:
            sink, graph = sink_and_graph(job.plan, arguments, stdout, job.name, job.end)
        options = options_of(arguments)._replace(task=job.resources, attachments=attachments)
        return graph, options, None if arguments.dry_run else perform(graph, options, arguments, sink, may_log=True)

    with prints_are_notes() as stdout, naming_arguments():
        with variables_set({} if attachments is None else attachments.variables()):
            job = load_job(arguments)
        is_single = arguments.single
        try:
            graph, options, result = run_job(job, stdout)
        except MrcoreError as error:
            # For wider types, the calls that built the dataset are repeated, but not the user's code around them.
            if (planning := call_on(_job_of, (job.made, job.name, (), False), {})) is None:
                raise
            arguments.single = is_single  # which the first run has derived from the output's name
            graph, options, result = planning.retry(error, lambda job: run_job(_adapted(job, arguments), stdout))
    with naming_arguments():
        report(graph, options, arguments, result)
    return 0


def _corpus_sink_and_graph(
    job: LoadedJob, arguments: argparse.Namespace, stdout: int
) -> tuple[Place | None, StageGraph]:
    """Returns where the documents of a chain of corpus steps go, and the stages that copy them as they are."""
    from mrcore.cli.jobs.graph_run import refuse_terminal, sink_of
    from mrcore.corpus.planning import ended
    from mrcore.corpus.sources import write_step
    from mrcore.formats.row_form import Columnar
    from mrcore.plan.nodes import Curate, walk
    from mrcore.plan.physical.lower import job_graph

    nodes = walk(job.plan)
    if not any(isinstance(node, Curate) for node in nodes):
        raise UsageError(f"--like-input needs a corpus step such as dedup(), but {job.name} has none: remove it")
    if arguments.to or arguments.verify or names_server(arguments.output):
        other = "--to" if arguments.to else "--verify" if arguments.verify else "a server as output"
        raise UsageError(f"--like-input cannot be combined with {other}: remove one of them")
    sink = sink_of(arguments, stdout)
    if sink is not None and any(isinstance(getattr(node, "form", None), Columnar) for node in nodes):
        refuse_terminal(sink, "columnar data")
    write = write_step(arguments.target, arguments.output_compression, None, reducers=arguments.reducers)
    return sink, job_graph(ended(job.plan, write), options_of(arguments), job.name)


def _start_workers(arguments: argparse.Namespace) -> None:
    """Starts workers if the job will surely need some, so that they load while this process loads the job."""
    if arguments.dry_run or arguments.executor != "local":
        return
    output = arguments.output if arguments.resume else None
    if output and (is_url(output) or os.path.lexists(os.path.join(output, "_SUCCESS"))):
        return  # the job may be done already
    from mrcore.executors.local.early import start_for_functions

    start_for_functions(arguments.paths, arguments.workers)


def own_process(arguments: argparse.Namespace) -> None:
    """Prepares this process for the job's code: its subprocesses inherit nothing of ours, and end with this process.

    If standard input is a terminal and not the job's input, it stays, for a debugger.
    """
    import signal

    from mrcore.executors.forked import SignalsGivenBack
    from mrcore.executors.process_tree import adopt_all
    from mrcore.storage.filesystem.files import reading
    from mrcore.storage.inputs import standard_input

    requests: Requests = arguments.requests
    SignalsGivenBack(requests.is_handler, (signal.SIGALRM,))
    with contextlib.suppress(OSError):  # some systems do not have this
        requests.at_end += [_end_workers, adopt_all()]
        for end_something in requests.at_end[::-1]:  # after the functions that the job's own modules register
            atexit.register(end_something)
    if not os.isatty(0) or "-" in arguments.paths:
        with reading(b"standard input"):
            standard_input.put_aside()


def _end_workers() -> None:
    pool = sys.modules.get("mrcore.executors.local.pool")
    if pool is not None:
        pool.close_worker_pool()


@contextlib.contextmanager
def prints_are_notes() -> Iterator[int]:
    """Sends what users' functions and their programs print to standard error. Yields a descriptor for the result."""
    from mrcore.storage.filesystem.files import closing_fd

    with closing_fd(os.dup(1)) as stdout:
        os.dup2(2, 1)
        try:
            with contextlib.redirect_stdout(sys.stderr):
                yield stdout
        finally:
            os.dup2(stdout, 1)


def _job_and_name(arguments: argparse.Namespace) -> tuple[str, str]:
    path, _, name = arguments.job.rpartition(":") if not os.path.exists(arguments.job) else (arguments.job, "", "")
    return (path, name) if path else (name, "")


class LoadedJob(NamedTuple):
    """What was loaded from a job's file. ``end`` is the sink that its function has returned, if any.

    ``made`` is that sink or the dataset, as the function has returned it.
    """

    plan: Node
    name: str
    resources: TaskResources
    end: Sink | None = None
    made: object = None


def load_job(arguments: argparse.Namespace) -> LoadedJob:
    """Returns the plan of a job in a file.

    Raises:
        InputError, UsageError, UserCodeError: as of :func:`make_job`.
    """
    from mrcore.dataflow.mapreduce import MapReduce

    def is_default(value: object) -> bool:
        return isinstance(value, type) and issubclass(value, MapReduce)

    paths = input_paths(arguments, is_table=False)
    is_map_only = getattr(arguments, "reducers", None) == 0
    job = make_job(arguments, is_default, lambda made, name: _job_of(made, name, paths, is_map_only), wants_class=True)
    if is_map_only:
        arguments.reducers = None  # there is a part file for each split
    return _adapted(job, arguments)


def _adapted(job: LoadedJob, arguments: argparse.Namespace) -> LoadedJob:
    """Checks a job against the options of the command, and applies those that change its plan."""
    from mrcore.plan.nodes import Curate, Verify
    from mrcore.plan.properties import element_type
    from mrcore.plan.rewrite.raw_texts import all_files, raw

    if not job.plan.is_bounded:
        raise UsageError(f"{job.name} reads with follow=True: remove that, or use 'mrcore stream run'")
    if job.end is not None:
        _check_own_sink(job.name, arguments)
        return job
    takes_any = getattr(arguments, "like_input", False) or names_server(getattr(arguments, "output", None))
    is_corpus = isinstance(job.plan, Curate) and not takes_any
    if (kind := element_type(job.plan)) in ("bytes", "str") and not takes_any:
        remedy = "add --like-input" if is_corpus else "return a dataset of pairs (key, value)"
        raise UsageError(f"{job.name} produces {kind}, but 'mrcore run' writes pairs: {remedy}")
    if is_corpus and not getattr(arguments, "to", None):
        note("the documents are written as rows: add --like-input to copy them unchanged, with reports")
    plan = raw(job.plan) if arguments.compression == "none" else job.plan
    plan = all_files(plan) if getattr(arguments, "all_files", False) else plan
    if arguments.combiner == "off":  # then there is nothing to verify
        from mrcore.plan.rewrite.without_combiners import without_combiners

        return job._replace(plan=without_combiners(plan))
    return job._replace(plan=Verify(plan) if arguments.verify else plan)


def _check_own_sink(name: str, arguments: argparse.Namespace) -> None:
    flags = {
        "-o": getattr(arguments, "output", None),
        "--to": getattr(arguments, "to", None),
        "--verify": arguments.verify,
        "--combiner": arguments.combiner == "off",
        "--compression": arguments.compression == "none",
        "--all-files": getattr(arguments, "all_files", False),
        "--like-input": getattr(arguments, "like_input", False),
    }
    if flag := next((flag for flag, value in flags.items() if value), None):
        raise UsageError(f"{name} returns a sink, to which {flag} does not apply: remove it, or return a dataset")


def _job_of(made: object, name: str, inputs: tuple[str | bytes, ...], is_map_only: bool) -> LoadedJob:
    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.mapreduce import MapReduce, plan_of, resources_of
    from mrcore.dataflow.sink import Sink
    from mrcore.dataflow.unbounded.deferred import resolved
    from mrcore.plan.options import TaskResources

    if is_map_only and isinstance(made, Dataset | Sink):
        raise UsageError(f"--reducers 0 is for a MapReduce class, but {name} is a function: remove it")
    if isinstance(made, Sink) and getattr((end := resolved(made)).stream_end or end.place(), "is_external", False):
        return LoadedJob(end.end, name, TaskResources(), end, made)
    if isinstance(made, MapReduce):
        if names_server(*map(os.fsdecode, inputs)):
            raise UsageError(f"a MapReduce class cannot read a topic: replace {name} with a function and read_kafka()")
        return LoadedJob(plan_of(made, inputs, is_map_only=is_map_only), type(made).__name__, resources_of(made))
    if isinstance(made, Dataset):
        return LoadedJob(made.plan, name, TaskResources(), made=made)
    raise UsageError(f"{name} returned {type(made).__name__}: return a dataset that has not been run")


def make_job(
    arguments: argparse.Namespace,
    is_default: Callable[[object], bool],
    take: Callable[[object, str], R],
    *,
    wants_class: bool = False,
) -> R:
    """Loads the file of a job, and calls what the user names in it.

    Args:
        is_default: chooses among the values of the file if the user names none.
        take: gets what was made, and its name. Its errors count as those of the file.
        wants_class: the job may be a ``MapReduce`` class, so those of other frameworks are told how to become one.

    Returns:
        What ``take`` returns.

    Raises:
        InputError: the file does not exist.
        UsageError: the file has no such job, or the job does not take these arguments.
        UserCodeError: the file, or the job's constructor, raises an error.
    """
    from mrcore.engine.python.user_code import UserCode

    path, name, module = _module_of(arguments, wants_class=wants_class)
    if wants_class:
        _check_base(module, name, path, is_default)
    found = _find(module, name, path, is_default)
    is_job = not name or name in _names(module) or (isinstance(found, type) and is_default(found))
    if getattr(arguments, "is_distrusted", False) and not is_job:
        raise UsageError(f"{name} is not a job: {shown(path)} has {', '.join(_names(module)) or 'none'}: name one")
    name = getattr(found, "__name__", name)
    with UserCode(lambda: f"while {name} of {shown(path)} was made"):
        try:
            is_class = isinstance(found, type)
            made = found(*arguments.job_arguments) if is_class else found([*arguments.paths], *arguments.job_arguments)
        except TypeError as error:
            if error.__traceback__ is not None and error.__traceback__.tb_next is None:  # the call itself failed
                raise UsageError(f"{name} does not take these arguments: {error}: check what follows --") from error
            raise
        return take(made, name)


def load_definition(arguments: argparse.Namespace, is_default: Callable[[object], bool]) -> Callable[..., Any]:
    """Does what :func:`make_job` does, but returns the class or function without calling it."""
    path, name, module = _module_of(arguments)
    return _find(module, name, path, is_default)


def _module_of(arguments: argparse.Namespace, *, wants_class: bool = False) -> tuple[str, str, ModuleType]:
    """Returns the path of the user's file, the name behind it, and the module."""
    from mrcore.engine.python.user_code import UserCode
    from mrcore.storage.inputs import standard_input
    from mrcore.storage.inputs.source_file import is_stream, read_source

    path, name = _job_and_name(arguments)
    if standard_input.is_named(os.fsencode(path)):  # a here-document, which own_process() has put aside
        path = f"/dev/fd/{standard_input.descriptor()}"
    if not os.path.exists(path) or os.path.isdir(path):
        raise InputError(f"cannot read: {shown(path)}: no such file: name a Python file with a job in it")
    has_name = not path.startswith("/dev/fd/") and not is_stream(os.fsencode(path))
    if has_name and not path.endswith(".py"):
        remedy = "name one that ends in .py"
        if wants_class and os.access(path, os.X_OK):
            from mrcore.dataflow.diagnostics.foreign_jobs import streaming_remedy

            remedy += f", or {streaming_remedy(path)}"
        raise UsageError(f"not a Python file: {shown(path)}: {remedy}")
    source = read_source(os.fsencode(path))  # here, and never again
    may_be_foreign = wants_class and re.search(rb"(?m)^class\b[^:]*\bMapReduce\b[^:]*\):", source) is None
    if may_be_foreign and not name and b"class " not in source:  # it has no job, and might wait for a terminal
        _refuse_foreign(source, path)
    try:
        with UserCode(lambda: f"while {shown(path)} was loaded"):
            return path, name, _load(path, source, arguments.job_arguments, has_name=has_name)
    except UserCodeError as error:
        if may_be_foreign and isinstance(error.__cause__, ImportError | SyntaxError):  # as of mrjob, or of Python 2
            _refuse_foreign(source, path)
        raise


def _refuse_foreign(source: bytes, path: str) -> None:
    from mrcore.dataflow.diagnostics.foreign_jobs import refuse_foreign_source

    refuse_foreign_source(source.decode(errors="replace"), path)


def _check_base(module: ModuleType, name: str, path: str, is_default: Callable[[object], bool]) -> None:
    """Refuses a class with another base than ``MapReduce``: the named one, or any if the file has no job of ours."""
    classes: list[Any]
    if name:
        named = getattr(module, name, None)
        classes = [named] if isinstance(named, type) and not is_default(named) else []
    elif _defaults(module, is_default):
        return
    else:
        classes = _defaults(module, lambda value: isinstance(value, type))
    if name and not classes:
        return
    from mrcore.dataflow.diagnostics.foreign_jobs import refuse_foreign_class
    from mrcore.engine.udf.job_file import job_file_of

    for kind in classes:
        refuse_foreign_class(kind)
    if not name:
        _refuse_foreign(job_file_of(module).source, path)


def _load(path: str, source: bytes, arguments: list[str], *, has_name: bool) -> ModuleType:
    """Returns the module of the job's file, which may be a pipe without a name."""
    from mrcore.engine.udf.beside import shadowing
    from mrcore.engine.udf.job_file import JobFile, load_job_file, module_name
    from mrcore.engine.udf.module_files import module_finder

    full = os.path.abspath(path)  # tracebacks recognise users' files by the full path, wherever the job runs
    module_finder()
    folder = os.path.dirname(os.path.realpath(full)) if has_name else os.getcwd()  # as Python does for a linked script
    names = shadowing(folder, sys.path)
    sys.path.append(folder)  # at the end, so that libraries and mrcore find their own modules first
    return load_job_file(JobFile(module_name(full), full, source, (path, *arguments), folder, names), note=True)


def _find(module: ModuleType, name: str, path: str, is_default: Callable[[object], bool]) -> Callable[..., Any]:
    if name:
        found = getattr(module, name, None)
        if not callable(found):
            there = _names(module) + [job.__name__ for job in _defaults(module, is_default)]
            there = list(dict.fromkeys(there))
            known = f"it has {', '.join(there)}" if there else "it has no class or function of its own"
            raise UsageError(f"no class or function {name!r}: {shown(path)}: {known}{did_you_mean(name, there)}")
        named: Callable[..., Any] = found
        return named
    jobs = _defaults(module, is_default)
    if len(jobs) == 1:
        return jobs[0]
    file = shown(path)
    names = [name for name, value in vars(module).items() if any(value is job for job in jobs)] or _names(module)
    if not names:
        raise UsageError(f"no job: {file} has no class or function: write one, as 'mrcore help run' says")
    if len(names) == 1:
        raise UsageError(f"no default job: {file} has only {names[0]}: write {file}:{names[0]} to run that")
    # The function that builds a dataset tends to follow those that it uses.
    example = f"{file}:{names[0 if jobs else -1]}"
    raise UsageError(f"ambiguous job: {file} has {', '.join(names)}: write {file}:NAME, such as {example}")


def _defaults(module: ModuleType, is_default: Callable[[object], bool]) -> list[Callable[..., Any]]:
    values: list[Any] = [value for value in vars(module).values() if is_default(value)]
    return [value for value in values if value.__module__ == module.__name__]


def _names(module: ModuleType) -> list[str]:
    """Returns the names that a job may have: MapReduce classes and functions that the file itself defines."""
    from types import FunctionType

    from mrcore.dataflow.mapreduce import MapReduce

    return [
        name
        for name, value in vars(module).items()
        if isinstance(value, FunctionType) or (isinstance(value, type) and issubclass(value, MapReduce))
        if value.__module__ == module.__name__ and not name.startswith("_")
    ]
