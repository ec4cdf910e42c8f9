"""Finds the source of a function, and proves that it is the source of the code that runs.

A file may have been edited since it was loaded, and a line may hold several lambdas. Each candidate is therefore
extracted into a small module and compiled. It is accepted only if the result equals the function's code object, apart
from source positions.
"""

from __future__ import annotations

import ast
import contextlib
import functools
import linecache
import os
import re
import warnings
from types import CodeType, FunctionType, ModuleType
from typing import Any, TypeAlias

from mrcore.engine.operators.user_functions import FunctionSource
from mrcore.engine.translation.assembler import Untranslatable

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

Definition: TypeAlias = ast.FunctionDef | ast.Lambda
_Source: TypeAlias = tuple[str, int, tuple[str, ...]]  # the fields of a FunctionSource that depend only on the file

_CHANGED = "its source does not match its code, perhaps after an edit"
_NOT_STANDALONE = "its code depends on where it is defined, as a private name such as __weight does in a class"
_BEHAVIOUR_FLAGS = 0x3AF  # the bits of co_flags that affect behaviour; the others record nesting and __future__ imports
_STANDARD_LIBRARY = os.path.dirname(os.__file__) + os.sep
_DECLARATION = r"(?m)(?:^|[:;])[ \t]*(?:global|nonlocal)[ \t]+((?:[\w, \t]|\\\n)+)"


class Sources:
    """The sources of the functions of one program.

    Args:
        sent: in a task, the sources that the driver has found. None in the driver, which reads the functions' files.

    Attributes:
        to_send: in the driver, the sources that the tasks need.
    """

    def __init__(self, sent: Sequence[FunctionSource] | None) -> None:
        self._sent = sent
        self.to_send: list[FunctionSource] = []

    def definition_of(self, function: FunctionType) -> tuple[FunctionSource, Definition]:
        """Returns a function's source and syntax tree. Raises Untranslatable unless they compile to its code."""
        code = function.__code__
        candidates = self._sent
        if candidates is None:
            candidates = [FunctionSource(*_find_source(function), _place_of(function))]
            self.to_send += [source for source in candidates if source not in self.to_send]
        for source in candidates:
            if source.place == _place_of(function) and (definition := _definition_of(source.text, code)) is not None:
                return source, definition
        raise Untranslatable(_CHANGED)


def is_standard(function: FunctionType) -> bool:
    """Whether a Python function belongs to the standard library."""
    path = function.__code__.co_filename
    return path.startswith((_STANDARD_LIBRARY, "<frozen ")) and "-packages" + os.sep not in path


def declared_variables(module: ModuleType) -> tuple[str, ...]:
    """Returns the names that a module's file declares ``global`` or ``nonlocal``, and none if it has no such file."""
    path = vars(module).get("__file__")
    if type(path) is not str or not path.endswith(".py"):
        return ()
    return _variables_in(_text_of(path, vars(module)))


def _variables_in(text: str) -> tuple[str, ...]:
    declarations = re.findall(_DECLARATION, text) if "global" in text or "nonlocal" in text else []
    return tuple(" ".join(declarations).replace(",", " ").replace("\\", " ").split())


def _text_of(path: str, namespace: dict[str, Any]) -> str:
    """Returns the text of a file, a notebook cell or a job file through ``linecache``, or else an empty string."""
    if os.path.isfile(path) or not os.path.exists(path):  # reading a pipe again could block
        with contextlib.suppress(Exception):  # the module's loader may be arbitrary user code
            linecache.checkcache(path)
            return "".join(linecache.getlines(path, namespace))
    return ""


def _place_of(function: FunctionType) -> tuple[str, str]:
    return str(function.__globals__.get("__name__")), function.__code__.co_name


def _find_source(function: FunctionType) -> _Source:
    """Returns a function's verified source."""
    text = _text_of(function.__code__.co_filename, function.__globals__)
    if not text:
        raise Untranslatable("it has no source, as under %time or python -c: define it in a plain cell or a file")
    source = _source_in(text, function.__code__)
    if source is None:
        raise Untranslatable(_NOT_STANDALONE if _compiles_to(text, function.__code__) else _CHANGED)
    return source


@functools.lru_cache(maxsize=64)
def _source_in(text: str, code: CodeType) -> _Source | None:
    """Returns the standalone source of the definition in ``text`` that compiles to ``code``, or None."""
    text = text.replace("\r\n", "\n").replace("\r", "\n")  # as the parser does
    module = _parse(text)
    if module is None:
        return None
    lines = text.split("\n")
    candidates = _candidates(module, code.co_firstlineno)
    # CPython compiles `name.method()` differently if the module imports the name, but not in a notebook cell. Try both.
    for has_imports in (False, True):
        imports = "; ".join([f"import {name}" for name in _imported_names(module)]) if has_imports else ""
        for candidate in candidates:
            standalone = f"{imports}\n{_enclosed(candidate, lines, code.co_freevars)}\n"
            if (definition := _definition_of(standalone, code)) is not None:
                return standalone, candidate.lineno - definition.lineno, _variables_in(text)
    return None


