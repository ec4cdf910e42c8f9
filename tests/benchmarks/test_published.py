"""The command that measures everything keeps what scripts report, and the manual shows exactly what it has kept."""

import dataclasses
import importlib
import json
import os
import re
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
SETTING = {"mrcore": "1.0", "cpu": "any", "cores": 2, "memory_gib": 8, "kernel": "6", "python": "3"}
SCRIPT = """\
import json, os, sys
ours = [{"seconds": 1.00001, "status": 0}, {"seconds": 2.0}, {"seconds": 4.0}]
peers = {"slow": [9.0, 9.0, 9.0], "fast": [0.5, 1.5, 8.0]}
entries = [
    {"case": os.environ["CASE"], "peer": peer, "ours": ours, "theirs": [{"seconds": time} for time in times]}
    for peer, times in peers.items()
]
with open(sys.argv[-1], "w") as file:
    json.dump(entries, file)
sys.exit(int(sys.argv[1]))
"""


@pytest.fixture
def load(monkeypatch):
    monkeypatch.syspath_prepend(str(ROOT / "benchmarks"))
    return lambda name: importlib.import_module(name if name == "measure_all" else f"published.{name}")


@pytest.fixture
def installed(load, tmp_path, monkeypatch):
    """A workspace that runs scripts with this Python, on a machine from which no hypervisor takes time."""
    monkeypatch.setattr(load("measure_all"), "stolen_seconds_per_core", lambda: 0.0)
    workspace = load("workspace").Workspace(tmp_path, Path(sys.executable))
    monkeypatch.setattr(workspace, "output_of", lambda *_: "commit\n")  # the tree need not be a repository
    monkeypatch.setattr(workspace, "versions_in", lambda _: {"fast": "1", "unused": "1"})
    return workspace


@pytest.fixture
def measured(load, tmp_path, installed):
    """The tables, the names that have failed and the file, after a good script and one that reports a wrong answer."""
    rows = load("rows")
    (tmp_path / "script.py").write_text(SCRIPT)
    good = rows.Measurement("good", str(tmp_path / "script.py"), ["0"], {"CASE": "count"})
    wrong = rows.Measurement("wrong", str(tmp_path / "script.py"), ["1"], {"CASE": "count"})
    tables = {
        "good": [rows.Compared("best", good, "count"), rows.Compared("named", good, "count", "slow")],
        "wrong": [rows.Compared("never", wrong)],
    }
    results = load("results").Results(SETTING)
    path = tmp_path / "results.json"
    failed = load("measure_all").measure_each([wrong, good], tables, installed, SETTING, results, path)
    return tables, failed, path


def test_a_table_shows_the_best_peer_and_marks_a_loss(load, measured):
    tables, _, path = measured
    page = "before\n<!-- table: good -->\nstale\n<!-- end -->\nafter\n"
    assert load("pages").filled(page, tables, load("results").load(path)).splitlines() == [
        "before",
        "<!-- table: good -->",
        "",
        "| Workload | mrcore | Compared with | Ratio |",
        "|---|---|---|---|",
        "| best | 2.00 s | fast, 1.50 s | **0.75** (0.50-2.0) |",
        "| named | 2.00 s | slow, 9.00 s | 4.5 (2.2-9.0) |",
        "",
        "<!-- end -->",
        "after",
    ]
    assert json.loads(path.read_text())["comparisons"]["good"][0]["ours"][0] == {"seconds": 1.0}


def test_nothing_of_a_failed_script_is_kept_or_shown(load, measured):
    tables, failed, path = measured
    results = load("results").load(path)
    assert failed == ["wrong"]
    assert list(results.comparisons) == list(results.measured) == ["good"]
    with pytest.raises(load("results").MissingResultError, match=r"run benchmarks/measure_all\.py wrong"):
        load("pages").table_of(tables["wrong"], results)


