"""Turns a submission into the command line that runs it, or refuses it.

Each value is joined to its option by ``=``, and each path is absolute, so no text of a submitter can become an option.
"""

from __future__ import annotations

import os
import re

import msgspec

from mrcore.base.config import parse_size, show_size
from mrcore.base.server_urls import server_kind
from mrcore.base.urls import has_secret, is_url
from mrcore.errors import UsageError, did_you_mean
from mrcore.service.allowed import Allowed, is_under
from mrcore.service.option_paths import values_of
from mrcore.service.output_checks import check_place
from mrcore.service.refusal import Refusal, bad_request
from mrcore.storage.inputs.attachments import files_of, variables_of
from mrcore.storage.outputs.output_guard import is_job_running, job_is_running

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
"""Verbs that only a service which takes code runs. Unlike ``run``, they could call anything from under --jobs-dir."""
FILE_VERBS = ("run", "score", "rewrite")
"""Verbs that load a Python file."""
WORDS_BYTES_MAX = 1 << 20
_DATASET = re.compile(r"cluster:(?!.*/\.\.(?:/|$))[^/].*", re.DOTALL)  # the command prefers a folder of such a name
_OF_STORES = re.compile(
    r"(?i)(AWS|AZURE|BOTO|FSSPEC|GCE|GOOGLE|HADOOP|HDFS|HF|IDENTITY|MSI|SSL_CERT)_.*|.*_(PROXY|CA_BUNDLE)"
    r"|(XDG_CONFIG_)?HOME"
)
"""Variables that may tell the client of a store where to send the service's credentials."""
_OF_SERVERS = re.compile(r"(?i)PG.*|MRCORE_KAFKA_CONFIG|KRB5.*|(OPEN)?SSL_.*|.*_(PROXY|CA_BUNDLE)|HOME")
"""The same for the clients of brokers, registries and databases."""
_OWN_KEYS = re.compile(r".*_(KEY|KEY_ID|TOKEN)")


