"""Decides the columns and types of JSON before a job reads it, by a look at the beginning of each file.

A column has the type of its values; ints and floats together are floats. It is of type ``json`` if no other type keeps
all of them, or if all are null. Values inside objects are columns, too, whose names are paths such as ``user.name``.

The sample takes a line whatever its values are, because a job may not read the faulty ones. Of a very long line it
holds only an outline.
"""

from __future__ import annotations

import functools
import json
import re
from collections import Counter
from typing import Any

import msgspec

from mrcore.errors import BadRecordError, InputError, MrcoreError, StoreUnavailableError, shown, suppress_unless_outage
from mrcore.formats.codecs.decompression import expect_heads, open_head, open_start
from mrcore.formats.csv.csv_header import utf_16
from mrcore.formats.csv.csv_schema import FILES_MAX, SAMPLE_BYTES
from mrcore.formats.discovery.inputs import find_inputs, sampled
from mrcore.formats.json.json_documents import LOOK_BYTES, LinesOfDocuments, is_document, read_up_to
from mrcore.formats.row_form import BOM, Column, check_type
from mrcore.kernels.formats.csv import is_missing
from mrcore.kernels.formats.json import JsonPass, shapes_of
from mrcore.storage.inputs import streams
from mrcore.storage.inputs.mapped import STDIN, read_unchanged, show_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from mrcore.formats.codecs.decompression import Reading
    from mrcore.formats.discovery.inputs import Input

    Path = tuple[str, ...]

COLUMNS_MAX = 20_000
INNER_MAX = 1000  # columns inside objects, because the keys of some objects are data
# more keys, of which rows have less than one in a hundred, are data, too
SPARSE_COLUMNS = 1000
SPARSE_SHARE = 100
KEYS_MAX = 10 * COLUMNS_MAX  # that are remembered; a large file with ids as keys may have more than memory holds
PIPE_BYTES = 16 << 20  # that are held to find the end of a first row
DEPTH_MAX = 200  # MR_JSON_DEPTH

# What values a key has, as bits. Floats do not have all LONG ints, and int64 has no HUGE ones.
_INT, _LONG, _HUGE, _FLOAT, _TEXT, _MARKER, _BOOL, _NESTED, _NOT_FINITE = [1 << bit for bit in range(9)]
_INTS = _INT | _LONG | _HUGE
_NUMBERS = _INTS | _FLOAT
_EXAMPLES_MAX = 8  # keys for which the sample is searched again
_KINDS: dict[type, int] = {int: _INT, float: _FLOAT, bool: _BOOL, dict: _NESTED, list: _NESTED, type(None): 0}
_HOLDS = {"int": _INT | _LONG, "float": _INT | _FLOAT, "string": _TEXT | _MARKER, "bool": _BOOL}
_NAMES = {
    _INT | _FLOAT: "numbers",
    _LONG | _HUGE: "long integers",
    _TEXT | _MARKER: "strings",
    _BOOL: "booleans",
    _NESTED: "objects or arrays",
}


class JsonColumns(msgspec.Struct, frozen=True):
    """The columns of rows, and those inside their values.

    Attributes:
        has_documents: as of :class:`mrcore.formats.row_form.JsonLines`.
        notes: what the user should know of them.
        is_whole: they were inferred from all rows.
    """

    columns: tuple[Column, ...]
    inner: tuple[Column, ...]
    has_documents: bool = False
    notes: tuple[str, ...] = ()
    is_whole: bool = False


