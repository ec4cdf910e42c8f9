"""``mrcore run``: loads a user's job from a Python file and runs it."""

from __future__ import annotations

import argparse
import atexit
import contextlib
import os
import re
import sys

from mrcore.base.notes import note
from mrcore.base.shell import quote_path
from mrcore.base.tuples import NamedTuple
from mrcore.base.urls import is_url
from mrcore.cli.arguments.input_options import input_paths
from mrcore.cli.arguments.options import add_common, add_verb, check_input_and_output, options_of, resolve_dash_output
from mrcore.cli.arguments.server_options import add_server_output, names_server
from mrcore.cli.parser import Commands
from mrcore.cli.printing.output import check_open
from mrcore.errors import (
    MrcoreError,
    OutputExistsError,
    UsageError,
    UserCodeError,
    did_you_mean,
    shown,
    unreadable,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from contextlib import AbstractContextManager
    from types import ModuleType
    from typing import Any, TypeVar

    from mrcore.cli.stop_requests import StopRequests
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
In JOB.py:NAME, NAME is a subclass of mrcore.MapReduce, or a function that takes the input paths and returns a dataset.
You can omit NAME if the file has only one MapReduce class. The file can import modules from its own directory.

Arguments after -- are passed as strings. A class receives them in its constructor, and a function receives them after
the input paths.

With --reducers 0, a MapReduce class runs only its map method, and the output keeps the input order.

To run mapper and reducer scripts that read standard input, use 'mrcore streaming'.

To write to Kafka or PostgreSQL, your function can return dataset.write_kafka(..., run=False) or
dataset.write_postgres(..., run=False).
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore run``."""
    parser = add_verb(
        verbs,
        "run [options] JOB.py[:NAME] [PATH ...] [-- ARG ...]",
        "run a batch job written in Python",
        _EXAMPLES,
        _NOTES,
        about="Run a Python MapReduce class, or a function that returns a dataset. Print 'key TAB value' lines, "
        "sorted by key.",
    )
    parser.set_defaults(run=run, job_arguments=[])
    parser.add_argument("job", metavar="JOB.py[:NAME]", help="Python file, and the class or function in it")
    parser.add_argument("paths", nargs="*", metavar="PATH", default=[], help="input files (default: standard input)")
    job_group = parser.group("job")
    job_group.add_argument(
        "--env", action="append", metavar="NAME", help="pass this environment variable to all workers"
    )
    job_group.add_argument(
        "--file",
        action="append",
        metavar="FILE",
        help="send a file to the workers, where your code finds it with mrcore.data_file(NAME)",
    )
    job_group.add_argument(
        "--verify", action="store_true", help="test that combiners are associative on the job's data"
    )
    job_group.add_argument(
        "--combiner", choices=("on", "off"), default="on", help="off: send all values to reducers without combining"
    )
    job_group.add_argument(
        "--like-input",
        action="store_true",
        help="write unchanged copies of the kept documents, plus reports, as commands such as dedup do",
    )
    job_group.add_argument(
        "--errors",
        choices=("strict", "replace", "ignore"),
        help="replace bytes that are invalid in the class's encoding with U+FFFD, or drop them (default: the class's "
        "attribute errors, or else strict)",
    )
    add_common(parser)
    add_server_output(parser)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs ``mrcore run`` and returns the exit status."""
    resolve_dash_output(arguments)
    check_input_and_output(arguments, closed)
    if arguments.requests.is_installed:
        prepare_for_user_code(arguments)
    _start_workers(arguments)
    from mrcore.cli.jobs.graph_run import perform, report, sink_and_graph
    from mrcore.dataflow.lineage import replayable_call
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

    with redirect_stdout_to_stderr() as stdout, naming_arguments():
        with variables_set({} if attachments is None else attachments.variables()):
            job = load_job(arguments)
        is_single = arguments.single
        try:
            graph, options, result = run_job(job, stdout)
        except MrcoreError as error:
            # To retry with wider column types, replay the calls that built the dataset, without rerunning the user's
            # code.
            if (planning := replayable_call(_job_of, (job.made, job.name, (), False), {})) is None:
                raise
            arguments.single = is_single  # the first run changed it, based on the output's name
            graph, options, result = planning.retry(error, lambda job: run_job(_apply_options(job, arguments), stdout))
    with naming_arguments():
        report(graph, options, arguments, result)
    return 0


def _corpus_sink_and_graph(
    job: LoadedJob, arguments: argparse.Namespace, stdout: int
) -> tuple[Place | None, StageGraph]:
    """Returns the sink and the stage graph for ``--like-input``, which writes documents in their input format."""
    from mrcore.cli.jobs.graph_run import refuse_terminal, sink_of
    from mrcore.corpus.planning import ended
    from mrcore.corpus.sources import write_step
    from mrcore.formats.row_form import Columnar
    from mrcore.plan.nodes import Curate, walk
    from mrcore.plan.physical.lower import job_graph

    nodes = walk(job.plan)
    if not any(isinstance(node, Curate) for node in nodes):
        raise UsageError(
            f"--like-input needs a corpus step such as dedup(), but {job.name} has none: remove --like-input"
        )
    if arguments.to or arguments.verify or names_server(arguments.output):
        if arguments.to:
            conflict = "--to"
        elif arguments.verify:
            conflict = "--verify"
        else:
            conflict = "output to a topic or a database"
        raise UsageError(f"--like-input cannot be combined with {conflict}: remove one of them")
    sink = sink_of(arguments, stdout)
    if sink is not None and any(isinstance(getattr(node, "form", None), Columnar) for node in nodes):
        refuse_terminal(sink, "columnar data")
    write = write_step(arguments.target, arguments.output_compression, None, reducers=arguments.reducers)
    return sink, job_graph(ended(job.plan, write), options_of(arguments), job.name)


def _start_workers(arguments: argparse.Namespace) -> None:
    """Starts workers early if the job is sure to need them, so that they start up while this process loads the job."""
    if arguments.dry_run or arguments.executor != "local":
        return
    output = arguments.output if arguments.resume else None
    if output and (is_url(output) or os.path.lexists(os.path.join(output, "_SUCCESS"))):
        return  # the job may be done already
    from mrcore.executors.local.early import start_for_functions

    start_for_functions(arguments.paths, arguments.workers)


def prepare_for_user_code(arguments: argparse.Namespace) -> None:
    """Prepares this process to run user code that may start subprocesses.

    Subprocesses inherit neither mrcore's signal handlers nor its standard input, and end when this process exits. If
    standard input is a terminal and not the job's input, it is left in place for a debugger.
    """
    import signal

    from mrcore.executors.forked import ForkSignalReset
    from mrcore.executors.process_tree import adopt_all
    from mrcore.storage.filesystem.files import reading
    from mrcore.storage.inputs import standard_input

    requests: StopRequests = arguments.requests
    ForkSignalReset(requests.is_handler, (signal.SIGALRM,))
    with contextlib.suppress(OSError):  # some systems cannot adopt orphaned processes
        requests.at_end += [_end_workers, adopt_all()]
        for cleanup in requests.at_end[::-1]:  # these run after any atexit handlers that the job registers
            atexit.register(cleanup)
    if not os.isatty(0) or "-" in arguments.paths:
        with reading(b"standard input"):
            standard_input.put_aside()


def _end_workers() -> None:
    """Shuts down the local worker pool, if its module was ever imported."""
    pool = sys.modules.get("mrcore.executors.local.pool")
    if pool is not None:
        pool.close_worker_pool()


@contextlib.contextmanager
def redirect_stdout_to_stderr() -> Iterator[int]:
    """Redirects standard output to standard error, so that user code and its subprocesses cannot corrupt the result.

    Yields a descriptor for the original standard output.
    """
    from mrcore.storage.filesystem.files import closing_fd

    with closing_fd(os.dup(1)) as stdout:
        os.dup2(2, 1)
        try:
            with contextlib.redirect_stdout(sys.stderr):
                yield stdout
        finally:
            os.dup2(stdout, 1)


def _job_and_name(arguments: argparse.Namespace) -> tuple[str, str]:
    """Splits ``JOB.py[:NAME]`` into the path and the name, which is "" if omitted."""
    path, _, name = arguments.job.rpartition(":") if not os.path.exists(arguments.job) else (arguments.job, "", "")
    return (path, name) if path else (name, "")


class LoadedJob(NamedTuple):
    """A job loaded from a user's file.

    ``made`` is the dataset or sink exactly as the job's function returned it. ``end`` is the resolved sink, if the
    function returned one.
    """

    plan: Node
    name: str
    resources: TaskResources
    end: Sink | None = None
    made: object = None


def load_job(arguments: argparse.Namespace) -> LoadedJob:
    """Loads the job that the command line names, and returns it with the command's options applied.

    Raises:
        InputError, UsageError, UserCodeError: see :func:`make_job`.
    """
    from mrcore.dataflow.mapreduce import MapReduce

    def is_default(value: object) -> bool:
        return isinstance(value, type) and issubclass(value, MapReduce)

    paths = input_paths(arguments, is_table=False)
    is_map_only = getattr(arguments, "reducers", None) == 0
    errors = getattr(arguments, "errors", None)
    job = make_job(
        arguments, is_default, lambda result, name: _job_of(result, name, paths, is_map_only, errors), wants_class=True
    )
    if is_map_only:
        arguments.reducers = None  # there is a part file for each split
    return _apply_options(job, arguments)


def _apply_options(job: LoadedJob, arguments: argparse.Namespace) -> LoadedJob:
    """Checks a job against the options of the command, and applies those that change its plan."""
    from mrcore.plan.nodes import Curate, Verify
    from mrcore.plan.properties import element_type
    from mrcore.plan.rewrite.raw_texts import all_files, raw

    if not job.plan.is_bounded:
        raise UsageError(
            f"{job.name} reads with follow=True: remove follow=True to run a batch job, or use 'mrcore stream run'"
        )
    if job.end is not None:
        _check_own_sink(job.name, arguments)
        return job
    accepts_any_type = getattr(arguments, "like_input", False) or names_server(getattr(arguments, "output", None))
    is_corpus = isinstance(job.plan, Curate) and not accepts_any_type
    if (kind := element_type(job.plan)) in ("bytes", "str") and not accepts_any_type:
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
    """Rejects the options that do not apply when the job's function returns its own sink."""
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
        raise UsageError(
            f"{name} returns a sink, to which {flag} does not apply: remove the option, or return a dataset"
        )


def _job_of(
    result: object, name: str, inputs: tuple[str | bytes, ...], is_map_only: bool, errors: str | None = None
) -> LoadedJob:
    """Builds a LoadedJob from a MapReduce instance, or from the dataset or sink that a job function returned."""
    from mrcore.dataflow.dataset import Dataset
    from mrcore.dataflow.mapreduce import MapReduce, plan_of, resources_of
    from mrcore.dataflow.sink import Sink
    from mrcore.dataflow.unbounded.deferred import resolved
    from mrcore.plan.options import TaskResources

    if is_map_only and isinstance(result, Dataset | Sink):
        raise UsageError(f"--reducers 0 is for a MapReduce class, but {name} is a function: remove the option")
    if errors is not None and isinstance(result, Dataset | Sink):
        raise UsageError(
            f"'--errors' is for a MapReduce class, but {name} is a function: remove the option, and pass "
            f"errors={errors!r} to its reader"
        )
    if isinstance(result, Sink) and _is_external(end := resolved(result)):
        return LoadedJob(end.end, name, TaskResources(), end, result)
    if isinstance(result, MapReduce):
        if names_server(*map(os.fsdecode, inputs)):
            raise UsageError(
                f"a MapReduce class cannot read a topic: replace {name} with a function that calls read_kafka()"
            )
        # The quotes keep naming_arguments() from rewriting the flag as a reader's argument.
        plan = plan_of(result, inputs, is_map_only=is_map_only, errors=errors, errors_remedy="add '--errors replace'")
        return LoadedJob(plan, type(result).__name__, resources_of(result))
    if isinstance(result, Dataset):
        return LoadedJob(result.plan, name, TaskResources(), made=result)
    raise UsageError(f"{name} returned {type(result).__name__}, not a dataset: return a dataset that has not been run")


def _is_external(sink: Sink) -> bool:
    """Returns whether another system, such as a database, commits the rows of a sink."""
    if sink.stream_end is not None:
        return sink.stream_end.traits.is_external
    return (place := sink.place()) is not None and place.is_external


def make_job(
    arguments: argparse.Namespace,
    is_default: Callable[[object], bool],
    convert: Callable[[object, str], R],
    *,
    wants_class: bool = False,
) -> R:
    """Loads a job file, and calls the class or function that the user named.

    Args:
        is_default: selects the job among the file's definitions if the user named none.
        convert: called with the call's result and the job's name. Its errors are attributed to the user's file.
        wants_class: whether the job may be a ``MapReduce`` class. If so, a class from another framework is rejected
            with advice on porting it.

    Returns:
        The result of ``convert``.

    Raises:
        InputError: the file does not exist.
        UsageError: the file has no such job, or the job does not take these arguments.
        UserCodeError: the file, or the job's constructor, raises an error.
    """
    from mrcore.engine.python.user_code import UserCode

    path, name, module = _module_of(arguments, wants_class=wants_class)
    if wants_class:
        _check_base(module, name, path, is_default)
    definition = _find_definition(module, name, path, is_default)
    is_job = not name or name in _job_names(module) or (isinstance(definition, type) and is_default(definition))
    if getattr(arguments, "is_distrusted", False) and not is_job:
        raise UsageError(
            f"{name} is not a job: name a class or function defined in {shown(path)}, which has "
            f"{', '.join(_job_names(module)) or 'none'}"
        )
    name = getattr(definition, "__name__", name)
    with UserCode(lambda: f"while {name} of {shown(path)} was called"):
        try:
            is_class = isinstance(definition, type)
            result = (
                definition(*arguments.job_arguments)
                if is_class
                else definition([*arguments.paths], *arguments.job_arguments)
            )
        except TypeError as error:
            if error.__traceback__ is not None and error.__traceback__.tb_next is None:  # the call itself failed
                raise UsageError(
                    f"{name} does not take these arguments: {error}: check the arguments after --"
                ) from error
            raise
        return convert(result, name)


def load_definition(arguments: argparse.Namespace, is_default: Callable[[object], bool]) -> Callable[..., Any]:
    """Loads a job file, and returns the class or function that the user named, without calling it."""
    path, name, module = _module_of(arguments)
    return _find_definition(module, name, path, is_default)


def _module_of(arguments: argparse.Namespace, *, wants_class: bool = False) -> tuple[str, str, ModuleType]:
    """Imports the file in ``JOB.py[:NAME]``. Returns its path, the NAME (or "") and the module."""
    from mrcore.engine.python.user_code import UserCode
    from mrcore.storage.inputs import standard_input
    from mrcore.storage.inputs.source_file import is_stream, read_source

    path, name = _job_and_name(arguments)
    # A here-document; prepare_for_user_code() moved standard input to another descriptor.
    if standard_input.is_named(os.fsencode(path)):
        path = f"/dev/fd/{standard_input.descriptor()}"
    if not os.path.exists(path) or os.path.isdir(path):
        raise unreadable(f"cannot read: {shown(path)}: no such file: name a Python file with a job in it")
    has_name = not path.startswith("/dev/fd/") and not is_stream(os.fsencode(path))
    if has_name and not path.endswith(".py"):
        remedy = "name a file that ends in .py"
        if wants_class and os.access(path, os.X_OK):
            from mrcore.dataflow.diagnostics.foreign_jobs import streaming_remedy

            remedy += f", or {streaming_remedy(path)}"
        raise UsageError(f"not a Python file: {shown(path)}: {remedy}")
    source = read_source(os.fsencode(path))  # read only once, because it may be a pipe
    may_be_foreign = wants_class and re.search(rb"(?m)^class\b[^:]*\bMapReduce\b[^:]*\):", source) is None
    # A file without a class has no default job. Check it before the import, which might block on terminal input.
    if may_be_foreign and not name and b"class " not in source:
        _refuse_foreign(source, path)
    guard = _refusing_jobs(path) if wants_class and not name and _lacks_subclass(source) else contextlib.nullcontext()
    try:
        with guard, UserCode(lambda: f"while {shown(path)} was loaded"):
            return path, name, _load(path, source, arguments.job_arguments, has_name=has_name)
    except OutputExistsError as error:
        from mrcore.engine.udf.import_errors import job_at_import

        if advice := job_at_import(error):
            error.args = (f"{error.args[0]}; {advice}", *error.args[1:])
        raise
    except UserCodeError as error:
        # Typical of mrjob or Python 2 code.
        if may_be_foreign and isinstance(error.__cause__, ImportError | SyntaxError):
            _refuse_foreign(source, path)
        raise


def _lacks_subclass(source: bytes) -> bool:
    """Whether a file cannot have a default job, because it derives no class, by a statement or by a call."""
    return not any(word in source for word in (b"MapReduce", b"type(")) and not re.search(rb"\bclass\s[^:]*\(", source)


def _refusing_jobs(path: str) -> AbstractContextManager[None]:
    """Returns a context in which a file without a job cannot start one, so that the failing command writes nothing."""
    from mrcore.dataflow.starting import refusing_jobs

    file = shown(path)
    return refusing_jobs(
        f"{file} has no MapReduce class, and starts a job of its own: run it with `python {quote_path(path)}`, or "
        'put that call under if __name__ == "__main__": and name a function that returns a dataset, as in '
        f"{quote_path(path)}:NAME"
    )


def _refuse_foreign(source: bytes, path: str) -> None:
    """Raises an error with porting advice if the source is a job for another framework, such as mrjob."""
    from mrcore.dataflow.diagnostics.foreign_jobs import refuse_foreign_source

    refuse_foreign_source(source.decode(errors="replace"), path)


def _check_base(module: ModuleType, name: str, path: str, is_default: Callable[[object], bool]) -> None:
    """Rejects job classes that derive from another framework's base class instead of ``MapReduce``.

    Checks the class ``name`` or, without a name, every class of a file that has no mrcore job.
    """
    classes: list[Any]
    if name:
        definition = getattr(module, name, None)
        classes = [definition] if isinstance(definition, type) and not is_default(definition) else []
    elif _defaults(module, is_default):
        return
    else:
        classes = _defaults(module, lambda value: isinstance(value, type))
    if name and not classes:
        return
    from mrcore.dataflow.diagnostics.foreign_jobs import refuse_foreign_class
    from mrcore.engine.udf.job_file import job_file_of

    for job_class in classes:
        refuse_foreign_class(job_class)
    if not name:
        _refuse_foreign(job_file_of(module).source, path)


def _load(path: str, source: bytes, arguments: list[str], *, has_name: bool) -> ModuleType:
    """Executes a job file's source and returns the module. ``has_name`` is False if the file is an anonymous pipe."""
    from mrcore.engine.udf.job_file import JobFile, load_job_file, module_name
    from mrcore.engine.udf.module_files import module_finder
    from mrcore.engine.udf.sibling_imports import shadowing

    full_path = os.path.abspath(path)  # tracebacks recognise users' files by the full path, wherever the job runs
    module_finder()
    # Resolve symlinks, as Python does for scripts.
    directory = os.path.dirname(os.path.realpath(full_path)) if has_name else os.getcwd()
    shadowing_names = shadowing(directory, sys.path)
    sys.path.append(directory)  # at the end, so that libraries and mrcore find their own modules first
    return load_job_file(
        JobFile(module_name(full_path), full_path, source, (path, *arguments), directory, shadowing_names), note=True
    )


def _find_definition(
    module: ModuleType, name: str, path: str, is_default: Callable[[object], bool]
) -> Callable[..., Any]:
    """Returns the class or function ``name`` of a job module.

    Without a name, returns the default job: the only definition in the module that satisfies ``is_default``.

    Raises:
        UsageError: there is no such definition, or there is not exactly one default job.
    """
    if name:
        attribute = getattr(module, name, None)
        if not callable(attribute):
            candidates = _job_names(module) + [job.__name__ for job in _defaults(module, is_default)]
            candidates = list(dict.fromkeys(candidates))
            hint = f"it has {', '.join(candidates)}" if candidates else "it has no class or function of its own"
            raise UsageError(f"no class or function {name!r}: {shown(path)}: {hint}{did_you_mean(name, candidates)}")
        definition: Callable[..., Any] = attribute
        return definition
    jobs = _defaults(module, is_default)
    if len(jobs) == 1:
        return jobs[0]
    file = shown(path)
    names = [name for name, value in vars(module).items() if any(value is job for job in jobs)] or _job_names(module)
    if not names:
        raise UsageError(f"no job: {file} has no class or function: see 'mrcore help run' for how to write a job")
    if len(names) == 1:
        raise UsageError(f"no default job: {file} has only {names[0]}: write {quote_path(path)}:{names[0]} to run that")
    # The function that builds the dataset is usually defined after its helpers.
    example = f"{quote_path(path)}:{names[0 if jobs else -1]}"
    raise UsageError(f"ambiguous job: {file} has {', '.join(names)}: write {quote_path(path)}:NAME, such as {example}")


def _defaults(module: ModuleType, is_default: Callable[[object], bool]) -> list[Callable[..., Any]]:
    """Returns the values that satisfy ``is_default`` and are defined in the module rather than imported."""
    values: list[Any] = [value for value in vars(module).values() if is_default(value)]
    return [value for value in values if value.__module__ == module.__name__]


def _job_names(module: ModuleType) -> list[str]:
    """Returns the names of the public functions and MapReduce classes that the module itself defines."""
    from types import FunctionType

    from mrcore.dataflow.mapreduce import MapReduce

    return [
        name
        for name, value in vars(module).items()
        if isinstance(value, FunctionType) or (isinstance(value, type) and issubclass(value, MapReduce))
        if value.__module__ == module.__name__ and not name.startswith("_")
    ]
