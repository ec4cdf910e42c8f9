"""An operation of the API: one function, from which both its route and its part of the OpenAPI document are made.

The function takes a :class:`Call`. If it has a parameter ``query`` or ``body``, the annotation is the struct into which
that is decoded. It returns a struct, which becomes JSON; or None; or a response of Starlette.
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
    """One request that has passed the gate.

    Attributes:
        who: has sent it. For an operation without a scope, that may be nobody, with an empty name.
        path: the values of its parameters.
        headers: for the answer.
    """

    def __init__(self, service: Service, request: Request, who: Caller) -> None:
        self.service = service
        self.request = request
        self.who = who
        self.path: dict[str, str] = request.path_params
        self.headers: dict[str, str] = {}

    async def pieces(self, size_max: int) -> AsyncIterator[bytes]:
        """Yields the body.

        Raises:
            Refusal: it is larger, or cut.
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
        """Returns the body. Raises what :meth:`pieces` does."""
        return b"".join([piece async for piece in self.pieces(size_max)])

    def link(self, path: str) -> str:
        """Returns a relative link from this request to a path of the service, which also works behind a proxy."""
        return "../" * (self.request.scope["path"].count("/") - 1) + path.lstrip("/") or "./"


class Operation(NamedTuple):
    """See the module.

    Attributes:
        path: as Starlette has it.
        scope: that a token needs; None: nobody needs one.
        status: of success.
        gives: the media types of its answer, if that is no struct.
        takes: the media type of a body that it reads itself.
        headers: of the request, that it looks at.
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
        """Returns the annotations of ``query``, ``body`` and ``return``, as far as the function has them."""
        hints = inspect.get_annotations(self.run, eval_str=True)
        return {name: hints[name] for name in ("query", "body", "return") if name in hints}


class Performer:
    """Decodes what an operation takes, calls it, and encodes what it gives."""

    def __init__(self, operation: Operation) -> None:
        self.operation = operation
        types = operation.types()
        self._query = types.get("query")
        self._body = msgspec.json.Decoder(types["body"]) if "body" in types else None
        fields = () if self._query is None else msgspec.structs.fields(self._query)
        self._lists = [one.encode_name for one in fields if _is_list(one.type)]

    async def __call__(self, call: Call) -> Response:
        given: dict[str, object] = {}
        if self._query is not None:
            given["query"] = self._decode_query(call.request)
        if self._body is not None:
            given["body"] = await self._decode_body(call, self._body)
        answer = await self.operation.run(call, **given)
        status = self.operation.status
        if isinstance(answer, Response):
            return answer
        if answer is None:
            return Response(status_code=status, headers=call.headers)
        return Response(msgspec.json.encode(answer), status, call.headers, JSON)

    def _decode_query(self, request: Request) -> object:
        found: dict[str, Any] = {}
        for name, value in request.query_params.multi_items():
            if name in self._lists:
                found.setdefault(name, []).append(value)
            elif name in found:
                raise bad_request(f"bad query: {name} is given twice: see /docs")
            else:
                found[name] = value
        try:
            query = msgspec.convert(found, self._query, strict=False)
        except msgspec.ValidationError as error:
            raise bad_request(f"bad query: {error}: see /docs") from error
        for name in found:  # msgspec takes this word for None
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
