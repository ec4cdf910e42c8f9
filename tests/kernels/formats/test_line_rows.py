"""The reader of lines as rows, on single buffers."""

from __future__ import annotations

import pytest

from mrcore.engine.regex.search import matcher_of
from mrcore.kernels.formats.line_rows import LINE, MATCHED, LineReader
from mrcore.kernels.values.columns import Columns


def test_lines_end_with_lf_or_with_the_final_text() -> None:
    columns = Columns(["string"])
    text = "a\r\n\né\nlast".encode()
    reader = LineReader(columns, [LINE])
    reader.begin(text)
    assert reader.read(len(text), 4, False) == 2 and columns.values(0) == ["a\r", ""] and reader.starts(10) == [10, 13]
    assert reader.read(len(text), 99, False) == 1 and reader.read(len(text), 99, False) == 0 and reader.next == 7
    assert reader.read(len(text), 99, True) == 1 and columns.values(0) == ["last"] and reader.next == len(text)


def test_a_batch_ends_before_a_faulty_line() -> None:
    columns = Columns(["bool", "float", "int"])
    text = b"1 1\nx\n- 2\n3 " + b"9" * 20 + b"\n1e999 4\n5 \xff\n"
    reader = LineReader(columns, [MATCHED, 0, 1], matcher_of(r"(\S+) (\S+)", [1, 2], is_python=True))
    reader.begin(text)
    assert reader.read(len(text), len(text), True) == 3
    assert [columns.values(at) for at in range(3)] == [[True, False, True], [1.0, None, None], [1, None, 2]]
    faults = []
    while reader.read(len(text), len(text), True) == 0 and reader.fault:
        faults.append((reader.fault, reader.fault_column, reader.fault_at))
        reader.begin(text, reader.fault_end)
    assert faults == [("too large", 2, 10), ("too large", 1, 33), ("not utf-8", -1, 43)]
    assert reader.failures == {0: (1, b"x"), 1: (1, b"-")}


@pytest.mark.parametrize(("kind", "source"), [("int", LINE), ("string", MATCHED), ("string", 1)])
def test_columns_must_fit_their_sources(kind: str, source: int) -> None:
    with pytest.raises(ValueError, match=f"type {kind}"):
        LineReader(Columns([kind]), [source], matcher_of("a", [0]))