def find_json_columns(
    inputs: Sequence[Input],
    types: Mapping[str, str],
    nulls: Sequence[str] = (),
    *,
    infers_all: bool = False,
    unites: bool = False,
) -> JsonColumns:
    """Returns the columns of files, in the order in which their keys appear.

    Args:
        types: by name, the types that the user states. Their columns need not be in the files.
        nulls: texts that stand for null.
        infers_all: look at all rows of all files, none of which is a pipe.
        unites: look at the beginning of every file.

    Raises:
        InputError: a file cannot be read.
        BadRecordError: no line that was looked at is an object.
        UsageError: ``types`` has an unknown type.
    """
    is_each = infers_all or unites
    some = sorted(inputs if is_each else sampled(inputs, from_start=True), key=lambda source: source.path)
    with expect_heads(some, SAMPLE_BYTES):
        return _find_json_columns(inputs, some, types, nulls, is_each=is_each, infers_all=infers_all)


def _find_json_columns(
    inputs: Sequence[Input],
    ordered: Sequence[Input],
    types: Mapping[str, str],
    nulls: Sequence[str],
    *,
    is_each: bool,
    infers_all: bool,
) -> JsonColumns:
    sample = _Sample(nulls)
    cut = ""
    has_documents = False
    # A join may hold so few rows in memory, and then keeps only their columns.
    are_few = not any(source.is_stream for source in inputs) and sum(source.bytes for source in inputs) <= SAMPLE_BYTES
    count = len(ordered) if are_few or is_each else FILES_MAX
    for source in ordered[:count]:  # which do not depend on the order in which the files are given
        text, is_changed, is_all = first_lines(source)
        has_documents |= is_changed
        may_grow = source.state is None and not source.is_stream
        place = f"{show_input(source.path)}, {'row' if is_changed else 'line'}"
        if infers_all and not is_all:
            with suppress_unless_outage(InputError):  # the job says what is wrong with the file
                for text in all_lines(source):
                    sample.add(text, place)
                is_all = True
        else:
            sample.add(text, place)
        sample.is_whole &= is_all and not may_grow and len(inputs) <= count
        if not sample.rows and source.packing and not source.is_stream and not cut:
            with open_head(source, 1) as head:
                cut = head.cut
    if cut and not sample.rows and not types:  # so no column is known
        raise InputError(cut)
    if sample.faulty and not sample.rows and not cut:
        remedy = 'write one object per line, such as {"a": 1}, or one array of such objects'
        raise BadRecordError(f"not JSON lines: {sample.faulty}: {remedy}")
    found = sample.kinds
    stated = {}
    for name, kind in types.items():
        check_type(kind, is_json=True)
        path = (name,) if (name,) in found else tuple(name.split("."))
        stated[path] = Column(name, kind, path=path)
    keys, notes = sample.keys_of_columns([path[0] for path in stated])
    made = {path: sample.column(path) for path in found if path[0] in keys} | stated
    whole, inner = [[one for one in made.values() if (len(one.path) > 1) == is_inner] for is_inner in (False, True)]
    names = {one.name for one in whole}  # a key with a point in it comes before a path
    return JsonColumns(
        tuple(whole),
        tuple([one for one in inner if one.name not in names]),
        has_documents or _has_documents(ordered[count:]),
        (*notes, *sample.notes_of(whole)),
        sample.is_whole,
    )


def stated_json_columns(stated: Iterable[Column]) -> JsonColumns:
    """Returns the columns that a schema states. An object with a value that is a column is one, too."""
    whole = dict[str, Column]()
    inner = list[Column]()
    for column in stated:
        if len(column.path) > 1:
            inner.append(column)
            column = Column(column.path[0], "json", path=column.path[:1])
        if whole.setdefault(column.name, column).type == "json":
            whole[column.name] = column
    return JsonColumns(tuple(whole.values()), tuple(inner))


def names_documents(paths: Iterable[str | bytes], *, raw: bool) -> bool:
    """Whether any of the files that paths stand for may be a document.

    With a schema, they need not exist yet, and a named pipe need not have its writer before the job runs.
    """
    try:
        inputs = find_inputs(paths, raw=raw, look=True)
        return any(source.is_stream and source.path != STDIN for source in inputs) or _has_documents(sampled(inputs))
    except StoreUnavailableError:
        raise
    except MrcoreError:  # the job says so
        return False


