"""API request and response types for jobs and tokens, shared by the service, its client and its OpenAPI document.

Times are RFC 3339 in UTC, durations are seconds, and sizes are bytes. The first paragraph and the attribute
descriptions of each docstring appear in the document.
"""

from __future__ import annotations

from typing import Annotated, Any, Literal

from msgspec import Meta, Struct

State = Literal["queued", "running", "succeeded", "failed", "cancelled", "interrupted", "crashed", "detached"]
Scope = Literal["viewer", "submitter", "admin"]
SCOPES: tuple[Scope, ...] = ("viewer", "submitter", "admin")
"""Each scope includes the rights of the scopes before it."""
LIVE = ("queued", "running")

Text = Annotated[str, Meta(max_length=4096)]
Path = Annotated[str, Meta(min_length=1, max_length=4096)]
Limit = Annotated[int, Meta(ge=1, le=1000)]
Value = bool | int | float | Text | Annotated[list[Text], Meta(max_length=1000)]
TOKEN_NAME = r"^[A-Za-z0-9][A-Za-z0-9_.@-]{0,63}$"


class Resources(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The resources that a job reserves on the service's machine.

    Attributes:
        workers: processes; by default one for each core.
        memory: such as ``4GiB``; by default an equal share of what the service has. The job waits until it is free.
    """

    workers: Annotated[int, Meta(ge=0, le=4096)] | None = None
    memory: Annotated[str, Meta(max_length=32)] | None = None


class Submission(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A job to be run.

    Attributes:
        verb: the mrcore command, such as ``wordcount``, or ``run`` for a Python job. ``score``, ``rewrite`` and
            ``streaming`` run code too, so a service that accepts no bundles refuses them.
        inputs: files, directories, patterns or URLs under an allowed root, or allowed topics:
            ``kafka://HOST:PORT/TOPIC``. A relative path starts at the first allowed directory. For ``mix``, each is
            ``PATH=WEIGHT``.
        output: a directory or URL for part files, an allowed topic, or ``postgresql://HOST:PORT/DATABASE`` with the
            option ``table``. ``grep`` writes one file, as does ``sort`` unless the name ends in a slash. If omitted,
            the service keeps the command's standard output.
        options: options of the verb without their dashes, as in ``{"lower": true, "agg": ["count"]}``. The patterns of
            ``grep`` are ``regexp``. Models and tokenizers must be files under a root.
        file: for ``run``, ``score`` and ``rewrite``, ``JOB.py`` or ``JOB.py:NAME``, in the bundle or else under
            ``--jobs-dir``. For ``streaming``, the file name of a bundle that is not a zip.
        bundle: a blob with a zip of this file and its modules, or with the file alone. The programs of ``streaming``
            get all of it in their working directory.
        arguments: passed to the class or function of the job.
        reducers: the number of part files.
        combiner: if false, the map tasks of a Python job shuffle all their values without combining them.
        priority: among one token's queued jobs, the highest priority starts first.
        name: a display name; by default the file or the verb.
        cwd: the working directory for the code of a bundle; by default the first root.
        env: environment variables for ``run`` and ``streaming``. The service shows only their names.
        files: data files for all workers, by their paths in the bundle.
    """

    verb: Annotated[str, Meta(max_length=32)] = "run"
    inputs: Annotated[list[Path], Meta(max_length=10_000)] = []
    output: Path | None = None
    options: Annotated[dict[Text, Value], Meta(max_length=100)] = {}
    file: Path | None = None
    bundle: Annotated[str, Meta(pattern="^blob:[0-9a-f]{64}$")] | None = None
    arguments: Annotated[list[Text], Meta(max_length=1000)] = []
    reducers: Annotated[int, Meta(ge=1, le=4096)] | None = None
    combiner: bool = True
    priority: Annotated[int, Meta(ge=-1000, le=1000)] = 0
    resources: Resources = Resources()
    name: Annotated[str, Meta(max_length=200)] = ""
    cwd: Path | None = None
    env: Annotated[dict[str, str], Meta(max_length=1000)] = {}
    files: Annotated[list[Path], Meta(max_length=100)] = []


class PhaseCount(Struct, frozen=True):
    """The progress of one phase, such as ``map``. While the input is read, ``percent`` is based on bytes."""

    name: str
    done: int
    tasks: int
    percent: float


class Job(Struct, kw_only=True):
    """A summary of a job.

    Attributes:
        owner: the name of the token that submitted it, or empty if it was started directly on the service's machine.
            Only admins see such jobs.
        inputs: the first five inputs.
        phase: the running phase, which is number ``stage`` of ``stages``.
        operators: the operators that the running phase executes.
        eta_s: the estimated time until all input is read, at the average speed so far.
        pending_reason: why it is waiting.
        status: the last status that a user function set.
        error: a one-line error message.
        resumes: the job that this one resumes.
    """

    id: str
    state: State
    name: str
    verb: str
    owner: str = ""
    priority: int = 0
    inputs: list[str] = []
    output: str | None = None
    submitted: str
    started: str | None = None
    ended: str | None = None
    seconds: float = 0.0
    phases: list[PhaseCount] = []
    phase: str = ""
    stage: int = 0
    stages: int = 0
    bytes_in: int = 0
    input_bytes: int = 0
    workers: int = 0
    failed_attempts: int = 0
    eta_s: float | None = None
    pending_reason: str | None = None
    status: str = ""
    error: str | None = None
    resumes: str | None = None
    operators: str = ""


class PlanStage(Struct, frozen=True):
    """A stage of the plan, as ``--dry-run`` prints it, but with long texts cut and quoted values left out.

    Attributes:
        reads: the numbers of the stages that it reads.
        operators: such as ``read_csv, filter, group_by``.
        paths: the first five paths that it reads.
    """

    tier: str
    maps: list[str]
    reduce: str | None
    emit: str
    reads: list[int]
    operators: str = ""
    paths: list[str] = []


class SlowRecord(Struct, frozen=True):
    """A record that a user function has been processing for a long time."""

    worker: str
    file: str
    offset: int
    seconds: float


class JobDetail(Job, kw_only=True):
    """The full description of a job.

    Attributes:
        plan: the first 100 stages.
        error_type: the class of the error in Python, such as ``UserCodeError``.
        traceback: the traceback of the user function that failed.
        counters: the job's counters, once it has succeeded.
        translation: ``records_translated`` and ``records_fallback``, once a job with translated mappers has succeeded.
        damage: the parts of its record that could not be read.
    """

    command: list[str] = []
    submission: Submission | None = None
    plan: list[PlanStage] = []
    error_type: str = ""
    traceback: str = ""
    counters: dict[str, int] = {}
    slow_records: list[SlowRecord] = []
    damage: list[str] = []
    translation: dict[str, int] = {}


class JobPage(Struct):
    """A page of the ``total`` matching jobs, the newest first. ``next`` is the cursor of the next page."""

    jobs: list[Job]
    next: str | None
    total: int


class EventPage(Struct):
    """Lines of a job's ``events.jsonl``. Ask again with ``after=next`` while ``more`` is true or the job runs."""

    events: list[dict[str, Any]]
    next: int
    more: bool


class Part(Struct, frozen=True):
    """A file of an output. ``types`` are the column types, if a Python job wrote it."""

    file: str
    bytes: int
    records: int | None = None
    xxh3: str | None = None
    types: list[str | None] = []


class Output(Struct):
    """A job's output. If the job printed its result, ``path`` is null and the only file is ``result``."""

    path: str | None
    parts: list[Part]
    has_manifest: bool = False


class Blob(Struct, frozen=True):
    """An uploaded file. ``blob`` is the ID to use as a submission's ``bundle``."""

    blob: str
    bytes: int


class Token(Struct, frozen=True):
    """An access token. Its secret is shown only when it is created."""

    name: str
    scope: Scope
    created: str
    expires: str | None
    last_used: str | None
    token: str | None = None


class NewToken(Struct, frozen=True, forbid_unknown_fields=True):
    """A token to create."""

    name: Annotated[str, Meta(pattern=TOKEN_NAME)]
    scope: Scope
    expires_in_s: Annotated[float, Meta(gt=0, le=3e9)] | None = None


class Problem(Struct, frozen=True):
    """An error (RFC 9457). ``detail`` is one line with a remedy, and ``code`` is for programs."""

    type: str
    title: str
    status: int
    detail: str
    code: str
