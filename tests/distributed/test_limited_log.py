"""A log that others cannot fill."""

from mrcore.distributed.limited_log import LINES_MAX, LimitedLog


def test_lines_that_come_too_fast_are_counted_and_left_out():
    lines = []
    now = [5.0]
    log = LimitedLog(lines.append, lambda: now[0])
    for number in range(LINES_MAX + 7):
        log(str(number))
    assert lines == [str(number) for number in range(LINES_MAX)]
    now[0] += 1
    log("a")
    log("b")
    assert lines[LINES_MAX:] == ["a (7 earlier lines were suppressed)", "b"]
