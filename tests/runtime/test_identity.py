"""What a job is: written and read back, and what is said where it is another one."""

import gzip
import os
import re
from pathlib import Path

import msgspec
import pytest
from each import each
from native_verbs import counts, distinct, graph_for, index

import mrcore
import mrcore as mr
from mrcore.engine.spec import KeyExtraction
from mrcore.errors import CorruptionError
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.plan.options import Options
from mrcore.plan.physical.lower import graph_of
from mrcore.runtime.identity import (
    Identity,
    InputState,
    changed_code,
    difference,
    identity_of,
    input_states,
    kept_stages,
    read_identity,
    stage_digests,
    upgraded_from,
    write_identity,
)
from mrcore.storage.filesystem.sealed import read_sealed, write_sealed

PAGE = Path(__file__).parents[2] / "docs" / "reference" / "formats" / "identity.md"
STAGES = ("0" * 32,)


@pytest.fixture
def files(tmp_path):
    """Three inputs."""
    for name in ("a", "b", "c"):
        (tmp_path / name).write_bytes(name.encode() * 10)
    return [os.fsencode(tmp_path / name) for name in ("a", "b", "c")]


@pytest.fixture
def path(tmp_path):
    return os.fsencode(tmp_path / "identity")


def identity(job, paths=(), parts=None, **options):
    return identity_of(graph_for(job, parts=parts), Options(**options), find_inputs(paths))


def of_inputs(*states):
    return Identity("1", "3.11", {}, (), tuple(states))


A, B, C = (InputState(name, 10, 5, 7) for name in (b"dir/a.txt", b"dir/b.txt", b"dir/c.txt"))
PIPE = InputState(b"-", -1, 0, 0)


NOTHING = Identity(mrcore.__version__, "3.11", {}, (), ())


def mine(line):
    return line, 1


MAPPED = mr.read_text([]).map(mine).plan


@pytest.mark.parametrize(
    "job",
    [
        counts(()),
        counts((), KeyExtraction("regex:\\w+", n_max=3), top=9),
        index((), counts=True),
        distinct(()),
        MAPPED,
    ],
    ids=["counts", "top", "index", "distinct", "functions"],
)
def test_an_identity_survives_a_round_trip(job, files, path):
    now = identity(job, files, None if job in (distinct(()), MAPPED) else 4, split=1 << 20)
    write_identity(path, now)
    assert read_identity(path) == now
    assert difference(read_identity(path), now) is changed_code(read_identity(path), now) is None
    assert (now.version, len(now.stages), now.job["split"]) == (mrcore.__version__, 1, 1 << 20)


def test_text_that_is_not_unicode_is_written_too(path):
    odd = identity(counts((), KeyExtraction("regex:\udcff")))
    write_identity(path, odd)
    assert difference(read_identity(path), odd) is None


def test_a_missing_identity_reads_as_none(path):
    assert read_identity(path) is None


def test_a_foreign_sealed_file_is_corrupt_and_another_version_is_named(path):
    for content in (b"", b"\xc1", msgspec.msgpack.encode({"version": mrcore.__version__}), msgspec.msgpack.encode([1])):
        write_sealed(path, content)
        with pytest.raises(
            CorruptionError, match=r"corrupt file: .*identity, byte 24: it does not hold a job fingerprint"
        ):
            read_identity(path)
    write_sealed(path, msgspec.msgpack.encode({"version": "0.0.9", "inputs": "who knows"}))
    assert upgraded_from(read_identity(path), NOTHING) == "mrcore 0.0.9"


def test_damage_is_named_by_file_and_byte(path):
    write_identity(path, NOTHING)
    os.truncate(path, os.path.getsize(path) - 1)
    with pytest.raises(CorruptionError, match=r"identity, byte \d+: it has "):
        read_identity(path)


