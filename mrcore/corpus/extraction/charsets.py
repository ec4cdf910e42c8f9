"""Decodes web pages as browsers do (HTML Standard, "Determining the character encoding"; Encoding Standard).

Browsers keep to the first charset that is stated, even if it turns the page into garbage. Here a charset that does not
fit the bytes gives way to the next one that does.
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

_PRESCAN_BYTES = 4 * KIB  # browsers look at 1 KiB first, but also heed a later meta tag
_LABELS_CACHED = 64
_HINT_BYTES = 64 * KIB
_CHARACTERS_PER_FAULT = 20  # that are not ASCII, in a page that nearly fits a charset
_REPLACEMENT = "\ufffd"
_SKIP_PAIR = "mrcore.skip_pair"
_MARKS = {
    codecs.BOM_UTF8: "utf-8",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
    b"<\0": "utf-16-le",
    b"\0<": "utf-16-be",
}
_MORE_LABELS = {  # that Resiliparse lacks
    "x-mac-cyrillic": "mac-cyrillic", "x-mac-ukrainian": "mac-cyrillic", "hz-gb-2312": "hz",
    "iso-2022-kr": "iso2022_kr", "csiso2022kr": "iso2022_kr",
}  # fmt: skip
_WEB_CODECS = {  # browsers take these names for larger sets of characters than Python does
    "shift_jis": ["cp932"], "euc_jp": ["euc_jp", "euc_jis_2004"], "iso2022_jp": ["iso2022_jp_ext"], "euc_kr": ["cp949"],
    "big5": ["cp950", "big5hkscs"], "gbk": ["gb18030"], "gb2312": ["gb18030"], "iso8859-11": ["cp874"],
    "utf-8": ["utf-8-sig"],
}  # fmt: skip
_FIRST_LEAD_BYTES = {
    "cp932": 0x81, "cp949": 0x81, "cp950": 0x81, "big5hkscs": 0x81, "gb18030": 0x81, "euc_jp": 0xA1,
    "euc_jis_2004": 0xA1,
}  # fmt: skip
_ATTRIBUTES = r"""(?>[^=>]+|=\s*"[^"]*"|=\s*'[^']*'|=)*+"""
# All other markup is passed over within the pattern, because a step in Python for each tag would take 2% of a job.
_NEXT_META = re.compile(
    rf"(?>[^<]+|<!(?=--).*?(?:-->|\Z)|<(?!meta(?![^\s/>]))(?:/?[a-z][^\s/>]*{_ATTRIBUTES})?)*+<meta({_ATTRIBUTES})",
    re.DOTALL,
)
_ATTRIBUTE = re.compile(r"""([^\s/=]+)(?:\s*=\s*("[^"]*"|'[^']*'|\S*))?""", re.ASCII)
_XML_DECLARATION = re.compile(r"""\s*<\?xml[^>]+?encoding\s*=[\s"']*([\w.:-]+)""")
_HINT = re.compile(rb"""(?i)<(?:meta|\?xml)[^<>]+(?:charset|encoding)\s*=[\s"']*([\w.:-]+)""")


