"""The state machine of the handshake: states, events, actions, and one table of the transitions.

:mod:`mrcore.wire.handshake` runs it, and nothing else changes a state. ``docs/reference/formats/wire.md`` shows the
same table.
"""

from __future__ import annotations

import enum


class State(enum.Enum):
    """The state of one side of a handshake."""

    CONNECTED = "connected"  # dialler: nothing was sent yet
    ACCEPTED = "accepted"  # listener: nothing was sent yet
    GREETED = "greeted"  # dialler: our hello was sent
    CHALLENGED = "challenged"  # listener: their hello has arrived, and ours was sent
    PROVED = "proved"  # dialler: their hello has arrived, and our proof was sent
    AUTHENTICATED = "authenticated"  # the other side holds the token
    REFUSED = "refused"  # the handshake failed


class Event(enum.Enum):
    """What can happen to one side."""

    STARTED = "started"
    HELLO_SUITED = "hello suited"  # a dialler and a listener, a nonce that is not ours, a version in common
    HELLO_REFLECTED = "hello reflected"  # two diallers or two listeners, or our own nonce
    VERSIONS_DIFFERED = "versions differed"
    PROOF_HELD = "proof held"
    PROOF_FAILED = "proof failed"
    REFUSAL_RECEIVED = "refusal received"
    MISPLACED = "misplaced"  # a hello, proof or refusal out of order
    GARBLED = "garbled"  # bytes that are not a handshake message
    ENDED = "ended"  # the stream has ended
    EXPIRED = "expired"  # the deadline has passed
    EXHAUSTED = "exhausted"  # there were too many fragments


class Action(enum.Enum):
    """What one side does after an event."""

    WAIT = "wait"
    SEND_HELLO = "send hello"
    SEND_PROOF = "send proof"
    WELCOME = "welcome"  # both sides hold the token, and the other side knows it
    PROVE_AND_WELCOME = "prove and welcome"
    SEND_REFUSAL = "send refusal, close"
    CLOSE = "close"
    IGNORE = "ignore"


FINAL = (State.AUTHENTICATED, State.REFUSED)

_SEQUENCE = {
    (State.CONNECTED, Event.STARTED): (State.GREETED, Action.SEND_HELLO),
    (State.GREETED, Event.HELLO_SUITED): (State.PROVED, Action.SEND_PROOF),
    (State.PROVED, Event.PROOF_HELD): (State.AUTHENTICATED, Action.WELCOME),
    (State.ACCEPTED, Event.STARTED): (State.ACCEPTED, Action.WAIT),
    (State.ACCEPTED, Event.HELLO_SUITED): (State.CHALLENGED, Action.SEND_HELLO),
    (State.CHALLENGED, Event.PROOF_HELD): (State.AUTHENTICATED, Action.PROVE_AND_WELCOME),
    (State.GREETED, Event.HELLO_REFLECTED): (State.REFUSED, Action.SEND_REFUSAL),
    (State.GREETED, Event.VERSIONS_DIFFERED): (State.REFUSED, Action.SEND_REFUSAL),
    (State.ACCEPTED, Event.HELLO_REFLECTED): (State.REFUSED, Action.SEND_REFUSAL),
    (State.ACCEPTED, Event.VERSIONS_DIFFERED): (State.REFUSED, Action.SEND_REFUSAL),
    (State.CHALLENGED, Event.PROOF_FAILED): (State.REFUSED, Action.SEND_REFUSAL),
}

TRANSITIONS: dict[tuple[State, Event], tuple[State, Action]] = {
    (state, event): (state, Action.IGNORE) if state in FINAL else (State.REFUSED, Action.CLOSE)
    for state in State
    for event in Event
} | _SEQUENCE
"""The next state and the action for every state and event.

Events outside ``_SEQUENCE`` end the handshake without a refusal. In particular, the dialler sends none for a bad proof,
because a listener that has sent its proof would read the refusal as an ordinary message.
"""
