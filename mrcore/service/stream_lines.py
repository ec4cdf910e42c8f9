"""Turns a new stream into the command line that runs it, or refuses it; see :mod:`mrcore.service.command_line`."""

from __future__ import annotations

import contextlib
import os

from mrcore.base.config import parse_size, show_size
from mrcore.base.server_urls import server_kind
from mrcore.base.urls import is_url
from mrcore.errors import UsageError
from mrcore.service.allowed import AllowedPaths, is_under
from mrcore.service.command_line import WORDS_BYTES_MAX, CommandLines, refuse_secrets
from mrcore.service.messages import Submission
from mrcore.service.output_checks import check_may_write
from mrcore.service.refusal import Refusal, bad_request

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.service.stream_messages import NewStream
    from mrcore.storage.outputs.output_owners import Submitter


class StreamLines(CommandLines):
    """Validates stream submissions and builds their command lines."""

    takes_urls = False

    def state_of(self, new: NewStream) -> str:
        """Returns the resolved path of a stream's state, or its URL. Like the stream, it ends a URL with a slash."""
        state = AllowedPaths(self._settings.roots).resolve_output(new.state)
        return state.removesuffix("/") + "/" if is_url(state) else state

    def of_stream(self, submission: NewStream, state: str, submitter: Submitter) -> list[str]:
        """Returns the command-line arguments of a stream.

        Args:
            state: the resolved path or URL of the stream's state, from :meth:`state_of`.
        """
        grammar = self._settings.grammar
        refuse_secrets([submission.file, *submission.arguments, *submission.options.values()])
        try:
            words = ["stream", "run"] if submission.verb == "run" else [submission.verb, "--follow"]
            words += [f"--state={state}", *self._options(submission.options, grammar.streams[submission.verb])]
            words += [*self._stream_fields(submission, state), *self._stream_arguments(submission)]
            if any("\0" in word for word in words) or sum(map(len, words)) > WORDS_BYTES_MAX:
                raise UsageError("the command contains a NUL or exceeds 1 MiB: name a directory instead of its files")
            grammar.check(words)
            if not is_url(state):  # the owner of a state in an object store is checked by the stream itself
                check_may_write(submitter, state, "state")
            if submission.output is not None and not server_kind(submission.output):
                check_may_write(submitter, self.allowed.resolve_output(submission.output), "output")
        except UsageError as error:
            raise bad_request(str(error)) from error
        return words

    def _stream_fields(self, submission: NewStream, state: str) -> Iterator[str]:
        """Yields the command-line options for a stream's output, workers and memory."""
        if submission.output is not None and server_kind(submission.output):
            yield f"--output={self.allowed.servers.output(submission.output, submission.options.get('table'))}"
        elif submission.output is not None:
            output = self.allowed.resolve_output(submission.output)
            if is_under(state, output) or is_under(output, state):
                raise UsageError(f"state and output overlap: {submission.state}: name two separate folders")
            yield f"--output={output}"
        elif submission.verb != "run":
            result_kind = "counts" if submission.verb == "wordcount" else "rows"
            raise UsageError(f"no output for the {result_kind}: name a folder, a topic or a database as output")
        if submission.resources.workers is not None:
            yield f"--workers={submission.resources.workers}"
        if (requested := submission.resources.memory) is not None:
            if not 0 < (memory := parse_size(requested)) <= self._settings.memory:
                raise UsageError(
                    f"the requested memory of {requested} is out of range: ask for more than 0 and at most this "
                    f"service's {show_size(self._settings.memory)}"
                )
            yield f"--memory={memory}"

    def _input(self, raw_path: str) -> str:
        """Returns an allowed input path or topic. A symlink to a log is kept, because rotation may retarget it.

        The stream checks the link's target whenever it opens it.
        """
        if server_kind(raw_path):
            return self.allowed.servers.topic(raw_path)
        path = self.allowed.resolve(raw_path)
        (folder, name) = os.path.split(raw_path)
        with contextlib.suppress(Refusal):
            if os.path.islink(link := os.path.join(self.allowed.resolve(folder), name)) and not os.path.isdir(path):
                return link
        return path

    def _stream_arguments(self, submission: NewStream) -> list[str]:
        """Returns a stream's positional arguments: its inputs, and for ``run`` also the job file and its arguments."""
        inputs = [self._input(path) for path in submission.inputs]
        if submission.verb == "run":
            return [
                self.job_file(Submission(file=submission.file, bundle=submission.bundle)),
                *inputs,
                "--",
                *submission.arguments,
            ]
        if submission.file or submission.bundle or submission.arguments:
            raise UsageError(f"{submission.verb} takes no file, bundle or arguments: omit them, or set 'verb' to 'run'")
        if not inputs:
            raise UsageError("no input: name files or folders as inputs")
        return inputs
