"""What notebooks show: previews of all datasets, one progress bar, and tracebacks of the user's own lines."""

import html
import importlib.util
import json
import re
import subprocess
import sys
import traceback
import types

import pytest

import mrcore as mr
from mrcore.dataflow import starting
from mrcore.dataflow.display import small_jobs
from mrcore.runtime.progress import notebook_bar


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(small_jobs, "SECONDS_MAX", 1e9)
    (tmp_path / "x.csv").write_text("k,v\na,1\nb,\na,3\n")
    (tmp_path / "x.txt").write_text("b a\nb")
    return tmp_path


def table(dataset):
    """Returns the rows of a preview, each as one text, and its first remark."""
    rows, remarks = dataset._repr_html_().split("</table>")
    plain = [html.unescape(" ".join(re.sub("<.*?>", " ", one).split())) for one in rows.split("<tr>")[1:]]
    return plain, html.unescape(re.split("<.*?>", remarks)[1])


@pytest.mark.parametrize(
    ("make", "rows"),
    [
        (lambda: mr.read_text("x.txt"), ["line bytes", "b a", "b"]),
        (lambda: mr.read_text("x.txt", encoding="utf-8").words().count(), ["word str count int", "a 1", "b 2"]),
        (lambda: mr.from_items([("a", 1), ("a", 2)]).reduce_by_key(mr.Sum()), ["key str value int", "a 3"]),
        (lambda: mr.from_items([{"a": 1}, {"b": None}]), ["a int b", "1 null", "null null"]),
        (lambda: mr.from_items([1, "x", (1, 2, 3)]), ["value int | str | tuple", "1", "x", "(1, 2, 3)"]),
        (lambda: mr.read_csv("x.csv").group_by("k").agg(v=mr.sum("v")), ["k string v int", "a 4", "b null"]),
        (
            lambda: mr.read_csv("x.csv").join(mr.read_csv("x.csv").limit(1), on="v", how="semi"),
            ["k string v int", "a 1"],
        ),
        (lambda: mr.read_csv("x.csv", follow=True).select("k"), ["k string", "a", "b", "a"]),
    ],
)
def test_cheap_datasets_show_their_rows(make, rows):
    assert table(make())[0] == rows


def test_an_expensive_dataset_shows_its_columns_and_a_hint_without_running(monkeypatch):
    rows = mr.read_csv("x.csv")
    called = []
    none = "no job has run: take(5) gives the first rows"
    assert table(rows.filter(called.append)) == (["k string v int"], none)
    assert table(mr.from_items([(1, 1), (1, 2)]).reduce_by_key(lambda a, b: called.append(a)))[1] == none
    assert table(rows.map_batches(called.append, schema={"n": int}))[1] == none
    assert called == []
    assert table(mr.read_text("x.txt").distinct(approx=True))[1] == "no job has run: size() gives the estimate"
    assert table(mr.read_text("x.txt", follow=True).words().count())[1].startswith("a stream, which has not started")
    monkeypatch.setattr(small_jobs, "SECONDS_MAX", -1)
    assert table(rows.sort_by("k")) == (["k string v int"], none)
    monkeypatch.setattr(small_jobs, "BYTES_MAX", 3)
    monkeypatch.setattr(small_jobs, "run_ends", None)
    assert table(rows.sort_by("k")) == (["k string v int"], none)
    assert table(mr.read_text("x.txt").words())[0][:3] == ["word bytes", "b", "a"]


def test_a_join_of_small_files_with_a_huge_result_does_not_run(folder):
    (folder / "y.csv").write_text("k,v\n" + "1,2\n" * 2000)
    rows = mr.read_csv("y.csv")
    assert table(rows.join(rows, on="k").group_by("v").agg(n=mr.count()))[1].startswith("no job has run")


def test_a_preview_shows_why_its_job_fails(folder):
    rows = mr.read_csv("x.csv").sort_by("k")
    (folder / "x.csv").unlink()
    assert table(rows)[1].startswith("InputError: cannot read: x.csv")


def test_values_and_names_stay_text(folder):
    (folder / "<u>.csv").write_text("<script>,n\n<img src=x>\x1b,1\n")
    for dataset in (mr.read_csv("<u>.csv"), mr.read_text("<u>.csv"), mr.from_items([{"<script>": "<img src=x>"}])):
        made = dataset._repr_html_()
        assert "&lt;img" in made and "&lt;script" in made and not re.search("<img|<script|<u>|\x1b", made)


