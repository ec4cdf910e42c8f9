"""The folders inside each package have an order, and the folders of the tests mirror them.

The *members* of a package are its folders, and each module that lies loose beside them. One member uses another if any
of its files imports that, also lazily or only for types, or names it in a string.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

import pytest
from source_tree import Breach, Tree, breaches, imports, longest_module, module_name, modules_in_strings, read_tree

ORDERS = {
    "mrcore.engine": (
        "column_names interruption minimum_memory record_page running_code skipped_rows tracers",
        "task_pass",
        "regex/",
        "search/ udf/ text/",
        "value_pickles",
        "expr/",
        "aggregates/",
        "operators/",
        "spec",
        "context environment needs store_tasks",
        "scan/",
        "parts/",
        "shuffle/",
        "rows/",
        "analytic/ python/",
        "functions/",
        "task_plan translation/",
        "keyed/ programs/",
        "copy_task row_group_task task",
    ),
    "mrcore.plan": ("*", "rewrite/", "physical/"),
    "mrcore.runtime": (
        "trace/ streams/",
        "progress/",
        "consumed_input counters display identity job_control notebook_prints results skipped step_numbers",
        "sinks/",
        "concealed_paths earlier_run finished finished_tasks job_scope kept_work reports reuse",
        "stages/",
        "*",
    ),
}
"""The levels of a package, from the lowest. A member uses only lower levels, and loose modules also those of their own.

