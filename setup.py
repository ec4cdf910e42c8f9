"""What is compiled and how; everything else is in pyproject.toml, and the machinery in build_native.py.

Switches, as environment variables: ``MRCORE_DEBUG=1`` builds for a debugger, without
optimisation; ``MRCORE_SANITIZE=address,undefined`` adds those sanitizers (preload their
run-time libraries to use the result).
"""
import os
import sys
from glob import glob

from setuptools import Extension, setup

# pip does not put this folder on the path.
sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from build_native import BuildAfresh, BuildKernels, Native, Unit

DEBUG = os.environ.get("MRCORE_DEBUG") == "1"
SANITIZE = os.environ.get("MRCORE_SANITIZE", "")

# Kernels whose inner loops are in the .pyx itself, a record or a row at a time. In all others they are in csrc, and
# what Cython writes around them is glue: checks and conversions, once a call. -O1 compiles it in a third of the time.
INNER_LOOPS = {
    "accumulate", "adder", "best", "chain", "codec", "pairs", "flat_rows", "fold", "groups", "hash", "key_index",
    "line_merge", "memory", "merge", "number", "ordered_rows", "output", "postings", "reduce", "rows",
    "line_rows", "matcher", "regex_functions", "tokenize", "documents", "dedup", "contamination",
}  # fmt: skip
SHARED = "memoryviews"  # Cython's code for memoryviews, once: in each kernel it was half of the time to compile

flags = ["-std=c11", "-Wall", "-Wextra", "-Wno-unused-parameter", "-fvisibility=hidden", "-D_GNU_SOURCE"]
csrc_flags, loop_flags, glue_flags = ["-O3", "-g0"], ["-O3", "-g0"], ["-O1", "-g0"]
link: list[str] = []
if DEBUG:
    csrc_flags = loop_flags = glue_flags = ["-O0", "-g", "-UNDEBUG"]
if SANITIZE:
    flags += [f"-fsanitize={SANITIZE}", "-fno-omit-frame-pointer", "-g1", "-UNDEBUG"]
    link += [f"-fsanitize={SANITIZE}"]
    csrc_flags, loop_flags, glue_flags = ["-O1"], ["-O0"], ["-O0"]

KERNEL_WARNINGS = ["-Wno-sign-compare"]  # Cython compares lengths of both kinds
SOURCES = sorted(glob("csrc/*.c"))  # each compiled from the baseline instruction set up
KERNELS = sorted(os.path.splitext(os.path.basename(path))[0] for path in glob("mrcore/kernels/*.pyx"))


def kernel(name: str) -> Unit:
    level = loop_flags if name in INNER_LOOPS else glue_flags
    return Unit(name, f"mrcore/kernels/{name}.pyx", (*flags, *KERNEL_WARNINGS, *level))


class Build(BuildKernels):
    native = Native(
        csrc=[Unit(os.path.basename(path)[:-2], path, (*flags, *csrc_flags)) for path in SOURCES],
        kernels=[*map(kernel, KERNELS), Unit(SHARED, "", (*flags, *glue_flags))],
        link_flags=link,
        directives={"language_level": "3", "embedsignature": True},
        shared=f"mrcore.kernels.{SHARED}",
    )


setup(
    cmdclass={"build": BuildAfresh, "build_ext": Build},
    ext_modules=[
        Extension(f"mrcore.kernels.{unit.name}", [unit.source] if unit.source else []) for unit in Build.native.kernels
    ],
)
