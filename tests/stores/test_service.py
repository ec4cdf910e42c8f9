"""The service with URL prefixes: what a submitter may name, whose an output is, and what clients get."""

import contextlib
import pathlib

import pytest

import mrcore as mr
from mrcore.service.allowed import AllowedPaths, allowed_prefix
from mrcore.service.refusal import Refusal
from tests.service.running_service import COUNTS, TEXT, RunningService, wait_for
from tests.stores.servers import SECRET

ROOTS = ["s3://b/team", "abfss://c@ours.dfs.core.windows.net/d", "https://files.example/pub", "hdfs:///data"]


@pytest.mark.parametrize(
    ("given", "url"),
    [
        ("s3://b/team", None),
        ("s3://b/team/*/x?.csv", None),
        ("https://files.example/pub/a%20b", None),
        ("hdfs:///data/x", None),
        ("S3A://b/team/x/", "s3://b/team/x/"),
        ("az://c@ours.dfs.core.windows.net/d/x", "abfss://c@ours.dfs.core.windows.net/d/x"),
    ],
)
def test_a_url_under_a_prefix_gets_its_scheme(given, url):
    assert AllowedPaths(ROOTS).resolve(given) == (url or given)


@pytest.mark.parametrize(
    ("given", "status"),
    [
        *[
            (url, 403)
            for url in (
                "s3://b/team2",
                "s3://b/team*",
                "s3://b/*/x",
                "s3://*/team/x",
                "s3://b",
                "gs://b/team/x",
                "hdfs://host/data/x",
                "abfss://c@theirs.example/d/x",
                "abfss://c@ours.dfs.core.windows.net.example/d/x",
                "http://files.example/pub/x",
                "https://files.example:8443/pub/x",
                "https://2@files.example/pub/x",
                "relative",
                "/data/x",
            )
        ],
        *[
            (url, 400)
            for url in (
                "s3://b/team/../x",
                "s3://b/team//x",
                "s3:/b/team/x",
                "file:///data/x",
                "zip::s3://b/team/x",
                "s3://b/team/x?a=1&sig=hidden",
                "https://files.example/pub/../x",
                "https://files.example/pub/%2E%2e/x",
                "https://files.example/pub/..%2Fx",
                "https://files.example/pub/%252e%252e/x",
                "https://files.example/pub/..\\x",
                "https://files.example/pub/..;/x",
                "https://files.example/pub/.\t./x",
                "https://files.example/pub/..#x",
                "https://files.example/pub/x?hidden",
                "https://u:hidden@files.example/pub/x",
                "https://hidden@files.example/pub/x",
                "https://files.example@other.example/pub/x",
            )
        ],
    ],
)
def test_other_urls_are_refused_without_their_secrets(given, status):
    with pytest.raises(Refusal) as caught:
        AllowedPaths(ROOTS).resolve(given)
    assert caught.value.problem.status == status and "hidden" not in caught.value.problem.detail


@pytest.mark.parametrize("given", ["s3://b/team", "s3a://b/team/"])
def test_a_prefix_itself_is_no_output(given):
    with pytest.raises(Refusal, match="not allowed as output"):
        AllowedPaths(ROOTS).resolve_output(given)


@pytest.mark.parametrize("given", ["s3://", "https://", "hdfs://", "hdfs:///", "s3://b/x*", "https://h/x?y", "s3://*"])
def test_the_operator_allows_no_pattern_and_no_whole_scheme(given):
    with pytest.raises(mr.UsageError):
        allowed_prefix(given)


@pytest.fixture(scope="module")
def served(minio, tmp_path_factory):
    """A service that has the keys in its environment, and the endpoint from ``--store``."""
    store = minio.fresh()
    store.put("in/text", TEXT)
    variables = {name: value for name, value in store.env.items() if name != "AWS_ENDPOINT_URL"}
    variables |= {"https_proxy": "http://127.0.0.1:1", "HOME": str(folder := tmp_path_factory.mktemp("served"))}
    options = "--allow", f"{store.url}/", f"--store={store.url},endpoint={store.endpoint}"
    code = f"import os; os.environ.update({variables})"
    with contextlib.closing(RunningService(folder, *options, code=code)) as service:
        yield service, store


def test_submit_runs_from_store_to_store_with_the_settings_of_the_operator(served):
    service, store = served
    alias = store.url.replace("s3:", "s3a:")
    store.put("in.csv", b"k\n1\n")
    store.put("the schema", b"k float\n")
    done = service.command(
        "submit", "convert", f"{alias}/in.csv", "--schema", f"{alias}/the schema", "-o", f"{alias}/one.jsonl", "--wait"
    )
    assert (done.returncode, store.get("one.jsonl")) == (0, b'{"k":1.0}\n'), done
    refused = service.command("submit", "wordcount", f"{store.url}/in", f"--store={store.url},region=x")
    assert refused.returncode == 2 and b"give it to 'mrcore serve'" in refused.stderr
    job = {"verb": "wordcount", "inputs": ["text"], "options": {"tmp": f"{store.url}/tmp"}}
    assert service.ask("POST", "jobs", job).is_problem(400, "usage", "--tmp cannot be a URL")
    assert service.get("verbs")["roots"] == [str(service.data), store.url]


def test_a_client_gets_the_url_of_the_output_and_its_settings_stay_with_it(served, monkeypatch):
    service, store = served
    monkeypatch.setenv("XDG_STATE_HOME", service.env["XDG_STATE_HOME"])
    monkeypatch.setenv("MRCORE_STORES", "")
    mr.configure_store(f"{store.url}/in", endpoint="http://127.0.0.1:1")
    client = mr.Client()
    result = client.submit("wordcount", pathlib.Path(f"{store.url}/in"), f"{store.url}/counts").wait()
    assert client.is_local and (result.outputs, store.get("counts/part-00000")) == ((f"{store.url}/counts",), COUNTS)
    with pytest.raises(mr.UsageError, match=f"the output is in a remote store: {store.url}/counts: read it there"):
        list(result.read())
    assert service.ask("GET", f"jobs/{result.id}/output/part-00000").is_problem(409, "in_store")


