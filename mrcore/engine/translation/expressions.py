"""Translates the expressions of one function.

No supported expression has a side effect, and any error makes the whole record fall back to CPython. The order of
evaluation therefore does not matter, as long as the program evaluates everything that CPython would.
"""

from __future__ import annotations

import ast
from types import BuiltinFunctionType

from mrcore.engine.translation.assembler import Label, Register, Untranslatable
from mrcore.engine.translation.constants import DEPTH_MAX

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator

    from mrcore.engine.translation.assembler import Assembler, Value
    from mrcore.engine.translation.constants import Constants

_ARITHMETIC: dict[type, str] = {
    ast.Add: "ADD",
    ast.Sub: "SUBTRACT",
    ast.Mult: "MULTIPLY",
    ast.Div: "DIVIDE",
    ast.FloorDiv: "QUOTIENT",
    ast.Mod: "REMAINDER",
    ast.Pow: "POWER",
}
# For each comparison: the machine operation, whether its operands are swapped, and its result if the comparison is
# true.
_COMPARISONS: dict[type, tuple[str, bool, bool]] = {
    ast.Eq: ("EQUAL", False, True),
    ast.NotEq: ("EQUAL", False, False),
    ast.Lt: ("LESS", False, True),
    ast.Gt: ("LESS", True, True),
    ast.LtE: ("LESS", True, False),
    ast.GtE: ("LESS", False, False),
    ast.In: ("IN", False, True),
    ast.NotIn: ("IN", False, False),
    ast.Is: ("EQUAL", False, True),  # only with None
    ast.IsNot: ("EQUAL", False, False),
}
_METHODS = ("split", "strip", "lstrip", "rstrip", "lower", "startswith", "endswith")
_CONSTRUCTS: dict[type, str] = {
    ast.BinOp: "a bitwise or matrix operator",
    ast.UnaryOp: "a bitwise operator",
    ast.JoinedStr: "an f-string",
    ast.IfExp: "a conditional expression",
    ast.NamedExpr: "an assignment expression",
    ast.Lambda: "a lambda",
    ast.List: "a list",
    ast.Set: "a set",
    ast.Dict: "a dict",
    ast.Starred: "a starred expression",
    ast.ListComp: "a list comprehension that is not the result of flat_map",
    ast.SetComp: "a set comprehension",
    ast.DictComp: "a dict comprehension",
    ast.GeneratorExp: "a generator expression",
    ast.YieldFrom: "yield from",
    ast.Yield: "a yield without a value, or inside an expression",
    ast.For: "for with else",
    ast.Delete: "del",
    ast.FunctionDef: "a nested function",
    ast.ClassDef: "a nested class",
    ast.ImportFrom: "import",
    ast.AnnAssign: "an annotation without a value",
    ast.Return: "return with a value in a generator",
}


def unsupported(node: ast.AST) -> Untranslatable:
    """Returns the error for an unsupported construct. Most statements are named by their keyword."""
    return Untranslatable(_CONSTRUCTS.get(type(node), type(node).__name__.lower()))


