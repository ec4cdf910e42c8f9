"""Routes to list views, and to query their rows by key, by prefix, or by largest value."""

from __future__ import annotations

import functools
from typing import Annotated
from urllib.parse import parse_qsl

import msgspec

from mrcore.errors import MrcoreError, UsageError
from mrcore.service.operations import API, Call, Operation
from mrcore.service.refusal import Refusal, bad_request
from mrcore.views.moment import TOP_MAX
from mrcore.views.queries import ViewFacts, ViewQuestion, ViewRows, answer, facts_of, is_for_one_key

ROWS_MAX = 10_000


class ViewList(msgspec.Struct, frozen=True):
    """The views of the service, by name.

    Attributes:
        problems: a one-line error for each view that cannot be read, by name.
    """

    views: list[ViewFacts]
    problems: dict[str, str]


class ViewQuery(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Which rows to return; by default, the first ones.

    Attributes:
        key: a word; or, repeated, the values of the first columns of the key. Times are like ``2026-01-31T12:30:00``.
        prefix: a prefix of the word, or of the next column of the key.
        top: the number of rows with the largest values to return, largest first.
        by: the column that ``top`` ranks by, if there are several.
        limit: the maximum number of rows, without ``top``.
        after: ``next`` of the previous response.
    """

    key: list[str] = []
    prefix: str | None = None
    top: Annotated[int, msgspec.Meta(ge=1, le=TOP_MAX)] | None = None
    by: Annotated[str, msgspec.Meta(max_length=1000)] | None = None
    limit: Annotated[int, msgspec.Meta(ge=1, le=ROWS_MAX)] = 100
    after: str = ""


async def list_views(call: Call) -> ViewList:
    """Lists the views in the ``--views`` directories, with their parts, source offsets and watermarks."""
    catalog = call.service.views
    view_list = ViewList([], {})
    for name in await catalog.names():
        try:
            view_list.views.append(facts_of(catalog.open_scanned(name)))
        except (MrcoreError, Refusal) as error:
            view_list.problems[name] = str(error)
    return view_list


async def read_view(call: Call, query: ViewQuery) -> ViewRows:
    """Queries a view by key, by prefix, or for the rows with the largest values.

    The batch part and the live part are merged. For a key that the view does not have, the response has no rows, but
    still has the cut and the watermark.
    """
    catalog = call.service.views
    (key, prefix) = _bytes_of(call, query)
    question = ViewQuestion(key, prefix, query.top, query.by, query.limit, query.after)
    try:
        moment = await catalog.now(call.path["name"])
        if is_for_one_key(moment, question):  # faster than waking a thread
            return answer(moment, question)
        return await catalog.run_in_thread(functools.partial(answer, moment, question))
    except UsageError as error:
        raise bad_request(str(error)) from error
    except MrcoreError as error:
        raise Refusal(503, "bad_view", str(error)) from error


def _bytes_of(call: Call, query: ViewQuery) -> tuple[list[bytes], bytes | None]:
    """Returns the query's key and prefix as raw bytes. Keys need not be UTF-8, but Starlette decodes them lossily."""
    if "\ufffd" not in "".join([*query.key, query.prefix or ""]):
        return [value.encode() for value in query.key], None if query.prefix is None else query.prefix.encode()
    parameters = parse_qsl(
        call.request.scope["query_string"].decode("latin-1"), keep_blank_values=True, encoding="latin-1"
    )
    prefix = next((value.encode("latin-1") for name, value in parameters if name == "prefix"), None)
    return [value.encode("latin-1") for name, value in parameters if name == "key"], prefix


OPERATIONS = (
    Operation("GET", f"{API}/views", "viewer", list_views),
    Operation("GET", f"{API}/views/{{name:path}}", "viewer", read_view),
)
