"""``mrcore coordinator``: runs the coordinator of a cluster until it is stopped."""

from __future__ import annotations

import argparse
import os

from mrcore.cli.daemon import serve
from mrcore.cli.parser import Commands, add_command, add_verbose
from mrcore.errors import DiskFullError, UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.cli.daemon import Service
    from mrcore.distributed.coordinator.metrics_port import MetricsSource
    from mrcore.distributed.raft.peer_links import Group
    from mrcore.net.tokens import TokenSource

_EXAMPLES = """\
mrcore token new
mrcore coordinator --listen 10.0.0.1 --state /var/lib/mrcore
mrcore coordinator --log raft --peers a,b,c --id 1 --state /var/lib/mrcore
mrcore coordinator --log pbft --token-file coordinator-1.keys --state state/
"""
_NOTES = """\
Once the coordinator is running, start 'mrcore worker' on the other machines, then add --executor cluster to any job. If
the coordinator stops or crashes, restart it with the same --state, and the jobs continue.

For automatic failover, run several coordinators with --log raft. If the leader fails, another takes over within about a
second, as long as a majority is up. Give each coordinator the same --peers list and token file, and its own --id. Pass
the list of peers to workers and jobs as --coordinator.

With --log pbft, a group of four coordinators keeps working even if one of them gives wrong answers (a Byzantine fault).
Create their keys with 'mrcore coordinator keys'.
"""

