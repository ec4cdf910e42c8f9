"""Translates the expressions of one function.

No supported expression has a side effect other than advancing an iterator, and any error makes the whole record fall
back to CPython. The program may therefore evaluate more than CPython would, but never less.
"""

from __future__ import annotations

import ast
import functools
import re
import sys

from mrcore.engine.translation.assembler import LISTS, Label, Register, Static, Untranslatable, common_kind, kind_of
from mrcore.engine.translation.constants import COLLECTIONS, SET_UP_LATER, Constant, known_value
from mrcore.engine.translation.library import is_supported_builtin
from mrcore.engine.translation.loops import (
    ListIterator,
    as_list,
    build_iterator,
    build_list,
    item_kind_of,
    iterable,
    write_loop,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Sequence

    from mrcore.engine.translation.assembler import Value
    from mrcore.engine.translation.inlining import Call, Inliner
    from mrcore.engine.translation.loops import Consumer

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
_DATA_TYPES = (*COLLECTIONS, dict, str, bytes, int, float, type(None))
_CONSTRUCTS: dict[type, str] = {
    ast.BinOp: "a bitwise or matrix operator",
    ast.UnaryOp: "a bitwise operator",
    ast.FormattedValue: "an f-string with a format or a conversion",
    ast.TemplateStr: "a t-string",
    ast.NamedExpr: "an assignment expression",
    ast.Lambda: "a lambda",
    ast.Dict: "a dict",
    ast.Starred: "a starred expression",
    ast.SetComp: "a set comprehension",
    ast.DictComp: "a dict comprehension",
    ast.GeneratorExp: "this use of a generator expression",
    ast.YieldFrom: "yield from inside an expression",
    ast.Yield: "a yield without a value, or inside an expression",
    ast.For: "for with else",
    ast.Try: "try with finally",
    ast.TryStar: "except*",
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
        call: the call of that function, or None for a built-in function of mrcore's.
        local_names: all local variables of the function, whether assigned yet or not.
        look_up: returns the value of any other name.

    Attributes:
        assigned: the local variables that have a value on every path to the current statement.
        line: the line number of the construct that is being translated.
    """

    def __init__(
        self, inliner: Inliner, call: Call | None, local_names: Collection[str], look_up: Callable[[str], Constant]
    ) -> None:
        self.program = inliner.program
        self.bindings = inliner.bindings
        self._inliner = inliner
        self._call = call
        self.local_names = set(local_names)
        self._look_up = look_up
        self.assigned: dict[str, Value] = {}
        self.line = 0

    def value(self, node: ast.expr) -> Value:
        """Emits the code for an expression, and returns its value, which may alias a variable or a constant."""
        program = self.program
        self.line = node.lineno
        match node:
            case ast.Name(name) if name in self.assigned:
                return self.assigned[name]
            case ast.Name(name) if name in self.local_names:
                raise Untranslatable(f"{name}, which may be unassigned")
            case ast.Name(name):
                return self._look_up(name)
            case ast.Constant(literal):
                return Constant(literal)
            case ast.UnaryOp(ast.USub(), ast.Constant(int() | float() as number)):
                return Constant(-number)
            case ast.Attribute(owner, name):
                return self._attribute(self.value(owner), name)
            case ast.Tuple(items):
                return tuple([self.value(item) for item in items])
            case ast.List(items):
                return self._list([self.value(item) for item in items])
            case ast.Set(items):
                return self._set([self.value(item) for item in items])
            case ast.Dict([], []):  # as in record.get("user", {})
                return program.constant({})
            case ast.ListComp():
                return build_list(program, functools.partial(self.comprehension, node))
            case ast.JoinedStr(parts):
                return program.compute("JOIN", Constant(""), tuple([self.value(part) for part in parts]), kind="text")
            case ast.FormattedValue(operand, -1, None):
                return self._inliner.library.to_str(self.value(operand), "an f-string")
            case ast.Call():
                started = self.start_call(node)
                return started if isinstance(started, Register | Static | tuple) else started.result()
            case ast.Subscript(container, index):
                return self._subscript(self.value(container), index)
            case ast.BinOp(left, operator, right) if type(operator) in _ARITHMETIC:
                return self._arithmetic(_ARITHMETIC[type(operator)], self.value(left), self.value(right))
            case ast.BinOp(left, ast.BitOr(), right):
                match self.value(left), self.value(right):
                    case Constant(value=re.RegexFlag() as first), Constant(value=re.RegexFlag() as second):
                        return Constant(first | second, "the flags")
            case ast.UnaryOp(ast.Not(), operand):
                return program.compute("NOT", self.value(operand))
            case ast.UnaryOp(ast.USub() | ast.UAdd() as sign, operand):
                factor = -1 if isinstance(sign, ast.USub) else 1  # subtraction from 0 would lose the sign of 0.0
                return program.compute("MULTIPLY", self.value(operand), program.constant(factor))
            case ast.BoolOp(operator, operands):
                return self._short_circuit(map(self.register, operands), stop_if=isinstance(operator, ast.Or))
            case ast.IfExp():
                return self._conditional(node)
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

    def _conditional(self, node: ast.IfExp) -> Register:
        """Emits ``body if test else orelse``."""
        program = self.program
        result = program.register()
        otherwise = Label()
        done = Label()
        self.branch(node.test, otherwise, when=False)
        if_true = self.value(node.body)
        program.add("MOVE", result, if_true)
        program.add("JUMP", done)
        program.place(otherwise)
        if_false = self.value(node.orelse)
        program.add("MOVE", result, if_false)
        program.place(done)
        result.kind = common_kind([kind_of(if_true), kind_of(if_false)])
        return result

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
            compared_kinds = {left.kind} if operation == "IN" else {left.kind, right.kind}
            if compared_kinds & {*LISTS, "tuple"} and right.kind != "none":
                raise Untranslatable("a comparison with a list or a tuple")
            if operation == "IN" and node is not chain.comparators[-1]:  # `right` may have become a set
                raise Untranslatable("a chain of comparisons that goes on after in")
            operands = (right, left) if is_reversed else (left, right)
            yield self.program.compute(operation, *operands), holds
            left = right

    def _collection(self, node: ast.expr) -> Register:
        """Returns the register for the right operand of ``in``. A constant collection becomes a hash set."""
        members = self.value(node)
        if isinstance(members, tuple) and (literal := _constant_items(members)) is not None:
            members = Constant(literal, "a collection")
        if isinstance(members, Constant) and type(members.value) in COLLECTIONS:
            return members.load_as_set(self.program)
        return self.program.packed(members)

    def _arithmetic(self, operation: str, left: Value, right: Value) -> Value:
        """Emits a binary arithmetic operation. Raises Untranslatable for operand types that it does not support."""
        kinds = {kind_of(left), kind_of(right)}
        if operation == "REMAINDER" and kind_of(left) == "text":
            raise Untranslatable("formatting with %: use an f-string")
        if kinds & {*LISTS, "tuple"}:
            raise Untranslatable("arithmetic on a list or a tuple")
        if "text" in kinds and operation != "ADD":
            raise Untranslatable("an operator other than + on text")
        match left, right:
            case Constant(value=first), Constant(value=second) if type(first) is type(second) is str:
                self.program.count_constants(1, len(first) + len(second))
                return Constant(first + second, "a sum of texts")  # such as string.punctuation + string.digits
        return self.program.compute(operation, left, right, kind="text" if "text" in kinds else "other")

    def _attribute(self, owner: Value, name: str) -> Constant:
        """Returns an attribute of a module, a class or an object such as ``self``."""
        if not isinstance(owner, Constant):
            self.program.packed(owner)  # refuses ctx by its name
            raise Untranslatable(f"the attribute {name}")
        return self.bindings.attribute(owner, name)

    def _subscript(self, container: Value, index: ast.expr) -> Value:
        """Emits an index or slice operation, and returns its value. A constant index into a tuple needs no code."""
        program = self.program
        match index:
            case ast.Constant(int(position)):
                if isinstance(container, tuple) and position < len(container):
                    return container[position]
            case ast.Slice(start, stop, None):
                sequence = program.packed(container)
                bounds = [program.constant(None) if bound is None else self.value(bound) for bound in (start, stop)]
                return program.compute("SLICE", sequence, *bounds, kind=sequence.kind)
            case ast.Slice():
                raise Untranslatable("a slice with a step")
            case _ if isinstance(container, Constant) and container.value is SET_UP_LATER:
                raise Untranslatable(f"a lookup in {container.name}, which may be a dict")
        sequence = program.packed(container)
        return program.compute("ITEM", sequence, self.value(index), kind=item_kind_of(sequence))

    # ---- lists

    def _list(self, items: Sequence[Value]) -> Value:
        """Returns the value of a list display."""
        if (literal := _constant_items(items)) is not None:
            return Constant(list(literal), "a list")
        result = as_list(self.program, tuple(items))
        result.kind = "texts" if all(kind_of(item) == "text" for item in items) else "list"
        return result

    def _set(self, members: Sequence[Value]) -> Constant:
        """Returns the value of a set display, whose members must be constants."""
        literal = tuple([known_value(member, "a member of a set") for member in members])
        for member in members:
            self.program.packed(member)  # checks it, before its hash could run code of the user's
        if any(type(member) in COLLECTIONS for member in literal):
            raise Untranslatable("a set of collections")
        return Constant(frozenset(literal), "a set")

    def comprehension(self, node: ast.ListComp | ast.GeneratorExp, consume: Consumer) -> None:
        """Emits a comprehension as nested loops, which pass each element to ``consume``."""
        program = self.program
        clauses = node.generators
        if any(clause.is_async for clause in clauses):
            raise Untranslatable("async for")

        def write_clause(depth: int, items: Value) -> None:
            target = clauses[depth].target

            def write_body(next_item: Label) -> None:
                bind(target, item)
                for condition in clauses[depth].ifs:
                    self.branch(condition, next_item, when=False)
                if depth + 1 == len(clauses):
                    consume(self.value(node.elt))
                else:
                    write_clause(depth + 1, self.value(clauses[depth + 1].iter))

            name = target.id if isinstance(target, ast.Name) else ""
            item = variables[name] if name else program.register()
            write_loop(program, iterable(program, items), item, write_body, is_item_kept=name in self.assigned)

        def bind(target: ast.expr, value: Value) -> None:
            if not isinstance(target, ast.Name):
                for part, item in self.unpacked(target, value):
                    bind(part, item)
                return
            variable = variables[target.id]
            self.assigned[target.id] = variable
            if value is not variable:
                program.add("MOVE", variable, value)
                variable.kind = kind_of(value)

        first_items = self.value(clauses[0].iter)  # the only part that the comprehension's variables do not shadow
        targets = [part for clause in clauses for part in ast.walk(clause.target)]
        variables = {target.id: program.register() for target in targets if isinstance(target, ast.Name)}
        outer_scope = self.local_names, self.assigned
        self.local_names = self.local_names | variables.keys()
        self.assigned = {name: value for name, value in self.assigned.items() if name not in variables}
        write_clause(0, first_items)
        self.local_names, self.assigned = outer_scope

    def unpacked(self, target: ast.expr, value: Value) -> Iterator[tuple[ast.expr, Value]]:
        """Lazily emits the unpacking of a sequence. Yields each target of a tuple or list of targets with its item."""
        if not isinstance(target, ast.Tuple | ast.List):
            raise Untranslatable("an assignment to an attribute or an item")
        program = self.program
        count = len(target.elts)
        has_star = any(isinstance(part, ast.Starred) for part in target.elts)
        if isinstance(value, tuple) and len(value) == count and not has_star:
            yield from zip(target.elts, value, strict=True)
            return
        sequence = as_list(program, value) if isinstance(value, ListIterator) else program.packed(value)
        if sequence.kind == "text":
            raise Untranslatable("unpacking of text")
        item_kind = item_kind_of(sequence)
        bounds = (count - 1, sys.maxsize) if has_star else (count, count)
        items = program.compute("UNPACK", sequence, *map(program.constant, bounds))
        index = 0
        for part in target.elts:
            if isinstance(part, ast.Starred):
                start = index
                index += 1 - count  # the targets after the star count from the end
                rest = program.compute("SLICE", items, *map(program.constant, (start, index or None)))
                rest.kind = "texts" if item_kind == "text" else "list"
                yield part.value, rest
            else:
                yield part, program.compute("ITEM", items, program.constant(index), kind=item_kind)
                index += 1

    # ---- calls

    def start_call(self, node: ast.Call) -> Call | Value:
        """Emits the arguments of a call, and the call itself unless the function is the user's.

        Returns the result, or the call of the user's function, which the caller emits as it needs the result.
        """
        library = self._inliner.library
        name = _name_of(node.func) or (node.func.attr if isinstance(node.func, ast.Attribute) else "")
        translation = None
        callee: Value | None = None
        if isinstance(node.func, ast.Attribute):
            receiver = self.value(node.func.value)
            self.line = node.lineno
            translation = library.method_of(receiver, node.func.attr, name)
            if translation is None and isinstance(receiver, Constant) and type(receiver.value) not in _DATA_TYPES:
                callee = self.bindings.attribute(receiver, node.func.attr)
        else:
            callee = self.value(node.func)
        if isinstance(callee, Constant):
            callee = Constant(callee.value, name or callee.name)
            translation = library.function_of(callee)
        is_helper = isinstance(callee, Constant) and self._inliner.is_helper(callee.value, self._call)
        if translation is None and not is_helper:
            if is_supported_builtin(name):
                raise Untranslatable(f"{name}, which is not the built-in")
            raise Untranslatable(f"a call of {name}()" if name else "a call")
        # These functions read a generator expression at once, before any variable in it can change.
        evaluate = self.value if translation is None else self.iterator_or_value
        arguments = [evaluate(argument) for argument in node.args]
        keywords = {keyword.arg or "": self.value(keyword.value) for keyword in node.keywords}
        self.line = node.lineno
        if translation is not None:
            return library.call(translation, name, arguments, keywords)
        assert isinstance(callee, Constant)
        return self._inliner.call_of(callee, arguments, keywords, self._call)

    def iterator_or_value(self, node: ast.expr) -> Value:
        """Like :meth:`value`, but accepts a generator expression. Its variables must not change before it is read."""
        if isinstance(node, ast.GeneratorExp):
            return build_iterator(self.program, "a generator expression", functools.partial(self.comprehension, node))
        return self.value(node)


def _constant_items(items: Sequence[Value]) -> tuple[object, ...] | None:
    """Returns the objects of a display's items if all are constants, and None if any is computed for each record."""
    constants = [item.value for item in items if isinstance(item, Constant) and item.value is not SET_UP_LATER]
    return tuple(constants) if len(constants) == len(items) else None


def _name_of(node: ast.expr) -> str:
    """Returns the dotted name that an expression spells, such as ``json.loads``, or else an empty string."""
    if isinstance(node, ast.Attribute) and (owner := _name_of(node.value)):
        return f"{owner}.{node.attr}"
    return node.id if isinstance(node, ast.Name) else ""
