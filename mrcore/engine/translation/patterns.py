"""Translates the calls of ``re`` whose pattern is one character class, and the methods that test for such a class."""

from __future__ import annotations

import functools
import re
import warnings
from typing import Any

from mrcore.engine.translation.assembler import OtherArguments, Untranslatable
from mrcore.engine.translation.constants import SET_UP_LATER, Constant, known_value

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.engine.translation.assembler import Assembler, Register, Value

CLASSES_MAX = 8  # each has a cache of the characters that it has seen, of at most 322 KiB
_MATCHING = ("match", "prefixmatch", "search", "fullmatch", "finditer")  # these give match objects
_NO_FLAGS = Constant(0)
# The flags of SPLIT_CLASS, as in mr_mapper.h.
_HAS_NEWLINE = 1
_IS_REPEATED = 2


class Patterns:
    """Emits the code for the character classes of one program. Its methods work like those of ``Library``."""

    def __init__(self, program: Assembler) -> None:
        self._program = program
        self._operands: dict[object, tuple[Register, Register]] = {}  # of each instruction with a class

    def function_of(self, function: str, name: str) -> Callable[..., Value] | None:
        """Returns the translation of a function of ``re``, which the user calls ``name``, or None if it has none."""

        def search(pattern: Value, string: Value, *, flags: Value = _NO_FLAGS) -> Value:
            method = self.method_of(_compile(pattern, flags), function, name)
            assert method is not None
            return method(string)

        def search_with_flags(pattern: Value, string: Value, flags: Value = _NO_FLAGS) -> Value:
            return search(pattern, string, flags=flags)

        def sub(pattern: Value, repl: Value, string: Value, *, flags: Value = _NO_FLAGS) -> Value:
            return self._sub(_compile(pattern, flags), name, repl, string)

        if function in ("findall", *_MATCHING):
            return search_with_flags
        translations: dict[str, Callable[..., Value]] = {"compile": _compile, "split": search, "sub": sub}
        return translations.get(function)

    def method_of(self, pattern: Constant, method: str, name: str) -> Callable[..., Value] | None:
        """Returns the translation of a compiled pattern's method, or None if it has none."""
        if method in _MATCHING:
            raise _refusal(pattern, name, "")
        translations: dict[str, Callable[..., Value]] = {
            "findall": self._findall,
            "split": self._split,
            "sub": self._sub,
        }
        return functools.partial(translations[method], pattern, name) if method in translations else None

    def test_characters(self, text: Value, method: str) -> Value:
        """Emits the call of a method such as ``isalpha``."""
        from mrcore.engine.regex.tokens import class_finder

        if method not in self._operands:
            self._add(method, class_finder(getattr(str, method), matches_str=True), hasattr(bytes, method))
        return self._program.compute("IS_OF_CLASS", text, *self._operands[method])

    def _findall(self, pattern: Constant, name: str, /, string: Value) -> Value:
        if pattern.value is SET_UP_LATER:
            return self._program.compute("MOVE", string, kind="texts")
        from mrcore.engine.regex.tokens import class_for_findall

        key = "findall", pattern.value
        if key not in self._operands:
            if (character_class := class_for_findall(pattern.value)) is None:
                raise _refusal(pattern, name, ", whose matches are not always the whole runs of one character class")
            self._add(key, character_class.finder, character_class.has_newline)
        return self._program.compute("FIND_RUNS", string, *self._operands[key], kind="texts")

    def _split(self, pattern: Constant, name: str, /, string: Value) -> Value:
        if pattern.value is SET_UP_LATER:
            return self._program.compute("MOVE", string, kind="texts")
        from mrcore.engine.regex.tokens import class_for_split

        key = "split", pattern.value
        if key not in self._operands:
            if (character_class := class_for_split(pattern.value)) is None:
                raise Untranslatable(f"a call of {name}(), whose pattern is not one character class")
            newline_flag = _HAS_NEWLINE if character_class.has_newline else 0
            repeated_flag = _IS_REPEATED if character_class.is_repeated else 0
            self._add(key, character_class.finder, newline_flag | repeated_flag)
        return self._program.compute("SPLIT_CLASS", string, *self._operands[key], kind="texts")

    def _sub(self, pattern: Constant, name: str, /, repl: Value, string: Value) -> Value:
        replacement = known_value(repl, "a replacement")
        is_str = type(replacement) is str and "\\" not in replacement
        if not (is_str or (type(replacement) is bytes and b"\\" not in replacement) or replacement is SET_UP_LATER):
            raise OtherArguments
        return self._program.compute("JOIN", repl, self._split(pattern, name, string), kind="text")

    def _add(self, key: object, finder: object, option: int) -> None:
        if len(self._operands) == CLASSES_MAX:
            raise Untranslatable(f"more than {CLASSES_MAX} patterns and methods such as isalpha()")
        self._operands[key] = self._program.constant(finder), self._program.constant(option)


def _compile(pattern: Value, flags: Value = _NO_FLAGS) -> Constant:
    """Compiles a pattern during the translation."""
    source: Any = known_value(pattern, "a pattern")
    flag_bits = known_value(flags, "the flags of a pattern")
    if source is SET_UP_LATER or flag_bits is SET_UP_LATER:
        return Constant(SET_UP_LATER, "re.compile()")
    if (
        type(source) not in (str, bytes, re.Pattern)
        or type(flag_bits) not in (int, re.RegexFlag)
        or flag_bits & re.DEBUG
    ):
        raise OtherArguments
    try:
        with warnings.catch_warnings(action="ignore"):
            return Constant(re.compile(source, flag_bits), "re.compile()")
    except re.PatternError, ValueError, OverflowError:
        raise Untranslatable("a pattern that is not valid") from None


def _refusal(pattern: Constant, name: str, reason: str) -> Untranslatable:
    """Returns the error for a search that the machine cannot run. For a pattern with groups, it gives advice."""
    if pattern.value is SET_UP_LATER or pattern.value.groups:
        reason = ": for a pattern with groups, use the dataset's extract(), which runs natively"
    return Untranslatable(f"a call of {name}(){reason}")