_KEYS = """\
files (pass each to --token-file):
  coordinator-N.keys  for coordinator N only
  worker.keys         for workers
  driver.keys         for users who run jobs
  owner.keys          signs the list of coordinators; keep it offline
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore coordinator`` and its ``keys`` subcommand."""
    usage = "coordinator --state DIR [options]"
    parser = add_command(verbs, usage, "run a cluster's coordinator", _EXAMPLES, _NOTES, is_grouped=True)
    parser.set_defaults(run=run)
    common = parser.common
    group = parser.group("high availability")
    metrics = parser.group("metrics")
    common.add_argument("--state", metavar="DIR", help="directory for this coordinator's log (required)")
    common.add_argument(
        "--listen",
        metavar="HOST[:PORT]",
        help="addresses for workers and drivers, separated by commas (default: 127.0.0.1:7461, or its --peers entry)",
    )
    common.add_argument(
        "--advertise", metavar="HOST[:PORT]", help="address of the data port (default: --listen host, port 7460)"
    )
    common.add_argument("--token-file", metavar="FILE", help="the cluster's tokens; see 'mrcore help token'")
    add_verbose(parser)
    group.add_argument(
        "--log",
        choices=("file", "raft", "pbft"),
        default="file",
        help="keep the log on local disk (default), or replicate it with Raft or PBFT",
    )
    group.add_argument("--peers", metavar="A,B,C", help="HOST[:PORT] of all coordinators, in the same order on each")
    group.add_argument("--id", metavar="N", type=int, help="this coordinator's position in --peers, from 1")
    group.add_argument(
        "--join",
        action="store_true",
        help="join an existing Raft group, if this coordinator's --state directory is new or was lost",
    )
    metrics.add_argument(
        "--metrics",
        metavar="HOST[:PORT]",
        help="serve /metrics and /healthz (default port: 7459); 'mrcore token show --metrics' prints the token",
    )
    metrics.add_argument("--metrics-cert", metavar="FILE", help="PEM certificate for HTTPS; required for remote access")
    metrics.add_argument(
        "--metrics-key", metavar="FILE", help="the certificate's private key (default: in the same file)"
    )
    keys = add_command(
        parser.add_commands(),
        "keys --peers A,B,C --out DIR [options]",
        "generate the key files for --log pbft",
        "mrcore coordinator keys --peers a,b,c,d --out keys/",
        _KEYS,
    )
    keys.set_defaults(run=run_keys)
    keys.add_argument("--peers", metavar="A,B,C", required=True, help="HOST[:PORT] of all 4, 7 or 10 coordinators")
    keys.add_argument("--out", metavar="DIR", required=True, help="directory for the files")
    keys.add_argument(
        "--replace",
        action="store_true",
        help="rotate an existing cluster's keys, using the owner.keys file in the --out directory",
    )
    add_verbose(keys)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs the coordinator until a signal ends it."""
    from mrcore.distributed.coordinator.server import ClusterServer, ServerOptions
    from mrcore.net.addresses import COORDINATOR_PORT, parse_addresses
    from mrcore.net.tokens import TokenSource

    if not arguments.state:
        raise UsageError("a coordinator requires a state directory: add --state DIR")
    group = _group_of(arguments)
    own_address = group.addresses[group.me] if group is not None else None
    addresses = (
        (own_address,)
        if own_address and not arguments.listen
        else parse_addresses(arguments.listen or "127.0.0.1", COORDINATOR_PORT)
    )
    advertise_text = arguments.advertise
    advertised = parse_addresses(advertise_text, COORDINATOR_PORT - 1) if advertise_text else ()
    tokens = TokenSource(None if arguments.token_file is None else os.fsencode(arguments.token_file))
    state = os.fsencode(arguments.state)

    def start(note: Callable[[str], None]) -> MetricsSource:
        options = ServerOptions(
            state,
            addresses,
            tokens,
            lambda text: note(_with_coordinator_remedy(text)),
            has_members=True,
            advertised=advertised,
        )
        if arguments.log == "pbft":
            from mrcore.distributed.pbft.pbft_coordinator import start_coordinator

            listen, peers = [
                parse_addresses(text, COORDINATOR_PORT) if text else () for text in (arguments.listen, arguments.peers)
            ]
            return start_coordinator(options._replace(addresses=listen), peers=peers, number=arguments.id)
        if group is None:
            return ClusterServer(options)
        from mrcore.distributed.raft.raft_coordinator import RaftCoordinator

        return RaftCoordinator(options, group)

    try:
        return serve(arguments, _with_metrics(arguments, tokens, start))
    except DiskFullError as error:
        raise DiskFullError(_with_coordinator_remedy(str(error))) from error


def _with_metrics(
    arguments: argparse.Namespace, tokens: TokenSource, start: Callable[[Callable[[str], None]], MetricsSource]
) -> Callable[[Callable[[str], None]], Service]:
    """Returns ``start``, wrapped so that it also opens the metrics port if ``--metrics`` is given.

    Raises:
        UsageError, InputError: the metrics options conflict, or the certificate files cannot be used.
    """
    if arguments.metrics_key and not arguments.metrics_cert:
        raise UsageError("--metrics-key requires a certificate: add --metrics-cert FILE")
    if not arguments.metrics:
        if arguments.metrics_cert:
            raise UsageError("--metrics-cert requires a metrics address: add --metrics HOST[:PORT]")
        return start
    from mrcore.distributed.coordinator.metrics_port import METRICS_PORT, MetricsPort, require_tls_or_loopback
    from mrcore.net.addresses import parse_addresses
    from mrcore.net.certificates import load_certificate

    addresses = parse_addresses(arguments.metrics, METRICS_PORT)
    file = arguments.metrics_cert
    certificate = load_certificate(os.fsencode(file), os.fsencode(arguments.metrics_key or file)) if file else None
    require_tls_or_loopback(addresses, certificate)
    return lambda note: MetricsPort(start(note), addresses, certificate, tokens, note)


def _with_coordinator_remedy(text: str) -> str:
    """Returns a disk-full message with the remedy for jobs replaced by the remedy for a coordinator."""
    from mrcore.storage.filesystem.files import OTHER_LOCATION_REMEDY

    return text.replace(OTHER_LOCATION_REMEDY, "move its --state to another disk")


def _group_of(arguments: argparse.Namespace) -> Group | None:
    """Returns this coordinator's Raft group, or None without ``--log raft``.

    Raises:
        UsageError: ``--peers``, ``--id`` or ``--join`` is missing, or conflicts with ``--log``.
    """
    if arguments.log == "file":
        if arguments.peers or arguments.id is not None or arguments.join:
            raise UsageError("--peers, --id and --join require a replicated log: add --log raft")
        return None
    if arguments.log == "pbft":
        if arguments.join:
            raise UsageError("--join requires --log raft: a PBFT cluster's token files list its members: remove --join")
        return None
    from mrcore.distributed.raft.peer_links import Group
    from mrcore.net.addresses import COORDINATOR_PORT, parse_addresses

    if not arguments.peers or arguments.id is None:
        raise UsageError(
            "--log raft needs --peers and --id: list all coordinators in --peers, and give this coordinator's "
            "position in that list as --id"
        )
    return Group(parse_addresses(arguments.peers, COORDINATOR_PORT), arguments.id, joins=arguments.join)


def run_keys(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Writes the key files of a PBFT cluster, and prints how to distribute them."""
    from mrcore.cli.printing.output import write_note
    from mrcore.distributed.pbft.key_files import make_keys
    from mrcore.net.addresses import COORDINATOR_PORT, parse_addresses

    addresses = parse_addresses(arguments.peers, COORDINATOR_PORT)
    members = make_keys(os.fsencode(arguments.out), addresses, replace=arguments.replace)
    write_note(
        f"mrcore: the keys are in {arguments.out}: give each coordinator its own coordinator-N.keys, give "
        f"worker.keys to workers, and driver.keys to drivers; fingerprint {members.fingerprint}"
    )
    return 0
