"""Hadoop's properties: their old names, their values by type, and the variables as which programs get them."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

from mrcore.errors import UsageError, shown

_OLD_NAMES = {  # by the present name, without its "mapreduce."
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
_VALUE_CHARS_MAX = 100_000  # Linux starts no process with a variable of 128 KiB


class Properties:
    """The properties that the user has given. It remembers which were asked for.

    Args:
        assignments: ``NAME=VALUE``; the last one of a name counts. An empty value is none, as in Hadoop.

    Attributes:
        empty: the names that were given such a value, as the user has written them.

    Raises:
        UsageError: an assignment has no ``=``. So do the methods, if a value is not of their type.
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
        """Returns the value of a property by its present name."""
        self._asked.add(name)
        return self.values.get(name, default)

    def number(self, name: str, default: int, least: int = 0, most: int = (1 << 63) - 1) -> int:
        """Returns a whole number."""
        text = self.text(name, str(default)).strip()
        if not re.fullmatch(r"[-+]?[0-9]{1,19}", text) or not least <= int(text) <= most:
            raise self.error(name, f"write a whole number from {least} to {most}")
        return int(text)

    def switch(self, name: str, *, default: bool) -> bool:
        """Returns a boolean."""
        text = self.text(name, str(default)).strip().lower()
        if text not in ("true", "false"):
            raise self.error(name, "write true or false")
        return text == "true"

    def spelling(self, name: str) -> str:
        """Returns a name as the user has written it."""
        return shown(self._spellings.get(name, name))

    def error(self, name: str, remedy: str, what: str = "invalid property") -> UsageError:
        """Returns the error for the value of a property."""
        return UsageError(f"{what}: {self.spelling(name)}={shown(self.values.get(name, ''))}: {remedy}")

    def ignored(self) -> list[str]:
        """Returns the names of Hadoop's own properties that the user has given, and that the job has not read."""
        return [
            self.spelling(name) for name in self.values if name.startswith(_HADOOP_PREFIXES) and name not in self._asked
        ]

    def _substituted(self, name: str) -> str:
        def value_of(reference: re.Match[str]) -> str:
            return self._values.get(present_name(reference[1]), reference[0])

        value = self._values[name]
        for _ in range(_SUBSTITUTIONS_MAX):
            if (substituted := re.sub(r"\$\{([^}$ ]+)\}", value_of, value)) == value:
                return value
            if len(value := substituted) > _VALUE_CHARS_MAX:
                break
        raise UsageError(f"the ${{...}} of a property never end: {self.spelling(name)}: remove the circular reference")


def present_name(spelling: str) -> str:
    """Returns the name of a property that may be written with its old name."""
    return _PRESENT_NAMES.get(spelling, spelling)


def variables_of(properties: Mapping[str, str]) -> dict[str, str]:
    """Returns the variables of some properties, under their present and their old names."""
    named = dict(properties)
    for old, name in _PRESENT_NAMES.items():
        if name in properties:
            named[old] = properties[name]
    return {re.sub(r"[^0-9A-Za-z]", "_", name): value for name, value in named.items()}
