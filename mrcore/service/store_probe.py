"""The process that prints the stamp of an output in a store as JSON, or ``null`` if it cannot get one.

The service itself contacts no store. This process inherits the service's store settings, as a job does.
"""

from __future__ import annotations

import os
import sys

import msgspec

from mrcore.storage.outputs.output_stamps import stamp_of_output

if __name__ == "__main__":
    sys.stdout.buffer.write(msgspec.json.encode(stamp_of_output(os.fsencode(sys.argv[1]))))
