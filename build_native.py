"""How csrc and the kernels are built; ``setup.py`` names them. Run by setuptools only, never shipped.

A *unit* is one object file: a C file of csrc, or a kernel that Cython translates to C first. Every product
(C text, object, shared object) is kept in ``build/units`` under a digest of all that its bytes depend on:
sources, headers, flags, the compiler, Python, Cython. A product whose digest is there is used as it is, so that
after a change of one Python file nothing is compiled. Nothing is compared by time. A digest takes
in too much rather than too little: a unit depends on each header whose name occurs in anything that it sees.

Units are built in as many processes as there are processors, the longest first. Then all are linked into one
shared object, from which ``mrcore/base/importing.py`` loads each kernel as a module of its own (PEP 489).
"""

from __future__ import annotations

import contextlib
import gc
import hashlib
import os
import re
import resource
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ProcessPoolExecutor
from glob import glob
from multiprocessing import get_context
from typing import ClassVar, NamedTuple

from setuptools.command.build import build
from setuptools.command.build_ext import build_ext

STORE = "build/units"
KERNELS = "mrcore/kernels"
HEADER_PATHS = ("include", "platinclude")
KEPT = 9  # products of one name, the newest: five wheels, and a plain and a sanitized build before and after a change
NO_COMPILER = "install gcc and Python's headers (Debian: apt install gcc libc6-dev python3-dev), or name another in CC"
SEARCHED = (  # variables that tell gcc where to look
    "CPATH", "C_INCLUDE_PATH", "LIBRARY_PATH", "COMPILER_PATH", "GCC_EXEC_PREFIX", "SOURCE_DATE_EPOCH", "LD_RUN_PATH",
)  # fmt: skip


class Unit(NamedTuple):
    """One object file: from ``source``, a ``.c`` or a ``.pyx`` file; ``""`` is what kernels share of Cython's own."""

    name: str
    source: str
    flags: tuple[str, ...]


class Native(NamedTuple):
    """What setup.py asks for."""

    units: list[Unit]
    link_flags: list[str]
    directives: dict[str, object]
    shared: str  # the full name of the module that holds what all kernels use of Cython's own code
    optional_flags: tuple[str, ...]  # for the units in C, where the compiler accepts them


class Recipe(NamedTuple):
    """What all units have in common. Commands are argument lists."""

    compile: tuple[str, ...]
    link: tuple[str, ...]
    tools: str  # what identifies compiler, system and Python
    headers: tuple[tuple[str, str], ...]  # name and text of each of csrc's
    declarations: tuple[tuple[str, str], ...]  # of each .pxd file of the kernels; a name begins with its folder
    cython: str  # its version
    directives: tuple[tuple[str, object], ...]
    shared: str


class Product(NamedTuple):
    path: str
    key: str
    seconds: float  # of processor time; 0: it was there


def digest(*parts: object) -> str:
    """32 hexadecimal digits that differ when any part's ``repr`` does."""
    return hashlib.blake2b(repr(parts).encode(), digest_size=16).hexdigest()


def digest_files(paths: Iterable[str]) -> str:
    """Of names and contents, in the order of the names."""
    found = []
    for path in sorted(paths):
        with open(path, "rb") as file:
            found.append((path, file.read()))
    return digest(*found)


def stored(name: str, suffix: str, key: str, make: Callable[[str], object]) -> Product:
    """The product, which ``make(path)`` writes unless it is there. Appears whole or not at all, whoever else builds."""
    os.makedirs(STORE, exist_ok=True)
    path = f"{STORE}/{name}-{key}{suffix}"
    if os.path.exists(path) and os.path.getsize(path):  # a machine that lost its power leaves empty files
        os.utime(path)
        return Product(path, key, 0.0)
    before = processor_time()
    with tempfile.TemporaryDirectory(dir=STORE, prefix="new-") as folder:
        made = f"{folder}/{name}{suffix}"
        make(made)
        os.replace(made, path)
    for old in sorted(glob(f"{STORE}/{name}-{'?' * 32}{suffix}"), key=age)[KEPT:]:
        remove(old)
    return Product(path, key, processor_time() - before)


def age(path: str) -> int:
    try:
        return -os.stat(path).st_mtime_ns
    except FileNotFoundError:  # removed by another build
        return 0


def remove(path: str) -> None:
    with contextlib.suppress(FileNotFoundError):
        os.unlink(path)