def test_the_page_about_the_format_shows_what_is_written(path):
    states = (InputState(b"a.txt", 10, 1_700_000_000_123_456_789, 4242),)
    job = identity(counts(())).job
    write_identity(path, Identity("0.3.0", "3.11", job, ("00112233445566778899aabbccddeeff",), states))
    with open(path, "rb") as file:
        data = file.read()
    text = PAGE.read_text()
    lines = re.findall(r"^[0-9a-f]{8}: (.{47})  (.*)$", text, re.MULTILINE)
    assert b"".join(bytes.fromhex(line) for line, _ in lines) == data
    assert "".join(shown for _, shown in lines) == "".join(chr(b) if 32 <= b < 127 else "." for b in data)
    assert "that mrcore 0.3.0 wrote" in text
    assert f"The sealed file has {len(data)} bytes." in text
    assert f"version 1, the length {len(read_sealed(path))} and the checksum" in text


# ---- inputs ---------------------------------------------------------------------------


def test_inputs_are_known_by_size_time_and_inode(files):
    for path, state in zip(files, input_states(find_inputs(files)), strict=True):
        found = os.stat(path)
        assert state == InputState(path, 10, found.st_mtime_ns, found.st_ino)


def test_the_kind_of_change_to_an_input_is_reported(files):
    job = counts(())
    old = identity(job, files)
    name = os.fsdecode(files[1])
    status = os.stat(files[1])

    os.utime(files[1], ns=(0, status.st_mtime_ns - 1))
    assert difference(old, identity(job, files)) == f"input changed: {name}: it was modified"
    with open(files[1], "ab") as file:
        file.write(b"xy")
    assert difference(old, identity(job, files)) == f"input changed: {name}: its size is 12, was 10"
    with open(files[1] + b"2", "wb") as file:
        file.write(b"b" * 10)
    os.rename(files[1] + b"2", files[1])
    os.utime(files[1], ns=(0, status.st_mtime_ns))
    assert difference(old, identity(job, files)) == f"input changed: {name}: it was replaced by another file"


@each(
    ("old", "new", "said"),
    [
        ((A, B), (A, B, C), "input was added: dir/c.txt"),
        ((B, C), (A, B, C), "input was added: dir/a.txt"),
        ((), (A,), "input was added: dir/a.txt"),
        ((A, B, C), (A, B), "input was removed: dir/c.txt"),
        ((A, B, C), (A, C), "input was removed: dir/b.txt"),
        ((A,), (), "input was removed: dir/a.txt"),
        ((A, B), (A, C), "input was added: dir/c.txt"),
        ((A, B), (B, A), "input order changed: dir/b.txt is where dir/a.txt was"),
        ((A, B), (A, A, B), "input order changed: dir/a.txt is where dir/b.txt was"),
        ((A,), (A, A), "input was added: dir/a.txt"),
        ((A, PIPE), (A, PIPE), "input cannot be read again: -: it is a pipe"),
        ((InputState(b"-", 5, 1, 1),), (PIPE,), "input cannot be read again: -: it is a pipe"),
        ((InputState(b"a\nb\xff", 5, 1, 1),), (), "input was removed: a\\nb\\xff"),
        ((A, B), (A, B), None),
        ((), (), None),
    ],
)
def test_added_and_removed_inputs_are_reported(old, new, said):
    assert difference(of_inputs(*old), of_inputs(*new)) == said


def test_streams_are_known_as_such(tmp_path):
    pipe = os.fsencode(tmp_path / "pipe")
    os.mkfifo(pipe)
    made_up = b"/proc/self/status"
    found = find_inputs([pipe, b"/dev/null", made_up])
    assert input_states(found) == tuple(InputState(path, -1, 0, 0) for path in (pipe, b"/dev/null", made_up))
    assert [source.size for source in found] == [None, None, None]


def test_an_empty_file_is_no_stream(tmp_path):
    (tmp_path / "empty").touch()
    (state,) = input_states(find_inputs([tmp_path / "empty"]))
    assert state.size == 0 and state.inode


