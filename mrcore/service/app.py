"""The ASGI application: it finds the operation of a request, has the gate look at it, and turns errors into answers."""

from __future__ import annotations

import traceback

import msgspec
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route, Router

from mrcore.service.access import Caller
from mrcore.service.gate import HEADERS, address_of
from mrcore.service.openapi import PROBLEM, document_of
from mrcore.service.operations import Call, Performer
from mrcore.service.refusal import Refusal, disk_refusal
from mrcore.service.routes import cluster, health, jobs, live, outputs, pages, streams, tasks, tokens, views

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from starlette.types import Message, Receive, Scope, Send

    from mrcore.service.operations import Operation
    from mrcore.service.parts import Service

_NOUNS = (jobs, tasks, outputs, live, streams, views, cluster, tokens, health, pages)
OPERATIONS = tuple(operation for noun in _NOUNS for operation in noun.OPERATIONS)
_ANY_HOST = ("/healthz", "/readyz")  # a probe asks by whatever address it has, and they tell nothing


def make_app(service: Service) -> Router:
    """Returns the application."""
    service.document = msgspec.json.encode(document_of(OPERATIONS))
    # The router tries one path after the other, and views are asked most often.
    paths = dict.fromkeys([one.path for one in (*views.OPERATIONS, *OPERATIONS)])
    routes = [Route(path, _Path(service, path, [one for one in OPERATIONS if one.path == path])) for path in paths]
    return Router(routes, redirect_slashes=False, default=_Path(service, "", ()))


class _Path:
    """Answers all requests for one path. Without operations, it stands for all paths that are not there."""

    def __init__(self, service: Service, path: str, operations: Sequence[Operation]) -> None:
        self._service = service
        self._path = path
        self._performers = {one.method: Performer(one) for one in operations}

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = Request(scope, receive)
        try:
            response = await self._answer(request)
        except Refusal as refusal:
            response = self._refuse(request, refusal)
        except OSError as error:
            response = self._refuse(request, disk_refusal(error))
        except Exception as error:  # one request must not end the service, and its caller must learn of it
            self._service.note(f"internal error: {self._path}: {''.join(traceback.format_exception(error))}")
            response = self._refuse(request, Refusal(500, "defect", "a bug: see the service's log, and report it"))
        method = request.method if request.method in self._performers else "other"
        self._service.requests.add(1, self._path or "other", method, str(response.status_code))

        async def send_guarded(message: Message) -> None:
            if message["type"] == "http.response.start":
                named = dict(message["headers"])
                message["headers"] = [*message["headers"], *[one for one in HEADERS if one[0] not in named]]
            await send(message)

        await response(scope, receive, send_guarded)

    async def _answer(self, request: Request) -> Response:
        gate = self._service.gate
        if self._path not in _ANY_HOST:
            gate.check_place(request)
        performer = self._performers.get("GET" if request.method == "HEAD" else request.method)
        if performer is None:
            gate.admit(request, "viewer")
            if not self._performers:
                raise Refusal(404, "no_path", f"no such path: {request.scope['path'][:200]}: see /docs")
            allowed = ", ".join(self._performers)
            raise Refusal(405, "no_method", f"{request.method} is not allowed here: use {allowed}", {"Allow": allowed})
        scope = performer.operation.scope
        who = Caller("", "viewer", address=address_of(request)) if scope is None else gate.admit(request, scope)
        return await performer(Call(self._service, request, who))

    def _refuse(self, request: Request, refusal: Refusal) -> Response:
        problem = refusal.problem
        if problem.status == 401 and self._path in pages.OPENED:
            return pages.sign_in_page(problem.detail if self._path == pages.LOGIN else "")
        return Response(msgspec.json.encode(problem), problem.status, refusal.headers, PROBLEM)
