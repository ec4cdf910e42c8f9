"""The files of the dashboard, and how a browser signs in. All links are relative, so they work behind any proxy."""

from __future__ import annotations

import base64
import functools
import hashlib
import html
import os
import re
from urllib.parse import parse_qs

from starlette.requests import Request
from starlette.responses import HTMLResponse, Response

from mrcore.service.access import SESSION_S
from mrcore.service.operations import Call, Operation
from mrcore.service.refusal import Refusal

STATIC = os.path.join(os.path.dirname(os.path.dirname(__file__)), "static")
LOGIN = "/login"
BROWSER_PATHS = ("/", "/docs", LOGIN)
"""Paths that users open in a browser. Without a session, they show the sign-in form."""
FORM_BYTES_MAX = 4096
_TYPES = {".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml"}


@functools.cache
def _files() -> dict[str, bytes]:
    """Loads all static files by relative path, so that request paths never reach the file system."""
    files = {}
    for directory, _, names in os.walk(STATIC):
        for name in names:
            with open(os.path.join(directory, name), "rb") as file:
                files[os.path.relpath(file.name, STATIC)] = file.read()
    return files


def _file(call: Call, name: str) -> Response:
    """Returns the response for a static file, or a 304 response if the browser's cached copy is current."""
    content = _files().get(name)
    if content is None:
        raise Refusal(404, "no_path", f"no such file: {name[:200]}: reload the page")
    headers = {"ETag": f'"{hashlib.sha256(content).hexdigest()[:32]}"', "Cache-Control": "private, no-cache"}
    if call.request.headers.get("if-none-match") == headers["ETag"]:
        return Response(status_code=304, headers=headers)
    return Response(content, headers=headers, media_type=_TYPES.get(os.path.splitext(name)[1], "text/plain"))


def sign_in_page(request: Request, error: str) -> Response:
    """Returns the sign-in form with status 401."""
    page = _files()["login.html"].decode().replace("<!-- query -->", "?page=docs" if _wants_docs(request) else "")
    headers = {"Content-Security-Policy": _policy_for(page), "WWW-Authenticate": "Bearer"}
    return HTMLResponse(page.replace("<!-- error -->", html.escape(error)), 401, headers)


def _wants_docs(request: Request) -> bool:
    """Returns whether the browser has opened the API reference, and not the dashboard, before it signed in."""
    return request.scope["path"] == "/docs" or request.query_params.get("page") == "docs"


def _policy_for(page: str) -> str:
    """Returns a Content-Security-Policy that allows the inline style and script of a page, by their hashes.

    They are inline because no other file is served before sign-in.
    """
    sources = ""
    for tag, content in re.findall(r"<(style|script)>(.*?)</\1>", page, re.DOTALL):
        sources += f"{tag}-src 'sha256-{base64.b64encode(hashlib.sha256(content.encode()).digest()).decode()}'; "
    return f"default-src 'self'; {sources}base-uri 'none'; form-action 'self'; frame-ancestors 'self'"


async def show_dashboard(call: Call) -> Response:
    """Sends the page of the dashboard."""
    return _file(call, "index.html")


async def show_reference(call: Call) -> Response:
    """Sends the page that shows the OpenAPI document."""
    return _file(call, "docs.html")


async def read_static(call: Call) -> Response:
    """Sends a script or a style."""
    return _file(call, call.path["name"])


async def sign_in(call: Call) -> Response:
    """Starts a session, given a one-time code in the query, or a token or code in a form."""
    service = call.service
    request = call.request
    address = call.who.address
    if request.method == "POST":
        secret = parse_qs((await call.body(FORM_BYTES_MAX)).decode(errors="replace")).get("token", [""])[0].strip()
        caller = service.access.by_token(secret, address) or service.access.by_code(secret, address)
    else:  # never accept a token in the URL, which the browser's history would keep
        secret = request.query_params.get("code", "") if request.method == "GET" else ""
        caller = service.access.by_code(secret, address)
    if not secret:
        return sign_in_page(request, "")
    if caller is None:
        if (refusal := service.gate.refuse_unauthenticated(request, has_tried=True)).problem.status != 401:
            raise refusal
        return sign_in_page(request, "That token or link is not valid. A link works once, within ten minutes.")
    # Use a script: after a redirect, a browser would withhold a SameSite=Strict cookie if the link was on another site,
    # and a meta refresh would lose the address after "#", which names the page that was opened.
    target = "docs" if _wants_docs(request) else "./"
    page = (
        f'<!doctype html><html lang="en"><title>mrcore</title><a href="{target}">Continue</a>'
        f'<script>location.replace("{target}" + location.hash)</script>'
    )
    cookie = _cookie(call, await service.access.begin_session(caller), SESSION_S)
    return HTMLResponse(page, headers={"Set-Cookie": cookie, "Content-Security-Policy": _policy_for(page)})


async def sign_out(call: Call) -> None:
    """Ends the session of a browser."""
    await call.service.access.end_session(call.who, call.request.cookies.get(call.service.gate.cookie, ""))
    call.headers["Set-Cookie"] = _cookie(call, "", 0)


def _cookie(call: Call, value: str, seconds: int) -> str:
    """Returns the ``Set-Cookie`` value for the session cookie.

    It has no Path, so the browser uses the directory of this request, which also works behind a proxy.
    """
    secure = "; Secure" if call.service.settings.is_secure else ""
    return f"{call.service.gate.cookie}={value}; Max-Age={seconds}; HttpOnly; SameSite=Strict{secure}"


OPERATIONS = (
    Operation("GET", "/", "viewer", show_dashboard, is_listed=False),
    Operation("GET", "/docs", "viewer", show_reference, is_listed=False),
    Operation("GET", "/static/{name:path}", "viewer", read_static, is_listed=False),
    Operation("GET", LOGIN, None, sign_in, is_listed=False),
    Operation("POST", LOGIN, None, sign_in, is_listed=False),
    Operation("POST", "/logout", "viewer", sign_out, 204, is_listed=False),
)
