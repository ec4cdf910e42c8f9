"""The OpenAPI document. ``python -m tests.service.test_openapi`` writes ``docs/reference/openapi.json`` anew."""

import json
from pathlib import Path

import pytest

from mrcore.service.app import OPERATIONS
from mrcore.service.openapi import document_of

STORED = Path(__file__).parents[2] / "docs" / "reference" / "openapi.json"


def test_the_stored_document_is_the_one_that_is_served(service):
    assert service.get("/openapi.json") == json.loads(STORED.read_text())


@pytest.mark.outside
def test_the_document_is_valid():
    pytest.importorskip("openapi_spec_validator").validate(document_of(OPERATIONS))


if __name__ == "__main__":
    STORED.write_text(json.dumps(document_of(OPERATIONS), indent=1) + "\n")
