#!/usr/bin/env python3
"""Writes ``reference/python.md`` from the public docstrings, and ``reference/cli.md`` from the argument parsers.

The pages must be the same on every machine and with every Python. So signatures and docstrings come from the source
text and not from objects, and options come from the arguments of the parsers and not from argparse's formatter.
"""

from __future__ import annotations

import argparse
import ast
import functools
import importlib
import inspect
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import mrcore
from mrcore.cli.parser import below
from mrcore.cli.parsing import build_parser

FOLDER = Path(__file__).parent / "reference"
PYTHON_HEAD = """\
# Python API reference

This page lists every public name of `import mrcore as mr` with its signature, summary and arguments. For the full
docstring with examples, use `help(mr.read_csv)`. New users should read [Getting started](../getting-started.md) first.
The [command line](cli.md) and the [HTTP API](openapi.json) have their own references.

The page is generated. To change it, edit the docstring and run `python docs/make_reference.py`.
"""
CLI_HEAD = """\
# Command-line reference

This page lists every `mrcore` command with its arguments and options. `mrcore help COMMAND` prints the same options in
a terminal, with examples and notes. The [command-line guide](../guides/cli.md) covers common tasks and exit codes.

The page is generated. To change it, edit the parser in `mrcore/cli/` and run `python docs/make_reference.py`.
"""
SECTIONS = {
    "Data sources": ("dataflow.readers.sources", "dataflow.readers.(frames|listening|messages|records)"),
    "Datasets and sinks": ("dataflow.dataset", "dataflow.methods.grouped", "dataflow.sink"),
    "Expressions": ("dataflow.(expr.(expressions|horizontal|series|time_)|namespaces)",),
    "Aggregations": ("engine.aggregates",),
    "Batch jobs": ("dataflow.(mapreduce|running)", "engine.context", "runtime.(handle|results)", "dataflow.counting"),
    "Executors": ("dataflow.executors",),
    "Windows and streams": (
        "windowing",
        "dataflow.methods.windowed",
        "dataflow.(unbounded.)?stream",
        "(kernels.)?streaming",
        "engine.keyed",
    ),
    "Connectors": ("connectors",),
    "Service client": ("client",),
    "Testing utilities": ("testing",),
    "Exceptions": ("errors",),
    "Other names": ("",),
}
"""The first section that has a pattern for the module of a name gets the name."""
UNNAMED = {
    "dataflow.methods.grouped": ("Grouped",),
    "dataflow.expr.expressions": ("When", "Then", "NameMethods"),
    "dataflow.expr.series": ("Series",),
    "dataflow.namespaces.strings": ("StringMethods",),
    "dataflow.namespaces.times": ("TimeMethods",),
    "dataflow.namespaces.lists": ("ListMethods",),
    "dataflow.namespaces.structs": ("StructMethods",),
    "dataflow.running": ("RunOptions",),
    "engine.context": ("Counter", "RecordInput"),
    "dataflow.methods.windowed": ("Windowed", "WindowGroups"),
    "dataflow.streams": ("StreamOptions",),
    "streaming.runner.handle": ("StreamHandle",),
    "streaming.runner.run": ("StreamResult",),
    "streaming.view.view_reader": ("StreamView",),
    "client.handle": ("ServedHandle", "ServedResult"),
}
"""Classes that users meet in signatures, although ``mr`` has no name for them."""
INNER = {
    "ask_to_end", "end_of", "open_enumerator", "open_partitions", "output_name", "plan", "show_steps", "start", "steps",
    "unresolved",
}  # fmt: skip
"""Members that only mrcore calls, beside those whose docstrings say ``(for the engine)``."""
PARTS = ("Args", "Attributes", "Returns", "Yields", "Raises")
SHARED_FROM = 3
"""An option that so many commands have in the same words is explained once."""

Definition = ast.FunctionDef | ast.ClassDef


def draw_pages() -> dict[str, str]:
    """Returns the text of each page by its file name."""
    return {"python.md": _page(PYTHON_HEAD, [*_python()]), "cli.md": _page(CLI_HEAD, [*_command(build_parser())])}


def _page(head: str, blocks: list[str]) -> str:
    titles = [block[3:] for block in blocks if block.startswith("## ")]
    links = [f"- [{title}](#{title.lower().replace(' ', '-').replace('`', '')})" for title in titles]
    return "\n\n".join([head.strip(), "\n".join(links), *blocks]) + "\n"


# ---- Python ---------------------------------------------------------------------------------


def public_names() -> dict[str, Any]:
    """Returns the functions and classes of the page, by the names that they have there."""
    found = {f"mr.{name}": getattr(mrcore, name) for name in [*mrcore.__all__, *mrcore._UNLISTED]}
    found |= {f"mr.testing.{name}": getattr(mrcore.testing, name) for name in mrcore.testing.__all__}
    for module, names in UNNAMED.items():
        found |= {name: getattr(importlib.import_module(f"mrcore.{module}"), name) for name in names}
    return {name: value for name, value in found.items() if callable(value)}


