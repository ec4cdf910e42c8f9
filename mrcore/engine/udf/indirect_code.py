"""Collects the user code that functions can reach although no name in their code leads to it.

:mod:`mrcore.engine.python.fingerprint` follows names, and reports the functions, modules and objects that it meets.
Code that these import, or look up by a computed name, counts by its file. Hashing all globals of such a module instead
would include values that differ between runs, such as a start time, and would require importing it.
"""

from __future__ import annotations

import functools
import importlib
import os
import sys
import types
import weakref
from importlib.machinery import EXTENSION_SUFFIXES
from typing import Any

from mrcore.engine.udf.canonical import address_of
from mrcore.engine.udf.function_parts import with_nested_code
from mrcore.engine.udf.installed import is_installed, user_file
from mrcore.engine.udf.lookups import ANY_MODULE, Import, Lookups, attribute_chains, instructions_of, object_names_in
from mrcore.engine.udf.outdated_modules import outdated_files

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

    from mrcore.engine.udf.imported_files import ImportedFiles

OBJECT_NAMES_MAX = 1000  # each costs a search of the import path, and data may hold millions, such as host names
_DEFINITION_TYPES = (type, types.FunctionType, functools._lru_cache_wrapper)


class IndirectCode:
    """The files and objects that a fingerprint must cover in addition to what names lead to.

    Args:
        late_files: the files of the modules that count as not yet imported.
    """

    def __init__(self, late_files: Collection[str] = ()) -> None:
        self.late_files = late_files
        self._imported: ImportedFiles | None = None
        self._named_files: list[str] = []  # these two are the result of ImportedFiles.files()
        self._possible_files: list[str] = []
        self._direct_files: dict[str, None] = {}  # the user files of the definitions and modules that names lead to
        self._objects: dict[int, object] = {}  # by address
        self._object_names: set[str] = set()

    @property
    def _files(self) -> ImportedFiles:
        if self._imported is None:  # most jobs never get here, and save the time to import the module
            from mrcore.engine.udf.imported_files import ImportedFiles

            self._imported = ImportedFiles()
        return self._imported

    @property
    def _covered_files(self) -> set[str]:
        return {*self._named_files, *self._possible_files}

    # ---- during a walk ---------------------------------------------------------------------------

    def is_late(self, value: object) -> bool:
        """Whether a value is a module that counts as not yet imported. A namespace package counts like its modules."""
        if not self.late_files or type(value) is not types.ModuleType:
            return False
        if path := user_file(vars(value)):
            return path in self.late_files
        folders = tuple([os.path.join(folder, "") for folder in vars(value).get("__path__", ())])
        return any(path.startswith(folders) for path in self.late_files)

    def add_function(self, function: types.FunctionType, variables: Mapping[str, Any]) -> None:
        """Adds what a function looks up, given the values of the globals and closure variables that it uses."""
        namespace = function.__globals__
        if _is_library(namespace):
            return
        path = user_file(namespace)
        self.add_owner(namespace)
        codes = with_nested_code(function.__code__)
        lookups = Lookups(codes, namespace)
        for name, value in variables.items():
            if (value is importlib.import_module or value is __import__) and name != value.__name__:
                lookups.imports.append(ANY_MODULE)
        if lookups.imports:
            self._files.add_imports(lookups.imports, path)
        if lookups.path_texts is not None:
            texts = [str(value) for value in variables.values() if isinstance(value, str | os.PathLike)]
            self._files.add_places([*lookups.path_texts, *texts], path)
        if lookups.reads_globals:
            self.add_module(namespace)
        if modules := {name: value for name, value in variables.items() if _is_user_module(value)}:
            for (variable, *attributes), is_passed_on in attribute_chains(codes, modules):
                self._add_chain(modules[variable], attributes, is_passed_on=is_passed_on)

    def add_constants(self, values: Sequence[object]) -> None:
        """Adds the modules of the objects that strings name. A long sequence is data, and is not searched."""
        if len(values) + len(self._object_names) <= OBJECT_NAMES_MAX:
            for name in object_names_in(values):
                if name not in self._object_names:
                    self._object_names.add(name)
                    self._files.add_object_name(name)

    def _add_chain(self, module: types.ModuleType, attributes: list[str], *, is_passed_on: bool) -> None:
        """Adds the module in an expression such as ``package.module.name``, unless the name shows what is read."""
        for index, attribute in enumerate(attributes):
            namespace = vars(module)
            if attribute not in namespace or self.is_late(namespace[attribute]):
                if "__getattr__" in namespace or attribute in ("__dict__", "__getattribute__"):
                    self.add_module(namespace)
                elif "__path__" in namespace:  # a submodule that other code imports later
                    self._files.add_imports([Import(".".join([module.__name__, *attributes[index:]]))], "")
                return
            if not _is_user_module(module := namespace[attribute]):
                return
        if is_passed_on:
            self.add_module(vars(module))

    def add_module(self, namespace: Mapping[str, Any]) -> None:
        """Adds a module of which any attribute may be read, given its globals."""
        if _is_library(namespace):
            return
        if "__path__" in namespace:
            self._files.add_imports([Import(f"{namespace.get('__name__')}.", is_prefix=True)], "")
        if path := user_file(namespace):
            self._files.add_file(path)
        else:  # as in a notebook, whose other globals include the history and the results of its cells
            self._add_definitions(list(namespace.values()))

    def add_owner(self, namespace: Mapping[str, Any]) -> None:
        """Notes the module that defines a function, class or value, and adds it if it is compiled."""
        if path := user_file(namespace):
            self._direct_files[path] = None
            if path.endswith(tuple(EXTENSION_SUFFIXES)):
                self._files.add_file(path)

    def add_named_object(self, value: object, attributes: Mapping[str, Any]) -> None:
        """Adds the code behind an object whose pickle holds only its name, such as a compiled or wrapped function."""
        namespace = globals_of(value)
        if callable(value) and user_file(namespace):
            self.add_owner(namespace)
            self._add_definitions(attributes.values())

    def add_weak_container(self, container: object) -> None:
        """Adds the functions and classes in a weak container. Its other contents depend on garbage collection."""
        if type(container) is weakref.WeakValueDictionary:
            self._add_definitions(list(container.values()))
        elif type(container) is weakref.WeakSet:
            self._add_definitions(list(container))

    def _add_definitions(self, values: Iterable[Any]) -> None:
        for value in values:
            if issubclass(type(value), _DEFINITION_TYPES) and not _is_library(globals_of(value)):
                self._objects[address_of(value)] = value

    # ---- after the walk, beginning with objects() --------------------------------------------------

    def objects(self, definitions_in: Callable[[object], list[Any]]) -> Iterator[object]:
        """Yields the objects that count by value, in no particular order. Walking one may add further objects.

        Args:
            definitions_in: returns the user's functions and classes that a value reaches.
        """
        yield from self._unseen_objects(seen := set[int]())
        if self._covered_files:
            self._add_insertions(definitions_in)
        if len(seen) < len(self._objects):
            yield from self._unseen_objects(seen)

    def whole_files(self) -> Iterator[tuple[str, types.CodeType | None]]:
        """Yields each file that counts as a whole, with its code, or None if its bytes count.

        The code ignores comments, but compiling all files that a computed name can mean would take too long.
        """
        yield from ((path, self._files.code_of(path)) for path in self._named_files)
        yield from ((path, None) for path in self._possible_files)

    def outdated_files(self) -> list[str]:
        """Returns the files that the functions need, and that differ from the modules that this process has loaded."""
        script = user_file(vars(sys.modules["__main__"]))  # workers get its functions by value
        modules = [path for path in self._direct_files if path != script]
        if not (modules or self._covered_files) or not (outdated := outdated_files()):
            return []
        needed_files = {*self._files.imported_at_start(modules), *self._covered_files}
        return [path for path in outdated if path in needed_files]

    def loaded_late(self) -> set[str]:
        """Returns the covered files that only a function imports, or none if this process has loaded none of them."""
        if not (loaded := _loaded_modules(self._covered_files)):
            return set()
        late_files = self._covered_files.difference(self._loaded_at_start())
        return set() if late_files.isdisjoint(loaded) else late_files

    def _unseen_objects(self, seen: set[int]) -> Iterator[object]:
        """Yields the objects whose addresses are not in ``seen``, until there are no more, and then finds the files."""
        while addresses := [address for address in self._objects if address not in seen]:
            seen.update(addresses)
            yield from [self._objects[address] for address in addresses]
        if self._imported is not None:
            self._named_files, self._possible_files = self._imported.files()

    def _loaded_at_start(self) -> list[str]:
        """Returns the user files that any run of the program loads before it calls the functions."""
        covered_files = self._covered_files
        importers = [path for path in self._direct_files if path not in covered_files]
        return self._files.imported_at_start(dict.fromkeys([*self._files.scripts, *importers]))

    def _add_insertions(self, definitions_in: Callable[[object], list[Any]]) -> None:
        """Adds what other files have put into the modules that count by their files.

        These are registered functions and classes, and the values of assignments such as ``settings.LIMIT = 7``.
        """
        covered_files = self._covered_files
        modules = _loaded_modules(covered_files)
        loaded_files = self._loaded_at_start() if modules else []
        other_files = [path for path in loaded_files if path not in covered_files]
        if not other_files:
            return
        codes = filter(None, map(self._files.code_of, other_files))
        assigned_names = {op.argval for code in codes for op in instructions_of(code) if op.opname == "STORE_ATTR"}
        members = [
            (name, value)
            for path in loaded_files
            for name, value in list(modules.get(path, {}).items())
            if not str(name).startswith("__")
        ]
        self._add_definitions(
            [value for value in definitions_in(members) if user_file(globals_of(value)) in other_files]
        )
        self._objects |= {address_of(member): member for member in members if member[0] in assigned_names}


def _loaded_modules(paths: Collection[str]) -> dict[str, dict[str, Any]]:
    """Returns the globals of the loaded modules that have one of some files, by path."""
    modules = [module for module in list(sys.modules.values()) if type(module) is types.ModuleType] if paths else []
    return {path: vars(module) for module in modules if (path := user_file(vars(module))) in paths}


def globals_of(value: object) -> Mapping[str, Any]:
    """Returns the globals of the module that defines a function or a class; empty if it is not loaded."""
    if type(value) is types.FunctionType:
        return value.__globals__
    name = getattr(value, "__module__", None)
    return getattr(sys.modules.get(name), "__dict__", {}) if isinstance(name, str) else {}


def _is_user_module(value: object) -> bool:
    return type(value) is types.ModuleType and not _is_library(vars(value))


def _is_library(namespace: Mapping[str, Any]) -> bool:
    """Whether globals belong to a library, which may also create modules that have no file."""
    top = str(namespace.get("__name__")).partition(".")[0]
    path = namespace.get("__file__") or getattr(sys.modules.get(top), "__file__", None)
    return is_installed(path) if isinstance(path, str) else top in sys.stdlib_module_names
