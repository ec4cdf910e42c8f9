"""The instructions that the service passes to a job's process, which stores them in its record as ``served``."""

from __future__ import annotations

import msgspec

from mrcore.service.messages import Submission


class JobOrder(msgspec.Struct, frozen=True):
    """A submission that was accepted.

    Attributes:
        words: the command line, without ``mrcore``.
        roots: where the job may read. Its process checks each input file, because a directory may hold symlinks.
        memory: the bytes reserved on the service's machine.
        resumes: the ID of the job that this one resumes.
        traceparent: the request header that identifies the parent of the job's span.
        is_admin: whether the job may replace the outputs of other users.
        variables: the path of the file with the values of the environment variables. ``submission`` has only their
            names.
    """

    id: str
    owner: str
    submitted: str
    submission: Submission
    words: list[str]
    roots: tuple[str, ...]
    memory: int
    resumes: str | None = None
    traceparent: str = ""
    is_admin: bool = False
    variables: str = ""

    def about(self) -> dict[str, object]:
        """Returns the initial metadata of the job's record."""
        return {"verb": self.submission.verb, "argv": ["mrcore", *self.words], "served": msgspec.to_builtins(self)}
