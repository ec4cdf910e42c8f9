"""Decodes web pages as browsers do (HTML Standard, "Determining the character encoding"; Encoding Standard).

Browsers use the first declared charset even if it garbles the page. Here, a charset that cannot decode the bytes is
skipped in favour of the next one that can.
"""

from __future__ import annotations

import codecs
import contextlib
import functools
import re

from mrcore.base.config import KIB
from mrcore.corpus.extraction.removals import RemovedPage
from mrcore.corpus.extraction.responses import charset_in

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.corpus.extraction.responses import Page

_PRESCAN_BYTES = 4 * KIB  # browsers scan 1 KiB first, but also honour a later meta tag
_LABELS_CACHED = 64
_HINT_BYTES = 64 * KIB
_CHARACTERS_PER_FAULT = 20  # a charset nearly fits if at most one in this many non-ASCII characters is invalid
_REPLACEMENT = "\ufffd"
_SKIP_PAIR = "mrcore.skip_pair"
_MARKS = {
    codecs.BOM_UTF8: "utf-8",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
    b"<\0": "utf-16-le",
    b"\0<": "utf-16-be",
}
_MORE_LABELS = {  # labels that Resiliparse lacks
    "x-mac-cyrillic": "mac-cyrillic", "x-mac-ukrainian": "mac-cyrillic", "hz-gb-2312": "hz",
    "iso-2022-kr": "iso2022_kr", "csiso2022kr": "iso2022_kr",
}  # fmt: skip
_WEB_CODECS = {  # browsers map these names to larger character sets than Python does
    "shift_jis": ["cp932"], "euc_jp": ["euc_jp", "euc_jis_2004"], "iso2022_jp": ["iso2022_jp_ext"], "euc_kr": ["cp949"],
    "big5": ["cp950", "big5hkscs"], "gbk": ["gb18030"], "gb2312": ["gb18030"], "iso8859-11": ["cp874"],
    "utf-8": ["utf-8-sig"],
}  # fmt: skip
_FIRST_LEAD_BYTES = {
    "cp932": 0x81, "cp949": 0x81, "cp950": 0x81, "big5hkscs": 0x81, "gb18030": 0x81, "euc_jp": 0xA1,
    "euc_jis_2004": 0xA1,
}  # fmt: skip
_ATTRIBUTES = r"""(?>[^=>]+|=\s*"[^"]*"|=\s*'[^']*'|=)*+"""
# The pattern itself skips all other markup, because a Python loop over every tag would cost 2% of a job.
_NEXT_META = re.compile(
    rf"(?>[^<]+|<!(?=--).*?(?:-->|\Z)|<(?!meta(?![^\s/>]))(?:/?[a-z][^\s/>]*{_ATTRIBUTES})?)*+<meta({_ATTRIBUTES})",
    re.DOTALL,
)
_ATTRIBUTE = re.compile(r"""([^\s/=]+)(?:\s*=\s*("[^"]*"|'[^']*'|\S*))?""", re.ASCII)
_XML_DECLARATION = re.compile(r"""\s*<\?xml[^>]+?encoding\s*=[\s"']*([\w.:-]+)""")
_HINT = re.compile(rb"""(?i)<(?:meta|\?xml)[^<>]+(?:charset|encoding)\s*=[\s"']*([\w.:-]+)""")


