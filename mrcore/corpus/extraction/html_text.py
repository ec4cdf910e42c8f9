"""Extracts the main text of the web pages in WARC records, using the optional dependency Resiliparse."""

from __future__ import annotations

import functools
from typing import Any

from mrcore.base.extras import install_advice
from mrcore.corpus.extraction.charsets import PageDecoder, check_readable
from mrcore.corpus.extraction.html_limits import DEPTH_MAX, check_markup
from mrcore.corpus.extraction.removals import RemovedPage
from mrcore.corpus.extraction.responses import page_of
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.corpus.extraction.warc_records import Record

_TOO_DEEP = ">".join(["*"] * (DEPTH_MAX + 1))  # a CSS selector; extraction time is quadratic in the depth
_BYTES_PER_BYTE = 6  # memory per byte of a page: the body, its str, and the texts in the tree
_BYTES_PER_TAG = 600


class PageTooLarge(Exception):
    """Raised if a page's tree may not fit in memory. The argument is its estimated size in bytes.

    The page is not simply removed, because the output would then depend on the number of workers.
    """


class HtmlExtractor:
    """Extracts text from ``response`` and ``resource`` records.

    Args:
        memory: the bytes that the tree of a page may take.

    Raises:
        UsageError: the libraries are missing.
    """

    def __init__(self, memory: int) -> None:
        try:
            import fastwarc.stream_io  # noqa: F401 - fail at the first page, not at the first compressed one
            from resiliparse.extract.html2text import extract_plain_text
            from resiliparse.parse.encoding import detect_encoding, map_encoding_to_html5
            from resiliparse.parse.html import HTMLTree
        except ImportError as error:
            remedy = f"{install_advice('html')}, or read WET files, which hold extracted text"
            raise UsageError(
                f"extracting text from the web pages in WARC files needs the library Resiliparse: {remedy} ({error})"
            ) from error
        self._memory = memory
        self._parse_html = HTMLTree.parse
        self._extract = extract_plain_text
        codec_for = functools.partial(map_encoding_to_html5, fallback_utf8=False)
        self._decoder = PageDecoder(codec_for, lambda body: str(detect_encoding(body)))

    def html_of(self, record: Record) -> str:
        """Returns the decoded HTML of a page, or raises ``RemovedPage``."""
        html, misfit_charset = self._decoder.decode(page_of(record))
        check_markup(html, html.count("<"))  # such pages would stall the user's parser, too
        return _checked(html, misfit_charset)

    def text_of(self, record: Record) -> str:
        """Returns the main text of a page.

        Raises:
            RemovedPage: the record has no usable text.
            PageTooLarge: the page's tree may not fit in memory.
        """
        page = page_of(record)
        html, misfit_charset = self._decoder.decode(page)
        tags = html.count("<")
        check_markup(html, tags)
        needed = _BYTES_PER_BYTE * len(page.body) + _BYTES_PER_TAG * tags
        if needed > self._memory:
            raise PageTooLarge(needed)
        try:
            tree: Any = self._parse_html(html)
        except ValueError as error:
            raise RemovedPage("not_html") from error
        if tags > DEPTH_MAX and tree.document.query_selector(_TOO_DEEP) is not None:
            raise RemovedPage("too_deep", limit=DEPTH_MAX)
        return _checked(self._extract(tree, main_content=True), misfit_charset)


def _checked(text: str, misfit_charset: str) -> str:
    """Returns a text, or raises ``RemovedPage`` if it is blank or unreadable."""
    if not text or text.isspace():
        raise RemovedPage("no_text")
    if misfit_charset:
        check_readable(text, misfit_charset)
    return text
