"""What the service tells the process of a job. The process keeps it in the job's record, as ``served``."""

from __future__ import annotations

import msgspec

from mrcore.service.messages import Submission


class JobOrder(msgspec.Struct, frozen=True):
    """A submission that was accepted.

    Attributes:
        words: the command line, without ``mrcore``.
        roots: where the job may read. Its process looks at each input, because a folder may hold links.
        memory: bytes that it takes of the service's machine.
        resumes: the ID of the job whose work it goes on with.
        traceparent: the header of the request, which names the span above the job's.
        is_admin: whether the job may replace the outputs of others.
        variables: the file with the values of the submission's variables, which has only their names here.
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
        """Returns what the record of the job begins with."""
        return {"verb": self.submission.verb, "argv": ["mrcore", *self.words], "served": msgspec.to_builtins(self)}
