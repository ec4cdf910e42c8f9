"""``mrcore serve``: runs the job service."""

from __future__ import annotations

import argparse
import itertools
import os
import sys

from mrcore.cli.arguments.input_options import add_store
from mrcore.cli.arguments.server_options import add_kafka_config
from mrcore.cli.daemon import serve
from mrcore.cli.parser import Commands, add_command, add_verbose
from mrcore.cli.printing.output import write_out
from mrcore.errors import InputError, MrcoreError, UsageError, reason, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    import socket
    from collections.abc import Callable, Iterable

    from mrcore.net.addresses import Address, Endpoint
    from mrcore.service.server import HttpService
    from mrcore.service.settings import Settings

_NOTES = """\
At startup, the service prints a link that signs one browser in to the dashboard. If the service stops, its jobs keep
running, and it finds them again when it restarts.

Unless --no-bundles is given, anyone who may submit a job can run any code as the service's user. Create tokens with
'mrcore token new --scope SCOPE'.

When a job accesses a URL that --allow permits, it uses the service's --store settings and the credentials in the
service's environment.

servers for --allow:
  kafka://HOST:PORT[,HOST:PORT]          all topics, except internal ones
  kafka://HOST:PORT[,HOST:PORT]/TOPIC    one topic
  registry+https://HOST:PORT             a schema registry
  postgresql://USER@HOST:PORT/DATABASE   all tables; add /TABLE for one
"""
_EXAMPLES = """\
mrcore serve --allow /data --allow s3://logs/2026
mrcore serve --allow /data --coordinator 10.0.0.1 --token-file cluster.token
mrcore serve --allow /data --listen 0.0.0.0 --host jobs.example.org \\
  --tls-cert cert.pem --tls-key key.pem
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore serve``."""
    summary = "run the job service: an HTTP API and a dashboard"
    parser = add_command(verbs, "serve [options]", summary, _EXAMPLES, _NOTES, is_grouped=True)
    parser.set_defaults(run=run)
    common = parser.common
    network = parser.group("network")
    jobs = parser.group("job")
    limits = parser.group("limit")
    common.add_argument(
        "--allow", action="append", default=[], metavar="DIR|URL", help="jobs may read and write here (default: .)"
    )
    add_store(jobs)
    add_kafka_config(jobs)
    common.add_argument(
        "--listen", default="127.0.0.1", metavar="HOST[:PORT]", help="address to listen on (default: 127.0.0.1:7463)"
    )
    common.add_argument(
        "--views",
        action="append",
        default=[],
        metavar="DIR",
        help="serve this materialized view, or directory of views; it need not exist yet",
    )
    add_state(common)
    add_verbose(parser)
    network.add_argument("--tls-cert", metavar="FILE", help="serve HTTPS with this certificate")
    network.add_argument("--tls-key", metavar="FILE", help="the certificate's private key")
    network.add_argument(
        "--host", action="append", default=[], metavar="NAME", help="accept requests for this host name"
    )
    network.add_argument(
        "--behind-proxy",
        action="append",
        default=[],
        metavar="NAME[:PORT]",
        help="host name of a reverse proxy that terminates TLS",
    )
    jobs.add_argument("--jobs-dir", metavar="DIR", help="directory of job files that submissions may name")
    jobs.add_argument(
        "--no-bundles", action="store_true", help="reject uploaded code, and the commands score, rewrite and streaming"
    )
    jobs.add_argument("--coordinator", metavar="HOST[:PORT]", help="run jobs on this cluster")
    jobs.add_argument("--token-file", metavar="FILE", help="file with the cluster's submit token")
    limits.add_argument("--running", type=int, default=2, metavar="N", help="maximum concurrent jobs (default: 2)")
    limits.add_argument("--memory", metavar="SIZE", help="total memory budget (default: half of available RAM)")
    limits.add_argument("--queued", type=int, default=10_000, metavar="N", help="maximum queued jobs (default: 10000)")
    limits.add_argument("--streams", type=int, default=8, metavar="N", help="maximum concurrent streams (default: 8)")
    limits.add_argument(
        "--max-restarts", type=int, default=5, metavar="N", help="maximum consecutive restarts of a stream (default: 5)"
    )
    limits.add_argument(
        "--rate", type=float, default=500, metavar="N", help="write requests per second per token (default: 500)"
    )
    limits.add_argument(
        "--keep-jobs", type=int, default=100_000, metavar="N", help="jobs to keep in the history (default: 100000)"
    )
    limits.add_argument("--keep-for", default="90d", metavar="TIME", help="retention of finished jobs (default: 90d)")


