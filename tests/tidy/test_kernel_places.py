"""One word, five places: C, wrapper, test, benchmark and reference of a kernel bear its name."""

from __future__ import annotations

import ast
from collections.abc import Iterator

from source_tree import Breach, Tree, breaches, read_tree

PLACES = (
    "csrc/mr_{}.c",
    "mrcore/kernels/{}.pyx",
    "mrcore/kernels/{}.pyi",
    "tests/kernels/test_{}.py",
    "benchmarks/kernels/bench_{}.py",
)
_OF = ("", "csv_", "json_", "rows_", "aggregates_", "windows_")
REFERENCES = tuple([f"tests/sharing/{name}reference.py" for name in _OF])
REFERENCE_NAMES = {  # kernels whose reference has a word of its own, or is somebody else's
    "csv": "parse",
    "json": "json_lines",
    "gather": "aggregated",
    "dense": "grouping",
    "windows": "windows_of",
    "hash": "partition",  # XXH3 itself is compared with the xxhash package
}

MISSING = {  # kernel::place, and why there is nothing
    "adder::csrc/mr_adder.c": "takes Python objects; the table that it adds them to is mr_accumulate.c's",
    "adder::reference": "what comes out is reference.fold of each key's values",
    "arrow::csrc/mr_arrow.c": "loops of a few lines over the buffers of another library",
    "arrow::reference": "what comes out is the lists that the buffers were made of",
    "best::csrc/mr_best.c": "values of any size; their sort keys are mr_rows.c's",
    "chain::csrc/mr_chain.c": "calls Python functions, and csrc knows no Python objects",
    "chain::reference": "it is the loop that calls them: a list comprehension in its test says the same",
    "codec::csrc/mr_codec.c": "Python objects to bytes and back; LEB128 and zigzag are mr_record.h's",
    "columns::csrc/mr_columns.c": "a batch is declared in mr_column.h, and mr_lines.c writes it",
    "columns::reference": "csv of the standard library reads its lines",
    "compute::reference": "mrcore.engine.expr.expressions has a Python function for each operation",
    "cpu::benchmarks/kernels/bench_cpu.py": "chooses a path; the paths are measured in the kernels that take them",
    "cpu::reference": "says what the machine has: there is nothing to compute",
    "pairs::csrc/mr_pairs.c": "takes Python objects; what it adds them to are mr_table_add.c and mr_radix.c",
    "pairs::reference": "what comes out is reference.groups of what was taken",
    "fault::benchmarks/kernels/bench_fault.py": "two stores a call: what it costs is in the kernels that it guards",
    "fault::reference": "guards memory, computes nothing",
    "fold::csrc/mr_fold.c": "values of any size and type; its sums are mr_sum.c's",
    "groups::csrc/mr_groups.c": "makes Python objects; records are parsed by mr_record.h",
    "key_index::csrc/mr_key_index.c": "a bisection of a few lines; records are parsed by mr_record.h",
    "key_index::benchmarks/kernels/bench_key_index.py": "what it costs is benchmarks/service/bench_views.py",
    "key_index::reference": "a dict in its test",
    "known_keys::csrc/mr_known_keys.c": "a few lines, which mr_bloom.h has inline",
    "known_keys::reference": "a set of Python's in its test",
    "memory::csrc/mr_memory.c": "three system calls, made by the wrapper",
    "memory::tests/kernels/test_memory.py": "has no Python interface but its size; the kernels that live in it test it",
    "memory::benchmarks/kernels/bench_memory.py": "what it costs is the benchmark of the table",
    "memory::reference": "holds bytes, computes nothing",
    "ordered_rows::csrc/mr_ordered_rows.c": "their keys are mr_rows.c's, and to search them takes a few lines",
    "ordered_rows::reference": "a sorted list of keys in its test",
    "output::csrc/mr_output.c": "the text of Python objects",
    "process::csrc/mr_process.c": "single system calls, made by the wrapper",
    "process::benchmarks/kernels/bench_process.py": "system calls: the time is the kernel's",
    "process::reference": "asks the kernel for something, computes nothing",
    "reduce::csrc/mr_reduce.c": "calls Python functions",
    "reduce::reference": "groups, fold and output, one after the other, which have theirs",
}


def kernels_have_five_places(tree: Tree) -> Iterator[Breach]:
    trees = [ast.parse(tree.get(path, "")) for path in REFERENCES]
    defined = {node.name for one in trees for node in ast.walk(one) if isinstance(node, ast.FunctionDef)}
    for path in tree:
        if not (path.startswith("mrcore/kernels/") and path.endswith(".pyx")):
            continue
        kernel = path.removeprefix("mrcore/kernels/").removesuffix(".pyx")
        for place in PLACES:
            if place.format(kernel) not in tree:
                yield Breach(f"{kernel}::{place.format(kernel)}", "is missing")
        if REFERENCE_NAMES.get(kernel, kernel) not in defined:
            yield Breach(f"{kernel}::reference", f"no function of that name in {', '.join(REFERENCES)}")


def test_every_kernel_has_its_five_places() -> None:
    assert breaches(kernels_have_five_places, read_tree(), MISSING) == []


def test_a_missing_place_is_seen() -> None:
    whole = {place.format("fold"): "" for place in PLACES} | {REFERENCES[0]: "def fold(): pass"}
    assert breaches(kernels_have_five_places, whole) == []
    for path in set(whole) - {"mrcore/kernels/fold.pyx"}:
        assert len(breaches(kernels_have_five_places, {p: t for p, t in whole.items() if p != path})) == 1
