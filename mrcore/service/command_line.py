"""Turns a submission into the command line that runs it, or refuses it.

Each value is joined to its option by ``=``, and each path is absolute, so submitted text cannot inject an option.
"""

from __future__ import annotations

import os
import re

import msgspec

from mrcore.base.config import parse_size, show_size
from mrcore.base.server_urls import server_kind
from mrcore.base.urls import has_secret, is_url
from mrcore.errors import UsageError, did_you_mean
from mrcore.service.allowed import AllowedPaths, is_under
from mrcore.service.option_paths import values_of
from mrcore.service.output_checks import check_may_write
from mrcore.service.refusal import Refusal, bad_request
from mrcore.storage.inputs.attachments import files_of, variables_of
from mrcore.storage.outputs.output_guard import is_job_running, running_job_error

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from mrcore.service.bundles import Bundles
    from mrcore.service.messages import Submission, Value
    from mrcore.service.settings import Option, Settings
    from mrcore.storage.outputs.output_owners import Submitter

FIELDS = {"output": "output", "reducers": "reducers", "combiner": "combiner", "workers": "resources.workers",
          "memory": "resources.memory"}  # fmt: skip
"""Options of the command that are fields of a submission."""
CODE_VERBS = ("score", "rewrite", "streaming")
"""Commands allowed only if the service accepts uploaded code.

Unlike ``run``, they could call anything under ``--jobs-dir``.
"""
FILE_VERBS = ("run", "score", "rewrite")
"""Verbs that load a Python file."""
WORDS_BYTES_MAX = 1 << 20
# No ".." segments: the command prefers a local directory with this name, if there is one.
_DATASET = re.compile(r"cluster:(?!.*/\.\.(?:/|$))[^/].*", re.DOTALL)
_STORE_VARIABLES = re.compile(
    r"(?i)(AWS|AZURE|BOTO|FSSPEC|GCE|GOOGLE|HADOOP|HDFS|HF|IDENTITY|MSI|SSL_CERT)_.*|.*_(PROXY|CA_BUNDLE)"
    r"|(XDG_CONFIG_)?HOME"
)
"""Environment variables that could make an object store client send the service's credentials elsewhere."""
_SERVER_VARIABLES = re.compile(r"(?i)PG.*|MRCORE_KAFKA_CONFIG|KRB5.*|(OPEN)?SSL_.*|.*_(PROXY|CA_BUNDLE)|HOME")
"""Environment variables that could redirect the clients of brokers, registries and databases."""
# Variables with which submitters supply their own store credentials, which is allowed.
_OWN_KEYS = re.compile(r".*_(KEY|KEY_ID|TOKEN)")


