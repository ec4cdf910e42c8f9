"""Translates the body of one function, and inlines the code of its consumer at each ``return`` and ``yield``."""

from __future__ import annotations

import ast

from mrcore.engine.translation.assembler import Label, Register, Static, Untranslatable, kind_of
from mrcore.engine.translation.expressions import unsupported
from mrcore.engine.translation.loops import Range, iterable, write_loop

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.engine.translation.assembler import Assembler, Value
    from mrcore.engine.translation.expressions import Expressions
    from mrcore.engine.translation.loops import Consumer
    from mrcore.engine.translation.sources import Definition

# Code that consists of these, and reads no name, has no effect outside its own call.
_HARMLESS_NODES = (
    *(ast.Pass, ast.Continue, ast.Break, ast.Return, ast.Raise, ast.Assign, ast.Expr, ast.Yield),
    *(ast.Constant, ast.Tuple, ast.List, ast.UnaryOp, ast.USub, ast.Name, ast.expr_context),
)


class Body:
    """Translates one call of a function.

    Args:
        kind: the kind of the function's operator; see :data:`mrcore.kernels.python.chain.STEPS`. A function that
            another one calls is a ``map``, or a ``flat_map`` if the caller passes on the elements of its result.
        consume: emits the code that processes the result. For ``flat_map`` and a class's ``map``, it receives each
            element of the result. For ``filter``, it receives the element if that passes.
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
        self._assignment_targets = _assigned_names(definition)
        self._variables: dict[str, Register] = {}
        self._loops: list[tuple[Label, Label]] = []  # the targets of `continue` and `break` for each enclosing loop
        self._accepted = Label()  # the jump target for an element that a filter accepts
        self._end = Label()

    def translate(self, arguments: Mapping[str, Value], element: Value) -> None:
        """Emits the function's body, with a value for each parameter. Only a filter needs the ``element``."""
        if self._is_generator and not self._is_flat:
            raise Untranslatable(f"a generator in {self._kind}()")
        for parameter, argument in arguments.items():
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
            self._consume(element)
        self._program.place(self._end)

    def _block(self, statements: Sequence[ast.stmt]) -> bool:
        """Emits a block, and returns whether control can reach its end."""
        for index, statement in enumerate(statements):
            if not self._statement(statement):
                self._skip(statements[index + 1 :])  # CPython can still get there from an `except` block
                return False
        return True

    def _statement(self, statement: ast.stmt) -> bool:
        """Emits one statement, and returns whether control can continue to the next."""
        scope = self._scope
        scope.line = statement.lineno
        match statement:
            case ast.Pass() | ast.Expr(ast.Constant()):
                pass
            case ast.Expr(ast.Yield(ast.expr() as element)):
                self._consume(scope.value(element))
            case ast.Expr(ast.YieldFrom(elements)):
                self._flatten(elements)
            case ast.Expr(expression):
                scope.value(expression)
            case ast.Assign(targets, value):
                self._assignment(targets, value)
            case ast.AnnAssign(target, _, ast.expr() as value):
                self._assignment([target], value)
            case ast.AugAssign(ast.Name() as target, operator, value):
                scope.bindings.has_update = True
                self._assignment([target], ast.copy_location(ast.BinOp(target, operator, value), statement))
            case ast.AugAssign():
                raise Untranslatable("an assignment to an attribute or an item")
            case ast.If():
                return self._if(statement)
            case ast.For(target, items, body, []):
                self._for(target, scope.value(items), body)
            case ast.Try(body, handlers, orelse, []):
                # An error makes the record fall back, and then CPython runs the handler.
                self._skip([part for handler in handlers for part in handler.body])
                self._skip([ast.Expr(handler.type) for handler in handlers if handler.type and _has_call(handler.type)])
                return self._block([*body, *orelse])
            case ast.Assert(condition, message):
                if __debug__:  # the function has been compiled with this process's setting
                    self._fall_back_unless(condition)
                self._skip([ast.Expr(message)] if message else [])
            case ast.Raise():
                self._skip([statement])
                self._program.add("FALL_BACK")
                return False
            case ast.Continue() | ast.Break():
                self._program.add("JUMP", self._loops[-1][isinstance(statement, ast.Break)])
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

    def _skip(self, statements: Sequence[ast.stmt]) -> None:
        """Leaves code to the records that fall back. Unless it is plainly harmless, it counts as changing anything."""
        for node in [node for statement in statements for node in ast.walk(statement)]:
            if not isinstance(node, _HARMLESS_NODES) or (isinstance(node, ast.Name) and isinstance(node.ctx, ast.Load)):
                self._scope.bindings.skipped_count += 1
                return

    # ---- assignments

    def _assignment(self, targets: Sequence[ast.expr], expression: ast.expr) -> None:
        """Emits an assignment of one expression to one or more targets."""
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
        if isinstance(value, Static) or value.number >= first_new:
            return value
        return self._program.compute("MOVE", value, kind=value.kind)

    def _assign(self, target: ast.expr, value: Value, *, is_temporary: bool = False) -> None:
        """Emits the store of a value to a variable or a tuple of targets.

        Args:
            is_temporary: whether nothing else reads the value, so that it can be computed directly into the target.
        """
        if not isinstance(target, ast.Name):
            first_new = len(self._program.initial_values)
            for part, item in self._scope.unpacked(target, value):
                self._assign(part, item, is_temporary=isinstance(item, Register) and item.number >= first_new)
            return
        if target.id not in self._scope.local_names:
            raise Untranslatable(f"an assignment to {target.id}, which is not local")
        if isinstance(value, Static) and self._assignment_targets.count(target.id) == 1:
            self._scope.assigned[target.id] = value  # the variable can never hold anything else
            return
        source = self._program.packed(value)
        variable = self._variable(target.id)
        variable.kind = source.kind
        if is_temporary:
            self._program.move_last_result(variable, source)
        else:
            self._program.add("MOVE", variable, source)

    def _variable(self, name: str) -> Register:
        """Returns the register of a variable that is being assigned."""
        if name not in self._variables:
            self._variables[name] = self._program.register()
        self._scope.assigned[name] = self._variables[name]
        return self._variables[name]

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

    def _fall_back_unless(self, condition: ast.expr) -> None:
        holds = Label()
        self._scope.branch(condition, holds, when=True)
        self._program.add("FALL_BACK")
        self._program.place(holds)

    def _for(self, target: ast.expr, items: Value, body: Sequence[ast.stmt]) -> None:
        """Emits a loop that binds ``target`` to each item."""
        program = self._program
        assigned_before = dict(self._scope.assigned)
        items = iterable(program, items)
        name = target.id if isinstance(target, ast.Name) and target.id in self._scope.local_names else ""
        item = self._variable(name) if name else program.register()
        after = Label()

        def write_body(next_item: Label) -> None:
            if not name:
                self._assign(target, item)
            self._loops.append((next_item, after))
            self._block(body)
            self._loops.pop()

        write_loop(program, items, item, write_body, is_item_kept=name in assigned_before)
        program.place(after)
        self._scope.assigned = assigned_before  # the body may not have run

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
            # A new register holds None. The variables of a generator expression cannot change after the return.
            self._consume(program.register("none") if result is None else self._scope.iterator_or_value(result))
        elif result is not None:
            self._flatten(result)
        elif not self._is_generator:
            program.add("FALL_BACK")  # the interpreted chain refuses None, unless the class has a teardown
        program.add("JUMP", self._end)

    def _flatten(self, result: ast.expr) -> None:
        """Emits code that passes each element of a flat map's result, or of a ``yield from``, to the consumer.

        No list is built where that can be avoided. The consumer belongs to a later operator, or only collects the
        elements, so it neither stops early nor changes this function's variables.
        """
        scope = self._scope
        match result:
            case ast.List(elements) | ast.Tuple([] as elements):
                for element in elements:
                    self._consume(scope.value(element))
            case ast.ListComp() | ast.GeneratorExp():
                scope.comprehension(result, self._consume)
            case ast.IfExp(condition, if_true, if_false):
                otherwise = Label()
                done = Label()
                scope.branch(condition, otherwise, when=False)
                self._flatten(if_true)
                self._program.add("JUMP", done)
                self._program.place(otherwise)
                self._flatten(if_false)
                self._program.place(done)
            case ast.Constant(None):
                self._program.add("FALL_BACK")
            case ast.Call():
                started = scope.start_call(result)
                if isinstance(started, Register | Static | tuple):
                    flatten_value(self._program, started, self._consume)
                else:
                    started.emit("flat_map", self._consume)
            case _:
                flatten_value(self._program, scope.value(result), self._consume)


def flatten_value(program: Assembler, result: Value, consume: Consumer) -> None:
    """Emits code that passes each element of a list or an iterator to ``consume``.

    A tuple falls back to CPython, because the interpreted chain has its own rules for a tuple as a result.
    """
    if kind_of(result) == "tuple":
        raise Untranslatable("a tuple as the result: yield it, or return a list")
    items = iterable(program, result) if kind_of(result) == "text" or isinstance(result, Range) else result
    item = program.register()
    write_loop(program, items, item, lambda next_item: consume(item), is_item_kept=False)


def _assigned_names(node: ast.AST) -> list[str]:
    """Returns a function's variable once for each assignment to it. A comprehension has variables of its own."""
    if isinstance(node, ast.Name):
        return [node.id] if isinstance(node.ctx, ast.Store) else []
    children = [] if isinstance(node, ast.comprehension) else ast.iter_child_nodes(node)
    return [name for child in children for name in _assigned_names(child)]


def _has_call(node: ast.expr) -> bool:
    return any(isinstance(part, ast.Call) for part in ast.walk(node))
