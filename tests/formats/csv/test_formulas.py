"""Cells that a spreadsheet would run get an apostrophe, wherever the pieces of the text end."""

import csv
import io
import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mrcore.formats.csv.csv_header import encode_row
from mrcore.formats.csv.formulas import FormulaEscaper

FORMULAS = ["=1+1", "+1+1", "-2+3", "@SUM(A1)", "\t=1", "\tx", "\r=1", "  =1", "\n=1", "\xa0@a", "\uff1d1", "-", "+49"]
FORMULAS += ['=HYPERLINK("a","b")', "-1,5", "-1\n=2"]
HARMLESS = ["a=1", "-5", "-1.5", "-1e-07", "-inf", " a", "", 'a,"=1', "a\n=1", "a,=1", '"=1"', "\u20ac5", "'=1"]


RUNNING = ["=SUM(A1:A9)", "=A1", "=1+1", "= b2", "=-(x)", "='My Sheet'!A1", '=HYPERLINK("http://a","b,c")', " \t=A1"]
RUNNING += ["=cmd|' /C calc'!A0", "-2+3+cmd|' /C calc'!A0", "@SUM(1)", "+sum(a1:a9)", '-Hyperlink ("a")', "-LOG(A1)"]
RUNNING += ['-log(webservice("a"))', "+_xlfn.CONCAT(A1)", "==SUM(A1)", "\uff1dSUM(A1)", '+1\n+IMPORTXML("a")']
ORDINARY = ["-5", "+49 30 1234", "+1 (555) 123-4567", "@ann", "@ann (admin)", "@sum", "-log(p)", "-Log10(P)", "====="]
ORDINARY += ["=", "=)", "=> next", "== Title ==", "- see the text (below)", "-f(x)", "a=SUM(1)", "a|b", "'=A1", "\tx"]


def escaped(text, form, size, is_strict=True):
    pieces = [text[at : at + size] for at in range(0, len(text), size)]
    return b"".join(FormulaEscaper(form, is_strict=is_strict).escape(pieces))


@pytest.mark.parametrize("size", [1, 7, 1000])
@pytest.mark.parametrize(("form", "delimiter"), [("csv", b","), ("tabs", b"\t")])
def test_the_default_rule_escapes_only_what_would_run(form, delimiter, size):
    text = encode_row([*RUNNING, *ORDINARY], delimiter)
    wanted = encode_row([*[f"'{cell}" for cell in RUNNING], *ORDINARY], delimiter)
    assert escaped(text, form, size, is_strict=False) == wanted


@pytest.mark.parametrize(
    ("last_cell", "has_formula"),
    [(b"-5", False), (b'"a,\n=A1"', False), (b"=A1", True), (b"=" * 300_000, False), (b"=A" * 300_000, True)],
    ids=lambda value: str(value)[:12],
)
def test_a_file_is_searched_to_its_end(tmp_path, last_cell, has_formula):
    (tmp_path / "part").write_bytes(text := b'-1,"a\n,b"\n' * 60_000 + last_cell + b"\n")
    with open(tmp_path / "part", "rb") as file:
        escaper = FormulaEscaper("csv", is_strict=False)
        assert escaper.has_formula(file.fileno()) == has_formula
        expected = text.removesuffix(last_cell + b"\n") + b"'" * has_formula + last_cell + b"\n"
        assert b"".join(map(bytes, escaper.escape_file(file.fileno()))) == expected


@pytest.mark.parametrize("size", [1, 7, 1000])
@pytest.mark.parametrize(("form", "delimiter"), [("csv", b","), ("tabs", b"\t")])
def test_formulas_get_an_apostrophe_and_all_else_stays(form, delimiter, size):
    text = encode_row(FORMULAS, delimiter) + encode_row([*HARMLESS, None, -3, -2.5], delimiter)
    wanted = encode_row([f"'{one}" for one in FORMULAS], delimiter) + encode_row([*HARMLESS, None, -3, -2.5], delimiter)
    assert escaped(text, form, size) == wanted


@given(st.lists(st.lists(st.text('=-@ a1,"\n\r\t', max_size=5), min_size=1, max_size=3)), st.integers(1, 9))
def test_another_reader_finds_the_same_cells_and_no_formula(rows, size):
    text = escaped(b"".join(map(encode_row, rows)), "csv", size).decode()
    wanted = [[("'" if re.match(r"(?!-1+\Z)[ \n]*[=\-@\t\r]", cell) else "") + cell for cell in row] for row in rows]
    assert list(csv.reader(io.StringIO(text, newline=""))) == wanted


def test_pairs_have_no_quotes_but_a_spreadsheet_would_take_them_off():
    text = b'=a\t-1\n"=b"\t2\n"c\t=d\ne\r@f\t3\n'
    assert escaped(text, "tsv", 3) == b"'=a\t-1\n\"'=b\"\t2\n\"c\t'=d\ne\r'@f\t3\n"
