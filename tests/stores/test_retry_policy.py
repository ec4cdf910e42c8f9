"""The retry policy on a simulated clock, and the answers that it repeats."""

import pytest

from mrcore.storage.stores import retries
from mrcore.storage.stores.retries import OutageError, RetryPolicy, TransientError
from mrcore.storage.stores.service_errors import error_for, no_answer


class Outage:
    """A store that fails until some time, and the clock of its client."""

    def __init__(self, monkeypatch):
        self.now_s = 0.0
        self.tries_s = []
        monkeypatch.setattr(retries, "time", self)
        monkeypatch.setattr(retries, "pause", self.pause)

    def monotonic(self):
        return self.now_s

    def pause(self, seconds):
        self.now_s += seconds
        return True

    def run(self, policy, failure, until_s):
        def request():
            self.tries_s.append(self.now_s)
            if self.now_s < until_s:
                raise failure
            return "answer"

        return policy.run(request)


@pytest.fixture
def outage(monkeypatch):
    return Outage(monkeypatch)


BUSY = error_for(503, "SlowDown")


@pytest.mark.parametrize("seconds", [3, 45, 59.9])
def test_an_outage_of_up_to_a_minute_is_waited_for(outage, seconds):
    assert outage.run(RetryPolicy({}), BUSY, seconds) == "answer"
    assert outage.now_s <= seconds + retries.PAUSE_MAX_S and len(outage.tries_s) < 35


@pytest.mark.parametrize(("options", "seconds"), [({}, 60), ({"retry_timeout": "10m"}, 600), ({"retry_timeout": 0}, 0)])
def test_a_longer_outage_fails_at_the_deadline(outage, options, seconds):
    with pytest.raises(OutageError, match="503 SlowDown"):
        outage.run(RetryPolicy(options), BUSY, 1e9)
    assert outage.now_s == pytest.approx(seconds)


@pytest.mark.parametrize("asked_s", [2, 120])
def test_no_request_comes_sooner_than_the_server_has_asked(outage, asked_s):
    assert outage.run(RetryPolicy({}), error_for(429, "", asked_s), 1) == "answer"
    assert outage.tries_s == [0, asked_s]


@pytest.mark.parametrize(("options", "asked_s"), [({}, 3600), ({"retry_timeout": 5}, 6)])
def test_a_pause_beyond_the_limit_is_not_begun(outage, options, asked_s):
    with pytest.raises(OutageError, match=f"a pause of {asked_s:,} s"):
        outage.run(RetryPolicy(options), error_for(503, "", asked_s), 1)
    assert outage.tries_s == [0]


def test_an_address_is_waited_for_once_it_has_answered(outage):
    policy = RetryPolicy({})
    refused = no_answer("http://host", "connection refused")
    with pytest.raises(OutageError):
        outage.run(policy, refused, 1e9)
    assert outage.now_s == pytest.approx(retries.FIRST_CONTACT_S)
    policy.run(lambda: None)
    assert outage.run(policy, refused, outage.now_s + 45) == "answer"


def test_nested_retry_loops_do_not_multiply_the_attempts(outage):
    policy = RetryPolicy({"max_retries": 3})
    with pytest.raises(OutageError):
        policy.run(lambda: outage.run(policy, BUSY, 1e9))
    assert len(outage.tries_s) == 4


@pytest.mark.parametrize(
    ("status", "code", "is_repeated"),
    [
        (400, "RequestTimeout", True),
        (409, "ConditionalRequestConflict", True),
        (409, "OperationAborted", True),
        (200, "InternalError", True),
        (408, "", True),
        (429, "", True),
        (500, "", True),
        (502, "", True),
        (503, "ServerBusy", True),
        (400, "InvalidArgument", False),
        (403, "AccessDenied", False),
        (404, "", False),
        (409, "BlobArchived", False),
        (412, "", False),
        (501, "NotImplemented", False),
        (507, "", False),
    ],
)
def test_only_transient_error_responses_are_retried(status, code, is_repeated):
    assert isinstance(error_for(status, code), TransientError) == is_repeated