def processor_time() -> float:
    """Seconds of this process and of the children that it waited for."""
    usage = (resource.getrusage(who) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    return sum(each.ru_utime + each.ru_stime for each in usage)


def build_object(unit: Unit, recipe: Recipe) -> tuple[Product, Product | None]:
    """The object and, of a kernel, the C text that it was compiled from (None where nobody had to look for it)."""
    text: Product | None = None
    source = unit.source
    if source.endswith(".c"):
        texts = [read_text(source)]
        content = digest(source, texts)
    else:
        texts = kernel_text(unit, recipe)
        content = digest(source, texts, recipe.cython, recipe.directives, recipe.shared)
    command = (*recipe.compile, *unit.flags)
    key = digest("object", content, with_named(texts, recipe.headers), command, recipe.tools)

    def compile_unit(path: str) -> None:
        nonlocal text, source
        if not source.endswith(".c"):
            text = stored(unit.name, ".c", content, lambda made: translate(unit, recipe, made))
            source = text.path
        call([*command, "-c", source, "-o", path])

    made = stored(unit.name, ".o", key, compile_unit)
    return (made._replace(seconds=made.seconds - text.seconds) if text else made), text


def read_text(path: str) -> str:
    with open(path, encoding="utf-8") as file:
        return file.read()


def stem(path: str) -> str:
    return os.path.splitext(os.path.basename(path))[0]


def module_name(path: str) -> str:
    return os.path.splitext(path)[0].replace("/", ".")


def read_headers() -> tuple[tuple[str, str], ...]:
    return tuple([(stem(path), read_text(path)) for path in sorted(glob("csrc/**/*.h", recursive=True))])


def read_declarations() -> tuple[tuple[str, str], ...]:
    paths = sorted(glob("**/*.pxd", root_dir=KERNELS, recursive=True))
    return tuple([(module_name(path), read_text(f"{KERNELS}/{path}")) for path in paths])


def with_named(texts: list[str], files: tuple[tuple[str, str], ...], first: Iterable[str] = ()) -> list[str]:
    """Texts, and those of the files whose name occurs in any of these, or in ``first``.

    A dotted name occurs if each of its parts does. That is more than that it is included or cimported, never less.
    """
    found = list(texts)
    left = dict(files)
    words = set(first)
    new = texts
    while new:
        words.update(re.findall(r"\w+", "\n".join(new)))
        new = [left.pop(name) for name in sorted(left) if words.issuperset(name.split("."))]
        found += new
    return found


def kernel_text(unit: Unit, recipe: Recipe) -> list[str]:
    """A kernel's source and all declarations that it may see."""
    if not unit.source:
        return []
    unnamed = ("__init__", *module_name(unit.source).split("."))  # Cython reads these without a cimport
    return with_named([read_text(unit.source)], recipe.declarations, unnamed)


def translate(unit: Unit, recipe: Recipe, path: str) -> None:
    """Has Cython write a kernel's C text."""
    from Cython.Build import cythonize
    from setuptools import Extension

    name = module_name(unit.source) if unit.source else recipe.shared
    gc.disable()  # the syntax tree grows until the end, and each collection would go through it again
    try:
        (extension,) = cythonize(
            [Extension(name, [unit.source] if unit.source else [])],
            build_dir=os.path.dirname(path),
            force=True,
            quiet=True,
            compiler_directives=dict(recipe.directives),
            shared_utility_qualified_name=recipe.shared,
        )
    finally:
        gc.enable()
    os.replace(extension.sources[0], path)


def link_library(objects: list[Product], recipe: Recipe) -> Product:
    paths = [each.path for each in objects]  # which hold their names and keys
    key = digest("library", paths, recipe.link, recipe.tools)
    return stored("library", ".so", key, lambda path: call([*recipe.link, *paths, "-o", path]))


def call(command: list[str]) -> None:
    done = subprocess.run(command, check=False)
    if done.returncode:
        raise SystemExit(f"{command[0]} ended with {done.returncode}: {' '.join(command)}")


def identify_tools(compiler: list[str]) -> str:
    """A digest of the compiler, its libraries, the variables it heeds, and the Python whose headers are included."""
    found = shutil.which(compiler[0])
    if found is None:
        raise SystemExit(f"mrcore: its kernels are built by a C compiler: {compiler[0]}: is not there: {NO_COMPILER}")
    path = os.path.realpath(found)
    stat = os.stat(path)
    version = subprocess.run([*compiler, "-v"], capture_output=True, check=False).stderr
    python = [sysconfig.get_config_h_filename(), f"{sysconfig.get_path('include')}/patchlevel.h"]
    return digest(
        path,
        stat.st_size,
        stat.st_mtime_ns,
        version,
        os.confstr("CS_GNU_LIBC_VERSION"),
        [(name, os.environ.get(name)) for name in SEARCHED],
        sys.version,
        sysconfig.get_config_var("EXT_SUFFIX"),
        digest_files(python),
    )


def accepted_flags(compiler: list[str], flags: Iterable[str]) -> tuple[str, ...]:
    """Returns those of the flags that the compiler and its assembler know."""
    with tempfile.TemporaryDirectory() as folder:
        command = [*compiler, "-Werror", "-x", "c", "-c", "-", "-o", f"{folder}/probe.o"]
        return tuple(
            flag
            for flag in flags
            if subprocess.run([*command, flag], input=b"int probe;\n", capture_output=True, check=False).returncode == 0
        )


def build_all(units: list[Unit], recipe: Recipe) -> Product:
    """Builds everything in parallel, says what each unit took, and returns the shared object."""
    began = time.monotonic()
    with ProcessPoolExecutor(len(os.sched_getaffinity(0)), get_context("fork")) as pool:
        running = {unit: pool.submit(build_object, unit, recipe) for unit in sorted(units, key=expected_cost)}
        built = {unit: each.result() for unit, each in running.items()}
    library = link_library([built[unit][0] for unit in units], recipe)
    report(built, library, recipe, time.monotonic() - began)
    return library


def expected_cost(unit: Unit) -> int:
    """For sorting only, the longest first: a byte of Cython costs as much as five of C, and -O2 doubles that."""
    size = os.path.getsize(unit.source) if unit.source else 20_000
    if unit.source.endswith(".c"):
        return -size // 5
    return -size * 2 if "-O2" in unit.flags else -size


def report(built: dict[Unit, tuple[Product, Product | None]], library: Product, recipe: Recipe, wall: float) -> None:
    print(f"mrcore: {' '.join(recipe.compile)}")
    compiled = 0
    total = library.seconds
    for unit, (made, text) in built.items():
        level = [flag for flag in unit.flags if flag.startswith("-O")][-1]
        spent = made.seconds + (text.seconds if text else 0.0)
        total += spent
        compiled += spent > 0
        took = f"Cython {text.seconds if text else 0:5.2f} s, compiler {made.seconds:5.2f} s" if spent else "as it was"
        print(f"mrcore: {unit.source or recipe.shared:48} {level}  {took}")
    print(f"mrcore: {compiled} of {len(built)} units compiled: {total:.1f} s of processor time in {wall:.1f} s")


class BuildKernels(build_ext):
    """``build_ext`` that fetches its products from the store, or builds them in parallel.

    ``setup.py`` makes a class of it that says what.
    """

    native: ClassVar[Native]

    def finalize_options(self) -> None:
        super().finalize_options()
        self.force = True  # copies into the source folder are made whatever the files' times say

    def build_extensions(self) -> None:
        import Cython

        # Not this environment's own folder of headers: what is built for one environment serves all of one Python.
        include = [f"-I{folder}" for folder in dict.fromkeys(["csrc", *map(sysconfig.get_path, HEADER_PATHS)])]
        recipe = Recipe(
            compile=(*self.compiler.compiler_so, *include),
            link=(*self.compiler.linker_so, *self.native.link_flags),
            tools=identify_tools(self.compiler.compiler_so),
            headers=read_headers(),
            declarations=read_declarations(),
            cython=Cython.__version__,
            directives=tuple(sorted(self.native.directives.items())),
            shared=self.native.shared,
        )
        accepted = accepted_flags(self.compiler.compiler_so, self.native.optional_flags)
        units = [
            unit._replace(flags=(*unit.flags, *accepted)) if unit.source.endswith(".c") else unit
            for unit in self.native.units
        ]
        library = build_all(units, recipe)
        (extension,) = self.extensions
        target = self.get_ext_fullpath(extension.name)
        os.makedirs(os.path.dirname(target), exist_ok=True)
        remove(target)  # never written into: a process may have it mapped
        shutil.copyfile(library.path, target)
        os.chmod(target, 0o755)


class BuildAfresh(build):
    """``build`` that begins with an empty ``build/lib``: else a module that was deleted would be installed still."""

    def run(self) -> None:
        shutil.rmtree(self.build_lib, ignore_errors=True)
        super().run()