``*`` stands for the loose modules that no level names.
"""

CYCLES = {
    "mrcore.cli": ("arguments/ -> rows/", "arguments/ -> servers/", "jobs/ -> parsing", "parser -> guesses/"),
    "mrcore.connectors": ("files/ -> messages/", "sources -> messages/"),
    "mrcore.corpus": ("extraction/ -> scan", "tokens/ -> planning", "tokens/ -> scan"),
    "mrcore.dataflow": (
        "arguments -> diagnostics/",
        "dataset -> methods/",
        "dataset -> readers/",
        "expr/ -> dataset",
        "expr/ -> methods/",
        "expr/ -> namespaces/",
        "streams -> unbounded/",
        "unbounded/ -> dataset",
    ),
    "mrcore.distributed": (
        "datasets/ -> coordinator/",
        "datasets/ -> worker/",
        "driver/ -> datasets/",
        "driver/ -> pbft/",
        "members/ -> datasets/",
        "worker/ -> pbft/",
    ),
    "mrcore.formats": (
        "arrow/ -> parquet/",
        "arrow/ -> registry",
        "arrow/ -> schemas/",
        "codecs/ -> arrow/",
        "codecs/ -> discovery/",
        "codecs/ -> json/",
        "csv/ -> json/",
        "csv/ -> text/",
        "discovery/ -> csv/",
        "discovery/ -> registry",
        "json/ -> arrow/",
        "parquet/ -> schemas/",
        "row_form -> parquet/",
        "row_form -> registry",
    ),
    "mrcore.kernels": (
        "groupby/ -> streaming/",
        "shuffle/ -> groupby/",
        "shuffle/ -> python/",
        "text/ -> shuffle/",
        "text/ -> strings/",
    ),
    "mrcore.stages": ("kind -> __init__",),  # on purpose: the interface finds the kinds through their table
    "mrcore.storage": ("intermediate/ -> inputs/", "intermediate/ -> outputs/", "stores/ -> inputs/"),
    "mrcore.streaming": (
        "failover/ -> runner/",
        "operators/ -> worker/",
        "planner/ -> runner/",
        "sinks/ -> runner/",
        "view/ -> sinks/",
    ),
}
"""In the other packages, the uses that close a cycle. Add none; without them, these packages have an order, too."""

KINDS_OF_TESTS = (
    "arm",  # jobs whose bytes .ci/arm compares between processors
    "benchmarks",
    "cluster/paxos",  # a model, with which Raft is compared
    "compatibility",
    "dataflow/one_liners",  # recorded answers of PySpark and Dask
    "docs",
    "e2e",
    "examples",
    "fuzz",
    "mutants",
    "netlab",
    "sanitize",
    "service/browser",
    "simulation",
    "stages/toy_kind",  # a kind of stage that a test adds
    "stores",
    "support",
    "tidy",
)
"""The folders below ``tests/`` that mirror no package. ``docs/internals/testing.md`` describes them."""

Uses = dict[tuple[str, str], str]
"""By pairs of a member and one that it uses, an example. The names of folders end with a slash."""


def uses_by_package(tree: Tree) -> dict[str, Uses]:
    """Returns which members use each other, in each package below ``mrcore``."""
    sources = [path for path in tree if path.startswith("mrcore/") and path.endswith((".py", ".pyx", ".pxd", ".pyi"))]
    path_of = {module_name(path): path for path in sources}
    uses: dict[str, Uses] = defaultdict(dict)
    for path in sources:
        imported = [longest_module(name.module, path_of) for name in imports(path, tree[path])]
        for module in filter(None, [*imported, *modules_in_strings(tree[path], path_of)]):
            own_parts = path.partition(".")[0].split("/")
            other_parts = path_of[module].partition(".")[0].split("/")
            pairs = enumerate(zip(own_parts, other_parts, strict=False))
            depth = next((depth for depth, (own, other) in pairs if own != other), 0)
            if depth > 1:  # test_layers.py has the order of the packages themselves
                members = (member_at(own_parts, depth), member_at(other_parts, depth))
                uses[".".join(own_parts[:depth])].setdefault(members, f"{path} uses {module}")
    return uses


def member_at(parts: Sequence[str], depth: int) -> str:
    return parts[depth] if depth == len(parts) - 1 else f"{parts[depth]}/"


def is_folder(member: str) -> bool:
    return member.endswith("/")


def members_of(package: str, tree: Tree) -> set[str]:
    folder = f"{package.replace('.', '/')}/"
    paths = [path.removeprefix(folder) for path in tree if path.startswith(folder) and path.endswith(".py")]
    return {member_at(path.removesuffix(".py").split("/"), 0) for path in paths} - {"__init__"}


def breaches_of_order(package: str, order: Sequence[str], uses: Uses, members: set[str]) -> list[str]:
    levels = {member: level for level, names in enumerate(order) for member in names.split()}
    lines = [f"{package}: {member} is in the order, but is gone" for member in sorted(levels.keys() - members - {"*"})]
    if "*" in levels:
        levels = {member: levels["*"] for member in members if not is_folder(member)} | levels
    lines += [f"{package}: {member} has no level" for member in sorted(members - levels.keys())]
    for (user, used), example in uses.items():
        if user in levels and used in levels:
            are_loose = not is_folder(user) and not is_folder(used)
            if levels[used] > levels[user] or (levels[used] == levels[user] and not are_loose):
                lines.append(f"{package}: {used} is not below {user}, but {example}")
    return lines


def uses_in_cycles(uses: Sequence[tuple[str, str]]) -> set[tuple[str, str]]:
    """Returns the uses that are on a cycle through a folder. ``test_layers.py`` forbids circles of loose modules."""
    reached: dict[str, set[str]] = defaultdict(set)
    for user, used in uses:
        reached[user].add(used)
    for middle in list(reached):  # Warshall's transitive closure
        for targets in reached.values():
            if middle in targets:
                targets |= reached[middle]
    folders = [member for member in reached if is_folder(member)]
    return {
        (user, used)
        for user, used in uses
        if any(folder in (used, *reached[used]) and user in (folder, *reached[folder]) for folder in folders)
    }


def breaches_of_cycles(package: str, listed: Sequence[str], uses: Uses) -> list[str]:
    excused = [tuple(use.split(" -> ")) for use in listed]
    others = [use for use in uses if use not in excused]
    lines = [f"{package}: a new cycle, in which {uses[use]}" for use in sorted(uses_in_cycles(others))]
    repaired = [use for use in excused if use not in uses or use not in uses_in_cycles([*others, use])]
    return lines + [f"{package}: {user} -> {used} closes no cycle: take it off the list" for user, used in repaired]


def folder_breaches(tree: Tree, orders: Mapping[str, Sequence[str]], cycles: Mapping[str, Sequence[str]]) -> list[str]:
    uses = uses_by_package(tree)
    lines = []
    for package in sorted({*uses, *orders, *cycles}):
        if package in orders:
            lines += breaches_of_order(package, orders[package], uses[package], members_of(package, tree))
        else:
            lines += breaches_of_cycles(package, cycles.get(package, ()), uses[package])
    return lines


def folders_mirror_the_source(tree: Tree) -> Iterator[Breach]:
    """A breach has the name of the highest folder that mirrors no package."""
    for folder in sorted(
        {path.rpartition("/")[0] for path in tree if path.startswith("tests/") and path.endswith(".py")}
    ):
        names = folder.split("/")[1:]
        for depth in range(1, len(names) + 1):
            if f"mrcore/{'/'.join(names[:depth])}/__init__.py" not in tree:
                yield Breach("/".join(names[:depth]), "is a folder of tests that mirrors no package")
                break


def test_folders_keep_their_order_and_no_cycle_is_added():
    assert folder_breaches(read_tree(), ORDERS, CYCLES) == []


def test_each_folder_of_tests_mirrors_a_package_or_is_a_listed_kind():
    assert breaches(folders_mirror_the_source, read_tree(), dict.fromkeys(KINDS_OF_TESTS, "a kind of tests")) == []


SOUND = {
    "mrcore/engine/__init__.py": "",
    "mrcore/engine/spec.py": "from mrcore.engine import names",
    "mrcore/engine/names.py": "if TYPE_CHECKING:\n    from mrcore.engine.spec import Span",
    "mrcore/engine/scan/__init__.py": '"""See :mod:`mrcore.engine.rows.grouper`."""\nNAME = "engine.log"',
    "mrcore/engine/scan/splits.py": "from mrcore.engine.spec import Span",
    "mrcore/engine/rows/__init__.py": "",
    "mrcore/engine/rows/grouper.py": "from mrcore.engine.scan import splits",
}
SOUND_ORDER = {"mrcore.engine": ("*", "scan/", "rows/")}
UPWARD_USES = [
    "from mrcore.engine.rows import grouper",
    "def read():\n    import mrcore.engine.rows.grouper",
    "if TYPE_CHECKING:\n    from mrcore.engine.rows.grouper import Grouper",
    'importlib.import_module("mrcore.engine.rows.grouper")',
    'importlib.import_module(f"mrcore.engine.rows.{name}")',
    'RUNNERS = {"group": "mrcore.engine.rows.grouper.run"}',
    'PRELOAD = ("engine.rows.grouper",)',
    'VERBS = ("rows.grouper",)\nimportlib.import_module(f"mrcore.engine.{name}")',
]


@pytest.mark.parametrize("orders", [SOUND_ORDER, {}], ids=["order", "cycles"])
@pytest.mark.parametrize("path", ["mrcore/engine/scan/splits.py", "mrcore/engine/spec.py"])
def test_each_way_to_use_a_higher_folder_is_a_breach(orders, path):
    assert folder_breaches(SOUND, orders, {}) == []
    for text in UPWARD_USES:
        assert f"{path} uses mrcore.engine.rows" in str(folder_breaches(SOUND | {path: text}, orders, {})), text


@pytest.mark.parametrize(
    ("order", "breach"),
    [
        (("*", "scan/ rows/"), "scan/ is not below rows/"),
        (("*", "scan/"), "rows/ has no level"),
        (("spec", "scan/", "rows/"), "names has no level"),
        (("*", "scan/", "rows/", "text/"), "text/ is in the order, but is gone"),
    ],
)
def test_an_order_must_fit_the_package(order, breach):
    (line,) = folder_breaches(SOUND, {"mrcore.engine": order}, {})
    assert breach in line


def test_a_listed_cycle_is_allowed_until_it_is_repaired():
    cycles = {"mrcore.engine": ["scan/ -> rows/"]}
    cyclic = SOUND | {"mrcore/engine/scan/pushdown.py": UPWARD_USES[0]}
    assert folder_breaches(cyclic, {}, cycles) == []
    for repaired in (SOUND, cyclic | {"mrcore/engine/rows/grouper.py": ""}):
        (line,) = folder_breaches(repaired, {}, cycles)
        assert "take it off the list" in line


def test_a_folder_of_tests_without_a_package_is_a_breach():
    tests = dict.fromkeys(["tests/conftest.py", "tests/engine/scan/test_a.py", "tests/engine/gone/deep/test_b.py"], "")
    assert [breach.key for breach in folders_mirror_the_source(SOUND | tests)] == ["engine/gone"]
