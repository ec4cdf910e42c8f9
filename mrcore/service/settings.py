"""How the service is started; see ``mrcore serve --help``."""

from __future__ import annotations

import os
from typing import Literal, NamedTuple

from mrcore.base.urls import is_url

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

PORT = 7463
Kind = Literal["switch", "value", "list", "path", "paths"]
PathUse = Literal["read", "file written", "folder written", "model", "shipped"]


class Option(NamedTuple):
    """An option that a submission may have.

    Attributes:
        flag: as the command takes it; empty: it stands before the inputs, without a name.
        kind: a ``list`` may be repeated; a ``path`` must be under an allowed root; ``paths`` is both.
        choices: all of its values; empty: any.
        is_usual: a form always has a field for it.
        is_required: a submission must have it, or else the option ``unless``.
        letter: of its short flag, by which a submission may name it too.
        use: what a job does with its paths.
    """

    flag: str
    kind: Kind
    help: str = ""
    choices: tuple[str, ...] = ()
    is_usual: bool = False
    is_required: bool = False
    unless: str = ""
    letter: str = ""
    use: PathUse = "read"


def is_text(name: str, value: str, path: str) -> bool:
    """Whether the value of an option of kind ``path`` is no path: a schema itself, or a built-in name."""
    is_schema = name == "schema" and (" " in value or "\n" in value) and not is_url(value)
    is_word = (name, value) in (("stop-words", "english"), ("avro-schema", "writer"))
    return (is_schema or is_word) and not os.path.lexists(path)


class Grammar(NamedTuple):
    """What the command takes. The command tells this, so that a new verb or option needs no line in the service.

    Attributes:
        verbs: those that can be submitted, and their options by name.
        check: parses a command line, and returns its inputs, or raises UsageError if it is wrong.
        streams: as ``verbs``, for streams.
        fields: those of a submission that each verb takes, such as ``reducers``.
        corpus_verbs: those that name their output files themselves.
    """

    verbs: Mapping[str, Mapping[str, Option]]
    check: Callable[[list[str]], list[str]]
    streams: Mapping[str, Mapping[str, Option]]
    fields: Mapping[str, tuple[str, ...]]
    corpus_verbs: tuple[str, ...]


class Settings(NamedTuple):
    """See the module.

    Attributes:
        roots: where jobs may read and write: folders without links, and behind them URL prefixes and servers.
        jobs_dir: has files of jobs that need no bundle; empty: there is none.
        takes_bundles: whether submitters may send code.
        cluster: the options with which a command reaches the cluster; empty: jobs run on this machine.
        running_max, queued_max: jobs.
        streams_max: how many streams it runs at a time.
        restarts_max: how often in a row it restarts a stream whose submission does not say.
        memory: bytes for all jobs that run on this machine.
        keep_jobs, keep_s: how many jobs that have ended stay in the history, and for how long.
        hosts: names by which the service may be asked, beside those of loopback.
        proxies: ``HOST[:PORT]`` of proxies, at which browsers reach it by HTTPS.
        is_secure: whether browsers reach it by HTTPS.
        rate: requests a second with which a token may change something.
        views: each is the folder of a view, or has such folders.
    """

    grammar: Grammar
    roots: tuple[str, ...]
    memory: int
    jobs_dir: str = ""
    takes_bundles: bool = True
    cluster: tuple[str, ...] = ()
    running_max: int = 2
    queued_max: int = 10_000
    streams_max: int = 8
    keep_jobs: int = 100_000
    keep_s: float = 90 * 86_400.0
    hosts: tuple[str, ...] = ()
    proxies: tuple[str, ...] = ()
    is_secure: bool = False
    rate: float = 500.0
    views: tuple[str, ...] = ()
    restarts_max: int = 5