class PageDecoder:
    """Decodes the bytes of web pages to strings.

    Args:
        codec_for: returns the name of Python's codec for a label of the Encoding Standard; else None.
        guess: returns the name of a codec for some bytes.
    """

    def __init__(self, codec_for: Callable[[str], str | None], guess: Callable[[bytes], str]) -> None:
        self._codec_for = functools.lru_cache(_LABELS_CACHED)(codec_for)
        self._guess = guess
        codecs.register_error(_SKIP_PAIR, _skip_pair)

    def decode(self, page: Page) -> tuple[str, str]:
        """Returns the decoded HTML, and its charset if invalid bytes became U+FFFD (else an empty string)."""
        charsets: list[str] = []
        for charset in self._charsets(page):
            # A single-byte charset decodes any bytes, so prefer a first charset that nearly fits.
            if charsets and _is_single_byte(charset) and (html := _nearly_fitting(page.body, charsets[0])):
                return html, charsets[0]
            charsets.append(charset)
            for codec in _WEB_CODECS.get(charset, [charset]):
                # Python's Windows code pages lack a few bytes that browsers accept.
                errors = "replace" if codec.startswith(("cp125", "cp874")) else "strict"
                with contextlib.suppress(UnicodeError):
                    return _decode(page.body, codec, errors), ""
            if charset == "utf-8" and _has_few_faults(html := _decode(page.body, "utf-8-sig", "replace")):
                return html, charset
        for charset in charsets:
            if html := _nearly_fitting(page.body, charset):
                return html, charset
        is_guessed = not next(self._declared_charsets(page), "")
        charset = charsets[-1] if is_guessed else charsets[0]
        return _with_replacements(page.body, charset), charset

    def _charsets(self, page: Page) -> Iterator[str]:
        """Yields the charsets to try, lazily, because the first one decodes most pages."""
        is_stated = False
        for charset in self._declared_charsets(page):
            is_stated = True
            yield charset
        if is_stated:
            return
        yield "utf-8"
        # A meta tag that is malformed or comes late is still better than a guess.
        if hint := _HINT.search(page.body, 0, _HINT_BYTES):
            label = hint[1].decode().lower()
            if charset := "cp1252" if label == "x-user-defined" else self._charset_in_page(label):
                yield charset
        yield codecs.lookup(self._guess(page.body)).name

    def _declared_charsets(self, page: Page) -> Iterator[str]:
        """Yields the charsets declared by the byte order mark, the HTTP header, a meta tag and the XML declaration."""
        head = page.body[:_PRESCAN_BYTES]
        if bom_charset := _MARKS.get(head[:2]) or _MARKS.get(head[:3]):
            yield bom_charset
        charset = self._charset(page.charset)
        if charset and (b"\0" in head or not charset.startswith("utf-16")):  # markup in UTF-16 has zeros
            yield charset
        text = head.lower().decode("latin-1")
        labels = _meta_labels(text) if "charset" in text else ()
        meta = next(filter(None, map(self._charset_in_page, labels)), "")
        declaration = _XML_DECLARATION.match(text)
        declared = self._charset_in_page(declaration[1]) if declaration else ""
        # In HTML the meta tag wins, but UTF-8 is safe to try first: other charsets are hardly ever valid UTF-8.
        yield from filter(None, [declared, meta] if page.is_xml or declared == "utf-8" else [meta, declared])

    def _charset(self, label: str) -> str:
        """Returns Python's codec name for a charset label, or an empty string if the label is unknown."""
        name = label and (self._codec_for(label) or _MORE_LABELS.get(label))
        return codecs.lookup(name).name if name else ""

    def _charset_in_page(self, label: str) -> str:
        """Returns the codec name for a charset label found inside the page, or an empty string if it is unknown."""
        charset = self._charset(label)
        # A label that was readable as ASCII cannot be in UTF-16.
        return "utf-8" if charset.startswith("utf-16") else charset


def check_readable(text: str, charset: str) -> None:
    """Raises ``RemovedPage`` if over a third of a text is U+FFFD, the replacement for undecodable bytes."""
    if 3 * text.count(_REPLACEMENT) > len(text):
        raise RemovedPage("wrong_charset", charset)


def _meta_labels(head: str) -> Iterator[str]:
    """Yields the charset labels of the meta tags in lower-case markup, ignoring tags in comments and attributes."""
    position = 0
    while tag := _NEXT_META.match(head, position):
        position = tag.end()
        if "charset" not in tag[1] or position == len(head):  # at the end, the label may be truncated
            continue
        attributes = {name: value.strip("\"' ") for name, value in reversed(_ATTRIBUTE.findall(tag[1]))}
        if "charset" in attributes:
            yield attributes["charset"].rstrip("/")
        elif attributes.get("http-equiv") == "content-type":
            yield charset_in(attributes.get("content", ""))


def _decode(body: bytes, codec: str, errors: str) -> str:
    """Decodes a body, dropping an incomplete last character, because a crawler may truncate a page anywhere."""
    if codec == "utf-8-sig":  # the common case, where creating an incremental decoder costs more than decoding
        with contextlib.suppress(UnicodeError):
            return body.removeprefix(codecs.BOM_UTF8).decode()
    return codecs.getincrementaldecoder(codec)(errors).decode(body)


def _has_few_faults(html: str) -> bool:
    """Whether at least half of a page's non-ASCII characters were valid UTF-8. Other charsets reach far less."""
    return 2 * html.count(_REPLACEMENT) <= _count_not_ascii(html)


def _count_not_ascii(html: str) -> int:
    return len(html) - len(html.encode("ascii", "ignore"))


def _is_single_byte(charset: str) -> bool:
    return charset.startswith(("cp125", "cp874", "cp866", "iso8859", "koi8", "mac"))


def _nearly_fitting(body: bytes, charset: str) -> str:
    """Returns the page decoded with U+FFFD for invalid bytes if there are very few, and otherwise an empty string.

    In any text, many byte pairs are valid GBK or Shift_JIS, so a simple majority of valid characters proves nothing.
    """
    html = _with_replacements(body, charset)
    return html if _CHARACTERS_PER_FAULT * html.count(_REPLACEMENT) <= _count_not_ascii(html) else ""


def _with_replacements(body: bytes, charset: str) -> str:
    """Decodes a body with the variant of ``charset`` that needs the fewest U+FFFD replacements."""
    texts = [body.decode(codec, _SKIP_PAIR) for codec in _WEB_CODECS.get(charset, [charset])]
    return min(texts, key=lambda text: text.count(_REPLACEMENT))


def _skip_pair(error: UnicodeError) -> tuple[str, int]:
    """A codec error handler that replaces both bytes of an unknown two-byte character.

    Python's own handler would treat the second byte as the start of another character.
    """
    assert isinstance(error, UnicodeDecodeError)
    pair = error.object[error.start : error.start + 2]
    is_pair = len(pair) == 2 and _FIRST_LEAD_BYTES.get(error.encoding, 0xFF) <= pair[0] < 0xFF and pair[1] >= 0x80
    return _REPLACEMENT, error.start + 2 if is_pair else error.end
