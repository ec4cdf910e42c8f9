"""``mrcore coordinator``: runs the coordinator of a cluster until it is stopped."""

from __future__ import annotations

import argparse
import os

from mrcore.cli.service import add_service_verb, serve
from mrcore.errors import DiskFullError, UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.cli.service import Service
    from mrcore.distributed.coordinator.metrics_port import Measured
    from mrcore.distributed.raft.peer_links import Group
    from mrcore.net.tokens import TokenSource

_ABOUT = """\
Assigns the tasks of all jobs in a cluster to its workers. Start it on one machine, then
'mrcore worker' on the others, and add --executor cluster to any job.
"""
_EXAMPLES = """\
example:
  mrcore token new
  mrcore coordinator --listen 192.168.1.10 --state /var/lib/mrcore

All that it knows is in the directory --state. If it is stopped, or its machine fails, start it
again with the same directory: jobs go on.

With --log raft, several coordinators have the same log. When the one that leads dies, another
one leads within about a second, as long as more than half of them are up. Give all the same
--peers, and each its own number; copy the file of tokens to all:
  mrcore coordinator --log raft --peers 10.0.0.1,10.0.0.2,10.0.0.3 --id 1 --state /var/lib/mrcore
Workers and jobs get the same list: --coordinator 10.0.0.1,10.0.0.2,10.0.0.3

With --log pbft, coordinators check each other, and one of four may lie. Make their keys once:
  mrcore coordinator keys --peers 10.0.0.1,10.0.0.2,10.0.0.3,10.0.0.4 --out keys
  mrcore coordinator --log pbft --token-file coordinator-1.keys --state /var/lib/mrcore
"""

_KEYS = """\
Writes the token files of a cluster whose coordinators check each other (--log pbft):
  coordinator-N.keys  for coordinator N alone
  worker.keys         for the machines of workers
  driver.keys         for those who run jobs
  owner.keys          signs the list of coordinators: keep it where no network is
Each is given to --token-file.
"""