def test_groups_and_windows_say_what_to_call():
    rows = mr.read_csv("x.csv")
    assert "read_csv('x.csv').group_by('k'): call " in repr(rows.group_by("k"))
    assert ".window(Tumbling('1s')): call " in repr(rows.with_time("v", unit="s").window(mr.Tumbling("1s")))


def test_the_jobs_of_a_cell_update_one_bar(monkeypatch, capsys):
    sent = []
    request = {"msg_id": "first"}

    class Shell:
        kernel = None
        display_pub = types.SimpleNamespace(publish=lambda data, metadata, **how: sent.append((data, how)))

        def get_parent(self):
            return {"header": request}

    shell = Shell()
    monkeypatch.setitem(sys.modules, "IPython", types.SimpleNamespace(get_ipython=lambda: shell))
    monkeypatch.setitem(sys.modules, "ipykernel", types.SimpleNamespace())
    monkeypatch.setattr(starting, "_interactive_stderr", lambda: sys.stderr)
    monkeypatch.setattr(starting, "PROGRESS_AFTER_S", 0)
    for request["msg_id"] in ("first", "first", "second"):
        mr.read_csv("x.csv").collect(mr.Inline())
    notebook_bar._bar.cache_clear()
    assert [how["transient"]["display_id"] for _, how in sent if not how["update"]] == ["mrcore-first", "mrcore-second"]
    assert sent[-1][0]["text/html"].startswith('<progress value="1.000"') and capsys.readouterr().err == ""


def fail(row):
    return row["missing"]


def interrupt(rows):
    raise KeyboardInterrupt


def files_in(error):
    return {frame.filename for frame in traceback.extract_tb(error.__traceback__)}


@pytest.mark.parametrize(
    "call",
    [
        lambda rows: rows.select("other"),
        lambda rows: rows.map(fail).collect(mr.Inline()),
        lambda rows: rows.map(fail).submit(executor=mr.Inline()).wait(),
        lambda rows: rows.group_by("k").agg(n=1),
        lambda rows: rows.iterate(lambda inner: inner.select("other"), 1),
        lambda rows: rows.iterate(interrupt, 1),
        lambda rows: mr.read_csv("other.csv"),
        lambda rows: mr.run([rows.map(fail).size(run=False)], executor=mr.Inline()),
    ],
)
def test_a_traceback_has_only_the_frames_of_the_user(call, monkeypatch):
    with pytest.raises((mr.MrcoreError, KeyboardInterrupt)) as raised:
        call(mr.read_csv("x.csv"))
    assert files_in(raised.value) == {__file__}
    assert set(re.findall('File "(.*?)"', "".join(traceback.format_exception(raised.value)))) == {__file__}
    monkeypatch.setenv("MRCORE_TRACEBACK", "full")
    with pytest.raises((mr.MrcoreError, KeyboardInterrupt)) as raised:
        call(mr.read_csv("x.csv"))
    assert len(files_in(raised.value)) > 1


def test_a_notebook_gets_the_failed_line_first():
    with pytest.raises(mr.UserCodeError) as raised:
        mr.read_csv("x.csv").map(fail).collect(mr.Inline())
    place, line, _, _, call, message = raised.value._render_traceback_()
    assert place.endswith(", in fail") and line == '    return row["missing"]' and ".map(fail).collect(" in call
    assert message.startswith("UserCodeError: KeyError: 'missing': x.csv")


@pytest.mark.slow
@pytest.mark.skipif(not all(map(importlib.util.find_spec, ("nbclient", "ipykernel"))), reason="needs Jupyter")
def test_notebook_display_works_in_a_real_kernel():
    cells = [
        "import mrcore as mr, mrcore.dataflow.starting as s\ns.PROGRESS_AFTER_S = 0\n"
        "mr.read_text('x.txt').words().top(1)",
        "def f(row):\n    return 1 / 0\nmr.read_csv('x.csv').map(f).collect(mr.Local(1))",
    ]  # fmt: skip
    program = f"""
import json, nbclient, nbformat.v4 as v4
book = v4.new_notebook(cells=list(map(v4.new_code_cell, {cells!r})))
nbclient.NotebookClient(book, allow_errors=True).execute()
print(json.dumps([cell.outputs for cell in book.cells]))
"""
    done = subprocess.run([sys.executable, "-P", "-c", program], capture_output=True, check=True)
    (preview,), (bar, error) = json.loads(done.stdout)
    assert "<td>b</td><td>2</td>" in preview["data"]["text/html"] and "<progress" in bar["data"]["text/html"]
    assert error["traceback"][:2] == ["Cell In[2], line 2, in f", "    return 1 / 0"] and len(error["traceback"]) == 6
