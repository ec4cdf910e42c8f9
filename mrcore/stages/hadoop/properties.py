"""Hadoop's properties: deprecated names, typed access to values, and conversion to environment variables."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

from mrcore.errors import UsageError, shown

_OLD_NAMES = {  # current name without its "mapreduce." prefix -> deprecated name
    "input.fileinputformat.input.dir.recursive": "mapred.input.dir.recursive",
    "input.fileinputformat.inputdir": "mapred.input.dir",
    "input.fileinputformat.split.maxsize": "mapred.max.split.size",
    "input.fileinputformat.split.minsize": "mapred.min.split.size",
    "input.lineinputformat.linespermap": "mapred.line.input.format.linespermap",
    "input.linerecordreader.line.maxlength": "mapred.linerecordreader.maxlength",
    "job.cache.archives": "mapred.cache.archives",
    "job.cache.files": "mapred.cache.files",
    "job.id": "mapred.job.id",
    "job.maps": "mapred.map.tasks",
    "job.name": "mapred.job.name",
    "job.output.key.comparator.class": "mapred.output.key.comparator.class",
    "job.reduces": "mapred.reduce.tasks",
    "map.env": "mapred.map.child.env",
    "map.input.file": "map.input.file",
    "map.input.length": "map.input.length",
    "map.input.start": "map.input.start",
    "map.maxattempts": "mapred.map.max.attempts",
    "map.output.key.field.separator": "map.output.key.field.separator",
    "map.speculative": "mapred.map.tasks.speculative.execution",
    "output.fileoutputformat.compress": "mapred.output.compress",
    "output.fileoutputformat.compress.codec": "mapred.output.compression.codec",
    "output.fileoutputformat.outputdir": "mapred.output.dir",
    "output.textoutputformat.separator": "mapred.textoutputformat.separator",
    "partition.keycomparator.options": "mapred.text.key.comparator.options",
    "partition.keypartitioner.options": "mapred.text.key.partitioner.options",
    "reduce.env": "mapred.reduce.child.env",
    "reduce.maxattempts": "mapred.reduce.max.attempts",
    "reduce.speculative": "mapred.reduce.tasks.speculative.execution",
    "task.attempt.id": "mapred.task.id",
    "task.id": "mapred.tip.id",
    "task.ismap": "mapred.task.is.map",
    "task.partition": "mapred.task.partition",
    "task.timeout": "mapred.task.timeout",
    "task.userlog.limit.kb": "mapred.userlog.limit.kb",
}
_PRESENT_NAMES = {old: f"mapreduce.{name}" for name, old in _OLD_NAMES.items()}
_HADOOP_PREFIXES = ("mapreduce.", "mapred.", "stream.", "yarn.", "dfs.", "fs.", "io.", "hadoop.")
_SUBSTITUTIONS_MAX = 20  # the deepest nesting of ${name}, as in Hadoop
_VALUE_CHARS_MAX = 100_000  # Linux cannot start a process with an environment variable of 128 KiB


class Properties:
    """The user's Hadoop properties. It tracks which of them were read, so that the rest can be reported as ignored.

    Args:
        assignments: ``NAME=VALUE`` strings. The last assignment of a name wins. As in Hadoop, an empty value leaves the
            property unset.

    Attributes:
        empty: the names that were given an empty value, in the user's spelling.

    Raises:
        UsageError: an assignment has no ``=``. The typed getters also raise it for an invalid value.
    """

    def __init__(self, assignments: Iterable[str]) -> None:
        self._values: dict[str, str] = {}
        self._spellings: dict[str, str] = {}  # the names as the user has written them
        self._asked: set[str] = set()
        for assignment in assignments:
            spelling, equals, value = assignment.partition("=")
            if not equals or not spelling:
                raise UsageError(f"a property needs a name and a value: {shown(assignment)}: write -D NAME=VALUE")
            name = present_name(spelling)
            self._values[name] = value
            self._spellings[name] = spelling
        self.empty = [self.spelling(name) for name, value in self._values.items() if not value]
        self._values = {name: value for name, value in self._values.items() if value}
        self.values = {name: self._substituted(name) for name in self._values}

    def text(self, name: str, default: str = "") -> str:
        """Returns the value of a property, given its current (not deprecated) name, and marks it as read."""
        self._asked.add(name)
        return self.values.get(name, default)

    def number(self, name: str, default: int, least: int = 0, most: int = (1 << 63) - 1) -> int:
        """Returns a property as an integer. Raises a UsageError unless it is between ``least`` and ``most``."""
        text = self.text(name, str(default)).strip()
        if not re.fullmatch(r"[-+]?[0-9]{1,19}", text) or not least <= int(text) <= most:
            raise self.error(name, f"write a whole number from {least} to {most}")
        return int(text)

    def switch(self, name: str, *, default: bool) -> bool:
        """Returns a property as a boolean. Raises a UsageError unless it is ``true`` or ``false``."""
        text = self.text(name, str(default)).strip().lower()
        if text not in ("true", "false"):
            raise self.error(name, "write true or false")
        return text == "true"

    def spelling(self, name: str) -> str:
        """Returns a property's name in the user's spelling, for messages."""
        return shown(self._spellings.get(name, name))

    def error(self, name: str, remedy: str, problem: str = "invalid property") -> UsageError:
        """Returns a UsageError that shows the property's name and value."""
        return UsageError(f"{problem}: {self.spelling(name)}={shown(self.values.get(name, ''))}: {remedy}")

    def ignored(self) -> list[str]:
        """Returns the names of Hadoop's own properties that the user has given, and that the job has not read."""
        return [
            self.spelling(name) for name in self.values if name.startswith(_HADOOP_PREFIXES) and name not in self._asked
        ]

    def _substituted(self, name: str) -> str:
        """Returns a property's value with its ``${name}`` references expanded recursively."""

        def value_of(reference: re.Match[str]) -> str:
            return self._values.get(present_name(reference[1]), reference[0])

        value = self._values[name]
        for _ in range(_SUBSTITUTIONS_MAX):
            if (substituted := re.sub(r"\$\{([^}$ ]+)\}", value_of, value)) == value:
                return value
            if len(value := substituted) > _VALUE_CHARS_MAX:
                break
        raise UsageError(
            f"the ${{...}} references in a property expand without end: {self.spelling(name)}: remove the circular "
            "reference"
        )


def present_name(spelling: str) -> str:
    """Returns the current name of a property, translating it if ``spelling`` is a deprecated name."""
    return _PRESENT_NAMES.get(spelling, spelling)


def variables_of(properties: Mapping[str, str]) -> dict[str, str]:
    """Returns the properties as environment variables, under both their current and their deprecated names."""
    values = dict(properties)
    for old_name, name in _PRESENT_NAMES.items():
        if name in properties:
            values[old_name] = properties[name]
    return {re.sub(r"[^0-9A-Za-z]", "_", name): value for name, value in values.items()}
