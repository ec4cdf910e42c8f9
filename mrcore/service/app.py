"""The ASGI application: routes a request to its operation, authorizes it, and converts errors to responses."""

from __future__ import annotations

import traceback

import msgspec
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route, Router

from mrcore.service.access import Caller
from mrcore.service.gate import HEADERS, address_of
from mrcore.service.openapi import PROBLEM, document_of
from mrcore.service.operations import API, Call, OperationHandler
from mrcore.service.refusal import Refusal, disk_refusal
from mrcore.service.routes import cluster, health, jobs, live, outputs, pages, reports, streams, tasks, tokens, views

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from starlette.types import Message, Receive, Scope, Send

    from mrcore.service.operations import Operation
    from mrcore.service.parts import Service

_ROUTE_MODULES = (jobs, tasks, outputs, reports, live, streams, views, cluster, tokens, health, pages)
OPERATIONS = tuple(operation for noun in _ROUTE_MODULES for operation in noun.OPERATIONS)
# Exempt from the Host check: probes may use any address, and the responses reveal nothing.
_ANY_HOST = ("/healthz", "/readyz")


def make_app(service: Service) -> Router:
    """Returns the ASGI application, with a route for every operation."""
    service.document = msgspec.json.encode(document_of(OPERATIONS))
    # The router tries paths in order, and views get the most requests.
    paths = dict.fromkeys([operation.path for operation in (*views.OPERATIONS, *OPERATIONS)])
    routes = [
        Route(path, _PathHandler(service, path, [operation for operation in OPERATIONS if operation.path == path]))
        for path in paths
    ]
    return Router(routes, redirect_slashes=False, default=_PathHandler(service, "", ()))


class _PathHandler:
    """Handles all requests for one path. With no operations, it is the fallback for unknown paths."""

    def __init__(self, service: Service, path: str, operations: Sequence[Operation]) -> None:
        self._service = service
        self._path = path
        self._performers = {operation.method: OperationHandler(operation) for operation in operations}

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = Request(scope, receive)
        try:
            response = await self._answer(request)
        except Refusal as refusal:
            response = self._refuse(request, refusal)
        except OSError as error:
            response = self._refuse(request, disk_refusal(error))
        except Exception as error:  # keep the service running, and report the failure to the caller
            self._service.note(f"internal error: {self._path}: {''.join(traceback.format_exception(error))}")
            response = self._refuse(
                request, Refusal(500, "defect", "internal error: this is a bug: see the service's log, and report it")
            )
        method = request.method if request.method in self._performers else "other"
        self._service.requests.add(1, self._path or "other", method, str(response.status_code))

        async def send_guarded(message: Message) -> None:
            """Sends an ASGI message, adding the default security headers that the response has not set."""
            if message["type"] == "http.response.start":
                existing = dict(message["headers"])
                message["headers"] = [*message["headers"], *[header for header in HEADERS if header[0] not in existing]]
            await send(message)

        await response(scope, receive, send_guarded)

    async def _answer(self, request: Request) -> Response:
        """Checks a request's host and credentials, calls the handler for its method, and returns the response."""
        gate = self._service.gate
        if self._path not in _ANY_HOST:
            gate.check_host_and_origin(request)
        performer = self._performers.get("GET" if request.method == "HEAD" else request.method)
        if performer is None:
            gate.admit(request, "viewer")
            if not self._performers:
                raise Refusal(404, "no_path", f"no such path: {request.scope['path'][:200]}: see /docs")
            allowed = ", ".join(self._performers)
            raise Refusal(405, "no_method", f"{request.method} is not allowed here: use {allowed}", {"Allow": allowed})
        scope = performer.operation.scope
        caller = Caller("", "viewer", address=address_of(request)) if scope is None else gate.admit(request, scope)
        if self._path.startswith(f"{API}/jobs/{{id}}"):  # checked here, so that no route can forget it
            self._service.jobs.check_visible(caller, request.path_params["id"])
        return await performer(Call(self._service, request, caller))

    def _refuse(self, request: Request, refusal: Refusal) -> Response:
        """Returns the response for a rejected request: a JSON error, or the sign-in page for a browser's 401."""
        problem = refusal.problem
        if problem.status == 401 and self._path in pages.BROWSER_PATHS:
            return pages.sign_in_page(request, problem.detail if self._path == pages.LOGIN else "")
        return Response(msgspec.json.encode(problem), problem.status, refusal.headers, PROBLEM)
