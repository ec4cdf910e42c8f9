"""What is compiled and how; everything else is in pyproject.toml, and the machinery in build_native.py.

Switches, as environment variables: ``MRCORE_DEBUG=1`` builds for a debugger, without
optimisation; ``MRCORE_SANITIZE=address,undefined`` adds those sanitizers (preload their
run-time libraries to use the result); ``MRCORE_WERROR=1`` makes a warning in our own C an error, and shows
all warnings about Cython's C, as CI does. A user's build must not fail because a newer compiler has a new warning.
"""

import os
import sys
import sysconfig
from glob import glob

from setuptools import Extension, setup

# pip does not put this folder on the path.
sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from build_native import BuildAfresh, BuildKernels, Native, Unit, module_name, stem

DEBUG = os.environ.get("MRCORE_DEBUG") == "1"
SANITIZE = os.environ.get("MRCORE_SANITIZE", "")
WERROR = os.environ.get("MRCORE_WERROR") == "1"

# Most of the C that Cython writes is glue: checks and conversions, once a call. Optimising it takes most of the build's
# time, so each kernel gets the level that its hottest code needs. -O2 takes twice as long as -O1, and -Og about half.
# A kernel in neither set gets -O1.
INNER_LOOPS = {  # these spend their time in the .pyx itself, a record or a row at a time
    "adder", "arrow_builder", "best", "cells", "chain", "codec", "contamination", "dedup", "documents",
    "event_records", "exact_dedup", "flat_rows", "fold", "groups", "hadoop_lines", "key_groups", "key_index",
    "key_scalars", "keyed_process", "line_merge", "line_rows", "mapper_feed", "matcher", "memory", "merge",
    "ordered_rows", "output", "pairs", "passages", "pull", "reduce", "regex_functions", "rows", "shards",
    "small_pickles", "sort_keys", "sorted_hash", "token_ids", "value_map",
}  # fmt: skip
ONLY_GLUE = {  # these hand each batch to csrc, and have no loop over its rows
    "asof_join", "combiner", "cpu", "dense", "distribute", "dt_functions", "fault", "finders", "function", "gather",
    "group_shuffle", "grouping", "hyperloglog", "json", "line_buffer", "line_key", "line_printer", "list_functions",
    "lookup", "math_functions", "ngrams", "over_functions", "process", "quality", "shared_table", "sorted_keys",
    "sorted_pairs", "stop_words", "unicode", "warc",
}  # fmt: skip
# These passes take a sixth of the time of -O2 on Cython's C, and jobs run as many instructions without them.
PASSES_LEFT_OUT = ("-fno-gcse", "-fno-schedule-insns2", "-fno-expensive-optimizations")

# Three other ways to shorten the build were rejected:
# - Compiling the loops that call user functions at -O1 with inlining would shorten it by 4%, but Python jobs would
#   execute 1 to 2% more instructions.
# - Precompiling Python.h would save about 2%, but would have to be done for each optimization level.
# - Raw pointers in place of memoryviews would lose their run-time checks, and save little because of SHARED below.

# Intel's processors from Skylake to Cascade Lake decode a loop again in each round if a jump touches a 32-byte boundary
# (the JCC erratum). GNU as pads such jumps since 2.34, on x86 only.
OPTIONAL_FLAGS = ("-Wa,-mbranches-within-32B-boundaries",)

DIRECTIVES = {
    "language_level": "3",
    "embedsignature": True,
    "binding": False,  # built-in functions: Cython's own kind costs a code object each, at every import
    "auto_pickle": False,  # kernels hold memory of their process, and are never sent to another
    "autotestdict": False,
    "emit_code_comments": DEBUG,
}

LIBRARY = "mrcore.kernels._library"  # the one shared object, which holds csrc and all kernels
SHARED = "mrcore.kernels.memoryviews"  # Cython's code for memoryviews, once: in each kernel it was half of the build

WARNINGS = ("-Wall", "-Wextra", "-Wno-unused-parameter")

flags = ["-std=c23", "-fvisibility=hidden", "-D_GNU_SOURCE"]
if not sysconfig.get_platform().endswith("x86_64"):
    # Results must not depend on the processor. On Arm, a char is unsigned by default, and a compiler may fuse a
    # multiplication with an addition, which rounds once instead of twice.
    flags += ["-fsigned-char", "-ffp-contract=off"]
link_flags: list[str] = []
if SANITIZE:
    flags += [f"-fsanitize={SANITIZE}", "-fno-omit-frame-pointer", "-g1", "-UNDEBUG"]
    link_flags += [f"-fsanitize={SANITIZE}"]
elif DEBUG:
    flags += ["-g", "-UNDEBUG"]
else:
    flags += ["-g0"]


def c_unit(path: str, *defines: str) -> Unit:
    """A C file, which is compiled from the baseline instruction set up."""
    level = "-O1" if SANITIZE else "-O0" if DEBUG else "-O3"
    strict = ["-Werror"] if WERROR else []  # not for what Cython writes, which changes with its releases
    return Unit(stem(path), path, (*flags, *WARNINGS, *strict, *defines, level))


def kernel_unit(name: str, path: str) -> Unit:
    if SANITIZE or DEBUG:
        optimization = ["-O0"]
    elif name in INNER_LOOPS:
        optimization = ["-O2", *PASSES_LEFT_OUT]
    else:
        optimization = ["-Og" if name in ONLY_GLUE else "-O1"]
    # Looking for warnings takes a twentieth of the time, and is of no use to a user. Python's flags have -Wall.
    warnings = WARNINGS if WERROR else ("-Wno-all",)
    # Cython compares signed with unsigned lengths.
    return Unit(name, path, (*flags, *warnings, "-Wno-sign-compare", *optimization))


def all_units() -> list[Unit]:
    kernels = sorted(glob("mrcore/kernels/**/*.pyx", recursive=True))
    modules = " ".join([SHARED, *map(module_name, kernels)])
    return [
        *[c_unit(path) for path in sorted(glob("csrc/**/*.c", recursive=True))],
        *[kernel_unit(stem(path), path) for path in kernels],
        kernel_unit(SHARED.rpartition(".")[2], ""),
        c_unit("mrcore/kernels/_library.c", f'-DMR_KERNELS="{modules}"'),
    ]


class Build(BuildKernels):
    native = Native(all_units(), link_flags, DIRECTIVES, SHARED, OPTIONAL_FLAGS)


setup(cmdclass={"build": BuildAfresh, "build_ext": Build}, ext_modules=[Extension(LIBRARY, [])])
