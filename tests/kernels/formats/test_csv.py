"""The CSV kernel on every CPU path of this machine, against a parser that goes through the text by characters."""

from __future__ import annotations

import datetime
import decimal
import math
import random
from collections.abc import Iterator
from decimal import Decimal

import pytest
from csv_reference import parse
from hypothesis import given
from hypothesis import strategies as st
from text_windows import read_all

from mrcore.kernels.base import cpu
from mrcore.kernels.formats.csv import EXACT, FAULTS, GAPS, GUESSED, SHORTEST, CsvReader
from mrcore.kernels.values.columns import BATCH, Columns

SCAN = 32768  # MR_CSV_SCAN


@pytest.fixture(scope="module", params=cpu.available(), autouse=True)
def level(request: pytest.FixtureRequest) -> Iterator[str]:
    """Runs each test once on each CPU path."""
    with cpu.forced(request.param):
        yield request.param


def read(text: bytes, types: tuple[str, ...], window: int = 0, **options) -> tuple[list[tuple], str]:
    """All rows before the first faulty one, and what is wrong with it."""
    columns = Columns(types)
    return read_all(CsvReader(columns, len(types), range(len(types)), **options), columns, text, window)


def expected(text: bytes, types: tuple[str, ...]) -> tuple[list[tuple], str]:
    """The same by the reference."""
    rows, fault = parse(text, len(types))
    found = []
    for row in rows:
        try:
            found.append(tuple([field.value(kind) for field, kind in zip(row, types, strict=True)]))
        except ValueError as error:
            return found, str(error)
    return found, fault


def same(found: tuple[list[tuple], str], wanted: tuple[list[tuple], str]) -> bool:
    """Whether they are equal, where NaN equals NaN."""
    return repr(found) == repr(wanted)


PIECES = st.sampled_from(
    [
        b",",
        b",",
        b"\n",
        b"\n",
        b"\r\n",
        b'"',
        b'""',
        b'"a,b"',
        b'"x\ny"',
        b"1",
        b"-7",
        b"2.5",
        b"1e3",
        b"ab",
        b" ",
        b"nan",
        b"\xc3\xa9",
        b"\r",
        b"\0",
        b"\xff",
    ]
)
KINDS = st.sampled_from(["string", "binary"])


@given(st.lists(PIECES, max_size=40).map(b"".join), st.integers(1, 4), KINDS, st.sampled_from([0, 1, 70, 200]))
def test_any_text_is_read_as_the_reference_reads_it(text, fields, kind, window):
    types = (kind,) * fields
    assert same(read(text, types, window), expected(text, types))


FIELDS = st.one_of(
    st.integers(-(1 << 64), 1 << 64).map(str),
    st.floats(allow_nan=False).map(repr),
    st.text(max_size=9),
    st.sampled_from(["", "nan", "inf", "-Infinity", "007", " 5 ", "+3", "1_0", "1e999", ".5", "5."]),
)


def quoted(text: str) -> str:
    return f'"{text.replace(chr(34), 2 * chr(34))}"' if any(letter in text for letter in ',"\r\n') else text


@given(st.lists(st.tuples(FIELDS, FIELDS, FIELDS), max_size=30), st.permutations(["int", "float", "string"]))
def test_typed_columns_are_those_of_the_reference(rows, types):
    text = "".join(",".join(map(quoted, row)) + "\n" for row in rows).encode("utf-8", "surrogatepass")
    assert same(read(text, tuple(types)), expected(text, tuple(types)))


