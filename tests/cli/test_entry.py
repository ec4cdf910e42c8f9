"""Requests to end the command, from its first line to its last: heard once, and never lost."""

import argparse
import contextlib
import os
import signal
import subprocess
import sys
import time

import pytest

import mrcore.cli.entry as entry_module
from mrcore.cli.daemon import serve
from mrcore.cli.stop_requests import Stopped, StopRequests


@pytest.fixture
def requests(monkeypatch):
    """Installed in this process, whose handlers come back."""
    before = {number: signal.getsignal(number) for number in (2, 15, 1, 14)}
    for number in (15, 1):
        signal.signal(number, signal.SIG_DFL)
    monkeypatch.setattr(sys, "unraisablehook", sys.unraisablehook)
    made = StopRequests()
    made.install()
    yield made
    made.disable_interrupts()
    for number, handler in before.items():
        signal.signal(number, handler)


def wait(condition, seconds=10):
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.005)


class SlowService:
    is_closed = False

    @property
    def is_alive(self):
        os.kill(os.getpid(), signal.SIGTERM)
        return True

    def close(self):
        time.sleep(0.15)  # three times as long as until it would be reminded
        self.is_closed = True


def test_a_service_that_ends_slowly_is_not_disturbed(requests):
    service = SlowService()
    requests.enable_interrupts()
    assert serve(argparse.Namespace(requests=requests), lambda note: service) == 0
    assert service.is_closed


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_a_stop_request_is_deferred_until_modules_are_loaded(requests, number):
    os.kill(os.getpid(), number)
    with pytest.raises(Stopped) as stopped:
        requests.enable_interrupts()
    assert stopped.value.number == number


def test_only_the_first_of_several_stop_signals_takes_effect(requests):
    requests.enable_interrupts()
    cleaned = False
    with pytest.raises(Stopped) as stopped:
        try:
            os.kill(os.getpid(), signal.SIGTERM)
        except Stopped:
            for number in (signal.SIGINT, signal.SIGHUP, signal.SIGTERM, signal.SIGINT):
                os.kill(os.getpid(), number)
            time.sleep(0.15)  # it is reminded, and unwinds already
            cleaned = True
            raise
    assert cleaned
    assert stopped.value.number == requests.number == signal.SIGTERM


def in_a_destructor():
    class Thing:
        def __del__(self):
            os.kill(os.getpid(), signal.SIGTERM)

    Thing()


def in_a_function_that_catches_all():
    with contextlib.suppress(BaseException):
        os.kill(os.getpid(), signal.SIGTERM)


def in_a_callback():
    import weakref

    class Thing:
        pass

    thing = Thing()
    reference = weakref.ref(thing, lambda gone: os.kill(os.getpid(), signal.SIGTERM))
    del thing
    return reference


@pytest.mark.parametrize("swallow", [in_a_destructor, in_a_function_that_catches_all, in_a_callback])
def test_a_stop_request_is_raised_again_if_its_exception_is_swallowed(requests, capsys, swallow):
    requests.enable_interrupts()
    with pytest.raises(Stopped):
        swallow()
        time.sleep(10)
    assert capsys.readouterr().err == ""


def test_a_stop_request_does_not_interrupt_generator_cleanup(requests):
    requests.enable_interrupts()
    steps = []

    def numbers():
        try:
            yield 1
        finally:
            time.sleep(0.12)
            steps.append("closed")

    def consume():
        for _ in numbers():
            os.kill(os.getpid(), signal.SIGTERM)

    with pytest.raises(Stopped):
        consume()
    assert steps == ["closed"]


def test_a_stop_request_has_no_effect_once_the_outcome_is_final(requests):
    requests.enable_interrupts()
    requests.disable_interrupts()
    os.kill(os.getpid(), signal.SIGTERM)
    time.sleep(0.12)
    assert requests.number == signal.SIGTERM


def test_signals_that_were_ignored_stay_ignored_and_handlers_are_told_apart():
    code = (
        "import signal\nfrom mrcore.cli.entry import StopRequests\nr = StopRequests(); r.install()\n"
        "print(signal.getsignal(1) is signal.SIG_IGN, r.is_handler(signal.getsignal(15)), r.is_handler(signal.SIG_DFL))"
    )
    command = ["env", "--ignore-signal=HUP", sys.executable, "-P", "-c", code]
    assert subprocess.run(command, capture_output=True, check=True).stdout == b"True True False\n"


def test_the_entry_point_imports_few_modules_before_handling_signals():
    code = "import sys; before = set(sys.modules); import mrcore.cli.entry; print(*sorted(set(sys.modules) - before))"
    out = subprocess.run([sys.executable, "-P", "-c", code], capture_output=True, check=True).stdout.decode().split()
    assert set(out) - {"__future__"} == {"mrcore", "mrcore.cli", "mrcore.cli.entry", "mrcore.cli.stop_requests"}
    assert entry_module.__name__ in out