class PageDecoder:
    """Makes strings of pages.

    Args:
        codec_for: returns the name of Python's codec for a label of the Encoding Standard; else None.
        guess: returns the name of a codec for some bytes.
    """

    def __init__(self, codec_for: Callable[[str], str | None], guess: Callable[[bytes], str]) -> None:
        self._codec_for = functools.lru_cache(_LABELS_CACHED)(codec_for)
        self._guess = guess
        codecs.register_error(_SKIP_PAIR, _skip_pair)

    def decode(self, page: Page) -> tuple[str, str]:
        """Returns the HTML; and its charset if U+FFFD stands for bytes that do not fit that, else an empty string."""
        charsets: list[str] = []
        for charset in self._charsets(page):
            # Any bytes fit a charset of single bytes, so that is no reason to give up one that nearly fits.
            if charsets and _is_single_byte(charset) and (html := _nearly_fitting(page.body, charsets[0])):
                return html, charsets[0]
            charsets.append(charset)
            for codec in _WEB_CODECS.get(charset, [charset]):
                # Python's Windows code pages lack a few bytes of the web's.
                errors = "replace" if codec.startswith(("cp125", "cp874")) else "strict"
                with contextlib.suppress(UnicodeError):
                    return _decode(page.body, codec, errors), ""
            if charset == "utf-8" and _has_few_faults(html := _decode(page.body, "utf-8-sig", "replace")):
                return html, charset
        for charset in charsets:
            if html := _nearly_fitting(page.body, charset):
                return html, charset
        is_guessed = not next(self._stated(page), "")
        charset = charsets[-1] if is_guessed else charsets[0]
        return _with_replacements(page.body, charset), charset

    def _charsets(self, page: Page) -> Iterator[str]:
        """Yields the charsets to try. Most pages fit the first, so the others are not looked for."""
        is_stated = False
        for charset in self._stated(page):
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

    def _stated(self, page: Page) -> Iterator[str]:
        head = page.body[:_PRESCAN_BYTES]
        if marked := _MARKS.get(head[:2]) or _MARKS.get(head[:3]):
            yield marked
        charset = self._charset(page.charset)
        if charset and (b"\0" in head or not charset.startswith("utf-16")):  # markup in UTF-16 has zeros
            yield charset
        text = head.lower().decode("latin-1")
        labels = _meta_labels(text) if "charset" in text else ()
        meta = next(filter(None, map(self._charset_in_page, labels)), "")
        declaration = _XML_DECLARATION.match(text)
        declared = self._charset_in_page(declaration[1]) if declaration else ""
        # In HTML the meta tag wins, but other charsets hardly ever pass for UTF-8.
        yield from filter(None, [declared, meta] if page.is_xml or declared == "utf-8" else [meta, declared])

    def _charset(self, label: str) -> str:
        name = label and (self._codec_for(label) or _MORE_LABELS.get(label))
        return codecs.lookup(name).name if name else ""

    def _charset_in_page(self, label: str) -> str:
        charset = self._charset(label)
        return "utf-8" if charset.startswith("utf-16") else charset  # the label could be read as ASCII


def check_readable(text: str, charset: str) -> None:
    """Raises ``RemovedPage`` if over a third of a text stands for bytes that do not fit its charset."""
    if 3 * text.count(_REPLACEMENT) > len(text):
        raise RemovedPage("wrong_charset", charset)


def _meta_labels(head: str) -> Iterator[str]:
    """Yields the charsets of the meta tags in markup of lower case, without those in comments and attributes."""
    position = 0
    while tag := _NEXT_META.match(head, position):
        position = tag.end()
        if "charset" not in tag[1] or position == len(head):  # at the end, the label may be cut
            continue
        attributes = {name: value.strip("\"' ") for name, value in reversed(_ATTRIBUTE.findall(tag[1]))}
        if "charset" in attributes:
            yield attributes["charset"].rstrip("/")
        elif attributes.get("http-equiv") == "content-type":
            yield charset_in(attributes.get("content", ""))


def _decode(body: bytes, codec: str, errors: str) -> str:
    """Leaves out an incomplete last character, because a crawler may cut a page anywhere."""
    if codec == "utf-8-sig":  # as most pages are, for which an incremental decoder costs more than the decoding
        with contextlib.suppress(UnicodeError):
            return body.removeprefix(codecs.BOM_UTF8).decode()
    return codecs.getincrementaldecoder(codec)(errors).decode(body)


def _has_few_faults(html: str) -> bool:
    """Whether at least half of what is not ASCII in a page was UTF-8. Far less of other charsets passes for that."""
    return 2 * html.count(_REPLACEMENT) <= _count_not_ascii(html)


def _count_not_ascii(html: str) -> int:
    return len(html) - len(html.encode("ascii", "ignore"))


def _is_single_byte(charset: str) -> bool:
    return charset.startswith(("cp125", "cp874", "cp866", "iso8859", "koi8", "mac"))


def _nearly_fitting(body: bytes, charset: str) -> str:
    """Returns a page with U+FFFD for its stray bytes if these are very few, and otherwise an empty string.

    Many pairs of bytes of any text are characters of GBK or Shift_JIS, so a majority of valid ones says nothing.
    """
    html = _with_replacements(body, charset)
    return html if _CHARACTERS_PER_FAULT * html.count(_REPLACEMENT) <= _count_not_ascii(html) else ""


def _with_replacements(body: bytes, charset: str) -> str:
    texts = [body.decode(codec, _SKIP_PAIR) for codec in _WEB_CODECS.get(charset, [charset])]
    return min(texts, key=lambda text: text.count(_REPLACEMENT))


def _skip_pair(error: UnicodeError) -> tuple[str, int]:
    """Replaces both bytes of an unknown character. Python would take the second for the first of another one."""
    assert isinstance(error, UnicodeDecodeError)
    pair = error.object[error.start : error.start + 2]
    is_pair = len(pair) == 2 and _FIRST_LEAD_BYTES.get(error.encoding, 0xFF) <= pair[0] < 0xFF and pair[1] >= 0x80
    return _REPLACEMENT, error.start + 2 if is_pair else error.end
