"""Translates the body of one function, and inlines the code of its consumer at each ``return`` and ``yield``."""

from __future__ import annotations

import ast
import sys
from collections.abc import Callable
from typing import TypeAlias

from mrcore.engine.translation.assembler import Label, Register, Untranslatable, Value
from mrcore.engine.translation.expressions import unsupported

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.engine.translation.expressions import Expressions
    from mrcore.engine.translation.sources import Definition

Consumer: TypeAlias = Callable[[Value], None]
"""A callback that emits the code to process one element."""


class Body:
    """Translates one call of a function.

    Args:
        kind: the kind of the function's operator; see :data:`mrcore.kernels.python.chain.STEPS`.
        consume: emits the code that processes the result. For ``flat_map`` and a class's ``map``, it receives each
            element of the result. For ``filter``, it receives the argument if that passes.
    """

    def __init__(
        self, definition: Definition, scope: Expressions, kind: str, consume: Consumer, *, is_generator: bool = False
    ) -> None:
        self._definition = definition
        self._scope = scope
        self._program = scope.program
        self._kind = kind
        self._is_flat = kind in ("flat_map", "map_record")
        self._consume = consume
        self._is_generator = is_generator
        nodes = ast.walk(definition)
        self._assignment_targets = [
            node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)
        ]
        self._variables: dict[str, Register] = {}
        self._loops: list[Label] = []  # the target of `continue` for each enclosing loop
        self._accepted = Label()  # the jump target for an element that a filter accepts
        self._end = Label()

    def translate(self, parameter: str, argument: Value) -> None:
        """Emits the function's body, with ``argument`` bound to ``parameter``."""
        if self._is_generator and not self._is_flat:
            raise Untranslatable(f"a generator in {self._kind}()")
        for name in self._assignment_targets:
            self._scope.defaults.pop(name, None)
        if parameter in self._assignment_targets:
            self._assignment_targets.append(parameter)  # the call assigns it too
            self._assign(ast.Name(parameter, ast.Store()), argument)
        else:
            self._scope.assigned[parameter] = argument
        if isinstance(self._definition, ast.Lambda):
            self._return(self._definition.body)
        elif self._block(self._definition.body):
            self._return(None)
        if self._kind == "filter":
            self._program.place(self._accepted)
            self._consume(argument)
        self._program.place(self._end)

    def _block(self, statements: Sequence[ast.stmt]) -> bool:
        """Emits a block, and returns whether control can reach its end. Unreachable statements are skipped."""
        return all(self._statement(statement) for statement in statements)

    def _statement(self, statement: ast.stmt) -> bool:
        """Emits one statement, and returns whether control can continue to the next."""
        scope = self._scope
        scope.line = statement.lineno
        match statement:
            case ast.Pass() | ast.Expr(ast.Constant()):
                pass
            case ast.Expr(ast.Yield(ast.expr() as element)):
                self._consume(scope.value(element))
            case ast.Expr(expression):
                scope.value(expression)
            case ast.Assign(targets, value):
                self._assignment(targets, value)
            case ast.AnnAssign(target, _, ast.expr() as value):
                self._assignment([target], value)
            case ast.AugAssign(target, operator, value):
                self._assignment([target], ast.copy_location(ast.BinOp(target, operator, value), statement))
            case ast.If():
                return self._if(statement)
            case ast.For(target, items, body, []):
                self._for(target, scope.value(items), lambda: self._block(body))
            case ast.Continue():
                self._program.add("JUMP", self._loops[-1])
                return False
            case ast.Return(None | ast.Constant(None)):
                self._return(None)
                return False
            case ast.Return(result) if not self._is_generator:
                self._return(result)
                return False
            case _:
                raise unsupported(statement)
        return True

    # ---- assignments

    def _assignment(self, targets: Sequence[ast.expr], expression: ast.expr) -> None:
        """Emits an assignment of one expression to one or more targets."""
        match targets, expression:
            case [ast.Name(name)], ast.Constant(literal) if self._assignment_targets.count(name) == 1:
                self._scope.literals[name] = literal
        # Registers numbered from here on are temporaries of this statement.
        first_new = len(self._program.initial_values)
        value = self._scope.value(expression)
        if len(targets) == 1 and isinstance(value, Register):
            self._assign(targets[0], value, is_temporary=value.number >= first_new)
            return
        value = self._snapshot(value, first_new)  # as `a, b = b, a` needs
        for target in targets:
            self._assign(target, value)

    def _snapshot(self, value: Value, first_new: int) -> Value:
        """Copies a value's registers that existed before this statement, because the assignment may overwrite them.

        Those are the registers numbered below ``first_new``. Returns the value with the copies in their place.
        """
        if isinstance(value, tuple):
            return tuple([self._snapshot(item, first_new) for item in value])
        return value if value.number >= first_new else self._program.compute("MOVE", value, kind=value.kind)

    def _assign(self, target: ast.expr, value: Value, *, is_temporary: bool = False) -> None:
        """Emits the store of a value to a variable or a tuple of targets.

        Args:
            is_temporary: whether nothing else reads the value, so that it can be computed directly into the target.
        """
        if isinstance(target, ast.Tuple | ast.List):
            self._unpack(target.elts, value)
            return
        if not isinstance(target, ast.Name):
            raise Untranslatable("an assignment to an attribute or an item")
        source = self._program.packed(value)
        variable = self._variable(target.id)
        variable.kind = source.kind
        if is_temporary:
            self._program.move_last_result(variable, source)
        else:
            self._program.add("MOVE", variable, source)

    def _variable(self, name: str) -> Register:
        """Returns the register of a variable that is being assigned."""
        if name not in self._scope.local_names:
            raise Untranslatable(f"an assignment to {name}, which is not local")
        if name not in self._variables:
            self._variables[name] = self._program.register()
        self._scope.assigned[name] = self._variables[name]
        return self._variables[name]

    def _unpack(self, targets: Sequence[ast.expr], value: Value) -> None:
        """Emits the unpacking of a sequence into targets, one of which may be starred."""
        program = self._program
        count = len(targets)
        has_star = any(isinstance(target, ast.Starred) for target in targets)
        if isinstance(value, tuple) and len(value) == count and not has_star:
            for target, part in zip(targets, value, strict=True):
                self._assign(target, part)
            return
        sequence = program.packed(value)
        if sequence.kind == "text":
            raise Untranslatable("unpacking of text")
        is_split = sequence.kind == "list"
        bounds = (count - 1, sys.maxsize) if has_star else (count, count)
        items = program.compute("UNPACK", sequence, *map(program.constant, bounds))
        index = 0
        for target in targets:
            if isinstance(target, ast.Starred):
                start = index
                index += 1 - count  # the targets after the star count from the end
                rest = program.compute("SLICE", items, *map(program.constant, (start, index or None)), kind="list")
                self._assign(target.value, rest, is_temporary=True)
            else:
                item = program.compute("ITEM", items, program.constant(index), kind="text" if is_split else "other")
                self._assign(target, item, is_temporary=True)
                index += 1

    # ---- control flow

    def _if(self, statement: ast.If) -> bool:
        """Emits an ``if`` statement, and returns whether control can continue after it."""
        scope = self._scope
        otherwise = Label()
        done = Label()
        scope.branch(statement.test, otherwise, when=False)
        assigned_before = dict(scope.assigned)
        body_continues = self._block(statement.body)
        after_body = scope.assigned
        if body_continues and statement.orelse:
            self._program.add("JUMP", done)
        self._program.place(otherwise)
        scope.assigned = assigned_before
        else_continues = self._block(statement.orelse)
        self._program.place(done)
        # Afterwards, a variable is assigned only if every branch that continues has assigned it.
        if not else_continues:
            scope.assigned = after_body
        elif body_continues:
            scope.assigned = {name: value for name, value in scope.assigned.items() if name in after_body}
        return body_continues or else_continues

    def _for(self, target: ast.expr, items: Value, write_body: Callable[[], object]) -> None:
        """Emits a loop that binds the variable ``target`` to each item. ``write_body`` emits the body."""
        if not isinstance(target, ast.Name):
            raise Untranslatable("unpacking in a for loop")
        assigned_before = dict(self._scope.assigned)
        self._loop(items, self._variable(target.id), write_body, is_item_kept=target.id in assigned_before)
        self._scope.assigned = assigned_before  # the body may not have run

    def _loop(self, items: Value, item: Register, write_body: Callable[[], object], *, is_item_kept: bool) -> None:
        """Emits a loop with its test at the bottom, so that each iteration has one instruction of overhead.

        Args:
            is_item_kept: the code after the loop may read the last item.
        """
        program = self._program
        if isinstance(items, tuple) or items.kind not in ("list", "other"):
            raise Untranslatable("a loop over something other than the result of split()")
        start = program.position
        body = Label(is_used=True)
        test = Label()
        rest = program.compute("MOVE", items)
        program.add("JUMP", test)
        program.place(body)
        item.kind = "text"
        self._loops.append(test)
        write_body()
        self._loops.pop()
        program.place(test)
        program.add("NEXT", body, rest, item)
        if not is_item_kept:
            program.fuse_loop(start)

    # ---- results

    def _return(self, result: ast.expr | None) -> None:
        """Emits a ``return``: tests the result for a filter, consumes it for a map, or iterates it for a flat map."""
        program = self._program
        if self._kind == "filter":
            if result is not None:
                self._scope.branch(result, self._end, when=False)
                program.add("JUMP", self._accepted)
                return
        elif not self._is_flat:
            # A new register holds None.
            self._consume(program.register() if result is None else self._scope.value(result))
        elif result is not None:
            self._flatten(result)
        elif not self._is_generator:
            program.add("FALL_BACK")  # the interpreted chain refuses None, unless the class has a teardown
        program.add("JUMP", self._end)

    def _flatten(self, result: ast.expr) -> None:
        """Emits code that passes each element of a flat map's result to the consumer."""
        scope = self._scope
        match result:
            case ast.List(elements) | ast.Tuple([] as elements):
                for element in elements:
                    self._consume(scope.value(element))
            case ast.ListComp(element, clauses) | ast.GeneratorExp(element, clauses):
                self._comprehension(element, clauses)
            case ast.Tuple():
                raise Untranslatable("a tuple as the result: yield it, or return a list")
            case _:
                item = self._program.register()
                self._loop(scope.value(result), item, lambda: self._consume(item), is_item_kept=False)

    def _comprehension(self, element: ast.expr, clauses: Sequence[ast.comprehension]) -> None:
        """Emits a returned comprehension as nested loops.

        The function ends after them, so the loop variables may share registers with the function's own variables.
        """
        scope = self._scope

        def write_body(depth: int) -> None:
            for condition in clauses[depth].ifs:
                scope.branch(condition, self._loops[-1], when=False)
            if depth + 1 == len(clauses):
                self._consume(scope.value(element))
            else:
                inner = clauses[depth + 1]
                self._for(inner.target, scope.value(inner.iter), lambda: write_body(depth + 1))

        if any(clause.is_async for clause in clauses):
            raise Untranslatable("async for")
        items = scope.value(clauses[0].iter)  # the only part that the comprehension's variables do not shadow
        names = {clause.target.id for clause in clauses if isinstance(clause.target, ast.Name)}
        outer_names = scope.local_names
        scope.local_names = outer_names | names
        scope.assigned = {name: value for name, value in scope.assigned.items() if name not in names}
        self._for(clauses[0].target, items, lambda: write_body(0))
        scope.local_names = outer_names
