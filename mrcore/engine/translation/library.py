"""Translates calls of built-in functions, of the methods of str and bytes, and of ``json`` and ``csv``.

Each supported function has a method of :class:`Library` with the same parameters, which takes and returns values of the
translator. A function is recognized by what it is, whatever name the user's code gives it.
"""

from __future__ import annotations

import functools
import inspect
import re
from types import BuiltinFunctionType, FunctionType, MethodDescriptorType, ModuleType
from typing import Any

from mrcore.engine.translation.assembler import LISTS, Label, OtherArguments, Static, Untranslatable, kind_of
from mrcore.engine.translation.constants import SET_UP_LATER, Constant, known_value
from mrcore.engine.translation.loops import ListIterator, Range, as_list
from mrcore.engine.translation.patterns import Patterns
from mrcore.engine.translation.sources import is_standard

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.engine.translation.assembler import Assembler, Register, Value
    from mrcore.engine.translation.bindings import Bindings

_NONE = Constant(None)
_ZERO = Constant(0)
_ONE = Constant(1)
_MINUS_ONE = Constant(-1)
_COMMA = Constant(",")
_QUOTE = Constant('"')
_NEWLINE = Constant("\n")
_UTF8 = Constant("utf-8")
_STRICT = Constant("strict")
_IMMUTABLE_TYPE = 1 << 8  # Py_TPFLAGS_IMMUTABLETYPE, which no class statement sets


class TextFile(Static):
    """An ``io.StringIO`` that nothing has read yet. Reading it replaces ``text`` with None."""

    kind = "iterator"

    def __init__(self, text: Register) -> None:
        super().__init__("StringIO() other than by csv.reader()")
        self.text = text


