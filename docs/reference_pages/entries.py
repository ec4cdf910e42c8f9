"""Finds the public functions, classes and members in the source, and formats their signatures."""

from __future__ import annotations

import ast
import enum
import functools
import importlib
import inspect
import itertools
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

import mrcore
import mrcore.cluster
from mrcore.engine.aggregates import Folded

from .contents import NAMESPACES, ONLY_RECEIVED, PRIVATE, UNNAMED

SIGNATURE_WIDTH = 88
"""A longer signature gets a line for each argument, so that a browser needs no scroll bar."""

Definition = ast.FunctionDef | ast.ClassDef


class Entry(NamedTuple):
    """A function, a class or a member.

    Attributes:
        name: as in the source and in ``contents``: ``read_csv``, ``Local`` or ``StringMethods.split``.
        title: its heading: ``mr.read_csv``, ``Local`` or ``Expr.str.split``.
        signature: empty for a class that users do not call.
        spellings: all of its names in ``mr`` or ``mrcore.cluster``.
        base: the name of its nearest base class that has an entry.
    """

    name: str
    title: str
    signature: str
    docstring: str
    spellings: tuple[str, ...] = ()
    base: str = ""
    members: tuple[Entry, ...] = ()
    exit_code: int | None = None


@functools.cache
def all_entries() -> dict[str, Entry]:
    """Returns the functions, the classes and their members by name."""
    spellings = _spellings()
    entries = [
        _class_entry(value, spellings) if inspect.isclass(value) else _function_entry(value, names)
        for value, names in spellings.items()
    ]
    return {entry.name: entry for outer in entries for entry in (outer, *outer.members)}


def _spellings() -> dict[Any, list[str]]:
    """Returns the names of each public object. It may have several, as ``mr.Sum`` is ``mr.sum``, or none."""
    values = {f"mr.{name}": getattr(mrcore, name) for name in [*mrcore.__all__, *mrcore._UNLISTED]}
    values |= {f"mr.testing.{name}": getattr(mrcore.testing, name) for name in mrcore.testing.__all__}
    values |= {f"mrcore.cluster.{name}": getattr(mrcore.cluster, name) for name in mrcore.cluster.__all__}
    spellings: dict[Any, list[str]] = {}
    for name, value in values.items():
        if callable(value):
            spellings.setdefault(value, []).append(name)
    for value, names in spellings.items():
        names.sort(key=lambda name, own=value.__name__: name.rpartition(".")[2] != own)  # its own name first
    for module, names in UNNAMED.items():
        spellings |= {getattr(importlib.import_module(f"mrcore.{module}"), name): [] for name in names}
    return spellings


def _function_entry(function: Any, spellings: list[str]) -> Entry:
    definition = _definition(function)
    assert isinstance(definition, ast.FunctionDef)
    title = spellings[0].removeprefix("mrcore.cluster.")
    docstring = ast.get_docstring(definition) or ""
    return Entry(title.rpartition(".")[2], title, _signature(spellings[0], definition), docstring, tuple(spellings))


def _class_entry(kind: type, spellings: dict[Any, list[str]]) -> Entry:
    name = kind.__name__
    title = NAMESPACES.get(name, name)
    bases = [base for base in kind.__mro__ if base.__module__.startswith("mrcore.")]
    documented_base = next((base for base in bases[1:] if base in spellings), None)
    own_bases = bases[: bases.index(documented_base)] if documented_base else bases
    is_error = issubclass(kind, Exception)
    if issubclass(kind, dict):  # a TypedDict of keyword arguments
        signature = "\n".join(_fields(_definition(kind)))
    elif spellings[kind] and name not in ONLY_RECEIVED and not is_error:
        signature = _constructor(spellings[kind][0], bases)
    else:
        signature = ""
    return Entry(
        name,
        title,
        signature,
        _class_docstring(kind),
        tuple(spellings[kind]),
        base=documented_base.__name__ if documented_base else "",
        members=() if issubclass(kind, Folded) else tuple(_members(name, title, own_bases)),
        exit_code=kind.exit_code if is_error else None,
    )


def _class_docstring(kind: type) -> str:
    """Returns the docstring of a class. A struct or an enum also gets a list of its commented fields."""
    definition = _definition(kind)
    docstring = ast.get_docstring(definition) or ""
    if not issubclass(kind, msgspec.Struct | enum.Enum) or "Attributes:" in docstring:
        return docstring
    lines = _source(kind.__module__).splitlines()
    items = []
    for node, following in itertools.pairwise([*definition.body, None]):
        if isinstance(node, ast.Assign | ast.AnnAssign):
            name = ast.unparse(node.targets[0] if isinstance(node, ast.Assign) else node.target)
            if isinstance(following, ast.Expr):
                text = " ".join(ast.literal_eval(following.value).split())
                items.append(f"    {name}: {text[0].lower()}{text[1:]}")
            elif comment := lines[node.end_lineno - 1].partition("  # ")[2]:
                items.append(f"    {name}: {comment}.")
    summary, *details = docstring.split("\n\n")
    return "\n\n".join([summary, "\n".join(["Attributes:", *items]), *details]) if items else docstring


