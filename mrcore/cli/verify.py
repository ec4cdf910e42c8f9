"""``mrcore verify``: checks that an output is what the coordinators of a cluster have signed. It needs no network."""

from __future__ import annotations

import argparse
import os

_ABOUT = """\
Checks that an output directory is what the coordinators of a cluster have signed. Jobs on clusters
whose coordinators check each other (--log pbft) write the receipt into the directory. Nobody is
asked for anything: the signatures are in the receipt.
"""
_EXAMPLES = """\
example:
  mrcore verify counts/_receipt.json counts

Compare the fingerprint that is printed with the one of your cluster: 'mrcore coordinator keys'
prints it, too. With --fingerprint, mrcore does that.
"""


def add_parser(verbs: argparse._SubParsersAction[argparse.ArgumentParser]) -> None:
    """Adds the verb."""
    parser = verbs.add_parser(
        "verify", help="check an output against its receipt", description=_ABOUT, epilog=_EXAMPLES, allow_abbrev=False,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )  # fmt: skip
    parser.set_defaults(run=run)
    parser.add_argument("receipt", metavar="FILE", help="the receipt")
    parser.add_argument("output", metavar="DIR", help="the output")
    parser.add_argument("--fingerprint", metavar="TEXT", help="of the cluster's keys")
    parser.add_argument("-v", "--verbose", action="store_true", help="tracebacks of mrcore's own")


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Prints who has signed the output; an error names the part that does not fit."""
    from mrcore.cli.output import write_out
    from mrcore.distributed.pbft.receipts import check_receipt
    from mrcore.errors import CorruptionError

    found = check_receipt(os.fsencode(arguments.receipt), os.fsencode(arguments.output))
    fingerprint = found.members.fingerprint
    if arguments.fingerprint not in (None, fingerprint):
        raise CorruptionError(f"another cluster has signed this: {arguments.receipt}: its fingerprint is {fingerprint}")
    size = len(found.members.coordinators)
    write_out(
        f"{found.parts:,} parts, {found.bytes:,} bytes: signed by {found.signed} of {size} coordinators, "
        f"fingerprint {fingerprint}"
    )
    return 0
