"""The one line of a user's exception, whatever the exception is like; and what it advises."""

import pytest

import mrcore as mr
from mrcore.engine.python.user_code import UserErrors, user_traceback
from mrcore.errors import MrcoreError, UserCodeError


class ExitsAsText(Exception):
    def __str__(self):
        raise SystemExit(7)


class TracebackRaises(Exception):
    __traceback__ = property(lambda self: 1 / 0, lambda self, value: None)


class OfOurs(mr.MrcoreError):
    pass


class OfUsage(mr.UsageError):
    pass


def line_of(function):
    with pytest.raises(UserCodeError) as caught, UserErrors(lambda: "here"):
        function()
    assert ": :" not in str(caught.value)
    return str(caught.value).replace(__file__, "FILE"), caught.value


def raising(error):
    def function():
        raise error

    return function


@pytest.mark.parametrize(
    "error", [AssertionError(), StopIteration(), ValueError(""), ValueError(" "), KeyError()], ids=repr
)
def test_an_exception_without_a_message_names_where_it_was_raised(error):
    line = raising.__code__.co_firstlineno + 2
    said, _ = line_of(raising(error))
    assert said.startswith(f"{type(error).__name__} at FILE line {line}, in function")
    assert ": here" in said and "traceback" in said


@pytest.mark.parametrize(
    ("error", "text"),
    [
        (ExitsAsText(), "ExitsAsText: (no message): here: see its traceback"),
        (TracebackRaises("x"), "TracebackRaises: x: here: see its traceback"),
        (OfOurs("mine"), "OfOurs: mine: here: see its traceback"),
        (OfUsage("mine"), "OfUsage: mine: here: see its traceback"),
    ],
    ids=lambda value: type(value).__name__,
)
def test_a_misbehaving_exception_is_still_a_user_code_error(error, text):
    said, caught = line_of(raising(error))
    assert said == text
    assert "in function" in caught.user_traceback and "raise error" in caught.user_traceback


def test_mrcore_errors_propagate_unchanged():
    with pytest.raises(mr.UsageError, match=r"^ours$"), UserErrors(lambda: "here"):
        raise mr.UsageError("ours")
    assert issubclass(OfOurs, MrcoreError)


def test_a_traceback_of_what_fails_to_be_printed_has_its_frames():
    try:
        raise TracebackRaises("x")
    except TracebackRaises as error:
        assert "test_a_traceback_of_what_fails" in user_traceback(error)


@pytest.mark.parametrize(
    "function",
    [
        lambda: b"a b".split(" "),
        lambda: b"a" + "b",
        lambda: b"a".startswith("a"),
        lambda: "a" in b"a",
        lambda: b"a".replace("a", "b"),
        lambda: __import__("re").sub("a", "b", b"a"),
        lambda: b"a".format(1),
        lambda: "a" + b"b",
        lambda: ",".join([b"a"]) or None,
        lambda: b"a".find("a"),
        lambda: b"a".strip("a"),
    ],
)
def test_using_bytes_as_str_suggests_an_encoding(function):
    said, _ = line_of(function)
    assert "records are bytes without encoding='utf-8', in read_text() or in the job's class: see its traceback" in said


@pytest.mark.parametrize("function", [lambda: 1 + "a", lambda: len(3), lambda: b"a".nothing])
def test_other_mistakes_do_not_suggest_an_encoding(function):
    assert "encoding" not in line_of(function)[0]


def test_the_encoding_advice_works(tmp_path):
    (tmp_path / "in").write_text("a b\n")
    assert mr.read_text(tmp_path / "in", encoding="utf-8").map(lambda line: line.split(" ")).take(1) == [["a", "b"]]


@pytest.mark.parametrize(("items", "index"), [(3, 2), (1000, 700)])
def test_an_item_is_known_by_its_index_among_all(items, index):
    data = mr.from_items(range(items)).map(lambda item: 1 // (item - index))
    with pytest.raises(UserCodeError, match=rf": item {index} of from_items, map task"):
        data.collect(mr.Inline())
    behind = mr.from_items([(1, 2)]).group_by_key()
    with pytest.raises(UserCodeError, match=r"key 1, reduce task 0"):
        behind.map(lambda group: 1 // 0).collect(mr.Inline())
