"""Turns a peer's shell command into an argument list, in which no path can become shell code."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence

from mrcore.errors import UsageError, did_you_mean, shown

_PLACEHOLDER = r"(?<!\$)\{(input|output|workers)\}"


def placeholders(template: str) -> set[str]:
    """Returns the names of the placeholders in a command."""
    return set(re.findall(_PLACEHOLDER, template))


def peer_command(name: str, template: str, inputs: Sequence[str], output: str, workers: int | None) -> list[str]:
    """Returns the command with its placeholders filled. The shell gets the paths as parameters.

    Quoted text may be code in any language, such as SQL or a nested shell command, so a path is substituted inside
    quotes only if it has no special characters.

    Raises:
        UsageError: a placeholder is misspelt, or one in quotes stands for a path with special characters.
    """
    for word in re.findall(r"(?i)(?<!\$)\{((?:in|out|work)\w*)\}", re.sub(_PLACEHOLDER, "", template)):
        if hint := did_you_mean(word, ("input", "output", "workers")):
            raise UsageError(f"unknown placeholder {{{word}}} in the command of {shown(name)}{hint}")

    def fill(match: re.Match[str]) -> str:
        if match[1] == "workers":
            return str(workers)
        paths, parameter = (inputs, '"$@"') if match[1] == "input" else ([output], '"$mrcore_output"')
        if not _ends_in_quotes(template[: match.start()]):
            return parameter
        for path in paths:
            if re.search(r"[^\w@%+=:,./-]", path):
                problem = f"{match[0]} is inside quotes, and {shown(path)} has special characters"
                raise UsageError(f"peer {shown(name)}: {problem}: move it out of the quotes, or use another path")
        return " ".join(paths)

    return ["/bin/sh", "-c", f"mrcore_output=$1; shift; {re.sub(_PLACEHOLDER, fill, template)}", "sh", output, *inputs]


def _ends_in_quotes(text: str) -> bool:
    """Returns whether the start of a shell command ends inside an open quote."""
    try:
        shlex.split(text)
    except ValueError:
        return True
    return False
