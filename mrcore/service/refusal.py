"""Why the service does not do what a request wants."""

from __future__ import annotations

import errno
from http import HTTPStatus

from mrcore.base.urls import without_secrets
from mrcore.errors import reason, shown
from mrcore.service.messages import Problem

DETAIL_MAX = 2000


class Refusal(Exception):
    """Becomes an answer with ``application/problem+json``.

    Args:
        status: of HTTP.
        code: a word for programs.
        detail: one line: what, where, and what to do.
        headers: for the answer.
    """

    def __init__(self, status: int, code: str, detail: str, headers: dict[str, str] | None = None) -> None:
        super().__init__(detail := without_secrets(detail))
        title = HTTPStatus(status).phrase.lower()
        self.problem = Problem("about:blank", title, status, shown(detail[:DETAIL_MAX]), code)
        self.headers = headers or {}


def bad_request(detail: str) -> Refusal:
    """Returns the refusal of a request that is wrong in itself."""
    return Refusal(400, "usage", detail)


def no_job(identity: str) -> Refusal:
    """Returns the refusal of a request for a job that is not there."""
    return Refusal(404, "no_job", f"no job {identity}: it was deleted or never existed: see 'mrcore jobs list'")


def disk_refusal(error: OSError) -> Refusal:
    """Returns the refusal of a request for which the service could not use its disk."""
    if error.errno in (errno.ENOSPC, errno.EDQUOT):
        return disk_full()
    return Refusal(503, "unavailable", f"the service cannot use its files: {reason(error)}: tell its admin")


def disk_full() -> Refusal:
    """Returns the refusal of a request for which there is no room."""
    return Refusal(507, "disk_full", "no space left: the state directory of the service: tell its admin, and try again")