class Library:
    """Emits the code for calls of functions that are not the user's."""

    def __init__(self, program: Assembler, bindings: Bindings) -> None:
        self._program = program
        self._bindings = bindings
        self._patterns = Patterns(program)

    def function_of(self, callee: Constant) -> Callable[..., Value] | None:
        """Returns the translation of a function, to be passed to :meth:`call`, or None if it has none."""
        function = callee.value
        if type(function) is MethodDescriptorType and function.__objclass__ in (str, bytes):
            method = _METHODS.get(function.__name__)
            return method and functools.partial(self._call_unbound, function.__objclass__, method)
        # The methods of a pattern have a subclass of this type.
        if issubclass(type(function), BuiltinFunctionType) and type(function.__self__) in (str, bytes, re.Pattern):
            return self.method_of(Constant(function.__self__, callee.name), function.__name__, callee.name)
        name = _standard_name(function)
        if name.startswith("re."):
            return self._patterns.function_of(name.removeprefix("re."), callee.name)
        return functools.partial(_FUNCTIONS[name], self) if name in _FUNCTIONS else None

    def method_of(self, receiver: Value, attribute: str, name: str) -> Callable[..., Value] | None:
        """Returns the translation of a value's method, which the user calls ``name``, or None if it has none."""
        if isinstance(receiver, Constant):
            if type(receiver.value) is re.Pattern or (receiver.value is SET_UP_LATER and attribute not in _METHODS):
                return self._patterns.method_of(receiver, attribute, name)
            # A constant is never a JSON object, so its get() would be that of a dict.
            is_supported = attribute != "get" and (receiver.kind == "text" or receiver.value is SET_UP_LATER)
        else:
            is_method_of_sequence = attribute in ("count", "index") and kind_of(receiver) in (*LISTS, "tuple")
            is_supported = not isinstance(receiver, Static) and not is_method_of_sequence
        if not is_supported or attribute not in _METHODS:
            return None
        return functools.partial(_METHODS[attribute], self, receiver)

    def call(
        self, translation: Callable[..., Value], name: str, arguments: Sequence[Value], keywords: Mapping[str, Value]
    ) -> Value:
        """Emits the call of a function that the user calls ``name``, and returns its result."""
        try:
            _bind(translation, arguments, keywords)
            return translation(*arguments, **keywords)
        except OtherArguments:
            raise Untranslatable(f"these arguments of {name}()") from None

    # ---- methods of str and bytes

    def _call_unbound(self, owner: type, method: Callable[..., Value], text: Value, /, *arguments: Value) -> Value:
        """Emits a call such as ``str.split(text)``."""
        _bind(method, (self, text, *arguments), {})
        self._check_type(text, owner)
        return method(self, text, *arguments)

    def _check_type(self, text: Value, owner: type) -> None:
        """Emits code that falls back to CPython unless the value has the type ``owner``, which is str or bytes."""
        self._program.compute("STARTS_WITH", text, self._program.constant(owner()))

    def _split(self, text: Value, /, sep: Value = _NONE, maxsplit: Value = _MINUS_ONE) -> Value:
        return self._program.compute("SPLIT", text, sep, maxsplit, kind="texts")

    def _strip(self, text: Value, characters: Value = _NONE, /) -> Value:
        return self._strip_with("STRIP", text, characters)

    def _lstrip(self, text: Value, characters: Value = _NONE, /) -> Value:
        return self._strip_with("LSTRIP", text, characters)

    def _rstrip(self, text: Value, characters: Value = _NONE, /) -> Value:
        return self._strip_with("RSTRIP", text, characters)

    def _strip_with(self, operation: str, text: Value, characters: Value) -> Value:
        bitmap = _bitmap_of(known_value(characters, "the characters to strip"))
        return self._program.compute(operation, text, characters, self._program.constant(bitmap), kind="text")

    def _lower(self, text: Value, /) -> Value:
        return self._program.compute("LOWER", text, kind="text")

    def _startswith(self, text: Value, prefix: Value, /) -> Value:
        return self._program.compute("STARTS_WITH", text, prefix)

    def _endswith(self, text: Value, suffix: Value, /) -> Value:
        return self._program.compute("ENDS_WITH", text, suffix)

    def _join(self, separator: Value, parts: Value, /) -> Value:
        is_sequence = kind_of(parts) in (*LISTS, "tuple")
        parts = parts if is_sequence else as_list(self._program, parts)
        return self._program.compute("JOIN", separator, parts, kind="text")

    def _replace(self, text: Value, old: Value, new: Value, /) -> Value:
        return self._program.compute("REPLACE", text, old, new, kind="text")

    def _count(self, text: Value, part: Value, /) -> Value:
        return self._program.compute("COUNT", text, part)

    def _find(self, text: Value, part: Value, /) -> Value:
        return self._program.compute("FIND", text, part)

    def _index(self, text: Value, part: Value, /) -> Value:
        position = self._find(text, part)
        self._fall_back_unless(self._program.compute("LESS", _MINUS_ONE, position))
        return position

    def _fall_back_unless(self, condition: Value) -> None:
        holds = Label()
        self._program.add("IF_TRUE", holds, condition)
        self._program.add("FALL_BACK")
        self._program.place(holds)

    def _decode(self, data: Value, /, encoding: Value = _UTF8, errors: Value = _STRICT) -> Value:
        """The error handler does not matter, because invalid bytes fall back."""
        is_utf8 = known_value(encoding, "an encoding") in ("utf-8", "utf8", "UTF-8", "UTF8", "utf_8")
        if not is_utf8 or known_value(errors, "errors=") not in ("strict", "ignore", "replace", "surrogateescape"):
            raise OtherArguments
        return self._program.compute("DECODE", data, kind="text")

    # ---- built-in functions, and math

    def _len(self, sized: Value, /) -> Value:
        register = self._program.packed(sized)
        if any(register is loaded for _, loaded in self._program.sets):
            raise OtherArguments
        return self._program.compute("LENGTH", register)

    def _int(self, operand: Value, /) -> Value:
        return self._program.compute("TO_INT", operand)

    def _float(self, operand: Value, /) -> Value:
        return self._program.compute("TO_FLOAT", operand)

    def _str(self, operand: Value, /) -> Value:
        return self.to_str(operand, "str()")

    def to_str(self, operand: Value, construct: str) -> Value:
        """Emits the conversion of a scalar to a str, for ``str()`` or an f-string."""
        if kind_of(operand) in (*LISTS, "tuple", "json"):
            raise Untranslatable(f"a collection in {construct}")
        return self._program.compute("TO_STR", operand, kind="text")

    def _list(self, items: Value, /) -> Value:
        return as_list(self._program, items)

    def _range(self, first: Value, second: Value | None = None, step: Value = _ONE, /) -> Value:
        bounds = (_ZERO, first) if second is None else (first, second)
        return Range(self._program.compute("RANGE", *bounds, step, kind="list"))

    def _next(self, iterator: Value, default: Value | None = None, /) -> Value:
        if not isinstance(iterator, ListIterator):
            raise OtherArguments
        program = self._program
        item = program.register(iterator.item_kind)
        has_item = Label()
        program.add("NEXT", has_item, iterator.rest(program), item)
        if default is None:
            program.add("FALL_BACK")
        else:
            program.add("MOVE", item, default)
        program.place(has_item)
        return item

    def _isnan(self, number: Value, /) -> Value:
        self._program.compute("MULTIPLY", number, _ONE)  # falls back unless it is a number
        return Constant(False)  # a record falls back as soon as it produces NaN

    # ---- json and csv

    def _loads(self, text: Value, /) -> Value:
        import json

        # Programs change the results of loads() by replacing this decoder, although it is not documented.
        decoder: Any = self._bindings.watch(lambda: vars(json).get("_default_decoder"))
        defaults = vars(json.JSONDecoder())
        options = [name for name in defaults if name not in ("scan_once", "memo")]  # these are a decoder's state
        if type(decoder) is not json.JSONDecoder or any(vars(decoder).get(name) != defaults[name] for name in options):
            raise Untranslatable("json.loads(), whose decoder the program has replaced")
        return self._program.compute("PARSE_JSON", text, kind="json")

    def _get(self, container: Value, key: Value, default: Value = _NONE, /) -> Value:
        return self._program.compute("GET", container, key, default)

    def _string_io(self, text: Value, /, newline: Value = _NEWLINE) -> Value:
        if known_value(newline, "newline=") not in ("", "\n"):
            raise OtherArguments
        self._check_type(text, str)
        return TextFile(self._program.compute("MOVE", text))

    def _reader(self, lines: Value, /, *, delimiter: Value = _COMMA, quotechar: Value = _QUOTE) -> Value:
        import csv

        program = self._program
        separator = known_value(delimiter, "a delimiter")
        is_byte = type(separator) is str and len(separator) == 1 and separator.isascii() and separator not in '"\r\n'
        if not (is_byte or separator is SET_UP_LATER) or known_value(quotechar, "quotechar=") != '"':
            raise OtherArguments
        if isinstance(lines, TextFile):
            line = program.compute("MOVE", lines.text)
            program.add("MOVE", lines.text, _NONE)
            self._fall_back_unless(line)  # an empty file has no row, and two readers share one position
        elif kind_of(lines) == "text":
            raise OtherArguments
        else:
            line = program.compute("ITEM", program.compute("UNPACK", lines, _ONE, _ONE), _ZERO)
        limit = csv.field_size_limit()
        self._bindings.watch(lambda: csv.field_size_limit() == limit)
        row = program.compute("PARSE_CSV", line, delimiter, program.constant(limit))
        return ListIterator("csv.reader()", as_list(program, (row,)), "texts")


