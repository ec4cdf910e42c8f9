"""Links and patterns: links are followed, and each folder and file is read once."""

import contextlib
import glob
import os
from pathlib import Path

import pytest

import mrcore as mr
from mrcore.errors import InputError
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.storage.inputs import confinement

HERE = mr.Inline()


@pytest.fixture
def tree(tmp_path, monkeypatch):
    """A folder with links to itself, to a folder beside it, and to a file; the current directory holds it."""
    monkeypatch.chdir(tmp_path)
    for path in ("t/f.txt", "t/a/g.txt", "t/a/b/h.txt", "t/.hidden/i.txt", "t/a/.j.txt", "beside/k.txt"):
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w") as file:
            file.write("word\n")
    os.symlink(".", "t/up")
    os.symlink("../beside", "t/out")
    os.symlink("../..", "t/a/b/top")
    os.symlink("t", "link")


def found(*arguments):
    return [os.fsdecode(source.path) for source in find_inputs(arguments)]


ALL = ["t/.hidden/i.txt", "t/a/.j.txt", "t/a/b/h.txt", "t/a/g.txt", "t/f.txt", "t/out/k.txt"]
SHOWN = ALL[2:]


@pytest.mark.parametrize(
    ("pattern", "files"),
    [
        ("t", ALL),
        ("t/", ALL),
        ("t/**", ALL),
        ("t/**/*.txt", SHOWN),
        ("t/**/**/*.txt", SHOWN),
        ("t/*/*.txt", ["t/a/g.txt", "t/out/k.txt", "t/up/f.txt"]),
        ("t/*/*/*.txt", ["t/a/b/h.txt", "t/up/a/g.txt", "t/up/out/k.txt", "t/up/up/f.txt"]),
        ("t/[aou]*/k.txt", ["t/out/k.txt"]),
        ("t/*/", [*ALL[1:3], "t/a/b/top/.hidden/i.txt", "t/a/b/top/f.txt", "t/a/g.txt", "t/out/k.txt"]),
        ("t/o*", ["t/out/k.txt"]),
        ("t/*/f.txt", ["t/up/f.txt"]),
        ("**/f.txt", ["t/f.txt"]),
        ("*/f.txt", ["t/f.txt"]),
        ("t/*/b/h.txt", SHOWN[:1]),
        ("t/a/b/t?p/out/k.txt", ["t/a/b/top/out/k.txt"]),
        ("t/.h*/*", ["t/.hidden/i.txt"]),
        ("t/**/.j*", ["t/a/.j.txt"]),
        ("[t]/f.txt", ["t/f.txt"]),
        ("t//**//f.txt", ["t/f.txt"]),
        ("nowhere/*", None),
        ("t/f.txt/*", None),
    ],
    ids=str,
)
def test_links_are_followed_and_each_folder_is_visited_once(tree, pattern, files):
    if files is None:
        with pytest.raises(InputError, match="no file matches"):
            found(pattern)
    else:
        assert [path.replace("//", "/") for path in found(pattern)] == files


@pytest.mark.parametrize(
    ("argument", "files"),
    [
        ("link", [path.replace("t/", "link/", 1) for path in ALL]),
        ("link/*.txt", ["link/f.txt"]),
        ("t/out", ["t/out/k.txt"]),
        ("t/out/*", ["t/out/k.txt"]),
        ("t/up/up/f.t*", ["t/up/up/f.txt"]),
        ("t/up/**/g.txt", ["t/up/a/g.txt"]),
    ],
)
def test_a_link_that_an_argument_names_is_followed(tree, argument, files):
    assert found(argument) == files


@pytest.mark.parametrize(
    "arguments",
    [
        ("t/f.txt", "t/f.txt"),
        ("t/f.txt", "./t/f.txt"),
        ("t/f.txt", "t/../t/f.txt"),
        ("t/f.txt", "link/f.txt"),
        ("t/f.txt", "t/up/up/f.txt"),
        ("t/f.txt", "t/*.txt"),
        ("t/f.txt", os.fsencode("t/f.txt")),
    ],
    ids=str,
)
def test_a_file_is_read_once_however_many_ways_lead_to_it(tree, arguments):
    assert found(*arguments) == ["t/f.txt"]


def test_a_file_and_a_link_to_it_are_read_once_at_the_first_position(tree):
    os.symlink("f.txt", "t/e.txt")
    os.symlink("../f.txt", "t/a/z.txt")
    assert found("t/*.txt") == ["t/e.txt"]
    assert found("t/a/z.txt", "t") == ["t/a/z.txt", "t/.hidden/i.txt", "t/a/.j.txt", *ALL[2:4], "t/out/k.txt"]


def sales(path, **options):
    return sorted((row["year"], row["v"]) for row in mr.read_csv(path, **options).collect(HERE))


@pytest.fixture
def years(shell, monkeypatch):
    """The folder ``sales`` with one year, and a link to another."""
    monkeypatch.chdir(shell.folder)
    for folder, value in ("sales/year=2025", 1), ("disk/2026", 2):
        os.makedirs(folder)
        Path(folder, "a.csv").write_text(f"v\n{value}\n")
    os.symlink("../disk/2026", "sales/year=2026")