@pytest.mark.parametrize("size", [0, 1, 63, 64, 65, SCAN - 1, SCAN, SCAN + 1, 3 * SCAN])
def test_a_row_of_any_length_and_the_rows_after_it_are_read(size):
    text = b'"%s",1\n' % (b"a," * (size // 2) + b"b" * (size % 2)) + b"x,2\n" * 3
    assert read(text, ("string", "int")) == ([(text[1 : size + 1].decode(), 1), *[("x", 2)] * 3], "")


def test_input_may_have_more_rows_than_a_batch_and_more_fields_than_a_scan():
    rows = 3 * BATCH + 1
    assert read(b"1,2\n" * rows, ("int", "int")) == ([(1, 2)] * rows, "")
    wide = SCAN + 100
    columns = Columns(("int",))
    reader = CsvReader(columns, wide, (wide - 1,))
    text = b"," * (wide - 1) + b"7\n" + b"," * (wide - 1) + b"8\n"
    reader.begin(text)
    found = []
    while reader.read(len(text), len(text), True):
        found += columns.values(0)
    assert (found, reader.fault) == ([7, 8], "")


@pytest.mark.parametrize(
    ("text", "fault", "at", "column"),
    [
        (b"1,x\n2\n", "few fields", 5, -1),
        (b"1,x\n2,3,4\n", "many fields", 7, -1),
        (b'1,x\n2,x"y\n', "bare quote", 7, -1),
        (b'1,x\n2,"x"y\n', "after quote", 9, -1),
        (b'1,x\n2,"y\n', "open quote", 6, -1),
        (b"1,x\nz,y\n", "other type", 4, 0),
        (b"1,x\n9223372036854775808,y\n", "too large", 4, 0),
        (b"1,x\n2,a\xff\n", "not utf-8", 7, 1),
        (b"1,x\n007,y\n", "zeros first", 4, 0),
        (b"1,x\n+7,y\n", "zeros first", 4, 0),
    ],
)
def test_faults_name_row_byte_and_column(text, fault, at, column):
    columns = Columns(("int", "string"))
    reader = CsvReader(columns, 2, (0, 1), (True, True))
    reader.begin(text)
    assert reader.read(len(text), len(text), True) == 1
    assert columns.dicts(("a", "b")) == [{"a": 1, "b": "x"}]
    for _ in range(2):  # and again, if somebody asks again
        assert reader.read(len(text), len(text), True) == 0
        assert (reader.fault, reader.fault_at, reader.fault_column, reader.next) == (fault, at, column, 4)
    assert fault in FAULTS


@pytest.mark.parametrize(
    ("kind", "plain", "padded"),
    [("int", b"0", b"007"), ("int", b"-10", b"-07"), ("float", b"0.5", b"00.5"), ("float", b"-0.25", b"-01.5")],
)
def test_leading_zeros_are_detected_after_many_plain_numbers(kind, plain, padded):
    columns = Columns((kind,))
    text = (plain + b"\r\n") * 40 + padded + b"\r\n"
    reader = CsvReader(columns, 1, (0,), (True,))
    reader.begin(text)
    assert reader.read(len(text), len(text), True) == 40
    assert columns.values(0) == [float(plain)] * 40
    assert (reader.read(len(text), len(text), True), reader.fault) == (0, "zeros first")


def test_a_byte_that_is_not_utf_8_is_found_at_any_place_of_a_short_text():
    reader = CsvReader(Columns(("string",)), 1, (0,))
    for at, behind in [(before, more) for before in range(18) for more in range(18)]:
        text = b"a" * at + b"\x80" + b"a" * behind + b"\n"
        reader.begin(text)
        assert (reader.read(len(text), len(text), True), reader.fault, reader.fault_at) == (0, "not utf-8", at)


def test_strings_after_plain_rows_are_checked_and_unquoted():
    plain = b"plain,1\n" * 3
    for at, behind in [(before, more) for before in range(35) for more in range(20)]:
        front = b"a" * at
        back = b"b" * behind
        text = plain + b'"%b""%b",2\n"%b",3\n%b\x80%b,4\n' % (front, back, front, front, back)
        rows, fault = read(text, ("string", "int"))
        assert (rows[3:], fault) == ([(f'{"a" * at}"{"b" * behind}', 2), ("a" * at, 3)], "not utf-8")


@pytest.mark.parametrize("level", cpu.available())
def test_separators_of_any_density_are_found_on_every_cpu_level(level):
    rng = random.Random(11)
    rows = [tuple("x" * rng.randrange(most) or None for _ in range(2)) for most in (1, 2, 5, 90) for _ in range(400)]
    with cpu.forced(level):
        assert read("".join(f"{a or ''},{b or ''}\n" for a, b in rows).encode(), ("string", "string")) == (rows, "")


def test_rows_after_a_faulty_one_can_be_read():
    text = b'1,a\nx,"b\nc"\n3,c\n'
    columns = Columns(("int", "string"))
    reader = CsvReader(columns, 2, (0, 1))
    reader.begin(text)
    assert (reader.read(len(text), len(text), True), reader.read(len(text), len(text), True)) == (1, 0)
    assert reader.fault_end == text.index(b"3,c")
    reader.begin(text, reader.fault_end)
    assert reader.read(len(text), len(text), True) == 1
    assert (columns.values(0), reader.starts(100)) == ([3], [100 + text.index(b"3,c")])


def test_only_rows_that_begin_before_the_stop_are_read():
    text = b"1\n2\n3\n"
    columns = Columns(("int",))
    reader = CsvReader(columns, 1, (0,))
    reader.begin(text)
    assert reader.read(len(text), 3, True) == 2
    assert (columns.values(0), reader.next) == ([1, 2], 4)
    assert (reader.read(len(text), 3, True), reader.fault) == (0, "")


def test_the_reader_honours_delimiter_quote_and_null_options():
    assert read(b"1;2\n", ("int", "int"), delimiter=b";") == ([(1, 2)], "")
    assert read(b"'a,b',2\n", ("string", "int"), quote=b"'") == ([("a,b", 2)], "")
    assert read(b'"a,2\n', ("string", "int"), quote=b"") == ([('"a', 2)], "")
    text = b'NA,-,"NA"\nx,1,-\n'
    assert read(text, ("string", "int", "string"), nulls=(b"NA", b"-")) == ([(None, None, "NA"), ("x", 1, None)], "")
    assert read(b"\n1\n\n", ("int",)) == ([(None,), (1,), (None,)], "")


def test_a_number_is_read_the_same_wherever_it_stands():
    for text in (b"12345678", b"-1234.5678", b"0.000123", b"99999999999999999999.5", b"1e-7"):
        for before in (b"", b"9" * 20 + b",", b"-.e" * 6 + b","):
            row = before + text + b"\n"
            types = ("string", "float") if before else ("float",)
            rows, fault = read(row, types)
            assert (rows[0][-1], fault) == (float(text), "")
            assert math.copysign(1, rows[0][-1]) == math.copysign(1, float(text))


@pytest.mark.sampled(3)
@pytest.mark.parametrize("kind", ["int", "float"])
@pytest.mark.parametrize("guessed", [0, GUESSED, GUESSED | GAPS | SHORTEST | EXACT])
@pytest.mark.parametrize("end", [b"\n", b"\r\n"])
def test_numbers_in_any_lane_are_read_as_on_the_scalar_path(kind, guessed, end):
    rng = random.Random(7)
    odd = [bytes(rng.choices(b"0000123456789..--+ e/:", k=rng.randrange(11))) for _ in range(1500)]
    for _ in range(1500):  # around the 16 bytes that two words hold
        digits = bytearray(rng.choices(b"00123456789999", k=rng.randrange(7, 19)))
        for byte in rng.choices(b"....-e:", k=rng.choice([0, 1, 1, 1, 2])):
            digits[rng.randrange(len(digits))] = byte
        odd.append(rng.choice([b"", b"-"]) + digits)
    plain = [b"%d" % rng.randrange(1, rng.choice([999, 10**12])) for _ in range(20)]
    fields = [one for text in odd for one in (*rng.choices(plain, k=rng.randrange(5)), text)]
    text = b"".join([b"x," + field + end for field in fields])

    def everything():
        columns = Columns((kind,))
        found = []
        at = 0
        reader = CsvReader(columns, 2, (1,), (guessed,))
        while at < len(text):
            reader.begin(text, at)
            while reader.read(len(text), len(text), True):
                found += columns.values(0)
            found.append((reader.fault, reader.next))
            at = reader.fault_end if reader.fault else len(text)
        return repr((found, reader.take_findings()))

    found = everything()
    with cpu.forced("scalar"):
        assert found == everything()


def _count_rounded(texts):
    columns = Columns(("float",))
    reader = CsvReader(columns, 1, (0,), (GUESSED | EXACT,))
    text = "".join(f"{text}\n" for text in texts).encode()
    reader.begin(text)
    while reader.read(len(text), len(text), True):
        pass
    assert not reader.fault
    return sum(count for _, count, *_ in reader.take_findings())


def test_printed_floats_lose_no_digits():
    rng = random.Random(3)
    values = [rng.choice([-1, 1]) * rng.random() * 10.0 ** rng.randint(-8, 9) for _ in range(3000)]
    extremes = [rng.random() * 10.0 ** rng.randint(-300, 300) for _ in range(500)] + [2.0**n for n in range(-60, 70)]
    texts = [form % value for value in values for form in ("%r", "%.17g", "%.18e", "%.12f", "%.20f")]
    assert _count_rounded([*texts, *map(repr, extremes), "0.000000000000000000", "1.5000000000000000000000"]) == 0


def test_a_number_loses_digits_exactly_if_no_float_is_printed_so():
    rng = random.Random(4)
    texts = ["12345678901234567.89", "99999999999999.99", "1234567890123456.25", "9007199254740993", "1." + "3" * 60]
    texts += [".".join(str(rng.randrange(10 ** rng.randint(1, most))) for most in (17, 20)) for _ in range(900)]
    for text in texts:
        places = -Decimal(text).normalize(decimal.Context(prec=99)).as_tuple().exponent
        is_shortest = Decimal(repr(float(text))) == Decimal(text)
        written_places = len(text.partition(".")[2])
        is_printed = any(n >= 6 and Decimal(f"{float(text):.{n}f}") == Decimal(text) for n in (places, written_places))
        assert _count_rounded([text]) == (not is_shortest and not is_printed), text


def test_each_column_has_its_own_separators():
    text = "1.234,5;1,234.5;1\u00a0240,5;2\u202f000 000,5;1.5\n".encode()
    rows, fault = read(text, ("float",) * 5, delimiter=b";", separators=[b",.", b".,", b", ", b", ", b"."])
    assert (rows, fault) == ([(1234.5, 1234.5, 1240.5, 2000000.5, 1.5)], "")


@pytest.mark.parametrize("window", [0, 1])
@pytest.mark.parametrize("last", [b"x,y\n", b'"x",y\n'])  # quotes choose the scan by bytes
def test_complete_rows_are_no_comments(window, last):
    text = b"# note\n#fff,1\n# a, b, c\n" * 20 + last
    rows, fault = read(text, ("binary", "binary"), window, comment=b"#", keeps_rows=True)
    assert (rows, fault) == ([(b"#fff", b"1")] * 20 + [(b"x", b"y")], "")


def test_quotes_count_in_complete_rows_and_not_in_comments():
    text = b'# 5" disk\n#a,"b\n#c"\n# one " quote, and, more\n#d,"e,f"\n'
    rows, fault = read(text, ("binary", "binary"), comment=b"#", keeps_rows=True)
    assert (rows, fault) == ([(b"#a", b"b\n#c"), (b"#d", b"e,f")], "")
    assert read(b'#a,5" disk\n', ("binary", "binary"), comment=b"#", keeps_rows=True)[1] == "bare quote"


def test_repeated_dates_and_nulls_between_them_are_read_correctly():
    """A time with the text of the one before is not read again, and a null between them is none."""
    first = datetime.date(2026, 3, 2)
    second = datetime.date(2026, 3, 3)
    days = [first, first, None, None, first, second, second, first] * 500  # also at the border of a batch
    text = b"".join([b"%s,1\n" % (b"NA" if day is None else str(day).encode()) for day in days])
    assert read(text, ("date", "int"), nulls=[b"NA"]) == ([(day, 1) for day in days], "")
    assert read(b"2026-03-02,1\n2026-03-0x,1\n", ("date", "int"))[0] == [(first, 1)]


DIALECT_PIECES = st.sampled_from(
    [
        b",",
        b",",
        b"\t",
        b"\n",
        b"\n",
        b"\r\n",
        b'"',
        b'""',
        b'"a,b"',
        b'"x\ny"',
        b'\\"',
        b"\\",
        b"#",
        b"h,i\n",
        b" ",
        b"1",
        b"a,b\n" * 20,
        b"x" * 70,
    ]
)
DIALECTS = st.fixed_dictionaries(
    {},
    optional={
        "delimiter": st.just(b"\t"),
        "escape": st.just(b"\\"),
        "comment": st.just(b"#"),
        "lazy_quotes": st.just(True),
        "skip_spaces": st.just(True),
        "drop_empty": st.just(True),
        "leading": st.just(1),
        "trailing": st.just(2),
        "header": st.just(b"h,i"),
        "keeps_rows": st.just(True),
    },
)


@given(st.lists(DIALECT_PIECES, max_size=30).map(b"".join), DIALECTS, st.sampled_from([1, 70, 200]))
def test_a_dialect_is_read_alike_in_any_windows(text, dialect, window):
    types = ("binary", "binary")
    assert read(text, types, window, **dialect) == read(text, types, **dialect)


@given(st.lists(PIECES, max_size=40).map(b"".join), st.integers(1, 4), st.sampled_from([0, 70]))
def test_the_scan_by_bytes_agrees_with_the_reference(text, fields, window):
    types = ("binary",) * fields
    assert same(read(text, types, window, comment=b"#"), expected(text, types))


@pytest.mark.parametrize("before", [SCAN - 9, SCAN - 1, SCAN])
def test_a_comment_with_many_delimiters_may_cross_the_end_of_a_scan(before):
    text = b"x" * (before - 3) + b",y\n#" + b"," * (2 * SCAN) + b"\na,b\n"
    rows, fault = read(text + b"c,d\n" * 20_000, ("binary", "binary"), comment=b"#")
    assert (len(rows), rows[1], fault) == (20_002, (b"a", b"b"), "")


@given(st.lists(PIECES, max_size=40).map(b"".join), st.integers(1, 4), st.sampled_from([0, 1, 70, 200]))
def test_lines_are_split_from_the_right_as_rsplit_splits_them(text, fields, window):
    lines = [line + b"," * fields for line in text.replace(b"\r", b"").split(b"\n")]
    rows = [tuple(value or None for value in line.rsplit(b",", fields - 1)) for line in lines]
    assert read(b"\n".join(lines), ("binary",) * fields, window, quote=b"", from_right=True) == (rows, "")


@pytest.mark.parametrize("size", [0, 1, 63, 64, 65, SCAN - 1, SCAN, SCAN + 1, 3 * SCAN])
def test_the_first_field_takes_any_number_of_delimiters_from_the_right(size):
    text = b"a%s,1\n" % (b"," * size) + b"x,2\ny\n"
    rows = [("a" + "," * size, 1), ("x", 2)]
    assert read(text, ("string", "int"), quote=b"", from_right=True) == (rows, "few fields")
