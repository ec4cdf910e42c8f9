"""Schemathesis makes requests from the OpenAPI document, right and wrong ones, and checks each answer against it."""

import pytest

pytestmark = pytest.mark.outside
# The others assume that whatever has the right form is accepted, or that a job is there at once when it is listed.
CHECKS = (
    "not_a_server_error", "status_code_conformance", "content_type_conformance", "response_headers_conformance",
    "response_schema_conformance", "negative_data_rejection", "unsupported_method", "ignored_auth",
)  # fmt: skip
SETTINGS = """\
[headers]
Authorization = "Bearer ${TOKEN}"

[checks.negative_data_rejection]
expected-statuses = ["4xx"]

[[operations]]
include-path-regex = "^/api/v1/jobs/"
exclude-method = "DELETE"
parameters = { "path.id" = "${JOB}" }

[[operations]]
include-method = "DELETE"  # else it would take the job, and its own token
parameters = { "path.id" = "${SPARE}", "path.name" = "spare" }

[[operations]]
include-path = "/api/v1/stream"  # never ends
enabled = false
"""


def test_no_request_gets_an_answer_that_the_document_does_not_have(start):
    pytest.importorskip("schemathesis")
    service = start("--rate", "1e6", code="import mrcore.service.gate as g; g.WRONG_RATE = 1e6")
    job = service.ended(service.submit(**service.held_job("some", ["a", "b"], output="out")))["id"]
    spare = service.ended(service.submit(service.new_token("spare", "submitter")))["id"]
    (service.data / "schemathesis.toml").write_text(SETTINGS)
    done = service.python(
        "-c",
        "from schemathesis.cli import schemathesis; schemathesis()",
        "run",
        f"{service.url}/openapi.json",
        "--url",
        service.url,
        "--checks",
        ",".join(CHECKS),
        "--max-examples",
        15,
        "--generation-deterministic",
        "--request-timeout",
        120,
        "--suppress-health-check",
        "all",
        "--phases",
        "coverage,fuzzing",
        "--no-color",
        env=service.env | {"TOKEN": service.new_token("generated", "admin"), "JOB": job, "SPARE": spare},
    )
    assert done.returncode == 0, "\n".join([line[:200] for line in done.stdout.decode().splitlines()])
    assert b'route="/api/v1/jobs/{id}/timeline",method="GET",code="200"' in service.ask("GET", "/metrics").body