@functools.lru_cache(maxsize=64)
def _compiles_to(text: str, code: CodeType) -> bool:
    """Returns whether compiling the whole module ``text`` gives ``code`` for one of its functions."""
    try:
        with warnings.catch_warnings(action="ignore"):
            pending = [compile(text, "<module>", "exec", dont_inherit=True)]
    except SyntaxError, ValueError, RecursionError, MemoryError:
        return False
    while pending:
        candidate = pending.pop()
        if candidate.co_firstlineno == code.co_firstlineno and _without_positions(candidate) == _without_positions(
            code
        ):
            return True
        pending += [constant for constant in candidate.co_consts if isinstance(constant, CodeType)]
    return False


@functools.lru_cache(maxsize=2)  # the functions of a job are mostly in one file
def _parse(text: str) -> ast.Module | None:
    try:
        with warnings.catch_warnings(action="ignore"):  # the user already saw any warnings when the file was loaded
            return ast.parse(text)
    except SyntaxError, ValueError, RecursionError, MemoryError:
        return None


def _candidates(module: ast.Module, line: int) -> list[Definition]:
    """Returns the functions and lambdas that begin on a line. A function begins with its first decorator."""
    candidates = []
    pending: list[ast.AST] = [module]
    while pending:
        node = pending.pop()
        if isinstance(node, ast.stmt | ast.expr):
            first_line = node.lineno
            if isinstance(node, ast.FunctionDef | ast.ClassDef) and node.decorator_list:
                first_line = node.decorator_list[0].lineno
            if not first_line <= line <= (node.end_lineno or line):
                continue
            if isinstance(node, Definition) and first_line == line:
                candidates.append(node)
        pending += ast.iter_child_nodes(node)
    return candidates


def _imported_names(module: ast.Module) -> list[str]:
    """Returns the global names that a module binds by ``import``."""
    names = []
    pending: list[ast.AST] = [module]
    while pending:
        node = pending.pop()
        if isinstance(node, ast.alias) and node.name != "*":
            names.append(node.asname or node.name.partition(".")[0])
        elif not isinstance(node, ast.expr | ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            pending += ast.iter_child_nodes(node)
    return names


def _enclosed(definition: Definition, lines: list[str], free_names: tuple[str, ...]) -> str:
    """Returns the text of a definition, wrapped in a function whose parameters provide its closure variables.

    The text keeps its line breaks, because the bytecode depends on them.
    """
    # AST column offsets count bytes.
    source_lines = [line.encode() for line in lines[definition.lineno - 1 : definition.end_lineno]]
    source_lines[-1] = source_lines[-1][: definition.end_col_offset]
    text = b"\n".join(source_lines)
    header = f"def _enclosing({', '.join(free_names)}):\n"
    if isinstance(definition, ast.Lambda):
        return f"{header} return ({text[definition.col_offset :].decode()})"
    if not definition.col_offset:
        return text.decode()
    # The definition would make its own name a variable of the wrapper. Unless it is one, the function's code means a
    # global by that name, as when a method map() calls the built-in map().
    if definition.name not in free_names:
        header += f"{text[: definition.col_offset].decode()}global {definition.name}\n"
    return header + text.decode()


@functools.lru_cache(maxsize=64)
def _definition_of(standalone: str, code: CodeType) -> Definition | None:
    """Compiles the standalone source of a function. Returns its syntax tree if it matches ``code``, else None."""
    try:
        with warnings.catch_warnings(action="ignore"):
            module = ast.parse(standalone)
            compiled = compile(module, "<mapper>", "exec", dont_inherit=True)
    except SyntaxError, ValueError, RecursionError, MemoryError:
        return None
    node: ast.AST | None = module.body[-1]
    if isinstance(node, ast.FunctionDef) and node.name == "_enclosing":
        compiled = _last_function(compiled)
        statement = node.body[-1]
        node = statement.value if isinstance(statement, ast.Return) else statement
    if isinstance(node, Definition) and _without_positions(_last_function(compiled)) == _without_positions(code):
        return node
    return None


def _last_function(code: CodeType) -> CodeType:
    """Returns the code of the function that ``code`` defines. It comes after any code for defaults and annotations."""
    return [constant for constant in code.co_consts if isinstance(constant, CodeType)][-1]


def _without_positions(code: CodeType) -> CodeType:
    """Returns a code object without its line numbers and irrelevant flags, recursively, for comparison."""
    constants = [_without_positions(item) if isinstance(item, CodeType) else item for item in code.co_consts]
    return code.replace(
        co_firstlineno=1, co_linetable=b"", co_flags=code.co_flags & _BEHAVIOUR_FLAGS, co_consts=tuple(constants)
    )
