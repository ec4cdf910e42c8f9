"""Outputs and states belong to the submitter who has made them."""

import json
import shutil
import signal

import pytest

import mrcore as mr
from mrcore.errors import OutputExistsError
from mrcore.kernels.system.process import file_status
from mrcore.storage.outputs import output_owners
from mrcore.storage.outputs.output_owners import Owners, Submitter
from tests.service.running_service import COUNTS
from tests.service.test_streams import post, seen

ANN = Submitter("ann", False)
BOB = Submitter("bob", False)
ADMIN = Submitter("root", True)
OWN_OUTPUT = b"""
import mrcore as mr

def job(inputs, out):
    mr.read_text(inputs).write_text(out, overwrite=True, executor=mr.Inline())
"""


@pytest.mark.slow
def test_no_submitter_replaces_or_takes_over_what_another_has_made(start):
    service = start()
    ann = service.new_token("ann", "submitter")
    bob = service.new_token("bob", "submitter")
    (service.data / "link").symlink_to(service.data / "a")
    first = service.submit(ann, output="a/counts")
    stream = {"verb": "wordcount", "inputs": ["text"], "output": "a/live", "state": "a/state"}
    identity = post(service, "streams", stream, token=ann)["id"]
    seen(service, identity, state="running")
    post(service, f"streams/{identity}/stop", token=ann)
    seen(service, identity, state="stopped")
    assert service.ended(first)["state"] == "succeeded"

    service.stop(signal.SIGKILL)
    (service.state / "owners.db").write_bytes(b"damaged" * 100)  # so it is made from the records, as after 0.9.0
    service.start()
    for path in (f"jobs/{first}", f"streams/{identity}"):
        assert service.ask("DELETE", path, token=ann).status == 204
    job = {"verb": "wordcount", "inputs": ["text"], "options": {"overwrite": True}}
    for path, body in [
        *[("jobs", job | {"output": out}) for out in ("link/counts/", "a", "a/x/../counts/part-00000", "a/live/sub")],
        ("jobs", job | {"output": "a/counts", "options": {"resume": True}}),
        ("streams", stream),
        ("streams", stream | {"state": "new"}),
        ("streams", stream | {"output": "new"}),
    ]:
        assert service.ask("POST", path, body, token=bob).is_problem(403, "not_owner", "belongs to ann")
    code = {"verb": "run", "file": "job.py:job", "bundle": service.ask("POST", "blobs", OWN_OUTPUT).json["blob"]}
    in_code = service.submit(bob, **code, arguments=["link/counts"])
    own = service.submit(bob, output="a/bob.txt")
    assert "belongs to ann" in service.ended(in_code)["error"] and service.ended(own)["state"] == "succeeded"
    assert (service.data / "a/counts/part-00000").read_bytes() == COUNTS
    assert service.ask("POST", "jobs", job | {"output": "a/bob.txt"}, token=ann).is_problem(403, "not_owner", "bob")
    assert service.ended(service.submit(ann, **job, output="a/counts"))["state"] == "succeeded"


def made(path):
    path.mkdir(parents=True)
    (path / "part-00000").touch()
    return bytes(path)


def test_the_first_of_two_racing_claims_wins(tmp_path):
    owners = Owners(str(tmp_path))
    outer = bytes(tmp_path / "out")
    inner = bytes(tmp_path / "out/in")
    owners.check(outer, ANN)
    owners.check(inner, BOB)
    owners.claim(made(tmp_path / "out/in"), BOB)
    with pytest.raises(OutputExistsError, match="belongs to bob"):
        owners.claim(outer, ANN)
    owners.claim(made(tmp_path / "out/in-2"), ANN)


def test_an_admin_writes_anywhere_and_takes_nothing_over(tmp_path):
    owners = Owners(str(tmp_path))
    owners.claim(place := made(tmp_path / "out"), ANN)
    owners.check(place, ADMIN)
    owners.claim(place, ADMIN)
    owners.check(place, ANN)
    with pytest.raises(OutputExistsError, match="belongs to ann"):
        owners.check(place, BOB)


def test_a_place_that_was_removed_is_free_and_its_row_goes(tmp_path, monkeypatch):
    monkeypatch.setattr(output_owners, "PRUNED_ABOVE", 0)
    owners = Owners(str(tmp_path))
    for name, forget in (("checked", lambda: owners.check(place, BOB)), ("pruned", owners.prune)):
        owners.claim(place := made(tmp_path / name), ANN)
        shutil.rmtree(tmp_path / name)
        forget()
        owners.claim(made(tmp_path / name), BOB)
        with pytest.raises(OutputExistsError, match="belongs to bob"):
            owners.check(place, ANN)


def test_a_place_that_was_removed_and_made_again_unnoticed_is_free(tmp_path):
    owners = Owners(str(tmp_path))
    owners.claim(place := made(tmp_path / "out"), ANN)
    if not (born_ns := file_status(place)[2]):
        pytest.skip("needs a file system with birth times")
    while file_status(place)[2] == born_ns:  # its clock is coarse
        shutil.rmtree(place)
        made(tmp_path / "out")
    owners.check(place, BOB)


def test_a_folder_that_was_emptied_and_has_other_files_is_free(tmp_path):
    owners = Owners(str(tmp_path))
    owners.claim(place := made(tmp_path / "out"), ANN)
    next((tmp_path / "out").iterdir()).rename(tmp_path / "out/notes")
    owners.check(place + b"/bob", BOB)


def test_a_file_keeps_its_owner_when_a_job_replaces_it(tmp_path, monkeypatch):
    for who in (ANN, ANN, ADMIN):
        monkeypatch.setenv(output_owners.SUBMITTER_VARIABLE, json.dumps([str(tmp_path), *who]))
        mr.from_items(["a"]).write_text(tmp_path / "out.txt", single=True, overwrite=True, executor=mr.Inline())
        with pytest.raises(OutputExistsError, match="belongs to ann"):
            Owners().check(bytes(tmp_path / "out.txt"), BOB)


def test_a_dataset_has_its_owner_until_its_name_is_free_again(tmp_path):
    owners = Owners(str(tmp_path))
    owners.claim(b"cluster:counts", ANN, is_new=True)
    with pytest.raises(OutputExistsError, match="belongs to ann"):
        owners.check(b"cluster:counts", BOB)
    owners.claim(b"cluster:counts", BOB, is_new=True)
    owners.check(b"cluster:counts", BOB)