class Expressions:
    """Translates expressions in the scope of one function.

    Args:
        local_names: all local variables of the function, whether assigned yet or not.
        look_up: returns the value of any other name.

    Attributes:
        assigned: the local variables that have a value on every path to the current statement.
        hidden: the parameters that the function must not use: ``self`` and ``ctx``.
        defaults: the parameters that always have their default value.
        literals: the value of each variable whose only assignment is a literal.
        line: the line number of the construct that is being translated.
    """

    def __init__(
        self, program: Assembler, constants: Constants, local_names: Collection[str], look_up: Callable[[str], object]
    ) -> None:
        self.program = program
        self.constants = constants
        self.local_names = set(local_names)
        self._look_up = look_up
        self.assigned: dict[str, Value] = {}
        self.hidden: list[str] = []
        self.defaults: dict[str, object] = {}
        self.literals: dict[str, object] = {}
        self.line = 0

    def value(self, node: ast.expr) -> Value:
        """Emits the code for an expression, and returns its value, which may alias a variable or a constant."""
        program = self.program
        self.line = node.lineno
        match node:
            case ast.Name(name) if name in self.assigned:
                return self.assigned[name]
            case ast.Name() | ast.Attribute() | ast.Constant():
                return program.constant(self._checked_constant(node))
            case ast.UnaryOp(ast.USub(), ast.Constant(int() | float())):
                return program.constant(self._checked_constant(node))
            case ast.Tuple(items):
                return tuple([self.value(item) for item in items])
            case ast.Call(ast.Attribute(receiver, method)) if method in _METHODS:
                return self._method(self.register(receiver), method, node)
            case ast.Call():
                return self._call(node)
            case ast.Subscript(container, index):
                return self._subscript(self.value(container), index)
            case ast.BinOp(left, operator, right) if type(operator) in _ARITHMETIC:
                return self._arithmetic(_ARITHMETIC[type(operator)], self.register(left), self.register(right))
            case ast.UnaryOp(ast.Not(), operand):
                return program.compute("NOT", self.value(operand))
            case ast.UnaryOp(ast.USub() | ast.UAdd() as sign, operand):
                factor = -1 if isinstance(sign, ast.USub) else 1  # subtraction from 0 would lose the sign of 0.0
                return program.compute("MULTIPLY", self.value(operand), program.constant(factor))
            case ast.BoolOp(operator, operands):
                return self._short_circuit(map(self.register, operands), stop_if=isinstance(operator, ast.Or))
            case ast.Compare():
                comparisons = (
                    result if holds else program.compute("NOT", result)
                    for result, holds in self._chained_comparisons(node)
                )
                return next(comparisons) if len(node.ops) == 1 else self._short_circuit(comparisons, stop_if=False)
        raise unsupported(node)

    def register(self, node: ast.expr) -> Register:
        """Emits the code for an expression, and returns the single register that holds its value."""
        return self.program.packed(self.value(node))

    def branch(self, condition: ast.expr, label: Label, *, when: bool) -> None:
        """Emits code that jumps to ``label`` if the condition's truth value equals ``when``."""
        match condition:
            case ast.UnaryOp(ast.Not(), operand):
                self.branch(operand, label, when=not when)
            case ast.BoolOp(operator, [*leading_operands, last]):
                deciding = isinstance(operator, ast.Or)  # the truth value at which the operator short-circuits
                after = Label()
                for operand in leading_operands:
                    self.branch(operand, label if deciding == when else after, when=deciding)
                self.branch(last, label, when=when)
                self.program.place(after)
            case ast.Compare(_, operators) if len(operators) == 1 or not when:
                for result, holds in self._chained_comparisons(condition):
                    self.program.add("IF_TRUE" if holds == when else "IF_FALSE", label, result)
            case _:
                self.program.add("IF_TRUE" if when else "IF_FALSE", label, self.value(condition))

    def _short_circuit(self, operands: Iterator[Register], *, stop_if: bool) -> Register:
        """Emits an ``and`` or ``or``: the result is the first operand whose truth is ``stop_if``, or else the last.

        The iterator must emit each operand's code lazily, so that the jumps can skip it.
        """
        result = self.program.compute("MOVE", next(operands))
        done = Label()
        jump = "IF_TRUE" if stop_if else "IF_FALSE"
        self.program.add(jump, done, result)
        for operand in operands:
            self.program.add("MOVE", result, operand)
            self.program.add(jump, done, result)
        self.program.place(done)
        return result

    def _chained_comparisons(self, chain: ast.Compare) -> Iterator[tuple[Register, bool]]:
        """Lazily emits each comparison of a chain such as ``a < b < c``.

        Yields the result register of each, and the value that the register has if the comparison is true.
        """
        left = self.register(chain.left)
        for operator, node in zip(chain.ops, chain.comparators, strict=True):
            operation, is_reversed, holds = _COMPARISONS[type(operator)]
            if isinstance(operator, ast.Is | ast.IsNot) and not (isinstance(node, ast.Constant) and node.value is None):
                raise Untranslatable("is, other than with None")
            right = self._collection(node) if operation == "IN" else self.register(node)
            if {left.kind, right.kind} & {"list", "tuple"} and right.kind != "none":
                raise Untranslatable("a comparison with a list or a tuple")
            operands = (right, left) if is_reversed else (left, right)
            yield self.program.compute(operation, *operands), holds
            left = right

    def _collection(self, node: ast.expr) -> Register:
        """Returns the register for the right operand of ``in``. A constant collection becomes a hash set."""
        if isinstance(node, ast.Tuple | ast.List | ast.Set):
            members: object = tuple([self._constant(item) for item in node.elts])
        elif isinstance(node, ast.Attribute) or (isinstance(node, ast.Name) and node.id not in self.assigned):
            members = self._constant(node)
        else:
            return self.register(node)
        if type(members) is not tuple and type(members) is not frozenset:
            return self.register(node)
        name = _name_of(node) or "a collection"
        for member in members:
            self.constants.check(member, name, DEPTH_MAX)  # at the maximum depth, only scalars are accepted
        return self.program.constant(frozenset(members))

    def _arithmetic(self, operation: str, left: Register, right: Register) -> Register:
        """Emits a binary arithmetic operation. Raises Untranslatable for operand types that it does not support."""
        kinds = {left.kind, right.kind}
        if kinds & {"list", "tuple"}:
            raise Untranslatable("arithmetic on a list or a tuple")
        if "text" in kinds and operation != "ADD":
            raise Untranslatable("an operator other than + on text")
        return self.program.compute(operation, left, right, kind="text" if "text" in kinds else "other")

    def _subscript(self, container: Value, index: ast.expr) -> Value:
        """Emits an index or slice operation, and returns its value. A constant index into a tuple needs no code."""
        program = self.program
        match index:
            case ast.Constant(int(position)) if isinstance(container, tuple) and position < len(container):
                return container[position]
            case ast.Slice(start, stop, None):
                sequence = program.packed(container)
                bounds = [program.constant(None) if bound is None else self.value(bound) for bound in (start, stop)]
                return program.compute("SLICE", sequence, *bounds, kind=sequence.kind)
            case ast.Slice():
                raise Untranslatable("a slice with a step")
        sequence = program.packed(container)
        return program.compute("ITEM", sequence, self.value(index), kind="text" if sequence.kind == "list" else "other")

    def _method(self, text: Register, method: str, call: ast.Call) -> Register:
        """Emits a call of a supported str or bytes method, and returns its result register."""
        program = self.program
        match method, call.args, call.keywords:
            case "split", positional, keywords if len(positional) <= 2:
                arguments = dict(zip(("sep", "maxsplit"), positional, strict=False))
                if all(keyword.arg in ("sep", "maxsplit") and keyword.arg not in arguments for keyword in keywords):
                    arguments |= {str(keyword.arg): keyword.value for keyword in keywords}
                    separator = self.value(arguments["sep"]) if "sep" in arguments else program.constant(None)
                    limit = self.value(arguments["maxsplit"]) if "maxsplit" in arguments else program.constant(-1)
                    return program.compute("SPLIT", text, separator, limit, kind="list")
            case "strip" | "lstrip" | "rstrip", [] | [_], []:
                characters = self._checked_constant(call.args[0]) if call.args else None
                operands = program.constant(characters), program.constant(_bitmap_of(characters))
                return program.compute(method.upper(), text, *operands, kind="text")
            case "lower", [], []:
                return program.compute("LOWER", text, kind="text")
            case "startswith", [prefix], []:
                return program.compute("STARTS_WITH", text, self.value(prefix))
            case "endswith", [suffix], []:
                return program.compute("ENDS_WITH", text, self.value(suffix))
        raise Untranslatable(f"these arguments of {method}()")

    def _call(self, call: ast.Call) -> Register:
        """Emits a call of the built-in ``int``, ``float`` or ``len``. Raises Untranslatable for any other call."""
        name = _name_of(call.func)
        if name not in ("int", "float", "len"):
            if isinstance(call.func, ast.Attribute) and not name:
                self.value(call.func.value)  # so that an unsupported construct in the receiver is reported first
                name = call.func.attr
            raise Untranslatable(f"a call of {name}()" if name else "a call")
        operation = builtin_operation(None if name in self.local_names else self._look_up(name))
        if not operation:
            raise Untranslatable(f"{name}, which is not the built-in")
        if len(call.args) != 1 or call.keywords:
            raise Untranslatable(f"these arguments of {name}()")
        return self.program.compute(operation, self.value(call.args[0]))

    def _checked_constant(self, node: ast.expr) -> object:
        """Evaluates a constant expression, and checks that the register machine can hold its value."""
        value = self._constant(node)
        self.constants.check(value, _name_of(node) or "a literal")
        return value

    def _constant(self, node: ast.expr) -> object:
        """Evaluates an expression of literals, defaults and non-local names now, or raises Untranslatable."""
        match node:
            case ast.Constant(value):
                return value
            case ast.UnaryOp(ast.USub(), ast.Constant(int() | float() as number)):
                return -number
            case ast.BinOp(left, ast.Add(), right):  # such as string.punctuation + string.digits
                match self._checked_constant(left), self._checked_constant(right):
                    case str(first), str(second):
                        return first + second
            case ast.Tuple(items):
                return tuple([self._constant(item) for item in items])
            case ast.Name(name) if name in self.assigned and name in self.literals:
                return self.literals[name]
            case ast.Attribute(owner, name):
                return self.constants.attribute(self._constant(owner), name)
            case ast.Name(name) if name not in self.local_names:
                return self._look_up(name)
            case ast.Name(name) if name not in self.assigned:
                if name in self.defaults:
                    return self.defaults[name]
                raise Untranslatable(f"a use of {name}" if name in self.hidden else f"{name}, which may be unassigned")
        raise Untranslatable(f"{_name_of(node) or 'an expression'}, where a constant is needed")