def add_state(group: argparse._ActionsContainer) -> None:
    """Adds ``--state``, the base directory for the service's state."""
    group.add_argument(
        "--state",
        metavar="DIR",
        help="base directory for the job service's state (default: $XDG_STATE_HOME, or ~/.local/state)",
    )


def use_state(arguments: argparse.Namespace) -> None:
    """Applies ``--state`` to this process and its children, by setting ``$XDG_STATE_HOME``."""
    if arguments.state is not None:
        os.environ["XDG_STATE_HOME"] = os.path.abspath(arguments.state)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs the service until a signal ends it."""
    from mrcore.net.addresses import parse_addresses, resolve
    from mrcore.service.settings import PORT

    try:
        from mrcore.service.server import HttpService, ListenOptions
    except ModuleNotFoundError as error:
        if (error.name or "").startswith("mrcore"):
            raise
        from mrcore.base.extras import install_advice

        raise UsageError(f"the service needs {error.name}: {install_advice('service')}") from error
    use_state(arguments)
    address, *extra_addresses = parse_addresses(arguments.listen, PORT)
    if extra_addresses or (arguments.tls_cert is None) != (arguments.tls_key is None):
        raise UsageError(
            "invalid network options: give one --listen address, and both or neither of --tls-cert and --tls-key"
        )
    endpoint = resolve(address)[0]
    settings = _settings(arguments, address)
    if not endpoint.is_loopback and not settings.is_secure:
        remedy = "add --tls-cert FILE --tls-key FILE, or --behind-proxy NAME if a proxy speaks HTTPS"
        raise UsageError(f"tokens would cross the network in the clear: {address}: {remedy}")
    if arguments.no_bundles:
        _check_roots_hold_only_data(settings, arguments)
    scheme = "http" if arguments.tls_cert is None else "https"
    listen_options = ListenOptions(
        lambda: _listen(scheme, address, endpoint, arguments.host), arguments.tls_cert, arguments.tls_key
    )

    def start(note: Callable[[str], None]) -> HttpService:
        from mrcore.client.links import public_url

        service = HttpService(settings, listen_options, note)
        note(f"listens at {service.url}; jobs may use {', '.join(map(shown, settings.roots))}")
        note(f"the admin's token is in {shown(service.folder)}/token")
        proxy_url = f"https://{settings.proxies[0]}" if settings.proxies else ""
        write_out(f"{public_url(service.url, proxy_url)}login?code={service.code}")  # a secret, so not in the log
        return service

    return serve(arguments, start)


def _listen(scheme: str, address: Address, endpoint: Endpoint, host_names: list[str]) -> tuple[socket.socket, str]:
    """Opens the listening socket. Returns it together with the service's base URL."""
    from mrcore.net.addresses import Address, listen_at

    try:
        listener = listen_at(endpoint)
    except OSError as error:
        raise MrcoreError(f"cannot listen: {endpoint}: {reason(error)}: name another port with --listen") from error
    if host_names and scheme == "https":
        host = host_names[0]
    elif address.host in ("0.0.0.0", "::"):
        host = "localhost"
    else:
        host = address.host
    return listener, f"{scheme}://{Address(host, listener.getsockname()[1])}"


