"""Defines API operations. Each is one handler function, from which its route and its OpenAPI entry are derived.

The handler takes a :class:`Call`. If it has a parameter ``query`` or ``body``, that part of the request is decoded into
the annotated struct. It returns a struct, which is sent as JSON; or None; or a Starlette response.
"""

from __future__ import annotations

import inspect
import typing
from typing import Any, NamedTuple

import msgspec
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response

from mrcore.service.refusal import Refusal, bad_request

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable

    from mrcore.service.access import Caller
    from mrcore.service.messages import Scope
    from mrcore.service.parts import Service

API = "/api/v1"
JSON = "application/json"
BYTES = "application/octet-stream"
TEXT = "text/plain"
JSON_BYTES_MAX = 1 << 20


class Call:
    """An authorized request.

    Attributes:
        who: the caller. For an operation without a scope, this is an anonymous caller with an empty name.
        path: the values of the path parameters.
        headers: headers to add to the response.
    """

    def __init__(self, service: Service, request: Request, who: Caller) -> None:
        self.service = service
        self.request = request
        self.who = who
        self.path: dict[str, str] = request.path_params
        self.headers: dict[str, str] = {}

    async def pieces(self, size_max: int) -> AsyncIterator[bytes]:
        """Yields the request body in chunks.

        Raises:
            Refusal: the body exceeds ``size_max`` bytes, or is truncated.
        """
        too_large = Refusal(413, "too_large", f"the body exceeds {size_max:,} bytes: send less")
        if int(self.request.headers.get("content-length", 0)) > size_max:  # the parser has checked that it is a number
            raise too_large
        size = 0
        try:
            async for piece in self.request.stream():
                if (size := size + len(piece)) > size_max:
                    raise too_large
                yield piece
        except ClientDisconnect:
            raise bad_request(f"the body is truncated after {size:,} bytes: send it again") from None

    async def body(self, size_max: int) -> bytes:
        """Returns the request body. Raises Refusal if it exceeds ``size_max`` bytes or is truncated."""
        return b"".join([piece async for piece in self.pieces(size_max)])

    def link(self, path: str) -> str:
        """Returns a relative link from this request to a path of the service, which also works behind a proxy."""
        return "../" * (self.request.scope["path"].count("/") - 1) + path.lstrip("/") or "./"


class Operation(NamedTuple):
    """An API endpoint: its method, path, required scope and handler.

    Attributes:
        path: the route, in Starlette's syntax.
        scope: the scope that a token needs, or None if no token is needed.
        status: the HTTP status on success.
        gives: the media types of the response, if it is not a struct.
        takes: the media type of a request body that the handler reads itself.
        headers: the request headers that the handler uses.
        is_listed: whether it is in the OpenAPI document.
    """

    method: str
    path: str
    scope: Scope | None
    run: Callable[..., Awaitable[object]]
    status: int = 200
    gives: tuple[str, ...] = ()
    takes: str = ""
    headers: tuple[str, ...] = ()
    is_listed: bool = True

    def types(self) -> dict[str, Any]:
        """Returns the handler's annotations for ``query``, ``body`` and ``return``, where present."""
        hints = inspect.get_annotations(self.run, eval_str=True)
        return {name: hints[name] for name in ("query", "body", "return") if name in hints}


class OperationHandler:
    """Decodes a request's query and body, calls the operation, and encodes its result."""

    def __init__(self, operation: Operation) -> None:
        self.operation = operation
        types = operation.types()
        self._query = types.get("query")
        self._body = msgspec.json.Decoder(types["body"]) if "body" in types else None
        fields = () if self._query is None else msgspec.structs.fields(self._query)
        self._lists = [field.encode_name for field in fields if _is_list(field.type)]

    async def __call__(self, call: Call) -> Response:
        arguments: dict[str, object] = {}
        if self._query is not None:
            arguments["query"] = self._decode_query(call.request)
        if self._body is not None:
            arguments["body"] = await self._decode_body(call, self._body)
        result = await self.operation.run(call, **arguments)
        status = self.operation.status
        if isinstance(result, Response):
            return result
        if result is None:
            return Response(status_code=status, headers=call.headers)
        return Response(msgspec.json.encode(result), status, call.headers, JSON)

    def _decode_query(self, request: Request) -> object:
        parameters: dict[str, Any] = {}
        for name, value in request.query_params.multi_items():
            if name in self._lists:
                parameters.setdefault(name, []).append(value)
            elif name in parameters:
                raise bad_request(f"bad query: {name} is given twice: see /docs")
            else:
                parameters[name] = value
        try:
            query = msgspec.convert(parameters, self._query, strict=False)
        except msgspec.ValidationError as error:
            raise bad_request(f"bad query: {error}: see /docs") from error
        for name in parameters:  # msgspec converts the string "null" to None
            if getattr(query, name, "") is None:
                raise bad_request(f"bad query: {name} is null: omit it")
        return query

    async def _decode_body(self, call: Call, decoder: msgspec.json.Decoder[Any]) -> object:
        if call.request.headers.get("content-type", "").partition(";")[0].strip().lower() != JSON:
            raise Refusal(415, "not_json", f"the body is not declared as JSON: add the header 'Content-Type: {JSON}'")
        try:
            return decoder.decode(await call.body(JSON_BYTES_MAX))
        except (msgspec.MsgspecError, ValueError, RecursionError) as error:
            raise bad_request(f"bad body: {error}: see /docs") from error


def _is_list(kind: Any) -> bool:
    origin = typing.get_origin(kind)
    return _is_list(typing.get_args(kind)[0]) if origin is typing.Annotated else origin is list
