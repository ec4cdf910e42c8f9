"""Random lines of fields, CSV or JSON, with odd numbers, spaces and letters, and some of them damaged."""

import csv
import io
import json

ODD_NUMBERS = (
    "0", "-0", "+7", "007", "1_000", "-", "+", ".", "1.", ".5", "-.5e1", "1e3", "1E-400", "1e999", "1e", "0x1f", "--1",
    "nan", "-inf", "Infinity", "\u0663", "\uff11", "\xb2", "0.1", "-0.0", "4.9e-324", "1.7976931348623157e308", "1\0",
    "9007199254740992", "9007199254740993", "3037000500", "9223372036854775807", "-9223372036854775808",
    "9223372036854775808", "0.30000000000000004", "123456789012345.6", "\x1c1", "1\r", "\x0b2",
)  # fmt: skip
ODD_NUMBERS += ("0" * 70 + "1",)
WORDS = ("a", "b", "ab", "aa", "The", "the", "END.", ".,x,.", "GET", "#", "", "internationalization", "x" * 61)
ODD_WORDS = (
    "\xc9t\xe9", "\u041c\u0438\u0440", "\u039f\u0394\u039f\u03a3", "\u03a3", "\u0130z", "\u212a", "\u023a", "\u1e9e",
    "\u01c5", "\u65e5\u672c\u3002", "\U00010400x", "\U0001f600", "\U000e0041", "\xab\xe9\xbb", "\u2014", "\ufeff",
    "\u200b", "\u180e", "a\0b", "\x7f", "@[`{",
)  # fmt: skip
SEPARATORS = (" ", " ", ",", "\t", ", ", "::", "\u2014")
ODD_SPACES = (*"\r\x0b\x0c\x1c\x1f\x85\xa0\u1680\u2003\u2028\u202f\u205f\u3000", "  ", ":::", " " * 70)
NOT_UTF8 = (b"\xff", b"\xc3", b"\x80", b"\xed\xa0\x80", b"\xc0\xaf", b"\xf4\x90\x80\x80", b"\xe2\x80")
JSON_VALUES = (
    "null", "true", "false", "NaN", "Infinity", "-Infinity", "-0", "-0.0", "1E2", "1e999", "-1e-999", "0.1e+1",
    "[]", "{}",
    "9223372036854775807", "9223372036854775808", "-9223372036854775809", "[1,[NaN]]", '{"word":1,"word":"again"}',
    r'"\ud83d\ude00"', r'"\ud83d"', r'"\ude00\ud83d"', r'"\u0000\/\b\f\n\r\t\"\\"', r'"\u00e9\u20AC"', '"\x7f"',
)  # fmt: skip
JSON_VALUES += ("1" * 65, "1" * 5000, "0." + "3" * 80, "[" * 62 + "]" * 62, "[" * 70 + "]" * 70, "[" * 30_000)
JSON_DAMAGE = (*'"\\,:[]{}-+.eE0 \t\r\x00\x1f\x0c\xa0', r"\u12", r"\x41", "nul", "True", "nan", "\ufeff", "//", "'")
CSV_DAMAGE = ('"', '"', '""', '" ', ' "', "\r", "\r\r", "\0", ",", "\t", "\\", "'")


def random_text(draw, form, separator, line_count):
    """Returns lines whose fields are mostly a word, an int and a float, in turn."""
    odd_share = draw.choice((0.02, 0.1, 0.4))

    def field(column):
        if draw.random() < odd_share:
            return draw.choice(draw.choice((ODD_NUMBERS, ODD_NUMBERS, ODD_WORDS, ODD_SPACES)))
        if column % 3 == 0:
            return "".join(draw.choices(draw.choice((WORDS, WORDS, ODD_WORDS)), k=draw.choice((1, 1, 2))))
        size = 10 ** draw.choice((1, 1, 1, 3, 9, 18))
        if column % 3 == 1:
            return str(draw.randint(-size // 3, size))
        return f"{draw.uniform(-size / 3, size):.{draw.choice((0, 1, 2, 12))}f}"

    lines = []
    for _ in range(line_count):
        fields = [field(column) for column in range(draw.choice((0, 1, 2, 6, 6, 6, 21, *[3] * 20)))]
        if form == "json":
            line = _damaged(draw, _json_line(draw, fields, odd_share), JSON_DAMAGE, odd_share)
        elif form == "csv":
            line = _damaged(draw, _csv_line(draw, fields, separator), CSV_DAMAGE, odd_share)
        else:
            line = separator.join(
                [text + draw.choice(ODD_SPACES) if draw.random() < odd_share else text for text in fields]
            )
        encoded = line.encode()
        if draw.random() < odd_share / 4:
            at = draw.choice((0, draw.randint(0, len(encoded))))
            encoded = encoded[:at] + draw.choice(NOT_UTF8) + encoded[at:]
        lines.append(encoded)
    return b"\n".join(lines) + draw.choice((b"", b"\n"))


def _json_line(draw, fields, odd_share):
    """Returns an object with the keys of a random mapper, some of which may be missing, repeated or of another type."""

    def dumped(value):
        return json.dumps(value, ensure_ascii=draw.random() < 0.5)

    def object_of(members):
        members = [(key, draw.choice(JSON_VALUES) if draw.random() < odd_share / 4 else text) for key, text in members]
        if draw.random() < odd_share:
            members.append((draw.choice(("other", "word", "\xe9")), draw.choice(JSON_VALUES)))
        if draw.random() < odd_share:
            members.remove(draw.choice(members))
        draw.shuffle(members)
        comma, colon = draw.choice(((",", ":"), (", ", ": "), (" \t,\r", " : ")))
        return f"{{{comma.join(dumped(key) + colon + text for key, text in members)}}}"

    members = [
        ("row", dumped(fields)),
        ("word", dumped(draw.choice((" ", "\n", "\\")).join(fields))),
        ("int", str(draw.randint(-9, 10 ** draw.choice((1, 3, 18))))),
        ("float", dumped(draw.uniform(-1, 1) * 10.0 ** draw.choice((0, 0, 5, -20)))),
        ("\xe9", draw.choice(("true", "false", "null"))),
    ]
    return object_of([*members, ("inner", object_of(members))]) + draw.choice(("", "", "", " ", "\r"))


def _csv_line(draw, fields, separator):
    text = io.StringIO()
    quoting = draw.choice((csv.QUOTE_MINIMAL, csv.QUOTE_MINIMAL, csv.QUOTE_ALL))
    fields = [field + draw.choice(('"', separator, '""a')) if draw.random() < 0.03 else field for field in fields]
    csv.writer(text, delimiter=separator, quoting=quoting).writerow(fields)
    return text.getvalue().removesuffix(draw.choice(("\n", "\r\n")))


def _damaged(draw, line, insertions, odd_share):
    """Sometimes inserts, replaces or deletes a character, or cuts the line."""
    while draw.random() < odd_share:
        start = draw.randint(0, len(line))
        stop = draw.choice((start, start, start + 1, start + 1, len(line)))
        line = line[:start] + draw.choice((draw.choice(insertions), draw.choice(insertions), "")) + line[stop:]
    return line
