"""``-archives`` refuses what is damaged or leads outside, and unpacks the rest once. Hadoop's answers are recorded."""

import os
import random
import tarfile
from pathlib import Path

import pytest

from mrcore.errors import InputError
from mrcore.stages.hadoop.archives import check_archive, unpacked
from tests.stages.hadoop.jobs import Job
from tests.stages.hadoop.scenarios import CAT, N_LINES, PAIRS, mapped_by, tar_of, zip_of

TEXT = b"some text\n" * 9
TWO_FILES = tar_of("a", TEXT, ("b", tarfile.REGTYPE, ""), mode="w")
REFUSED = {
    "text": (TEXT, "-files"),
    "empty": (b"", "not a complete tar"),
    "a cut zip": (zip_of("a", TEXT)[:-30], "not a complete tar"),
    "a changed zip": (zip_of("a", TEXT).replace(b"some", b"same"), "CRC"),
    "a wrong checksum": (tar_of("a", TEXT)[:-8] + bytes(8), "CRC"),
    "a tar cut between members": (TWO_FILES[:1024], "header"),
    "a damaged header": (TWO_FILES[:1024] + b"x" + TWO_FILES[1025:], "checksum"),
    "a parent in a tar": (tar_of("a/../../b", TEXT), "a/../../b"),
    "a parent in a zip": (zip_of("../b", TEXT), "../b"),
    "a hard link to a parent": (tar_of("a", TEXT, ("b", tarfile.LNKTYPE, "../c")), "../c"),
    "a pipe": (tar_of("a", TEXT, ("pipe", tarfile.FIFOTYPE, "")), "pipe is not a file"),
}


def unpack(folder: Path, content: bytes, name: str = "data-a", progress=lambda count: None) -> Path:
    if not (folder / name).exists():
        (folder / name).write_bytes(content)
    check_archive(bytes(folder / name), "a")
    return Path(os.fsdecode(unpacked(bytes(folder / name), "a", progress)))


@pytest.mark.parametrize("name", REFUSED)
def test_a_bad_archive_is_refused_before_the_job_starts(in_process, name):
    content, reason = REFUSED[name]
    done = in_process.run(Job(f"-archives lib/a#env {CAT}", PAIRS | {"lib/a": content}))
    assert done.failed(3, "invalid archive: lib/a", reason) and not in_process.output.exists()


@pytest.mark.parametrize("mode", ["w:gz", "w:bz2", "w:xz", "zip"])
def test_damage_is_an_input_error_or_harmless(tmp_path, mode):
    rng = random.Random(1)
    whole = zip_of("a", TEXT) if mode == "zip" else tar_of("a", TEXT, mode=mode)
    for position in range(len(whole)):
        rest = bytes([rng.randrange(256)]) + whole[position + 1 :] if position % 4 else b""
        try:
            folder = unpack(tmp_path, whole[:position] + rest, f"data-{position}")
        except InputError:
            continue
        assert (folder / "a").read_bytes() == TEXT, position


def test_an_archive_writes_nothing_outside_its_folder(tmp_path):
    (outside := tmp_path / "outside").mkdir()
    link = ("link", tarfile.SYMTYPE, str(outside))
    assert (unpack(tmp_path, tar_of(f"{outside}/a", TEXT, link)) / "link").readlink() == outside
    for kind in tarfile.REGTYPE, tarfile.DIRTYPE, tarfile.SYMTYPE, tarfile.LNKTYPE:
        with pytest.raises(InputError, match="link conflicts with"):
            unpack(tmp_path, tar_of("a", TEXT, link, ("link/b", kind, "a")), f"data-{kind.decode()}")
    assert os.listdir(outside) == []


def test_an_interrupted_unpacking_starts_again(tmp_path):
    with pytest.raises(ZeroDivisionError):
        unpack(tmp_path, TWO_FILES, progress=lambda count: 1 / 0)
    assert sorted(os.listdir(unpack(tmp_path, TWO_FILES))) == ["a", "b"]


def test_tasks_share_one_copy_of_more_files_than_can_be_shipped(in_process):
    archive = tar_of("a", TEXT, *[(str(number), tarfile.REGTYPE, "") for number in range(150)])
    script = "cat >/dev/null; echo $(ls env | wc -l) $(realpath env)"
    job = mapped_by(script, PAIRS | {"env": archive}, f"-archives env {N_LINES}")
    first, *others = in_process.parts(job, "-j", "3")["part-00000"].splitlines()
    assert first.startswith(b"151 ") and others == [first] * 6
