"""Builds the OpenAPI 3.1 document from the operations and their structs. ``docs/reference/openapi.json`` is a copy."""

from __future__ import annotations

import inspect
import re
from typing import Any

import msgspec

from mrcore.service.messages import Problem
from mrcore.service.operations import API, JSON, Operation

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

PROBLEM = "application/problem+json"
_REF = "#/components/schemas/{name}"
_PARAMETER = re.compile(r"\{(\w+)(?::path)?\}")
_ATTRIBUTE = re.compile(r"^    ([\w, ]+): (.*(?:\n        .*)*)", re.MULTILINE)
_HEADERS = {
    "Idempotency-Key": (
        "Up to 200 characters. For 7 days, a repeated request with the same key, body and token returns the same job."
    ),
    "traceparent": "W3C Trace Context: the parent of the job's span.",
    "Range": "A single byte range.",
    "If-Range": "The range applies only if this is still the ETag.",
    "If-None-Match": "The response is 304 if this is still the ETag.",
    "Last-Event-ID": "The ID of the last event that the client received.",
}
_ABOUT = "Submits, watches and cancels jobs. Times are RFC 3339, durations are seconds, and sizes are bytes."


def document_of(operations: Sequence[Operation]) -> dict[str, Any]:
    """Returns the OpenAPI document for the listed operations."""
    listed = [operation for operation in operations if operation.is_listed]
    types = [{name: kind for name, kind in operation.types().items() if _is_struct(kind)} for operation in listed]
    kinds = list(dict.fromkeys([Problem, *[kind for structs in types for kind in structs.values()]]))
    references, components = msgspec.json.schema_components(kinds, ref_template=_REF)
    schemas = dict(zip(kinds, references, strict=True))
    for component in components.values():
        _describe_fields(component)
        for field in component["properties"].values():  # null comes last, whatever the release of msgspec
            field.get("anyOf", []).sort(key=lambda variant: variant == {"type": "null"})
    paths: dict[str, dict[str, Any]] = {}
    for operation, structs in zip(listed, types, strict=True):
        description = _operation(operation, {name: schemas[kind] for name, kind in structs.items()}, components)
        paths.setdefault(_PARAMETER.sub(r"{\1}", operation.path), {})[operation.method.lower()] = description
    for structs in types:
        if "query" in structs:
            components.pop(structs["query"].__name__, None)
    problem = {"description": "An error.", "content": {PROBLEM: {"schema": schemas[Problem]}}}
    return {
        "openapi": "3.1.0",
        "info": {"title": "mrcore", "version": "1", "description": _ABOUT},
        "servers": [{"url": "."}],
        "security": [{"token": []}],
        "paths": paths,
        "components": {
            "schemas": dict(sorted(components.items())),
            "responses": {"Problem": problem},
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
        },
    }


def _is_struct(kind: object) -> bool:
    return isinstance(kind, type) and issubclass(kind, msgspec.Struct)


def _plain(text: str) -> str:
    """Converts docstring text to a single line of Markdown."""
    return " ".join(text.replace("``", "`").split())


def _describe_fields(schema: dict[str, Any]) -> None:
    """Moves the ``Attributes:`` entries of a schema's description to the descriptions of its properties."""
    first, _, rest = inspect.cleandoc(schema.get("description", "")).partition("\nAttributes:\n")
    schema["description"] = _plain(first)
    for names, text in _ATTRIBUTE.findall(rest):
        for name in names.split(", "):
            schema["properties"][name]["description"] = _plain(text)


def _operation(operation: Operation, schemas: dict[str, Any], components: dict[str, Any]) -> dict[str, Any]:
    """Returns the OpenAPI operation object, with its text taken from the handler's docstring."""
    summary, _, details = (inspect.getdoc(operation.run) or "").partition("\n\n")
    parameters: list[dict[str, Any]] = [
        {"name": name, "in": "path", "required": True, "schema": {"type": "string", "minLength": 1}}
        for name in _PARAMETER.findall(operation.path)
    ]
    if "query" in schemas:
        query = components[schemas["query"]["$ref"].rpartition("/")[2]]
        parameters += [_query(name, field, query["required"]) for name, field in query["properties"].items()]
    parameters += [
        {"name": name, "in": "header", "description": _HEADERS[name], "schema": {"type": "string"}}
        for name in operation.headers
    ]
    spec: dict[str, Any] = {
        "operationId": operation.run.__name__,
        "tags": [operation.path.removeprefix(API).split("/")[1] if operation.path.startswith(API) else "service"],
        "summary": _plain(summary),
        "description": _plain(details + ("" if operation.scope is None else f" Scope: {operation.scope}.")),
        "parameters": parameters,
        "responses": _responses(operation, schemas.get("return")),
    }
    if "body" in schemas or operation.takes:
        schema = schemas.get("body", {"type": "string", "format": "binary"})
        spec["requestBody"] = {"required": True, "content": {operation.takes or JSON: {"schema": schema}}}
    return spec | ({"security": []} if operation.scope is None else {})


def _query(name: str, field: dict[str, Any], required: list[str]) -> dict[str, Any]:
    """Returns the OpenAPI object for a query parameter. Drops null from its schema, since a query cannot send null."""
    schema = {key: value for key, value in field.items() if key not in ("anyOf", "description") and value is not None}
    schema |= next((variant for variant in field.get("anyOf", ()) if variant != {"type": "null"}), {})
    description = {"description": field["description"]} if "description" in field else {}
    return {"name": name, "in": "query", "required": name in required, **description, "schema": schema}


def _responses(operation: Operation, schema: dict[str, Any] | None) -> dict[str, Any]:
    """Returns the OpenAPI ``responses`` object of an operation. ``schema`` describes its JSON result, if any."""
    content: dict[str, Any] = {JSON: {"schema": schema}} if schema else {kind: {} for kind in operation.gives}
    responses: dict[str, Any] = {
        str(operation.status): {"description": "Success.", **({"content": content} if content else {})}
    }
    if "Range" in operation.headers:
        responses["206"] = {"description": "Partial content.", "content": content}
    if "If-None-Match" in operation.headers:
        responses["304"] = {"description": "Not modified."}
    return responses | {status: {"$ref": "#/components/responses/Problem"} for status in ("4XX", "5XX")}
