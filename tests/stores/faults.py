"""The ways in which requests to a store fail for a moment, as rules of a :class:`tests.stores.proxy.Proxy`."""

import random
import time

FAULTS = {
    "503 SlowDown": lambda proxy, **which: proxy.answer(503, "SlowDown", **which),
    "429 with Retry-After": lambda proxy, **which: proxy.answer(429, "", headers={"Retry-After": "0.05"}, **which),
    "500 InternalError": lambda proxy, **which: proxy.answer(500, "InternalError", **which),
    "400 RequestTimeout": lambda proxy, **which: proxy.answer(400, "RequestTimeout", **which),
    "409 Conflict": lambda proxy, **which: proxy.answer(409, "ConditionalRequestConflict", **which),
    "reset": lambda proxy, **which: proxy.reset_connection(**which),
    "closed": lambda proxy, **which: proxy.drop(**which),
    "cut in the body": lambda proxy, **which: proxy.cut(40, **which),
    "lost answer": lambda proxy, **which: proxy.lose_answer(**which),
}


def fail_some(proxy, one_in, seed):
    """Fails one request in so many, in each of the ways in turn. Returns the rules by the names of the ways."""
    generator = random.Random(seed)
    state = {"request": None, "way": None, "faults": 0}

    def way_of(request):  # the proxy asks all rules about one request before the next
        if state["request"] is not request:
            is_hit = generator.randrange(one_in) == 0
            state["request"] = request
            state["way"] = list(FAULTS)[state["faults"] % len(FAULTS)] if is_hit else None
            state["faults"] += is_hit
        return state["way"]

    return {
        name: add(proxy, when=lambda request, name=name: way_of(request) == name, times=None)
        for name, add in FAULTS.items()
    }


def go_down(proxy, seconds, begins):
    """Fails all requests for a time, from the first one for which ``begins`` is true. Returns the rule."""
    began = []

    def is_down(request):
        if not began and begins(request):
            began.append(time.monotonic())
        return bool(began) and time.monotonic() < began[0] + seconds

    return proxy.answer(503, "ServiceUnavailable", when=is_down, times=None)
