"""Exposes a sample of a table's messages as an in-memory file, because the planner's samplers read only files."""

from __future__ import annotations

import weakref

from mrcore.errors import BadRecordError, InputUnavailableError, Unavailable
from mrcore.formats.discovery.inputs import Input, find_inputs
from mrcore.formats.discovery.paths import messages_of, options_of
from mrcore.formats.row_form import Csv
from mrcore.storage.inputs.streams import memory_file

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.connectors.messages.message_input import MessageInput
    from mrcore.plan.nodes import Table

_samples = weakref.WeakKeyDictionary["MessageInput", Input]()


def inputs_to_sample(table: Table) -> list[Input]:
    """Returns the files of a table or, for a message source, an in-memory file with sample messages.

    Returns no input for followed messages, because a stream's plan must not depend on which messages exist when it
    restarts.

    Raises:
        InputError: the files or messages cannot be read.
    """
    messages = messages_of(table.paths)
    if messages is None:
        return find_inputs(table.paths, raw=table.raw, look=True)
    if options_of(table.paths).is_followed:
        return []
    if messages not in _samples:
        text = b"".join([line + b"\n" for line in _lines_of(messages, table)])
        file = memory_file()
        weakref.finalize(messages, file.close)
        file.write(text)
        _samples[messages] = Input(b"/proc/self/fd/%d" % file.fileno(), len(text), raw=True)
    return [_samples[messages]]


def _lines_of(messages: MessageInput, table: Table) -> list[bytes]:
    """Returns sample messages as lines of text, with null in the metadata columns."""
    from mrcore.connectors.messages.message_input import sample_of
    from mrcore.engine.scan.message_rows import lines_of_sample

    try:
        values = sample_of(messages.source)
        if not isinstance(table.form, Csv):
            return lines_of_sample(values, messages.format)
    except Unavailable as error:
        raise InputUnavailableError(str(error)) from None
    except BadRecordError:  # the job reports the bad record when it runs
        return []
    if messages.format.name == "text":
        values = [b'"%b"' % value.replace(b'"', b'""') for value in values]
    nulls = table.form.delimiter.encode() * len(messages.format.rules.added)
    return [value.rstrip(b"\r\n") + nulls for value in values]