def _members(class_name: str, class_title: str, bases: list[type]) -> Iterator[Entry]:
    """Yields the public methods and properties that these classes define, in the order of the source."""
    methods: dict[str, ast.FunctionDef] = {}
    for base in reversed(bases):
        methods |= _methods(_definition(base))
    for name, method in methods.items():
        docstring = ast.get_docstring(method) or ""
        is_private = name.startswith("_") or name in PRIVATE.get(class_name, "").split()
        if not is_private and "(for the engine)" not in docstring:
            yield Entry(f"{class_name}.{name}", f"{class_title}.{name}", _signature(name, method), docstring)


def _constructor(name: str, bases: list[type]) -> str:
    for base in bases:
        if initializer := _methods(_definition(base)).get("__init__"):
            # Only the aggregates take *more, in order to explain that it is a mistake.
            return _call(name, [text for text in _parameters(initializer) if text != "*more: object"], "")
    if issubclass(bases[0], msgspec.Struct):
        return _call(name, _struct_fields(bases[0]), "")
    return _call(name, _fields(_definition(bases[0])), "") if issubclass(bases[0], tuple) else ""


def _struct_fields(kind: type[msgspec.Struct]) -> list[str]:
    """Returns the fields of a struct with the values of their defaults, whose source may use private constants."""
    parameters = inspect.signature(kind).parameters
    fields = []
    for text in _fields(_definition(kind)):
        declaration, _, default = text.partition(" = ")
        if type(value := parameters[text.partition(":")[0]].default) is int:
            default = f"{value:_}"
        fields.append(f"{declaration} = {default}" if default else declaration)
    return fields


def _fields(definition: Definition) -> list[str]:
    return [ast.unparse(node) for node in definition.body if isinstance(node, ast.AnnAssign)]


def _signature(name: str, function: ast.FunctionDef) -> str:
    result = ast.unparse(function.returns) if function.returns else "Any"
    if any(ast.unparse(decorator).endswith("property") for decorator in function.decorator_list):
        return f"{name}: {result}"
    return _call(name, _parameters(function), f" -> {result}")


def _call(name: str, parameters: list[str], ending: str) -> str:
    line = f"{name}({', '.join(parameters)}){ending}"
    if len(line) <= SIGNATURE_WIDTH:
        return line
    return "\n".join([f"{name}(", *[f"    {parameter}," for parameter in parameters], f"){ending}"])


def _parameters(function: ast.FunctionDef) -> list[str]:
    """Returns the parameters as the source has them, without ``self``."""
    arguments = function.args
    names = [*arguments.posonlyargs, *arguments.args]
    defaults = [None] * (len(names) - len(arguments.defaults)) + arguments.defaults
    parameters = [_parameter(*pair) for pair in zip(names, defaults, strict=True) if pair[0].arg != "self"]
    if positional_count := sum(name.arg != "self" for name in arguments.posonlyargs):
        parameters.insert(positional_count, "/")
    if arguments.vararg:
        parameters.append(f"*{ast.unparse(arguments.vararg)}")
    elif arguments.kwonlyargs:
        parameters.append("*")
    parameters += [_parameter(*pair) for pair in zip(arguments.kwonlyargs, arguments.kw_defaults, strict=True)]
    if arguments.kwarg:
        parameters.append(f"**{ast.unparse(arguments.kwarg)}")
    return parameters


def _parameter(name: ast.arg, default: ast.expr | None) -> str:
    return ast.unparse(name) + (f" = {ast.unparse(default)}" if default else "")


def _methods(definition: Definition) -> dict[str, ast.FunctionDef]:
    """Returns the methods of a class. Of overloads, the last one is the method itself."""
    return {node.name: node for node in definition.body if isinstance(node, ast.FunctionDef)}


def _definition(value: Any) -> Definition:
    return _definitions(value.__module__)[value.__name__]


@functools.cache
def _definitions(module: str) -> dict[str, Definition]:
    """Returns what a module defines."""
    return {node.name: node for node in ast.parse(_source(module)).body if isinstance(node, Definition)}


def _source(module: str) -> str:
    """Returns the text of a module. A kernel is described by its stub."""
    stem = Path(mrcore.__file__).parents[1].joinpath(*module.split("."))
    path = next(filter(Path.exists, (stem / "__init__.py", stem.with_suffix(".py"), stem.with_suffix(".pyi"))))
    return path.read_text(encoding="utf-8")
