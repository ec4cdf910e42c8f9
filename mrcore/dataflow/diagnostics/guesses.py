"""Builds errors for unknown attributes and arguments, with suggestions of what to write instead."""

from __future__ import annotations

import inspect
import re
from typing import Any

from mrcore.dataflow.diagnostics import rdd_remedies as rdd
from mrcore.dataflow.diagnostics import text_remedies
from mrcore.dataflow.diagnostics.remedies import ARGUMENTS, NAMES, POSITIONAL
from mrcore.errors import UsageError, did_you_mean

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence


class CallError(UsageError, TypeError):
    """A call has arguments that its function does not take, or an operator does not apply."""


class UnknownNameError(UsageError, AttributeError):
    """An object has no such attribute."""


def unknown_name(kind: str, name: str, attributes: Iterable[str], elements: str | None = None) -> UnknownNameError:
    """Returns the error for a missing attribute, with the most specific remedy available.

    Args:
        kind: how the message refers to the object; also a key of :data:`mrcore.dataflow.diagnostics.remedies.NAMES`.
        attributes: the attribute names that the object does have.
        elements: for a dataset, ``rows``, ``text`` or ``pairs``; None if the element type depends on a user function.
    """
    public = [attribute for attribute in attributes if not attribute.startswith("_")]
    remedy = _rdd_remedy(name, elements) if kind == "a dataset" else None
    has_no_rows = kind == "a dataset" and elements != "rows"
    if not (has_no_rows and name == "to_dict"):  # the remedy for to_dict in NAMES applies only to rows
        remedy = remedy or _remedy_by_name(NAMES[kind], name)
    snake = _snake_case(name)
    if remedy is None and (
        equivalents := [attribute for attribute in public if attribute.replace("_", "") == snake.replace("_", "")]
    ):
        remedy = f"write {equivalents[0]}"
    if remedy is None and snake != name:
        remedy = _remedy_by_name(NAMES[kind], snake)
    if has_no_rows:
        fallback = _remedy_by_pattern(text_remedies.OF_ELEMENTS, snake) or text_remedies.OTHER_OF_ELEMENTS
    else:
        fallback = (_function_remedy(snake) if kind == "mrcore" else None) or NAMES[kind]["*"]
    ending = f": {remedy}" if remedy else did_you_mean(name, public, fallback)
    error = UnknownNameError(f"{kind} has no attribute {name!r}{ending}")
    error.obj = kind  # otherwise Python adds its own suggestion
    return error


def _function_remedy(name: str) -> str | None:
    """Returns the remedy for a nonexistent function ``mr.NAME`` that sounds like a text operation, or None."""
    if (remedy := _remedy_by_pattern(text_remedies.OF_TEXT, name)) is not None:
        return _prepend_step("mr.read_text(path)", remedy)
    if name in ("words", "ngrams", "index", "top", "sort", "dedup", "filter", "flat_map", "reduce", "join"):
        return f"it is a method of datasets: write mr.read_text(path).{name}(...)"
    return _remedy_by_pattern(text_remedies.OF_MODULE, name)


def _snake_case(name: str) -> str:
    return re.sub(r"(?<=[a-z])(?=[A-Z])", "_", name).lower()


def _remedy_by_pattern(remedies: Mapping[str, str], name: str) -> str | None:
    """Returns the remedy for a name or ``function.keyword`` from a table keyed by regular expressions, or None."""
    for pattern, remedy in remedies.items():
        if re.fullmatch(pattern, name):
            return remedy.replace("NAME", name.rpartition(".")[2])
    return None


def _rdd_remedy(name: str, elements: str | None) -> str | None:
    """Returns the remedy for a Spark RDD or Dask bag method, adapted to the dataset's element type, or None.

    The name is matched regardless of case and underscores.
    """
    spellings = " ".join([*rdd.OF_ELEMENTS, *rdd.OF_PAIRS]).split()
    matches = [spelling for spelling in spellings if spelling.replace("_", "").lower() == name.replace("_", "").lower()]
    name = name if name in matches or not matches else matches[0]
    specific_remedies = {"rows": rdd.OF_ROWS, "text": rdd.OF_TEXT, "pairs": rdd.OF_KNOWN_PAIRS}.get(elements or "", {})
    if (remedy := _remedy_by_name(specific_remedies, name)) is not None:
        return remedy
    if (remedy := _remedy_by_name(rdd.OF_PAIRS, name)) is not None:
        needs_keys = elements in ("rows", "text")
        return f"it takes pairs, not {elements}; {_prepend_step('key_by(g)', remedy)}" if needs_keys else remedy
    if (remedy := _remedy_by_name(rdd.OF_ELEMENTS, name)) is not None and elements and name in rdd.FOR_NUMBERS:
        return _prepend_step("map(float)" if elements == "text" else "values()", remedy)
    return remedy