def test_a_measurement_is_refused_if_the_hypervisor_took_the_cores(load, measured, installed, monkeypatch, capsys):
    tables, _, path = measured
    saved = path.read_bytes()
    measurement = dataclasses.replace(tables["good"][0].measurement, name="disturbed")
    monkeypatch.setattr(load("measure_all"), "stolen_seconds_per_core", iter([50.0, 3650.0]).__next__)
    results = load("results").load(path)
    assert load("measure_all").measure_each([measurement], tables, installed, SETTING, results, path) == ["disturbed"]
    assert "disturbed" not in results.comparisons and path.read_bytes() == saved
    assert "disturbed: the hypervisor took" in capsys.readouterr().err


def test_steal_time_is_the_mean_of_the_cores_in_seconds(load, tmp_path):
    second = os.sysconf("SC_CLK_TCK")
    (tmp_path / "stat").write_text(
        f"cpu  1 2 3 4 5 6 7 {8 * second} 9 10\n"
        f"cpu0 1 2 3 4 5 6 7 {2 * second} 9 10\n"
        f"cpu1 1 2 3 4 5 6 7 {6 * second} 9 10\n"
        "intr 1 2\n"
    )
    assert load("measure_all").stolen_seconds_per_core(tmp_path / "stat") == 4


def test_a_negative_time_is_refused(load, tmp_path):
    (tmp_path / "runs.json").write_text('[{"case": "a", "peer": null, "ours": [{"cpu_s": -0.01}], "theirs": []}]')
    with pytest.raises(ValueError, match="too short to time"):
        load("results").read_comparisons(tmp_path / "runs.json", ["cpu_s"])


def test_a_run_is_not_resumed_on_another_machine(load, measured):
    _, _, path = measured
    with pytest.raises(SystemExit, match="leaving out --resume"):
        load("measure_all").remaining_measurements([], load("results").load(path), SETTING | {"cpu": "another"})


def test_an_interrupted_run_marks_the_earlier_results_and_resumes_with_them(load, measured, installed):
    tables, _, path = measured
    old_row = tables["good"][0]
    first = dataclasses.replace(old_row.measurement, name="first")
    never_measured = tables["wrong"][0].measurement
    rows = [load("rows").Compared("new", first), old_row]
    setting = SETTING | {"mrcore": "2.0"}
    results = load("results").load(path)
    results.start_run(setting)
    load("measure_all").measure_each([first], {"all": rows}, installed, setting, results, path)

    results = load("results").load(path)
    *_, new_line, old_line, _, footnote = load("pages").table_of(rows, results).splitlines()
    assert new_line.startswith("| new | 2.00 s") and old_line.startswith("| best † | 2.00 s")
    assert re.fullmatch(r"† Measured separately, .* mrcore 1\.0, .* Python 3\.", footnote)
    assert "mrcore 2.0" in load("pages").setting_of(results)

    everything = [first, old_row.measurement, never_measured]
    remaining = load("measure_all").remaining_measurements(everything, results, setting)
    assert remaining == [old_row.measurement, never_measured]
    load("measure_all").measure_each(remaining, tables, installed, setting, results, path)
    assert "†" not in load("pages").table_of(rows, load("results").load(path))


def test_a_run_over_several_days_names_its_first_and_last_day(load):
    measured = {"late": {"date": "2027-01-04"}, "older": {"date": "2026-12-31", "setting": SETTING}}
    results = load("results").Results(SETTING, measured=measured)
    assert load("pages").setting_of(results).startswith("Measured on 2027-01-04 with mrcore")

    measured["early"] = {"date": "2027-01-03"}
    assert load("pages").setting_of(results).startswith("Measured from 2027-01-03 to 2027-01-04 with mrcore")


def test_a_result_from_another_machine_gets_a_footnote(load, measured, installed, monkeypatch):
    tables, _, path = measured
    old_row = tables["good"][0]
    addition = dataclasses.replace(old_row.measurement, name="added")
    rows = [old_row, load("rows").Compared("new", addition)]
    setting = SETTING | {"mrcore": "2.0", "cpu": "ARM"}
    results = load("results").load(path)
    paragraph = load("pages").setting_of(results)

    monkeypatch.setattr(installed, "versions_in", lambda _: {"fast": "2", "unused": "2"})
    load("measure_all").measure_each([addition], {"all": rows}, installed, setting, results, path)
    results = load("results").load(path)
    *_, old_line, new_line, _, footnote = load("pages").table_of(rows, results).splitlines()
    assert old_line.startswith("| best | 2.00 s") and new_line.startswith("| new † | 2.00 s")
    assert re.fullmatch(r"† Measured separately, .* mrcore 2\.0, on 2 cores of an ARM .*, beside fast 2\.", footnote)
    assert load("pages").setting_of(results) == paragraph