def _settings(arguments: argparse.Namespace, address: Address) -> Settings:
    """Validates the options of ``mrcore serve``, and returns the service's settings."""
    from mrcore.base.config import parse_size
    from mrcore.cli.service.submitted_verbs import grammar
    from mrcore.resources import available_memory
    from mrcore.service.settings import Settings
    from mrcore.windowing.times import parse_duration

    for name in ("running", "queued", "rate", "keep_jobs"):
        if not 0 < getattr(arguments, name) < 1e9:
            raise UsageError(
                f"invalid --{name.replace('_', '-')} {getattr(arguments, name)}: write a number above 0 and below "
                "1,000,000,000"
            )
    for flag, number in (("--streams", arguments.streams), ("--max-restarts", arguments.max_restarts)):
        if number < 0:
            raise UsageError(f"invalid {flag} {number}: write a number above 0, or 0 for none")
    for name in (*arguments.host, *arguments.behind_proxy):
        if "/" in name or "*" in name or not name:
            raise UsageError(f"invalid host name: {shown(name)}: write a name such as jobs.example.org")
    listen_host = f"[{address.host}]" if ":" in address.host else address.host
    hosts = [*arguments.host, *([] if address.host in ("0.0.0.0", "::") else [listen_host])]
    return Settings(
        grammar(),
        _roots(arguments.allow or ["."]),
        available_memory() // 2 if arguments.memory is None else parse_size(arguments.memory),
        jobs_dir="" if arguments.jobs_dir is None else _resolve_directory(arguments.jobs_dir, "--jobs-dir"),
        takes_bundles=not arguments.no_bundles,
        cluster=_cluster(arguments),
        running_max=arguments.running,
        queued_max=arguments.queued,
        streams_max=arguments.streams,
        keep_jobs=arguments.keep_jobs,
        restarts_max=arguments.max_restarts,
        keep_s=parse_duration(arguments.keep_for, "--keep-for") / 1e6,
        hosts=tuple([host.lower() for host in hosts]),
        proxies=tuple([proxy.lower().removesuffix(":443") for proxy in arguments.behind_proxy]),
        is_secure=arguments.tls_cert is not None or bool(arguments.behind_proxy),
        rate=arguments.rate,
        views=tuple(map(os.path.abspath, arguments.views)),
    )


def _check_roots_hold_only_data(settings: Settings, arguments: argparse.Namespace) -> None:
    """Rejects ``--allow`` roots that would let a submitter run code despite ``--no-bundles``.

    In such a root, a job could overwrite code that runs later, or read a secret that permits running code.
    """
    import mrcore
    from mrcore.net.tokens import FILE_VARIABLE, default_token_file
    from mrcore.service.allowed import is_under

    sensitive_paths: dict[str, Iterable[str | None]] = {
        "--jobs-dir": [settings.jobs_dir],
        "mrcore": mrcore.__path__,
        "Python": [sys.prefix, sys.base_prefix],
        "a Python module directory": [entry or "." for entry in sys.path],
        "the home directory": [os.path.expanduser("~")],
        "a token file": [arguments.token_file, os.environ.get(FILE_VARIABLE), os.fsdecode(default_token_file())],
        "--tls-key": [arguments.tls_key],
        "Kafka's settings": [os.environ.get("MRCORE_KAFKA_CONFIG")],
        "a libpq file": [os.environ.get(name) for name in ("PGPASSFILE", "PGSERVICEFILE", "PGSSLKEY")],
    }
    for root, (description, paths) in itertools.product(settings.roots, sensitive_paths.items()):
        for path in map(os.path.realpath, filter(None, paths)):
            if is_under(path, root) or (description == "--jobs-dir" and is_under(root, path)):
                overlap = f"--allow {shown(root)} overlaps {description}, {shown(path)}"
                raise UsageError(
                    f"submitters could run code despite --no-bundles: {overlap}: allow only data directories"
                )


def _roots(locations: list[str]) -> tuple[str, ...]:
    """Returns the normalized ``--allow`` values, with directories before URLs."""
    from mrcore.base.urls import is_url
    from mrcore.service.allowed import allowed_prefix

    roots = [
        allowed_prefix(location) if is_url(location) else _resolve_directory(location, "--allow")
        for location in locations
    ]
    return tuple(sorted(roots, key=is_url))  # jobs run in the first directory


def _resolve_directory(directory: str, option: str) -> str:
    """Returns the real path of a directory passed to ``option``, which must exist and have a printable name."""
    path = os.path.realpath(directory)
    if not os.path.isdir(path) or shown(path) != path:
        raise InputError(
            f"not a directory, or its name is not printable: {shown(directory)}: name another with {option}"
        )
    return path


def _cluster(arguments: argparse.Namespace) -> tuple[str, ...]:
    """Validates the cluster options, and returns them as command-line arguments for jobs; empty without a cluster."""
    if arguments.coordinator is None:
        if arguments.token_file is not None:
            raise UsageError("--token-file requires --coordinator: for service tokens, see 'mrcore token new --help'")
        return ()
    from mrcore.net.addresses import COORDINATOR_PORT, parse_addresses
    from mrcore.net.tokens import TokenSource
    from mrcore.wire.greetings import Role

    parse_addresses(arguments.coordinator, COORDINATOR_PORT)
    TokenSource(os.fsencode(arguments.token_file or "")).for_dialler(Role.DRIVER)  # fail now rather than in every job
    token = [] if arguments.token_file is None else [f"--token-file={os.path.abspath(arguments.token_file)}"]
    return (f"--coordinator={arguments.coordinator}", *token)