def _has_documents(inputs: Sequence[Input]) -> bool:
    """Whether any of the files has an array of rows, or objects over several lines."""
    with expect_heads(inputs, LOOK_BYTES):
        for source in inputs:
            if is_document(_head_of(source)):
                return True
    return False


def _head_of(source: Input) -> bytes:
    """Returns the first bytes of a file's text, by the shortest way, because there may be very many files."""
    if source.size and not source.copy and not source.packing:
        head = read_unchanged(source.path, min(source.size, LOOK_BYTES), source.state)
        if head is not None:
            return head
    with open_start(source, SAMPLE_BYTES) as read:
        return read_up_to(read, LOOK_BYTES)


class _Sample:
    """The keys of rows, and what values they have.

    Attributes:
        kinds: of the values, by path.
        faulty: the first line that is no object, and why.
        is_whole: there are no other rows.
    """

    def __init__(self, nulls: Sequence[str]) -> None:
        self.kinds: dict[Path, int] = {}
        self.rows = 0
        self.faulty = ""
        self.is_whole = True
        self._nulls = frozenset(nulls)
        self._inner = 0
        self._markers: dict[Path, dict[str, None]] = {}
        self._texts: dict[str, str] = {}  # of keys that have numbers, the first string that is no marker
        self._counts = Counter[str]()  # of the rows that have each key

    def add(self, text: bytes, place: str) -> None:
        """Adds the rows of some lines."""
        decode = msgspec.json.Decoder().decode
        # Most rows have the keys and types of an earlier one, and say nothing new.
        for line, count in Counter((text if self._nulls else shapes_of(text)).split(b"\n")).items():
            try:
                row = decode(line)
            except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
                row = _tolerant(line)
            if type(row) is dict:
                if len(self._counts) >= KEYS_MAX:
                    row = {key: value for key, value in row.items() if key in self._counts}
                self._look(row, ())
                self._counts.update(dict.fromkeys(row, count))
                self.rows += count
        self._find_texts(text)
        if not self.rows and not self.faulty and (line := text.lstrip().partition(b"\n")[0].rstrip()):
            number = 1 + text.count(b"\n", 0, text.index(line))
            try:
                decode(line)
                why = f"{shown(line[:40])} is not an object"
            except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
                why = str(error)
            self.faulty = f"{place} {number}: {why}"

    def _find_texts(self, lines: bytes) -> None:
        """Keeps a string of each key that has numbers, too. The shapes of lines have lost it."""
        mixed = [path[0] for path, kinds in self.kinds.items() if len(path) == 1 and kinds & _TEXT and kinds & _NUMBERS]
        for key in [key for key in mixed[:_EXAMPLES_MAX] if key not in self._texts]:
            member = re.escape(json.dumps(key, ensure_ascii=False).encode(errors="replace")) + rb'\s*:\s*"([^"\n]*)"'
            texts = (match[1].decode(errors="replace") for match in re.finditer(member, lines))
            if text := next((text for text in texts if text not in self._nulls and not is_missing(text.encode())), ""):
                self._texts[key] = text[:60]

    def _look(self, row: dict[str, Any], above: Path) -> None:
        kinds = self.kinds
        for key, value in row.items():
            path = (*above, key)
            now = kinds.get(path)
            if now is None:
                if above and self._inner >= INNER_MAX:
                    continue
                now = 0
                self._inner = self._inner + bool(above)
            kind = _KINDS.get(type(value), _TEXT)
            if self._nulls and kind != _NESTED and (value if kind == _TEXT else json.dumps(value)) in self._nulls:
                kind = 0
            elif kind == _TEXT and not now & _TEXT and len(value) < 16 and is_missing(value.encode(errors="replace")):
                kind = _MARKER
                self._markers.setdefault(path, {})[value] = None
            elif kind == _INT and abs(value) > 1 << 53:
                kind = _LONG if -(1 << 63) <= value < 1 << 63 else _HUGE
            elif kind == _FLOAT and value - value:
                kind |= _NOT_FINITE
            kinds[path] = now | kind
            if type(value) is dict and len(path) <= DEPTH_MAX:
                self._look(value, path)

    def keys_of_columns(self, named: Sequence[str]) -> tuple[set[str], list[str]]:
        """Returns the keys that are columns, among them those that the user has named, and a note if some are not."""
        counts = self._counts
        is_sparse = len(counts) > SPARSE_COLUMNS and counts.total() * SPARSE_SHARE < len(counts) * self.rows
        if not is_sparse and len(counts) <= COLUMNS_MAX:
            return set(counts), []
        least = max(2, self.rows // SPARSE_SHARE)
        common = [key for key, count in counts.items() if count >= least][:COLUMNS_MAX] or [next(iter(counts))]
        kept = {*common, *named}
        other = next((key for key in counts if key not in kept), "")
        return kept, [
            f"the first rows have {len(counts):,} different keys, of which {len(common):,} are read as columns. The "
            f"others, such as {other!r}, are only in the rows that have them; to make one a column, state its type "
            "with --type or types="
        ]

    def column(self, path: Path) -> Column:
        """Returns the column of a key."""
        kinds = self.kinds[path] & ~_NOT_FINITE
        made = functools.partial(Column, ".".join(path), guessed=True, path=path)
        if not kinds:
            return made("json", numbers="int", is_empty=True) if self.is_whole else made("json", unseen=True)
        for kind, holds in _HOLDS.items():
            if not kinds & ~holds:
                return made(kind)
        numbers = "float" if kinds & (_FLOAT | _HUGE) else "int" if kinds & _INTS else ""
        has_gaps = numbers and not kinds & (_TEXT | _BOOL | _NESTED)
        markers = tuple(self._markers.get(path, ())) if has_gaps else ()
        return made("json", numbers=numbers, markers=markers, output_type=numbers if markers else "")

    def notes_of(self, columns: Sequence[Column]) -> list[str]:
        """Returns what to say of columns that have values of several types, or numbers that JSON has not."""
        found = {one.name: self.kinds[one.path] for one in columns if one.guessed}
        mixed = [one.name for one in columns if one.type == "json" and found.get(one.name, 0) & ~_NESTED]
        notes = []
        if mixed:
            kinds = " and ".join([name for bits, name in _NAMES.items() if bits & found[mixed[0]]])
            if text := self._texts.get(mixed[0]):
                kinds += f" (such as {text!r})"
            more = f"; so are {len(mixed) - 1:,} more, such as {mixed[1]!r}" if mixed[1:] else ""
            notes.append(
                f"key {mixed[0]!r} has {kinds}, so it is read as type json, which keeps each value as it is{more}. "
                "--type or types= states another type"
            )
        if odd := next((name for name, kinds in found.items() if kinds & _NOT_FINITE), None):
            notes.append(f"key {odd!r} has NaN or Infinity: these are read as floats, and are null in JSON output")
        return notes


def _tolerant(line: bytes) -> Any:
    """Returns what a line stands for, as far as its keys and types go; None if its structure is not that of JSON.

    Keys that are not valid Unicode are left out.
    """

    def sound(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        return {key: value for key, value in pairs if key.isascii() or not re.search("[\ud800-\udfff]", key)}

    def parse(text: bytes) -> Any:
        if b"\\" in text:  # a faulty escape becomes half a surrogate pair
            text = re.sub(rb'(\\["\\/bfnrt]|\\u[0-9a-fA-F]{4})|\\', lambda found: found[1] or rb"\udc00", text)
        return json.loads(
            text.decode("utf-8", "surrogateescape"),
            strict=False,
            object_pairs_hook=sound,
            parse_int=lambda digits: int(digits[:30]),
            parse_float=lambda digits: 0.0,
        )

    try:
        try:
            return parse(line)
        except RecursionError:
            return parse(JsonPass().outline(line, DEPTH_MAX // 4))
    except (ValueError, RecursionError):
        return None


def first_lines(source: Input) -> tuple[bytes, bool, bool]:
    """Returns the first rows of a file as lines, one at least; whether it is a document; and whether these are all."""
    for most in (SAMPLE_BYTES, PIPE_BYTES):
        with open_start(source, most) as read:
            is_whole = not source.is_stream or streams.look(source.path, 0, line=False).is_whole
            lines = LinesOfDocuments(read, source.path, is_whole=False)
            head = read_up_to(lines.readinto, SAMPLE_BYTES)
            if found := utf_16(head):
                raise BadRecordError(f"text in UTF-16: {shown(source.path)}: convert it: iconv -f {found} -t utf-8")
            is_all = is_whole and len(head) < SAMPLE_BYTES
            head = head.removeprefix(BOM)
            text = head if is_all else head.rpartition(b"\n")[0]
            if is_all or text.strip():
                return text, lines.is_document, is_all
            text, has_ended = _long_lines(head, lines.readinto)
            if has_ended or is_whole:
                return text, lines.is_document, False
    raise InputError(
        f"a first row of more than {PIPE_BYTES >> 20} MiB in a pipe: {show_input(source.path)}: save it as a "
        "file, or state the columns with --schema or schema="
    )


def all_lines(source: Input) -> Iterator[bytes]:
    """Yields all rows of a file as lines, in pieces. Of a line that is longer than a piece, it yields the outline."""
    with open_start(source, SAMPLE_BYTES) as read:
        read_lines = LinesOfDocuments(read, source.path, is_whole=False).readinto
        rest = read_up_to(read_lines, len(BOM)).removeprefix(BOM)
        while piece := read_up_to(read_lines, SAMPLE_BYTES):
            text, _, rest = (rest + piece).rpartition(b"\n")
            yield text
            if len(rest) >= SAMPLE_BYTES:
                outline, end, rest = _outline(rest, read_lines)
                yield outline
                while not end and (piece := read_up_to(read_lines, SAMPLE_BYTES)):
                    _, end, rest = piece.partition(b"\n")
        yield rest


def _long_lines(piece: bytes, read: Reading) -> tuple[bytes, bool]:
    """Returns the outline of a first line that is longer than the sample with the next lines, and whether it ends."""
    text, end, rest = _outline(piece, read)
    if end is None:
        return text, True
    rest += read_up_to(read, SAMPLE_BYTES) if end else b""
    return text + b"\n" + rest[:SAMPLE_BYTES].rpartition(b"\n")[0], bool(end)


def _outline(piece: bytes, read: Reading) -> tuple[bytes, bytes | None, bytes]:
    """Returns the outline of the line that begins with a piece, its LF if it has one, and what was read behind it.

    None in the place of the LF says that the outline was cut before the end of the line.
    """
    # Where the outline with inner objects is too long, that without them serves. That is cut behind a member.
    walks = {DEPTH_MAX // 4: JsonPass(), 1: JsonPass()}
    outlines = {DEPTH_MAX // 4: b"", 1: b""}
    while piece:
        line, end, rest = (piece if outlines[1] else piece.lstrip()).partition(b"\n")
        for depth, walk in walks.items():
            if len(outlines[depth]) < SAMPLE_BYTES:
                outlines[depth] += walk.outline(line, depth)
        if end or len(outlines[1]) >= SAMPLE_BYTES:
            break
        piece = read_up_to(read, SAMPLE_BYTES)
    else:
        end = b""
        rest = b""
    text = next((one for one in outlines.values() if len(one) < SAMPLE_BYTES), None)
    if text is None:
        members = re.match(rb'\{(?>"(?>[^"\\]++|\\.)*+":(?:"(?>[^"\\]++|\\.)*+"|[^,"]++),)*+', outlines[1])
        return members[0].rstrip(b",") + b"}" if members else outlines[1], end or None, rest
    return text, end, rest