def _python() -> Iterator[str]:
    names_of: dict[Any, list[str]] = {}  # mr.Sum is mr.sum
    for name, value in public_names().items():
        names_of.setdefault(value, []).append(name)
    for title in SECTIONS:
        values = [value for value in names_of if _section_of(value) == title]
        if values:
            yield f"## {title}"
        for value in values:
            yield "### " + ", ".join([f"`{name}`" for name in names_of[value]])
            if inspect.isclass(value):
                yield from _class(names_of[value][0], value, has_members=title != "Aggregations", others=names_of)
            else:
                yield from _function(names_of[value][0], _definition(value))


def _section_of(value: Any) -> str:
    module = value.__module__.removeprefix("mrcore.")
    return next(title for title, patterns in SECTIONS.items() if any(re.match(one, module) for one in patterns))


def _class(name: str, kind: type, *, has_members: bool, others: dict[Any, list[str]]) -> Iterator[str]:
    """Yields how a class is called, what it is, and its members, but not those of a base that has an entry."""
    definition, bases = _definition(kind), [base for base in kind.__mro__ if base.__module__.startswith("mrcore.")]
    documented = next((base for base in bases[1:] if base in others), None)
    is_made = name.startswith("mr.") and not _is_given(kind)
    if is_made and (parameters := _constructor(bases)) is not None:
        yield f"`{name}({parameters})`"
    if issubclass(kind, dict):
        yield "Keyword arguments: " + ", ".join([f"`{field}`" for field in _fields(definition)]) + "."
    if documented is not None:
        yield f"A subclass of `{others[documented][0]}`."
    yield from _text(definition, tuple([part for part in PARTS if part != "Args" or is_made or _fields(definition)]))
    members: dict[str, ast.FunctionDef] = {}
    for base in bases[: bases.index(documented) if documented else None] if has_members else ():
        members = _functions(_definition(base)) | members
    for member, function in sorted(members.items()):
        text = ast.get_docstring(function) or ""
        if text and not member.startswith("_") and member not in INNER and "(for the engine)" not in text:
            yield f"#### `{name.rpartition('.')[2]}.{member}`"
            yield from _function(member, function)


def _is_given(kind: type) -> bool:
    """Whether users only get objects of a class, and make none."""
    return issubclass(kind, Exception) or kind.__name__.startswith(("Context", "Dataset", "Expr", "Job", "Sink"))


def _constructor(bases: list[type]) -> str | None:
    for base in bases:
        if function := _functions(_definition(base)).get("__init__"):
            return _parameters(function)
    return ", ".join(_fields(_definition(bases[0]))) if issubclass(bases[0], tuple) else None


def _fields(definition: Definition) -> list[str]:
    return [ast.unparse(node) for node in definition.body if isinstance(node, ast.AnnAssign)]


def _function(name: str, function: Definition) -> Iterator[str]:
    assert isinstance(function, ast.FunctionDef)
    result = ast.unparse(function.returns) if function.returns else "Any"
    is_property = any(ast.unparse(one).endswith("property") for one in function.decorator_list)
    yield f"`{name}: {result}`" if is_property else f"`{name}({_parameters(function)}) -> {result}`"
    yield from _text(function, PARTS)


def _parameters(function: ast.FunctionDef) -> str:
    """Returns the parameters as the source has them, without ``self``."""
    given = function.args
    defaults = [None] * (len(given.args) - len(given.defaults)) + given.defaults
    found = [_parameter(*pair) for pair in zip(given.args, defaults, strict=True) if pair[0].arg != "self"]
    found += [f"*{ast.unparse(given.vararg)}"] if given.vararg else ["*"] if given.kwonlyargs else []
    found += [_parameter(*pair) for pair in zip(given.kwonlyargs, given.kw_defaults, strict=True)]
    return ", ".join(found + ([f"**{ast.unparse(given.kwarg)}"] if given.kwarg else []))


def _parameter(name: ast.arg, default: ast.expr | None) -> str:
    return ast.unparse(name) + (f" = {ast.unparse(default)}" if default else "")


def _functions(definition: Definition) -> dict[str, ast.FunctionDef]:
    """Returns the methods of a class. Of overloads, the last one is the method itself."""
    return {node.name: node for node in definition.body if isinstance(node, ast.FunctionDef)}


def _definition(value: Any) -> Definition:
    return _definitions(value.__module__)[value.__name__]


