"""``mrcore verify``: checks that an output is what the coordinators of a cluster have signed. It needs no network."""

from __future__ import annotations

import argparse
import os

from mrcore.cli.parser import Commands, add_command, add_verbose

_NOTES = """\
When a cluster's coordinators run with --log pbft, they sign a receipt for each job, which is saved in the job's output
directory. This command checks the output against that receipt, and needs no network.

The command prints a fingerprint of the keys that signed the receipt. To confirm that the keys are your cluster's,
compare it with the fingerprint that 'mrcore coordinator keys' printed, or pass the expected value as --fingerprint.
"""


def add_parser(verbs: Commands) -> None:
    """Registers ``mrcore verify``."""
    parser = add_command(
        verbs,
        "verify [options] FILE DIR",
        "check an output against its signed receipt",
        "mrcore verify counts/_receipt.json counts/",
        _NOTES,
    )
    parser.set_defaults(run=run)
    parser.add_argument("receipt", metavar="FILE", help="the receipt")
    parser.add_argument("output", metavar="DIR", help="the output directory")
    parser.add_argument("--fingerprint", metavar="TEXT", help="expected fingerprint of the cluster's keys")
    add_verbose(parser)


def run(arguments: argparse.Namespace, closed: set[int]) -> int:
    """Verifies an output against its receipt, and prints how many coordinators signed it.

    If a part does not match the receipt, the error names that part.
    """
    from mrcore.cli.printing.output import write_out
    from mrcore.distributed.pbft.receipts import check_receipt
    from mrcore.errors import CorruptionError

    receipt = check_receipt(os.fsencode(arguments.receipt), os.fsencode(arguments.output))
    fingerprint = receipt.members.fingerprint
    if arguments.fingerprint not in (None, fingerprint):
        raise CorruptionError(
            f"the receipt was signed by another cluster: {arguments.receipt}: its fingerprint is {fingerprint}"
        )
    total = len(receipt.members.coordinators)
    write_out(
        f"{receipt.parts:,} parts, {receipt.bytes:,} bytes: signed by {receipt.signed} of {total} coordinators, "
        f"fingerprint {fingerprint}"
    )
    return 0