def test_a_redirected_standard_input_is_the_file_behind_it_whichever_process_reads(files):
    saved = os.dup(0)
    fd = os.open(files[0], os.O_RDONLY)
    try:
        os.dup2(fd, 0)
        (source,) = find_inputs([b"-"])
        (state,) = input_states([source])
    finally:
        os.dup2(saved, 0)
        os.close(saved)
        os.close(fd)
    assert source.path != b"-"
    (named,) = input_states(find_inputs(files[:1]))
    assert state == msgspec.structs.replace(named, path=b"-")


# ---- the job --------------------------------------------------------------------------


@each(
    ("old", "new", "said"),
    [
        (counts(()), index(()), "the job is 'index', was 'wordcount'"),
        (counts(()), counts((), KeyExtraction(n_min=2, n_max=2)), "the job is 'ngrams', was 'wordcount'"),
        (counts((), KeyExtraction(n_min=2, n_max=2)), counts((), KeyExtraction(n_min=1, n_max=3)), "-n is 1-3, was 2"),
        (counts(()), counts((), KeyExtraction("ascii")), "--tokenizer is 'ascii', was 'whitespace'"),
        (counts((), KeyExtraction(lower=True)), counts(()), "--lower is not given, was given"),
        (counts(()), counts((), least=2), "--min-count is 2, was 1"),
        (counts((), top=5), counts(()), "--top is not given, was 5"),
        (index(()), index((), counts=True), "--counts is given, was not given"),
        (
            mr.read_text([]).map(mine).plan,
            mr.read_text([]).map(mine).map(mine).plan,
            "the job is 'read_text.map.map', was 'read_text.map'",
        ),
        (
            counts((), KeyExtraction("regex:" + "a" * 99)),
            counts((), KeyExtraction("regex:" + "a" * 98 + "b")),
            "--tokenizer changed",
        ),
        (counts(()), counts((b"other",)), None),
    ],
)
def test_a_different_query_is_reported(old, new, said):
    assert difference(identity(old), identity(new)) == said


@each(
    ("old", "new", "said"),
    [
        ({"parts": 8}, {"parts": 4}, "--reducers is 4, was 8"),
        ({}, {"parts": 4}, "--reducers is 4, was not given"),
        ({"split": 0}, {"split": 1 << 20}, "--split is 1048576, was file"),
        ({"split": 5}, {}, "--split is not given, was 5"),
    ],
)
def test_another_option_is_named(old, new, said):
    assert difference(identity(counts(()), **old), identity(counts(()), **new)) == said


def changed(old, new):
    """What is said of the code of two jobs whose stages have these digests."""
    old, new = (msgspec.structs.replace(NOTHING, stages=tuple(stages)) for stages in (old, new))
    assert difference(old, new) is None
    return changed_code(old, new), kept_stages(old, new)


def test_code_is_compared_by_stages():
    assert changed("a", "a") == (None, {0})
    assert changed("a", "b") == ("the code of the job changed", set())
    assert changed("abc", "abd") == ("the code of the job changed, in stage 3 of 3", {0, 1})
    assert changed("ab", "abc") == ("the code of the job changed", {0, 1})


def test_the_digest_of_a_stage_holds_all_that_it_reads():
    def digests(first, last):
        pairs = mr.read_text([]).map(first).group_by_key().group_by_key().map(last)
        return identity(pairs.plan).stages

    def other(line):
        return line, 2

    base = digests(mine, mine)
    assert len(set(base)) == 2 and base == digests(mine, mine)
    assert [old == new for old, new in zip(base, digests(mine, other), strict=True)] == [True, False]
    assert [old == new for old, new in zip(base, digests(other, mine), strict=True)] == [False, False]


def test_only_the_first_difference_is_reported():
    old = Identity("0.2", "3.11", {"verb": "wordcount", "reducers": 1}, STAGES, (A,))
    changes = {"job": {"verb": "index", "reducers": 2}, "inputs": ()}
    said = []
    while changes:
        said.append(difference(old, msgspec.structs.replace(old, **changes)))
        del changes[next(iter(changes))]
    job, removed = said
    assert "'index', was 'wordcount'" in job and "dir/a.txt" not in job
    assert "removed: dir/a.txt" in removed