def _character_test(name: str) -> Callable[..., Value]:
    """Returns the translation of a method such as ``isalpha``, which is true if it is true for each character."""
    return lambda library, text, /: library._patterns.test_characters(text, name)


_METHODS: dict[str, Callable[..., Value]] = {
    "split": Library._split,
    "strip": Library._strip,
    "lstrip": Library._lstrip,
    "rstrip": Library._rstrip,
    "lower": Library._lower,
    "startswith": Library._startswith,
    "endswith": Library._endswith,
    "join": Library._join,
    "replace": Library._replace,
    "count": Library._count,
    "find": Library._find,
    "index": Library._index,
    "decode": Library._decode,
    "get": Library._get,
    **{name: _character_test(name) for name in ("isalpha", "isalnum", "isdigit", "isdecimal", "isnumeric")},
}
_FUNCTIONS: dict[str, Callable[..., Value]] = {
    "builtins.len": Library._len,
    "builtins.int": Library._int,
    "builtins.float": Library._float,
    "builtins.str": Library._str,
    "builtins.list": Library._list,
    "builtins.range": Library._range,
    "builtins.next": Library._next,
    "math.isnan": Library._isnan,
    "json.loads": Library._loads,
    "_io.StringIO": Library._string_io,
    "_csv.reader": Library._reader,
}


def is_supported_builtin(name: str) -> bool:
    """Whether the built-in function of this name is translated."""
    return f"builtins.{name}" in _FUNCTIONS


def _standard_name(function: Any) -> str:
    """Returns the module and name of a function or a class of the standard library, or else an empty string.

    It never compares with ``len`` or ``json.loads``, because the user's program may have replaced those.
    """
    if type(function) is BuiltinFunctionType and type(function.__self__) is ModuleType:
        return f"{function.__self__.__name__}.{function.__name__}"
    if type(function) is type and function.__flags__ & _IMMUTABLE_TYPE:
        return f"{function.__module__}.{function.__name__}"
    if type(function) is FunctionType and is_standard(function):  # a wrapper copies __module__, but not these
        return f"{function.__globals__.get('__name__')}.{function.__code__.co_qualname}"
    return ""


def _bind(translation: Callable[..., Value], arguments: Sequence[object], keywords: Mapping[str, Value]) -> None:
    """Raises OtherArguments unless a translation has parameters for these arguments."""
    try:
        inspect.signature(translation).bind(*arguments, **keywords)
    except TypeError:
        raise OtherArguments from None


def _bitmap_of(characters: object) -> bytes:
    """Returns a bitmap of the code points in a str, or of the values in bytes.

    For other types it returns empty bytes, because the machine checks the type itself.
    """
    if type(characters) is not str and type(characters) is not bytes:
        return b""
    points = list(map(ord, characters)) if isinstance(characters, str) else list(characters)
    # Covering all of ASCII makes the branch of the machine's bounds check predictable.
    bitmap = bytearray(max([0x7F, *points]) // 8 + 1)
    for point in points:
        bitmap[point // 8] |= 1 << point % 8
    return bytes(bitmap)
