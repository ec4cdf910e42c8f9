"""Turns a new stream into the command line that runs it, or refuses it; see :mod:`mrcore.service.command_line`."""

from __future__ import annotations

import contextlib
import os

from mrcore.base.config import parse_size, show_size
from mrcore.base.server_urls import server_kind
from mrcore.base.urls import is_url
from mrcore.errors import UsageError
from mrcore.service.allowed import Allowed, is_under
from mrcore.service.command_line import WORDS_BYTES_MAX, CommandLines, refuse_secrets
from mrcore.service.messages import Submission
from mrcore.service.output_checks import check_place
from mrcore.service.refusal import Refusal, bad_request

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.service.stream_messages import NewStream
    from mrcore.storage.outputs.output_owners import Submitter


class StreamLines(CommandLines):
    """See the module."""

    takes_urls = False

    def state_of(self, new: NewStream) -> str:
        """Returns the path of a stream's state, or its URL with a slash at the end, as the stream itself names it."""
        state = Allowed(self._settings.roots).resolve_output(new.state)
        return state.removesuffix("/") + "/" if is_url(state) else state

    def of_stream(self, new: NewStream, state: str, who: Submitter) -> list[str]:
        """Returns the words of a stream's command.

        Args:
            state: from :meth:`state_of`.
        """
        grammar = self._settings.grammar
        refuse_secrets([new.file, *new.arguments, *new.options.values()])
        try:
            words = ["stream", "run"] if new.verb == "run" else [new.verb, "--follow"]
            words += [f"--state={state}", *self._options(new.options, grammar.streams[new.verb])]
            words += [*self._stream_fields(new, state), *self._stream_places(new)]
            if any("\0" in word for word in words) or sum(map(len, words)) > WORDS_BYTES_MAX:
                raise UsageError("the command contains a NUL or exceeds 1 MiB: name a folder instead of its files")
            grammar.check(words)
            if not is_url(state):  # only the stream can ask the store what is there, and so whether it has an owner
                check_place(who, state, "state")
            if new.output is not None and not server_kind(new.output):
                check_place(who, self.allowed.resolve_output(new.output), "output")
        except UsageError as error:
            raise bad_request(str(error)) from error
        return words

    def _stream_fields(self, new: NewStream, state: str) -> Iterator[str]:
        if new.output is not None and server_kind(new.output):
            yield f"--output={self.allowed.servers.output(new.output, new.options.get('table'))}"
        elif new.output is not None:
            output = self.allowed.resolve_output(new.output)
            if is_under(state, output) or is_under(output, state):
                raise UsageError(f"state and output overlap: {new.state}: name two separate folders")
            yield f"--output={output}"
        elif new.verb != "run":
            what = "counts" if new.verb == "wordcount" else "rows"
            raise UsageError(f"no output for the {what}: name a folder, a topic or a database as output")
        if new.resources.workers is not None:
            yield f"--workers={new.resources.workers}"
        if (asked := new.resources.memory) is not None:
            if not 0 < (memory := parse_size(asked)) <= self._settings.memory:
                raise UsageError(f"memory {asked}: this service has {show_size(self._settings.memory)}: ask for less")
            yield f"--memory={memory}"

    def _input(self, given: str) -> str:
        """Returns an allowed path. A link to a log stays a link, because rotation may point it elsewhere.

        The stream checks where it leads whenever it opens it.
        """
        if server_kind(given):
            return self.allowed.servers.topic(given)
        path = self.allowed.resolve(given)
        (folder, name) = os.path.split(given)
        with contextlib.suppress(Refusal):
            if os.path.islink(link := os.path.join(self.allowed.resolve(folder), name)) and not os.path.isdir(path):
                return link
        return path

    def _stream_places(self, new: NewStream) -> list[str]:
        inputs = [self._input(one) for one in new.inputs]
        if new.verb == "run":
            return [self.job_file(Submission(file=new.file, bundle=new.bundle)), *inputs, "--", *new.arguments]
        if new.file or new.bundle or new.arguments:
            raise UsageError(f"{new.verb} takes no file, bundle or arguments: omit them, or use the verb run")
        if not inputs:
            raise UsageError("no input: name files or folders as inputs")
        return inputs