@pytest.fixture
def in_folder_of_a(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "dir").mkdir()
    (tmp_path / "dir/a.txt").write_text("to be")


@pytest.mark.parametrize("content", ["to be".encode("utf-16"), gzip.compress(b"to be", mtime=0), b"PAR1\x15\x04\x15\0"])
def test_after_an_upgrade_nothing_is_reused_of_input_that_is_not_plain_text(content, in_folder_of_a):
    Path("dir/a.txt").write_bytes(content)
    new = Identity("0.10.0", "3.11", {"verb": "wordcount"}, STAGES, (A,))
    assert (kept_stages(msgspec.structs.replace(new, version="0.9.0"), new), kept_stages(new, new)) == (set(), {0})


@pytest.mark.parametrize(
    ("change", "refusal", "kept"),
    [
        ({}, None, {0}),
        ({"version": "0.8.0"}, None, set()),
        ({"version": "0.11.0rc1"}, None, {0}),
        ({"python": "3.12"}, None, set()),
        ({"job": {"verb": "run", "reducers": 1, "skip_bad": 0}}, None, set()),
        ({"job": {"verb": "wordcount", "reducers": 2}}, "--reducers is 1, was 2", set()),
        ({"inputs": (InputState(b"dir/README", 1, 1, 1), A)}, None, set()),
        ({"inputs": (msgspec.structs.replace(A, mtime_ns=1),)}, "input changed: dir/a.txt: it was modified", set()),
    ],
)
def test_after_an_upgrade_changes_of_the_user_are_refused_and_those_of_the_release_run_again(
    change, refusal, kept, in_folder_of_a
):
    new = Identity("0.10.0", "3.11", {"verb": "wordcount", "reducers": 1}, STAGES[:1], (A,))
    old = msgspec.structs.replace(new, **{"version": "0.9.0"} | change)
    assert (difference(old, new), kept_stages(old, new)) == (refusal, kept)


def test_after_an_upgrade_a_scalar_aggregate_whose_unused_aggregates_are_removed_runs_again(in_folder_of_a):
    new = Identity("0.12.0", "3.11", {"verb": "aggregate", "by": [], "agg": ["x=sum:n"]}, STAGES, (A,))
    old = msgspec.structs.replace(new, version="0.11.0", job=new.job | {"agg": ["x=sum:n", "y=max:v"]})
    assert (difference(old, new), kept_stages(old, new)) == (None, set())


def test_every_change_of_an_expression_a_join_or_a_sort_changes_a_digest(tmp_path):
    (tmp_path / "rows.csv").write_text("a,b,c\n1,2,3\n")
    rows = mr.read_csv(tmp_path / "rows.csv")

    def digests(least=1, made="d", how="outer", on="a", suffix="_r", by="a", descending=False, limit=5, memory=None):
        left = rows.where(mr.col("b") > least).with_columns(**{made: mr.col("c") + 1})
        joined = left.join(rows, on=on, how=how, suffix=suffix).sort_by(by, descending=descending).limit(limit)
        return stage_digests(graph_of(joined.write_csv(tmp_path / "out", run=False).end, memory=memory))

    changes = {
        "least": 2, "made": "e", "how": "right", "on": "b", "suffix": "_s", "by": "c", "descending": True, "limit": 6
    }  # fmt: skip
    assert len({digests()[-1], *[digests(**{name: value})[-1] for name, value in changes.items()]}) == 1 + len(changes)
    assert digests() == digests(memory=1 << 30)


def test_groups_that_decide_the_number_of_parts_have_another_digest(tmp_path):
    """Only then do their tasks measure their rows."""
    (tmp_path / "rows.csv").write_text("a,b\n1,2\n")
    rows = mr.read_csv(tmp_path / "rows.csv").group_by("a").agg(n=mr.count()).sort_by("n")
    ends = [rows.write_csv(tmp_path / "out", reducers=reducers, run=False).end for reducers in (None, 2, 3)]
    measured, two, three = [stage_digests(graph_of(end))[0] for end in ends]
    assert measured != two == three