@pytest.mark.parametrize("order", [list, reversed])
@pytest.mark.parametrize("path", ["sales", "sales/*", "sales/*/*.csv", "sales/**/*.csv"])
def test_a_folder_keeps_its_own_name_or_that_of_its_first_link(years, path, order, monkeypatch):
    os.symlink("year=2025", "sales/a-link")
    os.symlink("../disk/2026", "sales/year=2027")
    scandir = os.scandir

    def ordered_scandir(folder):
        with scandir(folder) as entries:
            return contextlib.nullcontext(order(sorted(entries, key=lambda entry: entry.name)))

    with monkeypatch.context() as patch:
        patch.setattr(os, "scandir", ordered_scandir)
        assert found(path) == ["sales/year=2025/a.csv", "sales/year=2026/a.csv"]
    assert sales(path) == [(2025, 1), (2026, 2)]


@pytest.mark.parametrize("path", ["sales", "sales/*/*.csv", "sales/**/*.csv"])
def test_a_dangling_link_stops_a_table_and_is_noted_for_text(years, path, capsys):
    os.symlink("nowhere", "sales/.#lock")
    assert sales(path) == [(2025, 1), (2026, 2)]
    os.rename("disk", "unmounted")
    with pytest.raises(InputError, match="symbolic link does not exist: sales/year=2026: restore"):
        mr.read_csv(path)
    assert mr.read_text(path).collect(HERE) == [b"v", b"1"]
    assert "sales/year=2026" in capsys.readouterr().err


def test_a_job_does_not_read_its_own_output_through_a_link(years):
    os.makedirs("results/out")
    os.symlink("../results", "sales/results")
    lines = mr.read_text("sales")
    assert len(list(lines.write_text("results/out/", executor=HERE).read())) == 4
    with pytest.raises(mr.OutputExistsError, match="input is inside the output: sales/results/out"):
        lines.write_text("results/out/", overwrite=True, executor=HERE)


@pytest.mark.parametrize("target", ["../results", "../results/out"])
def test_a_stream_does_not_follow_a_link_to_its_own_output(years, target):
    os.mkdir("results")
    os.symlink(target, "sales/results")
    with pytest.raises(mr.OutputExistsError, match="output is inside the input"):
        mr.submit([mr.read_text("sales", follow=True).write_text("results/out/", run=False)], state="state").drain()


@pytest.mark.parametrize("path", ["sales", "sales/*", "sales/*/*.csv", "sales/**/*.csv", "s*/year=2026/*"])
def test_a_confined_listing_stops_at_a_link_that_leads_outside(years, path, monkeypatch):
    monkeypatch.setenv("MRCORE_LINKS_WITHIN", "")  # restored after the test
    confinement.confine_links([os.path.realpath("sales")], os.path.realpath("state"))
    with pytest.raises(InputError, match="not allowed: sales/year=2026: it resolves outside"):
        found(path)
    confinement.confine_links([os.path.realpath(".")], os.path.realpath("state"))
    assert found(path)[-1] == "sales/year=2026/a.csv"


def test_grep_follows_links_unless_it_is_given_r(years, shell):
    os.symlink("year=2025", "sales/latest")
    both = ["sales/year=2025/a.csv", "sales/year=2026/a.csv"]
    for path in "sales", "sal*":
        assert shell.run("grep", "-l", "v", path).out.decode().split() == both
        assert shell.run("grep", "-rl", "v", path).out.decode().split() == both[:1]
    assert shell.run("grep", "-Rl", "v", "sales").out.decode().split() == ["sales/latest/a.csv", *both]


def test_hard_links_are_files_of_their_own(tree):
    os.link("t/f.txt", "t/e.txt")
    assert found("t/*.txt", "t/e.txt") == ["t/e.txt", "t/f.txt"]


def test_without_links_patterns_match_what_globs_of_python_match(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for path in ("a/x.txt", "a/b/x.txt", "a/b/y", "ab/x.txt", ".d/x.txt", "x.txt", "[z].txt", "a/b/.h", "a/-", "c"):
        os.makedirs(os.path.dirname(path) or ".", exist_ok=True)
        open(path, "w").close()
    for pattern in (
        "*",
        "**/x.txt",
        "a/**/*",
        "*/*.txt",
        "?",
        "[[]z].txt",
        "[!a]*",
        "**/**",
        ".*",
        ".d/*",
        "a*/**/x*",
        "**/b/*",
        "a/?",
        "*/b/../x.txt",
        "**/.h",
        f"{tmp_path}/*/x.txt",
        "*t",
    ):
        wanted = {path for path in glob.glob(pattern, recursive=True) if os.path.isfile(path)}
        wanted |= {
            os.path.join(root, name)
            for path in glob.glob(pattern, recursive=True)
            if os.path.isdir(path)
            for root, _, names in os.walk(path.rstrip("/"))
            for name in names
        }
        assert found(pattern) == sorted(wanted, key=os.fsencode), pattern