def add_parser(verbs: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    """Adds the verb."""
    parser = add_service_verb(verbs, "coordinator", "assign the tasks of a cluster's jobs", _ABOUT, _EXAMPLES)
    parser.set_defaults(run=run)
    parser.add_argument(
        "--listen", metavar="HOST[:PORT]",
        help="where workers and drivers connect; several with commas (default: 127.0.0.1, port 7461; with "
        "--peers, its own address there)",
    )  # fmt: skip
    parser.add_argument(
        "--advertise", metavar="HOST[:PORT]",
        help="where workers reach its second port (default: beside --listen, port 7460)",
    )  # fmt: skip
    parser.add_argument("--state", metavar="DIR", help="a directory that it has for itself; it needs one")
    parser.add_argument(
        "--log", choices=("file", "raft", "pbft"), default="file",
        help="who keeps what it decides: its disk, all --peers, or all of them without trusting each other",
    )
    parser.add_argument("--peers", metavar="A,B,C", help="HOST[:PORT] of all coordinators, in the same order on each")
    parser.add_argument("--id", metavar="N", type=int, help="which of --peers this one is, from 1")
    parser.add_argument(
        "--join", action="store_true", help="the others have a log already, and this one is new or has lost its --state"
    )
    parser.add_argument("--token-file", metavar="FILE", help="has the cluster's tokens, see 'mrcore token --help'")
    parser.add_argument(
        "--metrics", metavar="HOST[:PORT]",
        help="answer /metrics and /healthz there (port 7459); 'mrcore token show --metrics' prints the token",
    )  # fmt: skip
    parser.add_argument("--metrics-cert", metavar="FILE", help="PEM, for HTTPS there; other machines need that")
    parser.add_argument("--metrics-key", metavar="FILE", help="its key (default: in the same file)")
    actions = parser.add_subparsers(dest="action", metavar="")
    keys = actions.add_parser(
        "keys", help="write the token files of coordinators that check each other", description=_KEYS,
        formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False,
    )  # fmt: skip
    keys.set_defaults(run=run_keys)
    keys.add_argument("--peers", metavar="A,B,C", required=True, help="HOST[:PORT] of all coordinators: 4, 7 or 10")
    keys.add_argument("--out", metavar="DIR", required=True, help="a directory for the files")
    keys.add_argument("--replace", action="store_true", help="new keys for the cluster whose owner.keys is there")
    keys.add_argument("-v", "--verbose", action="store_true", help="tracebacks of mrcore's own")


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Runs the coordinator until a signal ends it."""
    from mrcore.distributed.coordinator.server import ClusterServer, ServerOptions
    from mrcore.net.addresses import COORDINATOR_PORT, parse_addresses
    from mrcore.net.tokens import TokenSource

    if not arguments.state:
        raise UsageError("a coordinator without a directory: name one with --state DIR")
    group = _group_of(arguments)
    own = group.addresses[group.me] if group is not None else None
    addresses = (own,) if own and not arguments.listen else parse_addresses(
        arguments.listen or "127.0.0.1", COORDINATOR_PORT
    )
    named = arguments.advertise
    advertised = parse_addresses(named, COORDINATOR_PORT - 1) if named else ()
    tokens = TokenSource(None if arguments.token_file is None else os.fsencode(arguments.token_file))
    state = os.fsencode(arguments.state)

    def start(note: Callable[[str], None]) -> Measured:
        options = ServerOptions(
            state, addresses, tokens, lambda text: note(_with_own_remedy(text)), has_members=True, advertised=advertised
        )
        if arguments.log == "pbft":
            from mrcore.distributed.pbft.start import start_coordinator

            listen, peers = [
                parse_addresses(one, COORDINATOR_PORT) if one else () for one in (arguments.listen, arguments.peers)
            ]
            return start_coordinator(options._replace(addresses=listen), peers=peers, number=arguments.id)
        if group is None:
            return ClusterServer(options)
        from mrcore.distributed.raft.raft_coordinator import RaftCoordinator

        return RaftCoordinator(options, group)

    try:
        return serve(arguments, _with_metrics(arguments, tokens, start))
    except DiskFullError as error:
        raise DiskFullError(_with_own_remedy(str(error))) from error


def _with_metrics(
    arguments: argparse.Namespace, tokens: TokenSource, start: Callable[[Callable[[str], None]], Measured]
) -> Callable[[Callable[[str], None]], Service]:
    """Returns what starts a coordinator together with its port for metrics, if it is to have one.

    Raises:
        UsageError, InputError: the options do not fit together, or their files cannot be used.
    """
    if arguments.metrics_key and not arguments.metrics_cert:
        raise UsageError("--metrics-key without a certificate: add --metrics-cert FILE")
    if not arguments.metrics:
        if arguments.metrics_cert:
            raise UsageError("--metrics-cert without a port: add --metrics HOST[:PORT]")
        return start
    from mrcore.distributed.coordinator.metrics_port import METRICS_PORT, MetricsPort, check_reach
    from mrcore.net.addresses import parse_addresses
    from mrcore.net.certificates import given_certificate

    addresses, file = parse_addresses(arguments.metrics, METRICS_PORT), arguments.metrics_cert
    certificate = given_certificate(os.fsencode(file), os.fsencode(arguments.metrics_key or file)) if file else None
    check_reach(addresses, certificate)
    return lambda note: MetricsPort(start(note), addresses, certificate, tokens, note)


def _with_own_remedy(text: str) -> str:
    """Returns an error with what a coordinator can do about a full disk, in the place of what a job can do."""
    from mrcore.storage.files import ELSEWHERE

    return text.replace(ELSEWHERE, "move its --state to another disk")


def _group_of(arguments: argparse.Namespace) -> Group | None:
    """Returns the coordinators that share a log; None: this one is alone.

    Raises:
        UsageError: the options do not fit together.
    """
    if arguments.log == "file":
        if arguments.peers or arguments.id is not None or arguments.join:
            raise UsageError("--peers, --id and --join are for coordinators that share a log: add --log raft")
        return None
    if arguments.log == "pbft":
        if arguments.join:
            raise UsageError("--join is for --log raft: the token file of a pbft cluster says who belongs to it")
        return None
    from mrcore.distributed.raft.peer_links import Group
    from mrcore.net.addresses import COORDINATOR_PORT, parse_addresses

    if not arguments.peers or arguments.id is None:
        raise UsageError("--log raft needs --peers with all coordinators, and --id with the number of this one")
    return Group(parse_addresses(arguments.peers, COORDINATOR_PORT), arguments.id, joins=arguments.join)


def run_keys(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Writes the files, and says what they are for."""
    from mrcore.cli.output import write_note
    from mrcore.distributed.pbft.key_files import make_keys
    from mrcore.net.addresses import COORDINATOR_PORT, parse_addresses

    addresses = parse_addresses(arguments.peers, COORDINATOR_PORT)
    members = make_keys(os.fsencode(arguments.out), addresses, replace=arguments.replace)
    write_note(
        f"mrcore: the keys are in {arguments.out}: give each coordinator its own coordinator-N.keys, workers "
        f"worker.keys, and drivers driver.keys; fingerprint {members.fingerprint}"
    )
    return 0