def test_a_suite_is_the_geometric_mean_of_its_cases(load):
    rows = load("rows")
    comparisons = [
        load("results").Comparison(case, "peer", [{"seconds": 1.0}], [{"seconds": seconds}])
        for case, seconds in {"q1": 0.5, "q2": 8.0, "started/q1": 100.0}.items()
    ]
    results = load("results").Results(SETTING, comparisons={"suite": comparisons})
    suite = rows.Suite("all", rows.Measurement("suite", "none"), "peer", "q")
    assert suite.cells(results) == ["all", "2", "1", "2.0 (0.50-8.0)"]


def test_a_resource_is_made_once_and_again_after_a_failure(load, tmp_path):
    workspace = load("workspace")
    calls = []

    def make(_, folder):
        calls.append(sorted(path.name for path in folder.iterdir()))
        (folder / "file").touch()
        if len(calls) == 1:
            raise OSError("interrupted")

    resource = workspace.Resource("input", make) / "file"
    with pytest.raises(OSError, match="interrupted"):
        workspace.Workspace(tmp_path).provide(resource)
    for _ in range(2):
        assert workspace.Workspace(tmp_path).resolve(["cat", resource]) == ["cat", str(tmp_path / "input/file")]
    assert calls == [[], []]


def test_a_foreign_folder_is_not_taken_for_a_resource(load, tmp_path):
    workspace = load("workspace")
    (tmp_path / "input").mkdir()
    (tmp_path / "input/mine").touch()
    with pytest.raises(FileExistsError):
        workspace.Workspace(tmp_path).provide(workspace.Resource("input", lambda *_: None))
    assert (tmp_path / "input/mine").exists()


def test_a_peer_that_pip_compiles_is_optimized_and_never_comes_from_the_cache(load, tmp_path, monkeypatch):
    module = load("workspace")
    workspace = module.Workspace(tmp_path)
    commands = []
    monkeypatch.setattr(workspace, "run", lambda *words: commands.append([str(word) for word in words]))
    workspace.provide(module.environment("peers", ["fasttext-wheel"]))
    installation = commands[-1]
    (flags,) = (word.removeprefix("CXXFLAGS=") for word in installation if word.startswith("CXXFLAGS="))
    assert "-O3" in flags.split()
    assert "--no-cache-dir" in installation


def test_each_measurement_has_one_definition_and_a_script(load):
    catalog = load("catalog")
    known = catalog.measurements_of(catalog.TABLES)
    for row in (row for rows in catalog.TABLES.values() for row in rows):
        assert row.measurement == known[row.measurement.name], row.title
        assert (ROOT / "benchmarks" / row.measurement.script).is_file()


def test_the_pages_show_every_table(load):
    pages = load("pages")
    shown = [name for page in pages.PAGES for name in pages.GENERATED.findall(page.read_text())]
    assert sorted(shown) == sorted([*load("catalog").TABLES, "setting"])


def test_the_pages_and_charts_are_those_of_the_results(load):
    catalog = load("catalog")
    results = load("results").load(load("results").RESULTS_FILE)
    known = catalog.measurements_of(catalog.TABLES)
    assert results.comparisons.keys() == known.keys()
    for page in load("pages").PAGES:
        is_current = load("pages").filled(page.read_text(), catalog.TABLES, results) == page.read_text()
        assert is_current, f"{page.name} is out of date: run benchmarks/report.py"
    for name, chart in catalog.CHARTS.items():
        drawn = re.search(r"<dc:identifier>(\w+)<", (ROOT / f"docs/images/{name}.svg").read_text())[1]
        assert drawn == chart.digest(results), f"{name}.svg is out of date: run benchmarks/report.py"