class CommandLines:
    """Validates submissions and builds their command lines.

    Its methods access the disk, so call them off the event loop. They raise Refusal or OSError.
    """

    takes_urls = True

    def __init__(self, settings: Settings, bundles: Bundles) -> None:
        self._settings = settings
        self._bundles = bundles
        self.allowed = AllowedPaths(settings.roots, takes_urls=self.takes_urls)

    def of(self, job: Submission, who: Submitter) -> tuple[list[str], int]:
        """Returns a job's command-line arguments, and the bytes of memory to reserve for it on this machine."""
        settings = self._settings
        refuse_secrets([job.name, job.file, job.cwd, job.output, *job.inputs, *job.arguments, *job.options.values()])
        verb_options = settings.grammar.verbs.get(job.verb)
        if verb_options is None:
            raise bad_request(
                f"the field 'verb' is {job.verb!r}, which is not a job command: write one of "
                f"{', '.join(settings.grammar.verbs)}"
            )
        if job.verb in CODE_VERBS:
            self.check_bundles()
        job = msgspec.structs.replace(job, options=_by_long_names(job.options, verb_options))
        executor = job.options.get(
            "executor", "cluster" if settings.cluster and "executor" in verb_options else "local"
        )
        if executor not in (["local", "cluster"] if settings.cluster else ["local"]):
            raise bad_request(f"executor {executor!r} is not available on this service: omit the option 'executor'")
        is_local = executor == "local"
        try:
            memory = self._memory(job, is_local=is_local)
            words = [job.verb, *self._options(job.options, verb_options), *self._fields(job, who, is_local=is_local)]
            self._check_written_folders(job, verb_options, who)
            words += [f"--memory={memory}"] if memory else []
            words += [] if is_local else ["--executor=cluster", *settings.cluster]
            words += self._positional_arguments(job, verb_options, is_local=is_local)
            if any("\0" in word for word in words) or sum(map(len, words)) > WORDS_BYTES_MAX:
                raise UsageError("the command contains a NUL or exceeds 1 MiB: name a directory instead of its files")
            inputs = settings.grammar.check(words)
            # Streaming expands commas and braces into more paths.
            for path in inputs if job.verb == "streaming" else ():
                self._job_input(path, is_local=is_local)
        except UsageError as error:
            raise bad_request(str(error)) from error
        return words, memory if is_local else 0

    def _memory(self, job: Submission, *, is_local: bool) -> int:
        """Returns the job's memory budget: as requested, otherwise an equal share of the machine, or 0 on a cluster."""
        memory_max = self._settings.memory
        requested = job.resources.memory
        if requested is None:
            return memory_max // self._settings.running_max if is_local else 0
        memory = parse_size(requested)
        if not memory or (is_local and memory > memory_max):
            raise UsageError(
                f"memory {requested} is out of range: this service has {show_size(memory_max)} for all jobs: ask for "
                "at most that, and more than 0"
            )
        return memory

    def _options(self, options: Mapping[str, Value], verb_options: Mapping[str, Option]) -> Iterator[str]:
        """Validates the submitted options, and yields them as command-line arguments."""
        # Without the option, the job would use the registry in its settings.
        if options.get("format") == "avro" and "registry" not in options:
            raise UsageError(
                "the format avro needs a schema registry: set the option 'registry' to a URL that this service allows"
            )
        for raw_name, value in options.items():
            name = raw_name.replace("_", "-")
            if name in FIELDS and name not in verb_options:
                raise UsageError(f"{name} is not an option here: use the field {FIELDS[name]}")
            if name in ("store", "kafka-config"):
                subject = "stores" if name == "store" else "Kafka's clients"
                remedy = f"remove the option, and ask the service's admin to set it with 'mrcore serve --{name}'"
                raise UsageError(f"a submission cannot configure {subject}: {remedy}")
            if name not in verb_options:
                raise UsageError(f"no option {raw_name!r}{did_you_mean(name, verb_options) or ': see /api/v1/verbs'}")
            flag = verb_options[name].flag
            kind = verb_options[name].kind
            if (kind == "switch") != isinstance(value, bool) or (
                isinstance(value, list) and kind not in ("list", "paths")
            ):
                expected = "true or false" if kind == "switch" else "a string or a number"
                raise UsageError(f"invalid value for option {raw_name}: {value!r}: write {expected}")
            if kind == "switch":
                yield from [flag] if value else []
            elif kind in ("path", "paths"):
                for path in value if isinstance(value, list) else [str(value)]:
                    yield from [
                        f"{flag}={resolved_path}"
                        for resolved_path in values_of(self.allowed, name, verb_options[name], path)
                    ]
            elif name == "registry":
                yield f"{flag}={self.allowed.servers.registry(str(value))}"
            elif name == "group":
                yield f"{flag}={self.allowed.servers.group(str(value))}"
            elif flag and name != "executor":
                yield from [f"{flag}={item}" for item in (value if isinstance(value, list) else [value])]

    def _check_written_folders(self, job: Submission, verb_options: Mapping[str, Option], submitter: Submitter) -> None:
        """Applies the output checks to other directories that the job writes, such as its report directory."""
        for name, value in job.options.items():
            if verb_options[name.replace("_", "-")].use == "folder written":
                self._output(job, submitter, str(value), is_local=True)

    def _fields(self, job: Submission, submitter: Submitter, *, is_local: bool) -> Iterator[str]:
        """Yields the command-line options for the submission's output, reducers, workers and combiner fields."""
        for name, value in (("output", job.output), ("reducers", job.reducers)):
            if value is not None and name not in self._settings.grammar.fields[job.verb]:
                raise UsageError(f"{job.verb} takes no {name}: omit that field")
        if job.output is not None:
            yield f"--output={self._output(job, submitter, job.output, is_local=is_local)}"
        if job.reducers is not None:
            yield f"--{'numReduceTasks' if job.verb == 'streaming' else 'reducers'}={job.reducers}"
        if job.resources.workers is not None:
            if not is_local:
                raise UsageError(
                    "resources.workers does not apply to a cluster, where each worker is started with its own -j: "
                    "omit that field"
                )
            yield f"--workers={job.resources.workers}"
        if not job.combiner:
            if job.verb != "run":
                raise UsageError(f"{job.verb} has no combiner to turn off: omit the field combiner")
            yield "--combiner=off"

    def _output(self, job: Submission, submitter: Submitter, raw_path: str, *, is_local: bool) -> str:
        """Checks that the submitter may write an output, and returns its resolved path or URL."""
        if server_kind(raw_path):
            return self.allowed.servers.output(raw_path, job.options.get("table"))
        replaces = bool(job.options.get("overwrite") or job.options.get("resume"))
        if not is_local and _DATASET.fullmatch(raw_path):
            if replaces:  # otherwise only the cluster knows whether the name is free
                check_may_write(submitter, raw_path)
            return raw_path
        path = self.allowed.resolve_output(raw_path)
        if is_url(path):  # only the job can check whether the objects exist, and so still have an owner
            return path
        check_may_write(submitter, path, replaces=replaces)
        # With overwrite or resume, the other job may have ended by the time this one starts.
        if not replaces and is_job_running(os.fsencode(path)):
            error = running_job_error(os.fsencode(raw_path), "output", "the option overwrite")
            raise Refusal(409, "output_exists", str(error))
        if not replaces and _has_content(path):
            remedy = "name another output, or replace this one with the option overwrite"
            raise Refusal(409, "output_exists", f"output exists: {raw_path}: {remedy}")
        # The slash marks a name such as counts.txt as a directory.
        return path + ("/" if raw_path.endswith("/") else "")

    def _positional_arguments(
        self, job: Submission, verb_options: Mapping[str, Option], *, is_local: bool
    ) -> list[str]:
        """Returns the end of the command line: attachments, the job file, inputs and other positional arguments."""
        words = [str(job.options.get(name, "")) for name, option in verb_options.items() if not option.flag]
        if not all(word.isascii() and word.isdigit() for word in words):
            names = ", ".join([name for name, option in verb_options.items() if not option.flag])
            raise UsageError(f"{job.verb} needs a number: write it as the option {names}")
        self._check_code_fields(job)
        if job.verb != "run" and not job.inputs:
            raise UsageError("no input: name files or folders as inputs")
        if job.verb == "grep" and not (job.options.get("file") or job.options.get("regexp", []) != []):
            raise UsageError(
                "grep needs a pattern: set the option 'regexp', or set the option 'file' to a file of patterns"
            )
        if job.verb == "mix":
            return [self._weighted_input(path, is_local=is_local) for path in job.inputs]
        inputs = [self._job_input(path, is_local=is_local) for path in job.inputs]
        if job.verb == "streaming":
            return [*self._attachments(job), *self._shipped(job), *[f"--input={path}" for path in inputs]]
        if job.verb not in FILE_VERBS:
            return [*words, *inputs]
        file = self.job_file(job)
        return [*self._attachments(job), file, *inputs, "--", *job.arguments]

    def _check_code_fields(self, job: Submission) -> None:
        """Raises UsageError if the submission has code-related fields that its verb does not use."""
        has_bundle = job.verb in (*FILE_VERBS, "streaming")
        if (not has_bundle and (job.file or job.bundle)) or (job.verb not in FILE_VERBS and job.arguments):
            fields = "arguments" if has_bundle else "file, bundle or arguments"
            raise UsageError(f"{job.verb} takes no {fields}: omit them, or use the command 'run'")
        if job.env and job.verb not in ("run", "streaming"):
            raise UsageError("the field 'env' requires the command 'run' or 'streaming': omit the field")
        if job.files and (job.bundle is None or job.verb != "run"):
            raise UsageError("the field 'files' requires a bundle and the command 'run': omit the field")
        # Only with a bundle, since uploaded code could change to any directory anyway.
        if job.cwd is not None and (job.bundle is None or "\0" in job.cwd):
            raise UsageError("the field 'cwd' requires a bundle, and must not contain a NUL: omit the field")
        if job.cwd is not None and job.verb == "streaming":  # relative paths are checked from the first root
            raise UsageError("streaming runs its programs in a directory of their own: omit cwd")

    def _job_input(self, raw_path: str, *, is_local: bool) -> str:
        """Returns a submitted input, resolved and checked. A cluster job's ``cluster:NAME`` is returned unchanged."""
        return raw_path if not is_local and _DATASET.fullmatch(raw_path) else self._input(raw_path)

    def _weighted_input(self, source: str, *, is_local: bool) -> str:
        """Returns a ``PATH=WEIGHT`` input of ``mix``, with its path resolved and checked."""
        path, _, weight = source.rpartition("=")
        if not path or not re.fullmatch(r"[0-9.eE+-]+", weight):
            raise UsageError(f"a source has no weight: {source}: write PATH=WEIGHT, as in web/=0.7")
        return f"{self._job_input(path, is_local=is_local)}={weight}"

    def _shipped(self, job: Submission) -> list[str]:
        """Returns the options that make the bundle of a streaming job the working directory of its programs."""
        if job.bundle is None:
            return []
        folder = self._bundle_folder(job)
        return [f"--file={os.path.join(folder, name)}" for name in sorted(os.listdir(folder))]

    def _input(self, raw_path: str) -> str:
        return self.allowed.servers.topic(raw_path) if server_kind(raw_path) else self.allowed.resolve(raw_path)

    def _attachments(self, job: Submission) -> list[str]:
        """Validates a job's variables and data files, and returns their ``--env`` and ``--file`` options."""
        if job.env:
            self.check_bundles()  # variables such as LD_PRELOAD would run any code
        remedy = "remove it, or give the value to your code under another name"
        for name in job.env:
            if self.allowed.prefixes and _STORE_VARIABLES.fullmatch(name) and not _OWN_KEYS.fullmatch(name):
                raise UsageError(f"the variable {name} could change how the service reaches its stores: {remedy}")
            if self.allowed.servers.roots and _SERVER_VARIABLES.fullmatch(name):
                raise UsageError(f"the variable {name} could change how the service reaches its servers: {remedy}")
        paths = []
        for name in job.files:
            folder = os.path.realpath(self._bundle_folder(job))
            path = "" if "\0" in name else os.path.realpath(os.path.join(folder, name))
            if not path or not is_under(path, folder) or not os.path.isfile(path):
                raise UsageError(f"no data file {name!r} in the bundle: write its path relative to the bundle's root")
            paths.append(path)
        names = variables_of(job.env)
        files = files_of(paths)
        return [*[f"--env={name}" for name in names], *[f"--file={path}" for path in files.values()]]

    def _bundle_folder(self, job: Submission) -> str:
        assert job.bundle is not None
        self.check_bundles()
        return self._bundles.unpack(job.bundle, (job.file or "").partition(":")[0])

    def job_file(self, job: Submission) -> str:
        """Returns ``/PATH/JOB.py[:NAME]`` for a Python job, unpacking its bundle if needed."""
        file, colon, name = (job.file or "").partition(":")
        if not file.endswith(".py") or "\0" in file:
            raise bad_request(
                "no job file is named: set the field 'file' to JOB.py or JOB.py:NAME, or use a command that needs "
                "no job file"
            )
        if job.bundle is not None:
            folder = self._bundle_folder(job)
            where = "the bundle"
        elif self._settings.jobs_dir:
            folder = self._settings.jobs_dir
            where = "--jobs-dir"
        else:
            raise bad_request(
                f"the submission names {file}, but no bundle: upload a zip with that file to /api/v1/blobs, and set "
                "the field 'bundle' to the returned blob ID"
            )
        path = os.path.realpath(os.path.join(folder, file))
        if not is_under(path, os.path.realpath(folder)) or not os.path.isfile(path):
            raise bad_request(f"no file {file} in {where}: write its path relative to the root of {where}")
        return path + colon + name

    def check_bundles(self) -> None:
        """Raises Refusal if this service does not accept uploaded code."""
        if not self._settings.takes_bundles:
            raise Refusal(
                403,
                "no_bundles",
                "this service does not accept submitted code: use a built-in command, or a job file under the "
                "service's --jobs-dir",
            )


