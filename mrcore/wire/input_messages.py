"""Messages by which a driver finds input files that are on the disk of a worker.

The driver asks the coordinator, which asks a worker on that machine. The worker lists the files, and the answer returns
by the same route. Readers then fetch the files from the worker's data port.
"""

from typing import Annotated

import msgspec

from mrcore.wire.cluster_fields import PATH_BYTES_MAX, Count, HostName, Text

LIST_BYTES_MAX = 3 << 20


class FindInputs(msgspec.Struct, frozen=True, array_like=True, tag="find_inputs"):
    """Asks which files a path matches on a host. The path is a file, a directory or a pattern."""

    number: Count  # the request ID, repeated in the answer
    host: HostName
    path: Annotated[bytes, msgspec.Meta(max_length=PATH_BYTES_MAX)]
    is_raw: bool  # read compressed files without decompressing them


class InputsFound(msgspec.Struct, frozen=True, array_like=True, tag="inputs_found"):
    """Answers FindInputs: with a list, or with an error."""

    number: Count
    list: Annotated[bytes, msgspec.Meta(max_length=LIST_BYTES_MAX)]  # opaque here
    error: Text = ""