class CommandLines:
    """See the module. Its methods use the disk, so they belong on a thread. They raise Refusal, or OSError."""

    takes_urls = True

    def __init__(self, settings: Settings, bundles: Bundles) -> None:
        self._settings = settings
        self._bundles = bundles
        self.allowed = Allowed(settings.roots, takes_urls=self.takes_urls)

    def of(self, job: Submission, who: Submitter) -> tuple[list[str], int]:
        """Returns the words of a job's command, and the bytes of memory that it takes of this machine."""
        settings = self._settings
        refuse_secrets([job.name, job.file, job.cwd, job.output, *job.inputs, *job.arguments, *job.options.values()])
        known = settings.grammar.verbs.get(job.verb)
        if known is None:
            raise bad_request(f"no verb {job.verb!r} for a job: write one of {', '.join(settings.grammar.verbs)}")
        if job.verb in CODE_VERBS:
            self.check_bundles()
        job = msgspec.structs.replace(job, options=_by_long_names(job.options, known))
        executor = job.options.get("executor", "cluster" if settings.cluster and "executor" in known else "local")
        if executor not in (["local", "cluster"] if settings.cluster else ["local"]):
            raise bad_request(f"executor {executor!r}: this service was not started with it: omit it")
        is_local = executor == "local"
        try:
            memory = self._memory(job, is_local=is_local)
            words = [job.verb, *self._options(job.options, known), *self._fields(job, who, is_local=is_local)]
            self._check_written_folders(job, known, who)
            words += [f"--memory={memory}"] if memory else []
            words += [] if is_local else ["--executor=cluster", *settings.cluster]
            words += self._places(job, known, is_local=is_local)
            if any("\0" in word for word in words) or sum(map(len, words)) > WORDS_BYTES_MAX:
                raise UsageError("the command contains a NUL or exceeds 1 MiB: name a folder instead of its files")
            inputs = settings.grammar.check(words)
            for path in inputs if job.verb == "streaming" else ():  # which makes several of one with commas or braces
                self._job_input(path, is_local=is_local)
        except UsageError as error:
            raise bad_request(str(error)) from error
        return words, memory if is_local else 0

    def _memory(self, job: Submission, *, is_local: bool) -> int:
        most = self._settings.memory
        asked = job.resources.memory
        if asked is None:
            return most // self._settings.running_max if is_local else 0
        memory = parse_size(asked)
        if not memory or (is_local and memory > most):
            raise UsageError(f"memory {asked}: this service has {show_size(most)} for all jobs: ask for less")
        return memory

    def _options(self, options: Mapping[str, Value], known: Mapping[str, Option]) -> Iterator[str]:
        if options.get("format") == "avro" and "registry" not in options:  # the job would use that of its settings
            raise UsageError("the format avro needs a schema registry: name an allowed one as the option registry")
        for given, value in options.items():
            name = given.replace("_", "-")
            if name in FIELDS and name not in known:
                raise UsageError(f"{name} is not an option here: use the field {FIELDS[name]}")
            if name in ("store", "kafka-config"):
                what = "stores" if name == "store" else "Kafka's clients"
                remedy = f"remove it, and ask for 'mrcore serve --{name}'"
                raise UsageError(f"a submission cannot configure {what}: {remedy}")
            if name not in known:
                raise UsageError(f"no option {given!r}{did_you_mean(name, known) or ': see /api/v1/verbs'}")
            flag = known[name].flag
            kind = known[name].kind
            if (kind == "switch") != isinstance(value, bool) or (
                isinstance(value, list) and kind not in ("list", "paths")
            ):
                wanted = "true or false" if kind == "switch" else "a string or a number"
                raise UsageError(f"option {given}: {value!r}: write {wanted}")
            if kind == "switch":
                yield from [flag] if value else []
            elif kind in ("path", "paths"):
                for path in value if isinstance(value, list) else [str(value)]:
                    yield from [f"{flag}={one}" for one in values_of(self.allowed, name, known[name], path)]
            elif name == "registry":
                yield f"{flag}={self.allowed.servers.registry(str(value))}"
            elif name == "group":
                yield f"{flag}={self.allowed.servers.group(str(value))}"
            elif flag and name != "executor":
                yield from [f"{flag}={one}" for one in (value if isinstance(value, list) else [value])]

    def _check_written_folders(self, job: Submission, known: Mapping[str, Option], who: Submitter) -> None:
        """Applies the rules for outputs to other folders that the job makes, such as that of its reports."""
        for name, value in job.options.items():
            if known[name.replace("_", "-")].use == "folder written":
                self._output(job, who, str(value), is_local=True)

    def _fields(self, job: Submission, who: Submitter, *, is_local: bool) -> Iterator[str]:
        for name, value in (("output", job.output), ("reducers", job.reducers)):
            if value is not None and name not in self._settings.grammar.fields[job.verb]:
                raise UsageError(f"{job.verb} takes no {name}: omit that field")
        if job.output is not None:
            yield f"--output={self._output(job, who, job.output, is_local=is_local)}"
        if job.reducers is not None:
            yield f"--{'numReduceTasks' if job.verb == 'streaming' else 'reducers'}={job.reducers}"
        if job.resources.workers is not None:
            if not is_local:
                raise UsageError("resources.workers does not apply to a cluster, whose workers set -j: omit it")
            yield f"--workers={job.resources.workers}"
        if not job.combiner:
            if job.verb != "run":
                raise UsageError(f"{job.verb} has no combiner to turn off: omit the field combiner")
            yield "--combiner=off"

    def _output(self, job: Submission, who: Submitter, given: str, *, is_local: bool) -> str:
        if server_kind(given):
            return self.allowed.servers.output(given, job.options.get("table"))
        replaces = bool(job.options.get("overwrite") or job.options.get("resume"))
        if not is_local and _DATASET.fullmatch(given):
            if replaces:  # else only the cluster knows whether the name is free
                check_place(who, given)
            return given
        path = self.allowed.resolve_output(given)
        if is_url(path):  # only the job can ask the store what is there, and so whether it still has an owner
            return path
        check_place(who, path, replaces=replaces)
        if not replaces and is_job_running(os.fsencode(path)):  # with those options, it may be over when this one runs
            error = job_is_running(os.fsencode(given), "output", "the option overwrite")
            raise Refusal(409, "output_exists", str(error))
        if not replaces and _has_content(path):
            remedy = "name another one, or replace it with the option overwrite"
            raise Refusal(409, "output_exists", f"output exists: {given}: {remedy}")
        return path + ("/" if given.endswith("/") else "")  # which says that a name such as counts.txt means a folder

    def _places(self, job: Submission, known: Mapping[str, Option], *, is_local: bool) -> list[str]:
        """Returns the words that have no option."""
        words = [str(job.options.get(name, "")) for name, option in known.items() if not option.flag]
        if not all(word.isascii() and word.isdigit() for word in words):
            names = ", ".join([name for name, option in known.items() if not option.flag])
            raise UsageError(f"{job.verb} needs a number: write it as the option {names}")
        self._check_code_fields(job)
        if job.verb != "run" and not job.inputs:
            raise UsageError("no input: name files or folders as inputs")
        if job.verb == "grep" and not (job.options.get("file") or job.options.get("regexp", []) != []):
            raise UsageError("grep needs a pattern: write it as the option regexp, or name a file of them as file")
        if job.verb == "mix":
            return [self._weighted_input(one, is_local=is_local) for one in job.inputs]
        inputs = [self._job_input(one, is_local=is_local) for one in job.inputs]
        if job.verb == "streaming":
            return [*self._attachments(job), *self._shipped(job), *[f"--input={one}" for one in inputs]]
        if job.verb not in FILE_VERBS:
            return [*words, *inputs]
        file = self.job_file(job)
        return [*self._attachments(job), file, *inputs, "--", *job.arguments]

    def _check_code_fields(self, job: Submission) -> None:
        """Refuses fields about code that the verb has no use for."""
        has_bundle = job.verb in (*FILE_VERBS, "streaming")
        if (not has_bundle and (job.file or job.bundle)) or (job.verb not in FILE_VERBS and job.arguments):
            what = "arguments" if has_bundle else "file, bundle or arguments"
            raise UsageError(f"{job.verb} takes no {what}: omit them, or use the verb run")
        if job.env and job.verb not in ("run", "streaming"):
            raise UsageError("env requires the verb run or streaming: omit it")
        if job.files and (job.bundle is None or job.verb != "run"):
            raise UsageError("files requires a bundle and the verb run: omit it")
        if job.cwd is not None and (job.bundle is None or "\0" in job.cwd):  # code could go to any folder by itself
            raise UsageError("cwd requires a bundle, and must not contain a NUL: omit it")
        if job.cwd is not None and job.verb == "streaming":  # relative paths are checked from the first root
            raise UsageError("streaming runs its programs in a directory of their own: omit cwd")

    def _job_input(self, given: str, *, is_local: bool) -> str:
        return given if not is_local and _DATASET.fullmatch(given) else self._input(given)

    def _weighted_input(self, given: str, *, is_local: bool) -> str:
        path, _, weight = given.rpartition("=")
        if not path or not re.fullmatch(r"[0-9.eE+-]+", weight):
            raise UsageError(f"a source without a weight: {given}: write PATH=WEIGHT, as in web/=0.7")
        return f"{self._job_input(path, is_local=is_local)}={weight}"

    def _shipped(self, job: Submission) -> list[str]:
        """Returns the options that make the bundle of a streaming job the working directory of its programs."""
        if job.bundle is None:
            return []
        folder = self._bundle_folder(job)
        return [f"--file={os.path.join(folder, name)}" for name in sorted(os.listdir(folder))]

    def _input(self, given: str) -> str:
        return self.allowed.servers.topic(given) if server_kind(given) else self.allowed.resolve(given)

    def _attachments(self, job: Submission) -> list[str]:
        """Returns the options for the variables and data files of a job in Python."""
        if job.env:
            self.check_bundles()  # variables such as LD_PRELOAD would run any code
        how = "remove it, or give the value to your code under another name"
        for name in job.env:
            if self.allowed.prefixes and _OF_STORES.fullmatch(name) and not _OWN_KEYS.fullmatch(name):
                raise UsageError(f"the variable {name} could change how the service reaches its stores: {how}")
            if self.allowed.servers.roots and _OF_SERVERS.fullmatch(name):
                raise UsageError(f"the variable {name} could change how the service reaches its servers: {how}")
        paths = []
        for name in job.files:
            folder = os.path.realpath(self._bundle_folder(job))
            path = "" if "\0" in name else os.path.realpath(os.path.join(folder, name))
            if not path or not is_under(path, folder) or not os.path.isfile(path):
                raise UsageError(f"no data file {name!r} in the bundle: write its path from the root")
            paths.append(path)
        names = variables_of(job.env)
        files = files_of(paths)
        return [*[f"--env={name}" for name in names], *[f"--file={path}" for path in files.values()]]

    def _bundle_folder(self, job: Submission) -> str:
        assert job.bundle is not None
        self.check_bundles()
        return self._bundles.unpack(job.bundle, (job.file or "").partition(":")[0])

    def job_file(self, job: Submission) -> str:
        """Returns ``/PATH/JOB.py[:NAME]`` of a job in Python. It unpacks the bundle."""
        file, colon, name = (job.file or "").partition(":")
        if not file.endswith(".py") or "\0" in file:
            raise bad_request("no job file: set file to JOB.py or JOB.py:NAME, or use a verb that loads none")
        if job.bundle is not None:
            folder = self._bundle_folder(job)
            where = "the bundle"
        elif self._settings.jobs_dir:
            folder = self._settings.jobs_dir
            where = "--jobs-dir"
        else:
            raise bad_request(f"no bundle with {file}: send it to /api/v1/blobs, and name that blob as bundle")
        path = os.path.realpath(os.path.join(folder, file))
        if not is_under(path, os.path.realpath(folder)) or not os.path.isfile(path):
            raise bad_request(f"no file {file} in {where}: write its path from the root")
        return path + colon + name

    def check_bundles(self) -> None:
        """Raises Refusal if this service takes no code."""
        if not self._settings.takes_bundles:
            raise Refusal(403, "no_bundles", "this service takes no code: name a verb, or a file under its --jobs-dir")


def _by_long_names(options: Mapping[str, Value], known: Mapping[str, Option]) -> dict[str, Value]:
    """Replaces the letters of short flags, as in ``{"k": ["2,2n"]}``."""
    long_names = {option.letter: name for name, option in known.items() if option.letter}
    if twice := next((name for name in options if long_names.get(name, name) in options.keys() - {name}), None):
        raise bad_request(f"{twice} and {long_names[twice]} are the same option: omit one of them")
    return {long_names.get(name, name): value for name, value in options.items()}


def refuse_secrets(values: Iterable[object]) -> None:
    """Raises Refusal if a part of a submission has a URL with a secret. Every viewer can read submissions."""
    if any(has_secret(str(value)) for value in values):
        what = "the submission has a URL with a password or a signed query, which all viewers could read"
        raise bad_request(f"{what}: remove that, or pass the URL to a job in Python as a variable in env")


def _has_content(path: str) -> bool:
    try:
        with os.scandir(path) as entries:
            return next(entries, None) is not None
    except OSError:  # a file, or nothing; what else is wrong, the job says
        return os.path.lexists(path) and not os.path.isdir(path)
