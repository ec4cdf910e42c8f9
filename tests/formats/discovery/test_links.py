"""Links and patterns: a link to a folder is followed where an argument names it, and a file is read once."""

import glob
import os

import pytest

from mrcore.errors import InputError
from mrcore.formats.discovery.inputs import find_inputs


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
    os.symlink("../../..", "t/a/b/top")
    os.symlink("t", "link")


def found(*arguments):
    return [os.fsdecode(source.path) for source in find_inputs(arguments)]


ALL = ["t/.hidden/i.txt", "t/a/.j.txt", "t/a/b/h.txt", "t/a/g.txt", "t/f.txt"]
SHOWN = ["t/a/b/h.txt", "t/a/g.txt", "t/f.txt"]


@pytest.mark.parametrize(
    ("pattern", "files"),
    [
        ("t", ALL),
        ("t/", ALL),
        ("t/**", ALL),
        ("t/**/*.txt", SHOWN),
        ("t/**/**/*.txt", SHOWN),
        ("t/*/*.txt", ["t/a/g.txt"]),
        ("t/*/*/*.txt", ["t/a/b/h.txt"]),
        ("t/[aou]*/k.txt", None),
        ("t/*/", ["t/a/.j.txt", "t/a/b/h.txt", "t/a/g.txt"]),
        ("t/u*", None),
        ("t/*/f.txt", None),
        ("**/f.txt", ["t/f.txt"]),
        ("*/f.txt", ["t/f.txt"]),
        ("t/*/b/h.txt", SHOWN[:1]),
        ("t/a/b/t?p/beside/k.txt", None),
        ("t/.h*/*", ["t/.hidden/i.txt"]),
        ("t/**/.j*", ["t/a/.j.txt"]),
        ("[t]/f.txt", ["t/f.txt"]),
        ("t//**//f.txt", ["t/f.txt"]),
        ("nowhere/*", None),
        ("t/f.txt/*", None),
    ],
    ids=str,
)
def test_no_pattern_enters_a_link(tree, pattern, files):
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
    assert found("t/a/z.txt", "t") == ["t/a/z.txt", "t/.hidden/i.txt", "t/a/.j.txt", "t/a/b/h.txt", "t/a/g.txt"]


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
