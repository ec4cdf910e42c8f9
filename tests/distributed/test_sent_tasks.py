"""What a driver sends to workers elsewhere."""

import os
import re

import pytest

from mrcore.distributed.sent_tasks import SentInput, no_such_input


@pytest.mark.parametrize(
    "there, what", [(b"shorter", "7 bytes on NODE, and 1,000 on laptop"), (None, "no such file .* on NODE")]
)
def test_an_error_names_the_machine_whose_input_is_wrong(tmp_path, there, what):
    path = tmp_path / "text"
    if there is not None:
        path.write_bytes(there)
    error = no_such_input(SentInput(b"text", os.fsencode(path), 1000, 0), "laptop")
    assert re.search(what.replace("NODE", os.uname().nodename), str(error))
