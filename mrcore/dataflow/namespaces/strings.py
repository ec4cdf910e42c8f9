"""The methods of ``.str``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import msgspec

from mrcore.dataflow.expr.numbers import cast_operation, value_or_column
from mrcore.dataflow.expr.operands import Operand, call
from mrcore.dataflow.namespaces.lists import SplittingMethods
from mrcore.dataflow.namespaces.patterns import PatternMethods
from mrcore.dataflow.namespaces.times import ParsingMethods
from mrcore.engine.expr.expressions import INT_MAX, Call, Col, Lit
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.expr.expressions import Expr

# Limits the transitions of the automaton of contains_any(), which take 4 bytes each.
AUTOMATON_TRANSITIONS_MAX = 1 << 21
PADDED_MAX = 4096  # the maximum padded length in characters, so that the padding of a batch takes at most 16 MiB


class StringMethods(PatternMethods, ParsingMethods, SplittingMethods):
    r"""``col("name").str``: the methods of strings. Offsets and lengths count code points, from 0.

    Patterns are regular expressions in the syntax of Polars, whose classes such as ``\w`` are Unicode-aware.

    Example:
        >>> rows = mr.from_dict({"name": ["  ada LOVELACE "]})
        >>> rows.select(mr.col("name").str.strip_chars().str.to_titlecase()).collect()
        [{'name': 'Ada Lovelace'}]
    """

    __slots__ = ()

    def to_lowercase(self) -> Expr:
        """The string in lower case, by the full mappings of Unicode.

        Example:
            >>> rows = mr.from_dict({"street": ["Große STRASSE"]})
            >>> rows.with_columns(lower=mr.col("street").str.to_lowercase()).show()
            street         lower
            string         string
            Große STRASSE  große strasse
        """
        return self._call("str.to_lowercase")

    def to_uppercase(self) -> Expr:
        """The string in upper case, by the full mappings of Unicode: ``ß`` becomes ``SS``.

        Example:
            >>> rows = mr.from_dict({"street": ["Große STRASSE"]})
            >>> rows.with_columns(upper=mr.col("street").str.to_uppercase()).show()
            street         upper
            string         string
            Große STRASSE  GROSSE STRASSE
        """
        return self._call("str.to_uppercase")

    def to_titlecase(self) -> Expr:
        """The string with the first letter of each run of letters in title case, and the rest in lower case.

        Example:
            >>> rows = mr.from_dict({"name": ["jean-luc PICARD"]})
            >>> rows.with_columns(title=mr.col("name").str.to_titlecase()).show()
            name             title
            string           string
            jean-luc PICARD  Jean-Luc Picard
        """
        return self._call("str.to_titlecase")

    def normalize(self, form: str = "NFC") -> Expr:
        """The string in a normalization form of Unicode 16.0: ``NFC``, ``NFD``, ``NFKC`` or ``NFKD``.

        ``NFC`` composes letters with their accents, and ``NFD`` decomposes them. The other two also replace
        compatibility characters, such as ligatures and full-width letters.

        Example:
            >>> rows = mr.from_dict({"text": ["x² + y²"]})
            >>> rows.with_columns(plain=mr.col("text").str.normalize("NFKC")).show()
            text     plain
            string   string
            x² + y²  x2 + y2
        """
        from mrcore.kernels.strings.normalization import FORMS

        if form not in FORMS:
            raise UsageError(f"str.normalize({form!r}): the form must be one of {', '.join(map(repr, FORMS))}")
        return self._call("str.normalize", form)

    def len_chars(self) -> Expr:
        """The number of code points.

        Example:
            >>> rows = mr.from_dict({"city": ["Köln", "Paris"]})
            >>> rows.with_columns(characters=mr.col("city").str.len_chars()).show()
            city    characters
            string  int
            Köln    4
            Paris   5
        """
        return self._call("length")

    def len_bytes(self) -> Expr:
        """The number of bytes in UTF-8.

        Example:
            >>> rows = mr.from_dict({"city": ["Köln", "Paris"]})
            >>> rows.with_columns(bytes=mr.col("city").str.len_bytes()).show()
            city    bytes
            string  int
            Köln    5
            Paris   5
        """
        return self._call("str.len_bytes")

    def starts_with(self, prefix: str | Expr) -> Expr:
        """Whether the string starts with a prefix.

        Example:
            >>> rows = mr.from_dict({"file": ["test_io.py", "notes.txt"]})
            >>> rows.with_columns(is_test=mr.col("file").str.starts_with("test_")).show()
            file        is_test
            string      bool
            test_io.py  True
            notes.txt   False
        """
        return self._call("starts_with", prefix)

    def ends_with(self, suffix: str | Expr) -> Expr:
        """Whether the string ends with a suffix.

        Example:
            >>> rows = mr.from_dict({"file": ["test_io.py", "notes.txt"]})
            >>> rows.with_columns(is_python=mr.col("file").str.ends_with(".py")).show()
            file        is_python
            string      bool
            test_io.py  True
            notes.txt   False
        """
        return self._call("ends_with", suffix)

    def contains_any(self, patterns: Iterable[str], *, ascii_case_insensitive: bool = False) -> Expr:
        """Whether the string contains one of these texts, which are not regular expressions.

        Example:
            >>> rows = mr.from_dict({"line": ["ERROR: disk", "all well"]})
            >>> rows.with_columns(
            ...     bad=mr.col("line").str.contains_any(["error", "fatal"], ascii_case_insensitive=True),
            ... ).show()
            line         bad
            string       bool
            ERROR: disk  True
            all well     False
        """
        texts = list(patterns) if isinstance(patterns, Iterable) and not isinstance(patterns, str | Operand) else []
        if not texts or not all(isinstance(text, str) for text in texts):
            raise UsageError(f"str.contains_any() needs a list of one or more strings, got {patterns!r}")
        pattern_bytes = "".join(texts).encode()
        if len(pattern_bytes) * len(set(pattern_bytes)) > AUTOMATON_TRANSITIONS_MAX:
            remedy = "pass fewer at a time and join the results with |, or use is_in() for whole values"
            raise UsageError(
                f"str.contains_any(): the search strings are too long ({len(pattern_bytes):,} bytes in total): {remedy}"
            )
        return self._call("str.contains_any", msgspec.json.encode(texts).decode(), bool(ascii_case_insensitive))

    def strip_chars(self, characters: str | None = None) -> Expr:
        """Removes the given characters from both ends of the string; by default, Unicode white space.

        Example:
            >>> rows = mr.from_dict({"text": [" [draft] "]})
            >>> rows.select(
            ...     blanks=mr.col("text").str.strip_chars(),
            ...     brackets=mr.col("text").str.strip_chars("[] "),
            ... ).collect()
            [{'blanks': '[draft]', 'brackets': 'draft'}]
        """
        return self._strip("strip_chars", characters)

    def strip_chars_start(self, characters: str | None = None) -> Expr:
        """Removes the given characters from the start of the string; by default, white space.

        Example:
            >>> rows = mr.from_dict({"number": ["00120"]})
            >>> rows.select(mr.col("number").str.strip_chars_start("0")).collect()
            [{'number': '120'}]
        """
        return self._strip("strip_chars_start", characters)

    def strip_chars_end(self, characters: str | None = None) -> Expr:
        """Removes the given characters from the end of the string; by default, white space.

        Example:
            >>> rows = mr.from_dict({"url": ["example.com/docs//"]})
            >>> rows.select(mr.col("url").str.strip_chars_end("/")).collect()
            [{'url': 'example.com/docs'}]
        """
        return self._strip("strip_chars_end", characters)

    def strip_prefix(self, prefix: str | Expr) -> Expr:
        """The string with a prefix removed, if it is present.

        Example:
            >>> rows = mr.from_dict({"host": ["www.example.com", "web.example.com"]})
            >>> rows.with_columns(short=mr.col("host").str.strip_prefix("www.")).show()
            host             short
            string           string
            www.example.com  example.com
            web.example.com  web.example.com
        """
        return self._call("str.strip_prefix", prefix)

    def strip_suffix(self, suffix: str | Expr) -> Expr:
        """The string with a suffix removed, if it is present.

        Example:
            >>> rows = mr.from_dict({"file": ["sales.csv.gz", "sales.csv"]})
            >>> rows.with_columns(plain=mr.col("file").str.strip_suffix(".gz")).show()
            file          plain
            string        string
            sales.csv.gz  sales.csv
            sales.csv     sales.csv
        """
        return self._call("str.strip_suffix", suffix)

    def slice(self, offset: int | str | Expr, length: int | str | Expr | None = None) -> Expr:
        """The substring of up to ``length`` characters that starts at ``offset``.

        Without ``length``, it extends to the end of the string. A negative offset counts from the end.

        Example:
            >>> rows = mr.from_dict({"code": ["DE-2026-17"]})
            >>> rows.with_columns(year=mr.col("code").str.slice(3, 4), number=mr.col("code").str.slice(-2)).show()
            code        year    number
            string      string  string
            DE-2026-17  2026    17
        """
        if type(length) is int and length < 0:
            raise UsageError(
                f"str.slice(length={length}): the length cannot be negative: use str.head({length}) to drop "
                "characters from the end"
            )
        max_length: Any = INT_MAX if length is None else length
        if isinstance(length, str):
            max_length = Call("choose", (Call("is_null", (Col(length),)), Lit(INT_MAX), Col(length)))
        elif isinstance(length, Operand):
            max_length = length.fill_null(INT_MAX)
        return self._call("str.slice", value_or_column(offset), max_length)

    def head(self, n: int | str | Expr) -> Expr:
        """The first ``n`` characters; if ``n`` is negative, all but the last ``-n``.

        Example:
            >>> rows = mr.from_dict({"code": ["DE-2026-17"]})
            >>> rows.with_columns(country=mr.col("code").str.head(2), series=mr.col("code").str.head(-3)).show()
            code        country  series
            string      string   string
            DE-2026-17  DE       DE-2026
        """
        return self._call("str.head", value_or_column(n))

    def tail(self, n: int | str | Expr) -> Expr:
        """The last ``n`` characters; if ``n`` is negative, all but the first ``-n``.

        Example:
            >>> rows = mr.from_dict({"code": ["DE-2026-17"]})
            >>> rows.with_columns(number=mr.col("code").str.tail(2), rest=mr.col("code").str.tail(-3)).show()
            code        number  rest
            string      string  string
            DE-2026-17  17      2026-17
        """
        return self._call("str.tail", value_or_column(n))

    def pad_start(self, length: int, fill_char: str = " ") -> Expr:
        """Pads the string on the left to at least ``length`` characters. ``length`` is at most 4,096.

        Example:
            >>> rows = mr.from_dict({"name": ["ann", "robert"]})
            >>> rows.select(mr.col("name").str.pad_start(5, ".")).collect()
            [{'name': '..ann'}, {'name': 'robert'}]
        """
        return self._pad("pad_start", length, fill_char)

    def pad_end(self, length: int, fill_char: str = " ") -> Expr:
        """Pads the string on the right to at least ``length`` characters.

        Example:
            >>> rows = mr.from_dict({"name": ["ann", "robert"]})
            >>> rows.select(mr.col("name").str.pad_end(5)).collect()
            [{'name': 'ann  '}, {'name': 'robert'}]
        """
        return self._pad("pad_end", length, fill_char)

    def zfill(self, length: int) -> Expr:
        """Pads the string with zeros on the left to at least ``length`` characters. A sign stays in front.

        Example:
            >>> rows = mr.from_dict({"number": ["42", "-7"]})
            >>> rows.with_columns(padded=mr.col("number").str.zfill(4)).show()
            number  padded
            string  string
            42      0042
            -7      -007
        """
        return self._pad("zfill", length)

    def reverse(self) -> Expr:
        """The reversed string. A grapheme cluster, such as a letter with its accents, stays together.

        Example:
            >>> rows = mr.from_dict({"word": ["stressed"]})
            >>> rows.with_columns(reversed=mr.col("word").str.reverse()).show()
            word      reversed
            string    string
            stressed  desserts
        """
        return self._call("str.reverse")

    def to_integer(self, *, base: int = 10, dtype: Any = int, strict: bool = True) -> Expr:
        """Parses digits, with or without a sign, as an int of 64 bits.

        Args:
            base: from 2 to 36.
            dtype: any integer type. It is accepted for compatibility with Polars, and does not change the result.
            strict: fail on text that is not an integer, and on a number that does not fit; otherwise these become null.

        Example:
            >>> rows = mr.from_dict({"hex": ["ff", "-10", "oops"]})
            >>> rows.select(number=mr.col("hex").str.to_integer(base=16, strict=False)).collect()
            [{'number': 255}, {'number': -16}, {'number': None}]
        """
        if type(base) is not int or not 2 <= base <= 36:
            raise UsageError(f"str.to_integer(base={base!r}): use an int from 2 to 36")
        if cast_operation(dtype) != "to_int":
            raise UsageError(
                f"str.to_integer(dtype={dtype!r}): this dtype is not supported: leave it out, and apply cast() to "
                "the result"
            )
        parsed = self._call("str.to_integer", base)
        return call("math.required", parsed, self._values) if strict else parsed

    def _strip(self, name: str, characters: str | None) -> Expr:
        """Validates ``characters``, and returns the expression of the strip method ``name``."""
        if not isinstance(characters, str | None):
            raise UsageError(f"str.{name}({characters!r}): write the characters as one str, such as '.,;'")
        return self._call(f"str.{name}", characters)

    def _pad(self, name: str, length: int, *fill: str) -> Expr:
        """Validates the length and the optional fill character, and returns the expression of ``str.NAME()``."""
        if type(length) is not int or not 0 <= length <= PADDED_MAX:
            raise UsageError(f"str.{name}({length!r}): the length must be an int from 0 to {PADDED_MAX}")
        if fill and not (isinstance(fill[0], str) and len(fill[0]) == 1):
            raise UsageError(f"str.{name}(fill_char={fill[0]!r}): write one character, such as '0'")
        return self._call(f"str.{name}", length, *fill)