def builtin_operation(function: object) -> str:
    """Returns the machine operation for the built-in ``int``, ``float`` or ``len``, or else an empty string.

    It avoids looking up those names, because the user's program may have replaced them in ``builtins``.
    """
    if type(function) is BuiltinFunctionType and (function.__module__, function.__name__) == ("builtins", "len"):
        return "LENGTH"
    if function is (0).__class__:
        return "TO_INT"
    return "TO_FLOAT" if function is (0.0).__class__ else ""


def _name_of(node: ast.expr) -> str:
    """Returns the dotted name that an expression spells, such as ``json.loads``, or else an empty string."""
    if isinstance(node, ast.Attribute) and (owner := _name_of(node.value)):
        return f"{owner}.{node.attr}"
    return node.id if isinstance(node, ast.Name) else ""


def _bitmap_of(characters: object) -> bytes:
    """Returns a bitmap of the code points in a str, or of the values in bytes.

    For other types it returns empty bytes, because the machine checks the type itself.
    """
    if not isinstance(characters, str | bytes):
        return b""
    points = list(map(ord, characters)) if isinstance(characters, str) else list(characters)
    # Covering all of ASCII makes the branch of the machine's bounds check predictable.
    bitmap = bytearray(max([0x7F, *points]) // 8 + 1)
    for point in points:
        bitmap[point // 8] |= 1 << point % 8
    return bytes(bitmap)
