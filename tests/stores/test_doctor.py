"""``mrcore doctor URL``: each finding, and that its remedy works."""

import pytest

from tests.net.ports import reserved_port
from tests.stores.servers import SECRET


@pytest.fixture
def store(minio, shell):
    shell.env |= minio.env
    found = minio.fresh()
    found.put("in/a.txt", b"to be\n")
    return found


def doctor(shell, *words):
    """Returns the exit status, and the lines by their first two words, such as ``ok list``."""
    done = shell.run("doctor", *words)
    assert done.err == b"" and b"mrcore doctor" not in done.out and SECRET.encode() not in done.out, done
    lines = [line.partition(": ") for line in done.out.decode().splitlines()]
    return done.status, {" ".join(name.split()): text for name, _, text in lines if text}


@pytest.mark.parametrize("key", ["in", "in/*.txt"])
def test_a_good_store_is_described_and_left_as_it_was(shell, store, key):
    status, said = doctor(shell, f"{store.url}/{key}")
    assert (status, said) == (
        0,
        {
            "ok settings": "no --store prefix applies, so the environment decides",
            "ok credentials": "from the environment",
            "ok store": f"S3 at {store.endpoint}, region us-east-1",
            "ok list": f"1 object under {store.url}/in/",
            "ok ranged read": f"byte 1 of {store.url}/in/a.txt",
            "ok create-only": "the store refuses to create an object twice, so it can take output",
            "ok copy": "the store can give parts their names",
        },
    )
    assert store.keys() == ["in/a.txt"]


def test_a_profile_and_the_prefix_that_applies_are_named(shell, store):
    shell.write("keys", f"[work]\naws_access_key_id=testkey\naws_secret_access_key={SECRET}\n".encode())
    shell.env["AWS_SHARED_CREDENTIALS_FILE"] = "keys"
    status, said = doctor(shell, f"{store.url}/new/", "--store=s3://,region=x", f"--store={store.url},profile=work")
    assert (status, said["ok settings"]) == (0, f"{store.url}: profile=work")
    assert said["ok credentials"] == "from shared-credentials-file (profile work)"
    assert said["ok ranged read"].startswith("not tried")


def test_the_doctor_reports_wrong_keys_without_showing_them(shell, store):
    shell.env["AWS_SECRET_ACCESS_KEY"] = "mistaken"
    status, said = doctor(shell, store.url)
    assert status == 1 and "credentials are wrong: correct AWS_ACCESS_KEY_ID, AWS_SECRET" in said["FAIL list"]
    assert list(said)[-1] == "FAIL list" and "mistaken" not in str(said)


def test_the_doctor_reports_missing_credentials(shell, store):
    del shell.env["AWS_ACCESS_KEY_ID"], shell.env["AWS_SECRET_ACCESS_KEY"]
    status, said = doctor(shell, store.url)
    assert status == 1 and "no credentials found: set AWS_ACCESS_KEY_ID" in said["FAIL credentials"]
    status, said = doctor(shell, store.url, f"--store={store.url},anonymous")
    assert status == 1 and "remove anonymous" in said["FAIL list"]


def test_the_doctor_reports_a_missing_bucket(shell, store):
    status, said = doctor(shell, "s3://absent/x")
    assert status == 1 and "no such bucket" in said["FAIL list"] and store.endpoint in said["FAIL list"]


def test_the_doctor_reports_a_wrong_endpoint_with_a_working_remedy(shell, store):
    wrong = f"http://127.0.0.1:{reserved_port()}"
    shell.env["AWS_ENDPOINT_URL"] = wrong
    status, said = doctor(shell, store.url)
    assert status == 1 and f"no answer from {wrong}" in said["FAIL list"]
    advice = said["FAIL list"].partition("--store ")[2].replace("URL", store.endpoint)
    assert doctor(shell, store.url, "--store", advice)[0] == 0


@pytest.mark.parametrize(
    ("denied", "finding", "text"),
    [
        (lambda request: request.method == "PUT", "warn create-only", "jobs cannot write"),
        (lambda request: "list-type" in request.query, "warn list", "by their exact names"),
        (lambda request: request.method == "DELETE" or "delete" in request.query, "warn create-only", "cannot delete"),
    ],
    ids=["put", "list", "delete"],
)
def test_limited_rights_are_no_failure(shell, store, proxy, denied, finding, text):
    proxy.answer(403, "AccessDenied", when=denied, times=None)
    status, said = doctor(shell, f"{store.url}/in/a.txt", f"--store={store.url},endpoint={proxy.endpoint}")
    assert status == 0 and text in said[finding] and "ok ranged read" in said
    assert all(f"{store.url}/{key}" in str(said) for key in store.keys(""))


def test_the_doctor_warns_of_ignored_conditions_with_a_working_remedy(shell, rclone_s3):
    store = rclone_s3.fresh()
    shell.env |= store.env
    status, said = doctor(shell, f"{store.url}/out")
    assert (status, said["ok create-only"], store.keys()) == (0, "the store ignores the condition", [])
    advice = said["warn create-only"].partition("--store ")[2]
    assert "warn create-only" not in doctor(shell, f"{store.url}/out", "--store", advice)[1]


def test_the_doctor_checks_a_signed_url_and_hides_its_signature(shell, store):
    url = store.client.generate_presigned_url("get_object", {"Bucket": "bucket", "Key": f"{store.prefix}in/a.txt"})
    status, said = doctor(shell, url)
    assert status == 0 and said["ok ranged read"].endswith(f"/{store.prefix}in/a.txt")
    assert said["ok create-only"] == "not tried: mrcore only reads http://" and "Signature" not in str(said)


@pytest.mark.soak
@pytest.mark.parametrize("server", ["azurite"], indirect=True)
def test_the_doctor_checks_an_azure_store(server, shell):
    status, said = doctor(shell, server.url)
    assert (status, said["ok credentials"], server.keys()) == (0, "from account_key in the environment", [])
