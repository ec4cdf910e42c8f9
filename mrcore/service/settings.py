"""The settings of the service; see ``mrcore serve --help``."""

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
        flag: the command-line flag, or empty for a positional argument before the inputs.
        kind: a ``list`` may be repeated; a ``path`` must be under an allowed root; ``paths`` is both.
        choices: the allowed values, or empty to allow any.
        is_usual: whether the submission form always shows a field for it.
        is_required: whether a submission must have either this option or the option ``unless``.
        letter: the letter of its short flag, which a submission may use as its name.
        use: how a job uses its paths.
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
    """Returns whether the value of a ``path`` option is an inline schema or a built-in name instead of a path."""
    is_schema = name == "schema" and (" " in value or "\n" in value) and not is_url(value)
    is_word = (name, value) in (("stop-words", "english"), ("avro-schema", "writer"))
    return (is_schema or is_word) and not os.path.lexists(path)


class Grammar(NamedTuple):
    """The verbs and options of the command line. The CLI supplies them, so adding one needs no change to the service.

    Attributes:
        verbs: the verbs that can be submitted as jobs, each with its options by name.
        check: parses a command line and returns its inputs, or raises UsageError if it is invalid.
        streams: like ``verbs``, for streams.
        fields: the submission fields that each verb accepts, such as ``reducers``.
        corpus_verbs: the verbs that choose the names of their output files.
    """

    verbs: Mapping[str, Mapping[str, Option]]
    check: Callable[[list[str]], list[str]]
    streams: Mapping[str, Mapping[str, Option]]
    fields: Mapping[str, tuple[str, ...]]
    corpus_verbs: tuple[str, ...]


class Settings(NamedTuple):
    """The configuration of a service.

    Attributes:
        roots: where jobs may read and write: directories without symlinks, followed by URL prefixes and servers.
        jobs_dir: a directory of job files that can run without a bundle, or empty for none.
        takes_bundles: whether submitters may upload code.
        cluster: the command-line options for connecting to the cluster, or empty to run jobs on this machine.
        running_max, queued_max: the maximum numbers of running and queued jobs.
        streams_max: the maximum number of running streams.
        restarts_max: the default limit on consecutive restarts of a stream.
        memory: the budget in bytes for all jobs that run on this machine.
        keep_jobs, keep_s: how many finished jobs stay in the history, and for how long.
        hosts: the accepted host names, in addition to the loopback names.
        proxies: ``HOST[:PORT]`` of proxies through which browsers reach the service by HTTPS.
        is_secure: whether browsers reach it by HTTPS.
        rate: the write requests allowed per second and token.
        views: view directories, or directories that contain them.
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