@pytest.mark.parametrize(("key", "options"), [("replaced/", {}), ("replaced.tsv", {"single": True})])
def test_a_job_says_that_its_output_in_a_store_was_replaced(served, key, options):
    service, store = served
    (service.data / "other").write_bytes(TEXT.upper())
    job = {"output": f"{store.url}/{key}", "options": options | {"overwrite": True}}
    first, second = [service.ended(service.submit(inputs=[name], **job))["id"] for name in ("text", "other")]
    assert service.ask("GET", f"jobs/{first}/output").is_problem(410, "output_replaced", "was replaced")
    assert service.ask("GET", f"jobs/{second}/output").is_problem(409, "in_store")
    earlier, later = [service.command("jobs", "output", job, env=service.env | store.env) for job in (first, second)]
    assert (earlier.stdout, later.stdout) == (b"", COUNTS.upper()) and b"was replaced" in earlier.stderr


@pytest.mark.parametrize(
    ("more", "said"),
    [
        ({"options": {"store": ["s3://,endpoint=http://127.0.0.1:1"]}}, "cannot configure stores"),
        ({"arguments": ["https://files.example/x?X-Amz-Signature=hidden"]}, "signed query"),
        ({"name": "sftp://me:hidden@files.example/x"}, "password"),
        *[
            ({"env": {name: "hidden"}}, f"the variable {name}")
            for name in (
                "AWS_ENDPOINT_URL",
                "AWS_PROFILE",
                "AWS_REGION",
                "AZURE_STORAGE_CONNECTION_STRING",
                "https_proxy",
                "HOME",
                "HF_ENDPOINT",
                "SSL_CERT_FILE",
                "HADOOP_CONF_DIR",
                "GOOGLE_APPLICATION_CREDENTIALS",
                "FSSPEC_SFTP",
            )
        ],
    ],
)
def test_a_submitter_cannot_set_store_settings(served, more, said):
    service = served[0]
    job = {"file": "job.py", "bundle": service.ask("POST", "blobs", b"x = 1\n").json["blob"]}
    answer = service.ask("POST", "jobs", job | more)
    assert answer.is_problem(400, "usage", said) and b"hidden" not in answer.body


@pytest.mark.parametrize("field", ["state", "output", "inputs"])
def test_a_stream_takes_no_url(served, field):
    service, store = served
    stream = {"verb": "wordcount", "state": "state", "output": "out", "inputs": ["text"]}
    stream[field] = [f"{store.url}/in"] if field == "inputs" else f"{store.url}/x"
    assert service.ask("POST", "streams", stream).is_problem(400, "usage", "cannot be a URL")


def test_an_output_belongs_to_its_submitter_until_it_is_deleted(served):
    service, store = served
    ann, bob = [service.new_token(name, "submitter") for name in ("ann", "bob")]

    def errors(token, *keys):
        ids = [service.submit(token, output=f"{store.url}/{key}", options={"overwrite": True}) for key in keys]
        return [service.ended(identity)["error"] for identity in ids]

    assert errors(ann, "ann/out", "ann.tsv") == [None, None]
    before = store.keys()
    for error in errors(bob, "ann/out/x.tsv", "ann/", "ann.tsv"):
        assert "belongs to ann" in error
    assert store.keys() == before
    for key in store.keys("ann/"):
        store.delete(key)
    assert errors(bob, "ann/out") == [None]
    assert "belongs to bob" in errors(ann, "ann/out")[0]


def test_an_interrupted_job_resumes_its_work_and_has_its_own_keys(served):
    service, store = served
    job = service.held_job("marks", ("one", "hold"), output=f"{store.url}/held", env={"AWS_SECRET_ACCESS_KEY": SECRET})
    job["options"]["overwrite"] = True
    identity = service.submit(**job)
    wait_for(lambda: "hold" in service.marks("marks", "records"))
    service.ask("POST", f"jobs/{identity}/cancel?keep=true")
    assert service.ended(identity)["state"] == "interrupted"
    service.release("marks")
    again = service.ended(service.ask("POST", f"jobs/{identity}/resume").json["id"])
    assert (again["state"], store.get("held/part-00000")) == ("succeeded", b"hold\t1\none\t1\n")
    assert "--resume" in again["command"] and service.marks("marks", "records").count("one") == 1


@pytest.mark.soak
def test_with_only_prefixes_no_local_path_is_allowed(minio, tmp_path):
    store = minio.fresh()
    store.put("in.csv", b"k\n1\n")
    code = f"import os, sys; os.environ.update({store.env}); sys.argv[5] = {store.url!r}"  # in the place of the folder
    with contextlib.closing(RunningService(tmp_path, code=code)) as service:
        for path in ("text", str(service.data / "text")):
            answer = service.ask("POST", "jobs", {"verb": "wordcount", "inputs": [path]})
            assert answer.is_problem(403, "not_allowed", f"name a path under {store.url},")
        identity = service.submit(verb="convert", inputs=[f"{store.url}/in.csv"], options={"schema": "k float"})
        assert service.ended(identity)["state"] == "succeeded"
        assert service.ask("GET", f"jobs/{identity}/output/result").body == b"k\n1.0\n"
        assert [disk["path"] for disk in service.get("cluster")["machine"]["disks"]] == [str(service.state)]
