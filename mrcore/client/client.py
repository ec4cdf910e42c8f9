"""``mr.Client``: submits jobs to ``mrcore serve``, and looks them up."""

from __future__ import annotations

import os
import string
import sys
import uuid
from urllib.parse import quote

import msgspec

from mrcore.base.urls import fspath_or_url, is_url, refuse_collapsed_url
from mrcore.client.bundle import DATA_FOLDER, OBJECT_FILE, bundle_of_file, bundle_of_object
from mrcore.client.handle import ServedHandle
from mrcore.client.requests import Requests
from mrcore.errors import UsageError
from mrcore.runtime.trace.context import current_parent
from mrcore.service.messages import Blob, Job, JobPage, Resources, Submission
from mrcore.storage.inputs.attachments import files_of, variables_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    Path = str | os.PathLike[str]


class Client:
    """A client of a job service. It is thread-safe, and keeps no connection open.

    Args:
        url: the service's URL. By default ``$MRCORE_SERVER``, or the service that you run on this machine.
        token_file: the file with a token from ``mrcore token new --scope``. By default, the client tries
            ``$MRCORE_TOKEN_FILE``, then ``$MRCORE_TOKEN``, then the token of a service that you run yourself (if the
            URL points to it), and finally ``~/.config/mrcore/token``.
        ca_file: certificates to trust instead of the system's.

    Raises:
        UsageError: there is no URL, or it is plain HTTP to another machine.
        InputError: there is no token, or other users can read its file.

    Example:
        This needs a service that ``mrcore serve`` has started on this machine.

        >>> client = mr.Client()  # doctest: +SKIP
        >>> handle = client.submit("wordcount", "book.txt", options={"lower": True, "top": 1})  # doctest: +SKIP
        >>> list(handle.wait().read())  # doctest: +SKIP
    """

    def __init__(self, url: str | None = None, *, token_file: Path | None = None, ca_file: Path | None = None) -> None:
        file = None if token_file is None else os.fsencode(token_file)
        self._requests = Requests(url, file, None if ca_file is None else os.fspath(ca_file))

    @property
    def url(self) -> str:
        """The service's URL."""
        return self._requests.url

    @property
    def is_local(self) -> bool:
        """Whether you run the service yourself on this machine."""
        return self._requests.is_local

    def submit(
        self,
        job: object,
        inputs: Path | Sequence[Path] = (),
        output: Path | None = None,
        *,
        options: Mapping[str, object] = {},
        arguments: Sequence[str] = (),
        reducers: int | None = None,
        combiner: bool = True,
        priority: int = 0,
        workers: int | None = None,
        memory: str | None = None,
        name: str = "",
        on_server: bool = False,
        key: str | None = None,
        env: Mapping[str, str] | Sequence[str] | None = None,
        files: Sequence[Path] | None = None,
        verb: str = "run",
    ) -> ServedHandle:
        """Submits a job, and returns its handle once the service has stored it. It then runs exactly once.

        Args:
            job: what to run: a built-in command such as ``"wordcount"``, a job file as ``"JOB.py"`` or
                ``"JOB.py:NAME"``, or a ``MapReduce`` or ``Dataset`` object. The Python files and packages next to the
                job file are uploaded too. For an object, the ones next to your program are uploaded.
            inputs, output: paths on the service's machine, or URLs, which the service accesses with its own settings
                and credentials. Relative paths start at the first directory that the service allows jobs to use, or at
                your current directory if you run the service yourself on this machine.
            options: the command's options, such as ``{"lower": True, "top": 20}``, ``{"regexp": ["^a"]}`` for ``grep``,
                or ``{"mapper": "map.py"}`` for ``streaming``. Relative paths among them start at the first directory
                that the service allows jobs to use.
            arguments: passed to the class or function in the job file.
            combiner: if False, map tasks shuffle all their values without combining them.
            priority: among your queued jobs, the highest priority starts first.
            workers, memory: resources to reserve on the service's machine.
            on_server: the job file is already on the service's machine, under its ``--jobs-dir``. For a Hadoop
                ``streaming`` job, this means that no files are uploaded.
            key: an idempotency key: submitting again with the same key returns the earlier job.
            env, files: environment variables and local data files for a Python job; see :class:`mrcore.Local`. For a
                Hadoop ``streaming`` job, ``files`` lists the files or directories to upload, each as ``PATH`` or
                ``PATH#NAME``. Local files that the job's commands name are uploaded too.
            verb: the command that runs a job file: ``"run"``, ``"score"`` or ``"rewrite"``.

        Raises:
            UsageError, InputError, OutputExistsError, AuthenticationError: the service refuses the job.
            MrcoreError: the service cannot be reached, or its queue is full.

        Example:
            This needs a running service.

            >>> counts = mr.read_text("book.txt").words().count()  # doctest: +SKIP
            >>> handle = mr.Client().submit(counts, output="counts/", name="word counts")  # doctest: +SKIP
            >>> handle.wait().outputs  # doctest: +SKIP
        """
        variables = variables_of(env)
        if isinstance(job, str) and job == "streaming":
            verb = job
            file = None
            data_files: dict[str, str] = {}
            bundle, options = self._upload_shipped_files(files or (), options, on_server=on_server)
        else:
            data_files = files_of(files)
            verb, file, bundle = self._upload_code(job, verb, data_files, on_server=on_server)
        if data_files and bundle is None:
            raise UsageError("data files are uploaded with the job's code: submit them with a local JOB.py")
        paths = [inputs] if isinstance(inputs, str | bytes | os.PathLike) else inputs
        name = name or (getattr(job, "__name__", type(job).__name__) if file == OBJECT_FILE else "")
        submission = Submission(
            verb,
            [self._path(path) for path in paths],
            None if output is None else self._path(output),
            dict(options),  # type: ignore[arg-type]
            file,
            bundle,
            list(arguments),
            reducers,
            combiner,
            priority,
            Resources(workers, memory),
            name,
            os.getcwd() if file and bundle and self.is_local else None,
            variables,
            [f"{DATA_FOLDER}/{name}" for name in data_files],
        )
        try:
            body = msgspec.json.encode(submission, enc_hook=fspath_or_url)
        except (TypeError, ValueError) as error:
            raise UsageError(
                f"cannot encode the submission: {error}: use only UTF-8 strings, numbers and lists"
            ) from error
        # HTTP headers must be ASCII.
        key = quote(os.fsencode(key), string.punctuation + " ") if key else str(uuid.uuid4())
        headers = {"Content-Type": "application/json", "Idempotency-Key": key}
        if (parent := current_parent()) is not None:
            headers["traceparent"] = f"00-{parent[0]}-{parent[1]}-{parent[2]:02d}"
        return ServedHandle(self._requests, self._requests.send("POST", "jobs", Job, body, headers).id)

    def _upload_code(
        self, job: object, verb: str, files: Mapping[str, str], *, on_server: bool
    ) -> tuple[str, str | None, str | None]:
        """Uploads the job's code if needed, and returns the submission's verb, file and bundle ID."""
        if isinstance(job, str | os.PathLike):
            job_spec = os.fspath(job)
            if not job_spec.endswith(".py") and ".py:" not in job_spec:
                return job_spec, None, None
            if on_server:
                return verb, job_spec, None
            packed, file = bundle_of_file(job_spec, files)
        else:
            packed = bundle_of_object(self._checked(job), files)
            file = OBJECT_FILE
        return verb, file, self._upload(packed)

    def _upload_shipped_files(
        self, files: Path | Sequence[Path], options: Mapping[str, object], *, on_server: bool
    ) -> tuple[str | None, Mapping[str, object]]:
        """Uploads the files of a Hadoop Streaming job. Returns the bundle ID, and options that refer to those files."""
        from mrcore.client.shipped import shipped_bundle

        paths = [os.fsdecode(path) for path in ([files] if isinstance(files, str | os.PathLike) else files)]
        if on_server:
            if paths:
                raise UsageError(
                    "with on_server, nothing is uploaded, so files= cannot be used: list paths on the service's "
                    "machine under 'files' in options="
                )
            return None, options
        packed, options = shipped_bundle(paths, options)
        return None if packed is None else self._upload(packed), options

    def _upload(self, packed: bytes) -> str:
        return self._requests.send("POST", "blobs", Blob, packed, {"Content-Type": "application/octet-stream"}).blob

    def _checked(self, job: object) -> object:
        """Returns the object to pickle, after checking that the service has the same mrcore and Python versions."""
        from mrcore.dataflow.dataset import Dataset
        from mrcore.dataflow.mapreduce import job_instance_of
        from mrcore.version import __version__

        versions = self._requests.get("version", dict[str, str])
        if (versions["mrcore"], versions["python"].split(".")[:2]) != (__version__, [*map(str, sys.version_info[:2])]):
            version_text = f"mrcore {versions['mrcore']} and Python {versions['python']}"
            raise UsageError(
                f"the service has {version_text}, so it cannot load a job pickled by this program's versions: submit "
                "a file, such as JOB.py"
            )
        return job if isinstance(job, Dataset) else job_instance_of(job)

    def _path(self, user_path: Path) -> str:
        """Returns the path to submit. If the service is local, a relative file path is made absolute."""
        refuse_collapsed_url(path := os.fsdecode(fspath_or_url(user_path)))
        is_local_file = self._requests.is_local and not path.startswith("cluster:") and not is_url(path)
        return os.path.join(os.getcwd(), path) if is_local_file else path

    def job(self, identity: str) -> ServedHandle:
        """Returns the handle of a job by its ID, or a unique part of it. ``last`` is your newest.

        Raises:
            UsageError: there is no such job, or more than one.

        Example:
            This needs a running service.

            >>> mr.Client().job("last").status  # doctest: +SKIP
        """
        if identity == "last":
            newest = next(self.jobs(owner="me", limit=1), None) or next(self.jobs(limit=1), None)
            ids = [] if newest is None else [newest.id]
        else:
            ids = [job.id for job in self.jobs(search=identity, limit=1000) if identity and identity in job.id]
        if len(ids) != 1:
            problem = "more than one job" if ids else "no job"
            raise UsageError(f"{problem} matches {identity!r}: {self.url}: 'mrcore jobs list' shows the job IDs")
        return ServedHandle(self._requests, ids[0])

    def jobs(
        self, *, state: str | None = None, owner: str | None = None, search: str | None = None, limit: int | None = None
    ) -> Iterator[Job]:
        """Yields jobs, the newest first.

        Args:
            owner: list only the jobs submitted with the token of this name, or ``me`` for your own jobs.
            search: words that must all occur in a job's ID, name, command, owner, output or first inputs.
            limit: the maximum number of jobs, or None for all.

        Example:
            This needs a running service.

            >>> for job in mr.Client().jobs(state="succeeded", limit=10):  # doctest: +SKIP
            ...     print(job.id, job.name)
            ...
        """
        cursor = None
        left = sys.maxsize if limit is None else limit
        while left > 0:
            page = self._requests.get(
                "jobs", JobPage, state=state, owner=owner, search=search, limit=min(left, 1000), cursor=cursor
            )
            yield from page.jobs
            cursor = page.next
            left = 0 if page.next is None else left - len(page.jobs)

    def __repr__(self) -> str:
        return f"<Client {self.url}>"
