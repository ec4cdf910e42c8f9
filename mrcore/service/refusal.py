"""The exception with which the service rejects a request, and constructors for common cases."""

from __future__ import annotations

import errno
from http import HTTPStatus

from mrcore.base.urls import without_secrets
from mrcore.errors import reason, shown
from mrcore.service.messages import Problem

DETAIL_MAX = 2000


class Refusal(Exception):
    """An error that is sent as an ``application/problem+json`` response.

    Args:
        status: the HTTP status.
        code: a machine-readable error code.
        detail: one line that says what is wrong, where, and what to do.
        headers: extra response headers.
    """

    def __init__(self, status: int, code: str, detail: str, headers: dict[str, str] | None = None) -> None:
        super().__init__(detail := without_secrets(detail))
        title = HTTPStatus(status).phrase.lower()
        self.problem = Problem("about:blank", title, status, shown(detail[:DETAIL_MAX]), code)
        self.headers = headers or {}


def bad_request(detail: str) -> Refusal:
    """Returns the 400 error for an invalid request."""
    return Refusal(400, "usage", detail)


def no_job(identity: str) -> Refusal:
    """Returns the 404 error for an unknown job."""
    return Refusal(404, "no_job", f"no job {identity}: it was deleted or never existed: see 'mrcore jobs list'")


def disk_refusal(error: OSError) -> Refusal:
    """Converts a file system error to a 507 error if the disk is full, otherwise to a 503 error."""
    if error.errno in (errno.ENOSPC, errno.EDQUOT):
        return disk_full()
    return Refusal(503, "unavailable", f"the service cannot use its files: {reason(error)}: tell its admin")


def disk_full() -> Refusal:
    """Returns the 507 error for a full state directory."""
    return Refusal(
        507,
        "disk_full",
        "no space left in the service's state directory: ask the administrator to free some, and try again",
    )