@functools.cache
def _definitions(module: str) -> dict[str, Definition]:
    """Returns what a module defines. A kernel is described by its stub."""
    stem = Path(mrcore.__file__).parents[1].joinpath(*module.split("."))
    path = next(filter(Path.exists, (stem / "__init__.py", stem.with_suffix(".py"), stem.with_suffix(".pyi"))))
    tree = ast.parse(path.read_text(encoding="utf-8"))
    return {node.name: node for node in tree.body if isinstance(node, Definition)}


def _text(definition: Definition, parts: tuple[str, ...]) -> Iterator[str]:
    """Yields the first paragraph of a docstring, and those of its parts that are asked for, as lists."""
    text = ast.get_docstring(definition) or ""
    if text:
        yield _markdown(text.partition("\n\n")[0])
    pattern = rf"^({'|'.join(parts)}):\n((?:\n?    .*\n?)+)(?:\n(The other arguments(?:.+\n?)+))?"
    for part, body, more in re.findall(pattern, text, re.MULTILINE):
        entries = [_markdown(entry) for entry in re.split(r"\n(?=    \S)", body)]
        if part in ("Returns", "Yields"):
            yield f"{part}: {' '.join(entries)}"
            continue
        lead = "- raises " if part == "Raises" else "- "
        yield "\n".join([lead + re.sub(r"^([\w*., ]+):", r"`\1`:", entry) for entry in entries])
        if more:
            yield _markdown(more)


def _markdown(text: str) -> str:
    text = re.sub(rf"`mrcore\.(?=(?:{'|'.join(mrcore.__all__)})\b)", "`mr.", " ".join(text.split()))
    return re.sub(r":\w+:`~?", "`", text).replace("``", "`")


# ---- the command ----------------------------------------------------------------------------


class Option(NamedTuple):
    """An option or an argument: as it is typed, and what its help says."""

    name: str
    usage: str
    about: str


def _command(top: argparse.ArgumentParser) -> Iterator[str]:
    parsers = dict(_parsers("mrcore", top))
    users: dict[Option, list[str]] = {}
    for name, parser in parsers.items():
        for option in _options(parser):
            users.setdefault(option, []).append(name)
    shared = {option for option, names in users.items() if len(names) >= SHARED_FROM and option.name.startswith("-")}
    groups: dict[tuple[str, ...], list[Option]] = {}
    for option, names in users.items():
        if option in shared:
            groups.setdefault(tuple(names), []).append(option)
    for name, parser in parsers.items():
        options = list(_options(parser))
        yield f"{'###' if name.count(' ') > 1 else '##'} `{name}`"
        yield _plain((parser.description or "").partition("\n\n")[0])
        if inner := below(parser):
            yield "Subcommands: " + ", ".join([f"`{word}`" for word in inner]) + "."
        if own := [option for option in options if option not in shared]:
            yield _table(own)
        if more := [f"`{option.name}`" for option in options if option in shared]:
            yield f"[Shared options](#shared-options): {', '.join(more)}."
    yield "## Shared options"
    yield "Every command also has `-h`, `--help`."
    for commands, options in groups.items():
        yield "Options of " + ", ".join([f"`{name.removeprefix('mrcore ')}`" for name in commands]) + ":"
        yield _table(options)


def _parsers(name: str, parser: argparse.ArgumentParser) -> Iterator[tuple[str, argparse.ArgumentParser]]:
    yield name, parser
    if name != "mrcore submit":  # its subcommands repeat the top-level ones
        for word, inner in below(parser).items():
            yield from _parsers(f"{name} {word}", inner)


def _options(parser: argparse.ArgumentParser) -> Iterator[Option]:
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction | argparse._HelpAction) or action.help == argparse.SUPPRESS:
            continue
        value = "|".join(map(str, action.choices)) if action.choices else str(action.metavar or action.dest.upper())
        forms: dict[object, str] = {0: "", "?": f"[{value}]", "*": f"[{value} ...]", "+": f"{value} ..."}
        usage = f"{', '.join(action.option_strings)} {forms.get(action.nargs, value)}".strip()
        # The help of --version is argparse's own text.
        about = "print the version" if isinstance(action, argparse._VersionAction) else action.help or ""
        yield Option([usage, *action.option_strings][-1], usage, _plain(about.replace("%%", "%")))


def _table(options: list[Option]) -> str:
    rows = [(f"`{option.usage}`", option.about) for option in options]
    lines = ["| " + " | ".join([cell.replace("|", r"\|") for cell in row]) + " |" for row in rows]
    return "\n".join(["| Argument | Description |", "|---|---|", *lines])


def _plain(text: str) -> str:
    """Returns help as one line, in which Markdown takes nothing for markup but backticks."""
    return re.sub(r"([*<$~])", r"\\\1", " ".join(text.split()))


if __name__ == "__main__":
    for name, text in draw_pages().items():
        (FOLDER / name).write_text(text, encoding="utf-8")
