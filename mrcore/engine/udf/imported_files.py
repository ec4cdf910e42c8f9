"""Collects all user files that some code may import while it runs, for the digest of a stage.

The result depends only on the files and on the import path, and not on which modules have been imported so far. An
import by a computed name counts as an import of every module that the name could mean.
"""

from __future__ import annotations

import importlib.util
import os
import sys
import types

from mrcore.engine.udf.function_parts import with_nested_code
from mrcore.engine.udf.installed import is_installed, user_file
from mrcore.engine.udf.job_file import job_file_of, job_modules
from mrcore.engine.udf.later_imports import files_of, files_with_prefix, package_folder, transitive_imports
from mrcore.engine.udf.lookups import ANY_MODULE, Import, Lookups, compiled, object_names_in, source_of
from mrcore.engine.udf.sibling_imports import PACKAGE

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence


class ImportedFiles:
    """The user files that some code may import.

    Args:
        program_places: if another Python program runs the code, the directories at the start of its import path. It is
            assumed to have the same packages installed as this process.

    Attributes:
        scripts: the paths of this process's job files, or of its script.
    """

    def __init__(self, program_places: Sequence[str] | None = None) -> None:
        self._program_places = list(program_places or ())
        self._job_files = {job_file_of(module).path: job_file_of(module) for module in job_modules()}
        self.scripts: list[str] = []
        own_places: list[str] = []
        if program_places is None:
            self.scripts = list(self._job_files) or list(filter(None, [user_file(vars(sys.modules["__main__"]))]))
            # The mrcore command has its own directory on the path.
            own_places = [path for path in map(os.path.abspath, sys.path) if path != os.path.dirname(sys.executable)]
        self._places = [*self._program_places, *own_places]
        self._added_files: dict[str, None] = {}
        self._added_imports: dict[tuple[Import, str], None] = {}  # each with the path of the importing file
        self._extra_places: dict[str, None] = {}  # directories that the code may add to sys.path
        self._imports_any = False
        self._found: dict[Import, list[str]] = {}

    def add_file(self, path: str) -> None:
        """Adds a user file, and so everything that any code in it may import."""
        self._added_files[path] = None

    def add_imports(self, imports: Iterable[Import], path: str) -> None:
        """Adds the modules that code in the file ``path`` imports."""
        self._added_imports |= dict.fromkeys([(imported, path) for imported in imports])

    def add_object_name(self, name: str) -> None:
        """Adds the module of the object that a string such as ``module:name`` names, if it is the user's."""
        self._added_files |= dict.fromkeys(self._files_of_object(name))

    def add_places(self, texts: Iterable[str], path: str) -> None:
        """Adds the directories that code in the file ``path`` may put on ``sys.path``, given its strings."""
        for text in texts:
            if not text.strip("/"):
                continue
            bases = (
                ["", os.path.dirname(path), package_folder(path, 2)] if text.strip("./") else [os.path.dirname(path)]
            )
            folders = [os.path.abspath(os.path.join(base, text)) for base in bases]
            self._extra_places |= dict.fromkeys(filter(os.path.isdir, folders))

    def files(self) -> tuple[list[str], list[str]]:
        """Returns the files that the code names, directly or transitively, and those that a computed name can mean.

        The second list omits the scripts, which hold the other stages, and which programs do not import by name.
        """
        place_count = -1
        while place_count < len(self._extra_places):  # a file may extend the path for imports that were resolved before
            place_count = len(self._extra_places)
            imported = [file for pair in self._added_imports for file in self._files_of(*pair)]
            named = transitive_imports(dict.fromkeys([*self._added_files, *imported]), self._imports_anywhere_in)
        if not self._imports_any:
            return named, []
        places = [*self._places, *self._extra_places]
        excluded = {*named, *self.scripts, *map(os.path.realpath, self.scripts)}
        return named, [file for file in dict.fromkeys(files_with_prefix("", places)) if file not in excluded]

    def imported_at_start(self, start: Iterable[str]) -> list[str]:
        """Returns some files, and the user files that loading them imports by name."""

        def top_level_imports(path: str) -> list[str]:
            code = self.code_of(path)
            imports = Lookups([code]).imports if code else []
            return [file for imported in imports if imported != ANY_MODULE for file in self._files_of(imported, path)]

        return transitive_imports(start, top_level_imports)

    def code_of(self, path: str) -> types.CodeType | None:
        """Returns the code that runs for a file, or None if it is not valid Python source."""
        if path in self._job_files:
            return compiled(self._job_files[path].source)
        return None if path.endswith((".so", ".pyc", ".zip")) else compiled(source_of(path))

    def _imports_anywhere_in(self, path: str) -> list[str]:
        code = self.code_of(path)
        codes = with_nested_code(code) if code else []
        lookups = Lookups(codes)
        self.add_places(lookups.path_texts or (), path)
        names = object_names_in(constant for inner in codes for constant in inner.co_consts)
        return [
            *[file for imported in lookups.imports for file in self._files_of(imported, path)],
            *[file for name in names for file in self._files_of_object(name)],
        ]

    def _files_of_object(self, name: str) -> list[str]:
        """Returns the user files that define ``module.name``, or that ``module.py`` names.

        The module must have the name, because strings such as the names of loggers and counters look the same.
        """
        parts = name.replace(":", ".").split(".")
        files = self._files_of(Import(".".join(parts)), "")
        if not files or files[-1] in self.scripts or (code := self.code_of(files[-1])) is None:
            return []
        defined_names = {"py", *code.co_names, *[inner.co_name for inner in with_nested_code(code)]}
        return files if parts[-1] in defined_names else []

    def _files_of(self, imported: Import, path: str) -> list[str]:
        """Returns the user files that an import in the file ``path`` may load, with those of the parent packages."""
        if imported.level:
            folder = package_folder(path, imported.level)
            files = [*files_of("__init__", [folder]), *_files_in(imported, [folder])]
        elif imported == ANY_MODULE:
            self._imports_any = True
            files = []
        elif imported.name.partition(".")[0] == "__main__":
            files = self.scripts
        else:
            if imported not in self._found:
                self._found[imported] = self._find(imported)
            files = [*self._found[imported], *_files_in(imported, sorted(self._extra_places))]
        return [file for file in files if not is_installed(file)]

    def _find(self, imported: Import) -> list[str]:
        """Returns the files of an absolute import, which may belong to a library."""
        top, dot, rest = imported.name.removeprefix(f"{PACKAGE}.").partition(".")
        for job_file in self._job_files.values():
            if top in job_file.shadowing:
                return _files_in(imported._replace(name=top + dot + rest), [job_file.folder])
        if imported.is_prefix and not dot:
            return _files_in(imported, self._places)
        if files := _files_in(imported, self._program_places):
            return files
        try:  # import hooks also find the packages of editable installs; only a dotted name would import anything
            spec = importlib.util.find_spec(top)
        except Exception:  # a hook may raise anything, and the function's own import will report it
            return []
        if spec is None:
            return []
        origin = getattr(spec.loader, "archive", spec.origin if spec.has_location else None)
        if origin is not None and is_installed(origin):
            return []
        folders = [os.path.abspath(folder) for folder in spec.submodule_search_locations or ()]
        submodules = _files_in(imported._replace(name=rest), folders) if dot else []
        return submodules if origin is None else [os.path.abspath(origin), *submodules]


def _files_in(imported: Import, folders: Sequence[str]) -> list[str]:
    """Returns the files that an import may load from some directories, ignoring its level."""
    if not imported.is_prefix:
        return files_of(imported.name, folders)
    package = imported.name.rpartition(".")[0]
    return [*(files_of(package, folders) if package else ()), *files_with_prefix(imported.name, folders)]
