"""Where an attempt reads its input on this machine."""

from __future__ import annotations

import os

import msgspec

from mrcore.distributed.sent_tasks import name_here, no_such_input, state_here

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.distributed.sent_tasks import SentInput
    from mrcore.engine.spec import Span


def placed(span: Span, sent: SentInput | None, host: str, folder: bytes, nearer: Callable[[bytes], bytes]) -> Span:
    """Returns a span with the place of its file on this machine.

    Args:
        sent: what the driver has seen of the file; None: it is a pipe that this machine sees.
        host: of the driver.
        folder: has files that the driver has sent.
        nearer: returns a reference to a remote file by which it can be read best from here.

    Raises:
        InputError: the file is not here, or it is not the one that the driver has seen.
    """
    if sent is None:
        return span
    if (state := state_here(sent)) is not None:
        return msgspec.structs.replace(span, copy=sent.place, state=state)
    if sent.remote or sent.blob:
        copy = nearer(sent.remote) if sent.remote else os.path.join(folder, name_here(sent))
        return msgspec.structs.replace(span, copy=copy, state=None)
    raise no_such_input(sent, host)
