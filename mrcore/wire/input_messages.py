"""Messages by which a driver finds input files that are on the disk of a worker.

The driver asks the coordinator, who asks a worker on that machine. The worker looks at the files, makes a list of them,
and answers the same way. After that, everybody who reads the files asks the worker's data port.
"""

from typing import Annotated

import msgspec

from mrcore.wire.cluster_fields import PATH_BYTES_MAX, Count, HostName, Text

LIST_BYTES_MAX = 3 << 20


class FindInputs(msgspec.Struct, frozen=True, array_like=True, tag="find_inputs"):
    """Asks which files a path stands for on a host: a file, a folder or a pattern."""

    number: Count  # of the question, for the answer
    host: HostName
    path: Annotated[bytes, msgspec.Meta(max_length=PATH_BYTES_MAX)]
    is_raw: bool  # also compressed files are read as they are


class InputsFound(msgspec.Struct, frozen=True, array_like=True, tag="inputs_found"):
    """Answers FindInputs: with a list, or with an error."""

    number: Count
    list: Annotated[bytes, msgspec.Meta(max_length=LIST_BYTES_MAX)]  # opaque here
    error: Text = ""