def _by_long_names(options: Mapping[str, Value], verb_options: Mapping[str, Option]) -> dict[str, Value]:
    """Returns the options with short flags, as in ``{"k": ["2,2n"]}``, replaced by their long names."""
    long_names = {option.letter: name for name, option in verb_options.items() if option.letter}
    if duplicate := next((name for name in options if long_names.get(name, name) in options.keys() - {name}), None):
        raise bad_request(f"{duplicate} and {long_names[duplicate]} are the same option: omit one of them")
    return {long_names.get(name, name): value for name, value in options.items()}


def refuse_secrets(values: Iterable[object]) -> None:
    """Raises Refusal if a part of a submission has a URL with a secret. Every viewer can read submissions."""
    if any(has_secret(str(value)) for value in values):
        problem = "the submission has a URL with a password or a signed query, which all viewers could read"
        raise bad_request(
            f"{problem}: remove the secret, or, for a Python job, pass the URL as an environment variable in the "
            "field 'env'"
        )


def _has_content(path: str) -> bool:
    """Returns whether the path is a non-empty directory, or exists and is not a directory."""
    try:
        with os.scandir(path) as entries:
            return next(entries, None) is not None
    except OSError:  # not a directory, or missing; the job reports any other error
        return os.path.lexists(path) and not os.path.isdir(path)