def _prepend_step(step: str, remedy: str) -> str:
    """Returns the remedy with ``step``, such as ``key_by(g)``, inserted before the calls that it suggests."""
    remedy = remedy.replace("(other", f"(other.{step}")
    if "dataset." in remedy:
        return remedy.replace("dataset.", f"dataset.{step}.")
    return remedy.replace("write ", f"write {step}.")


def _remedy_by_name(remedies: Mapping[str, str], name: str) -> str | None:
    """Returns the remedy for a name from a table keyed by space-separated lists of names, or None."""
    return next((remedy.replace("NAME", name) for names, remedy in remedies.items() if name in names.split()), None)


def wrong_call(
    function: Callable[..., Any],
    arguments: Sequence[Any],
    keywords: Mapping[str, Any],
    remedies: Mapping[str, str],
    error: TypeError,
) -> CallError:
    """Returns the error for a call whose arguments do not match the function's signature."""
    parameters = [
        parameter for parameter in inspect.signature(function).parameters.values() if parameter.name != "self"
    ]
    names = [
        parameter.name
        for parameter in parameters
        if parameter.kind not in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD)
    ]
    has_var_keywords = any(parameter.kind == parameter.VAR_KEYWORD for parameter in parameters)
    usage = f"the call is {function.__name__}{inspect.Signature([p.replace(annotation=p.empty) for p in parameters])}"
    for name in [] if has_var_keywords else [name for name in keywords if name not in names]:
        remedy = remedies.get(name) or argument_remedy(function.__name__, name)
        ending = f": {remedy}" if remedy else did_you_mean(name, names) or f": {usage}"
        return CallError(f"{function.__name__}() has no argument {name!r}{ending}")
    if "positional argument" in str(error) and "given" in str(error):  # too many positional arguments
        if function.__qualname__ in ("Dataset.sum", "Dataset.mean", "Dataset.median") and hasattr(
            arguments[0], "columns"
        ):
            return argument_of_statistic(function.__name__, arguments[1])
        usage = _remedy_by_name(POSITIONAL, function.__name__) or usage
    return CallError(f"{error}: {usage}")


def argument_of_statistic(method: str, argument: object) -> CallError:
    """Returns the error for passing an argument to a per-column statistic, as in ``dataset.sum("amount")``."""
    column = argument if isinstance(argument, str) else "a"
    remedy = f"for one column, write select(mr.col({column!r}).{method}())"
    return CallError(f"{method}() applies to each column and takes no arguments: {remedy}")


def unknown_argument(function: Callable[..., Any], name: str, options: Iterable[str]) -> CallError:
    """Returns the error for a keyword that is neither a parameter of ``function`` nor one of its extra ``options``."""
    parameters = list(inspect.signature(function).parameters.values())
    names = [
        parameter.name
        for parameter in parameters
        if parameter.name != "self" and parameter.kind != parameter.VAR_KEYWORD
    ]
    names += options
    remedy = argument_remedy(function.__name__, name)
    ending = f": {remedy}" if remedy else did_you_mean(name, names, f"it takes {', '.join(names)}")
    return CallError(f"{function.__name__}() has no argument {name!r}{ending}")


def unknown_field(executor: str, name: str, fields: Sequence[str]) -> CallError:
    """Returns the error for an unknown keyword argument of an executor."""
    ending = did_you_mean(name, fields, f"it takes {', '.join(fields)}")
    if executor in ("Inline", "Local") and re.fullmatch(text_remedies.WORKERS, _snake_case(name)):
        ending = ": write mr.Local(workers=4)"
    return CallError(f"{executor}() has no argument {name!r}{ending}")


def argument_remedy(function: str, name: str) -> str | None:
    """Returns advice for a well-known keyword of another library that ``function`` does not accept, or None."""
    return (
        _remedy_by_name(ARGUMENTS, f"{function}.{name}")
        or _remedy_by_name(ARGUMENTS, name)
        or _remedy_by_pattern(text_remedies.OF_ARGUMENTS, f"{function}.{_snake_case(name)}")
        or _remedy_by_pattern(text_remedies.OF_ARGUMENTS, _snake_case(name))
    )
