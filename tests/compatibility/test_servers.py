"""The service and clusters start on the state that a release has left, and go on with it."""

import contextlib
import json
import re
import runpy
import zipfile
from collections import Counter

import pytest

import mrcore as mr
from mrcore.storage.outputs.output_owners import Owners, Submitter
from tests.compatibility.archives import cases_in, releases_since, releases_with, unpack
from tests.compatibility.batch_cases import TEXTS
from tests.compatibility.cluster_case import DETACHED, Cluster
from tests.service.running_service import COUNTS, RunningService, wait_for

COUNTED = sorted(f"{word}\t{count}" for word, count in Counter(" ".join(TEXTS.values()).split()).items())
KEYS_DO_NOT_EXPIRE = "import mrcore.service.upkeep; mrcore.service.upkeep.KEYS_S = 36500 * 86400"


def lines_in(folder):
    return sorted(line for path in folder.glob("part-*") for line in path.read_text().splitlines())


@pytest.mark.slow
@pytest.mark.parametrize("release", releases_with("service"))
def test_the_service_has_its_jobs_tokens_keys_and_bundles_and_runs_what_waited(release, tmp_path):
    known = json.loads((unpack(release, "service", tmp_path) / "known.json").read_text())
    with contextlib.closing(RunningService(tmp_path, "--keep-for", "36500d", code=KEYS_DO_NOT_EXPIRE)) as service:
        assert service.get("me", token=known["token"])["name"] == "ann"
        first = service.get(f"jobs/{known['succeeded']}")
        assert (first["state"], first["owner"]) == ("succeeded", "ann")
        assert service.ask("GET", f"jobs/{first['id']}/output/part-00000").body == COUNTS
        submission = {"verb": "wordcount", "inputs": ["text"], "output": "counts"}
        again = service.ask("POST", "jobs", submission, token=known["token"], headers={"Idempotency-Key": "first"})
        assert again.json["id"] == first["id"]
        assert known["queued"] in service.ask("GET", "audit").body.decode()

        assert service.ended(known["queued"])["state"] == "succeeded"  # with the code of its bundle
        assert lines_in(service.data / "letters") == ["2\tor", "3\tnot", "4\tbe"]

        assert service.ended(known["crashed"])["state"] == "crashed"
        service.release("held")
        resumed = service.ask("POST", f"jobs/{known['crashed']}/resume").json["id"]
        assert service.ended(resumed)["state"] == "succeeded"
        assert lines_in(service.data / "held-counts") == ["be\t1", "hold\t1", "to\t1"]
        assert service.get("jobs")["total"] == 4


@pytest.mark.parametrize("release", releases_since("0.10.0", "service"))
def test_an_output_keeps_its_owner(release, tmp_path, monkeypatch):
    # An output that is younger than its row has no owner, and these are unpacked only now.
    monkeypatch.setattr("mrcore.storage.outputs.output_owners._born_ns", lambda place: 0)
    folder = unpack(release, "service", tmp_path)
    owners = Owners(str(folder / "state/mrcore/service"))
    output = bytes(folder / "data/counts")
    owners.check(output, Submitter("ann", is_admin=False))
    with pytest.raises(mr.OutputExistsError, match="counts"):
        owners.check(output, Submitter("bob", is_admin=False))


@pytest.mark.parametrize(("release", "name"), [case for case in cases_in("bundles") if "bundle" in case[1]])
def test_a_dataset_that_a_client_has_pickled_into_a_bundle_gives_the_same_elements(release, name, tmp_path):
    with contextlib.chdir(unpack(release, "bundles", tmp_path)), zipfile.ZipFile(f"{name}/bundle.zip") as bundle:
        bundle.extractall(name)
        dataset = runpy.run_path(f"{name}/submitted_object.py")["job"]([])  # each release has its own loader
        assert repr(dataset.collect(mr.Inline())) == (tmp_path / name / "elements").read_text()


@pytest.mark.slow
@pytest.mark.parametrize(("release", "log"), cases_in("clusters"))
def test_a_cluster_has_its_datasets_and_finishes_the_jobs_that_were_left_to_it(release, log, tmp_path):
    folder = unpack(release, "clusters", tmp_path, log)
    with Cluster(folder, log) as cluster:
        listed = wait_for(lambda: cluster.run("cluster ls", check=False).stdout)
        assert re.findall(r"^(?:cluster:)?(texts|counts|removed)\b", listed, re.MULTILINE) == ["counts", "texts"]
        for name, words in DETACHED.items():
            told = cluster.run(f"{words} -o {name} --resume").stderr
            assert f"started with mrcore {release}" in told or release == mr.__version__
            assert lines_in(folder / name) == lines_in(folder / "counts") == COUNTED
        cluster.run("cluster get counts fetched")
        assert lines_in(folder / "fetched") == COUNTED


@pytest.mark.parametrize("release", releases_with("clusters"))
def test_a_receipt_holds_for_its_output_and_for_no_other(release, shell):
    unpack(release, "clusters", shell.folder, "pbft")
    assert shell.run("verify", "pbft/counts/_receipt.json", "pbft/counts").status == 0
    part = shell.folder / "pbft/counts/part-00000"
    part.write_bytes(part.read_bytes().upper())
    assert b"part-00000" in shell.run("verify", "pbft/counts/_receipt.json", "pbft/counts").err
