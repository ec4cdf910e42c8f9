"""``block``: removes documents by lists of domains and URLs.

The driver turns the lists into one sorted array of 64-bit hashes, which tasks map and search. A matching entry is part
of the document's own URL, so the removal reason can name it although no task has the lists. With five million entries,
a hash collision blocks a URL with a probability of about 10^-12.
"""

from __future__ import annotations

import array
import bisect
import functools
import os
import re

import msgspec
from xxhash import xxh3_64_intdigest, xxh3_128

from mrcore.base.config import MIB
from mrcore.base.notes import note
from mrcore.corpus.steps import Block, name_of
from mrcore.corpus.values import value_of
from mrcore.errors import InputError, UsageError, shown
from mrcore.formats.row_form import BOM
from mrcore.storage.filesystem.sealed import HEAD_SIZE

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.corpus.scan import Scan
    from mrcore.formats.discovery.inputs import Input

_DOMAIN_SEED = 0
_URL_SEED = 1
_HOSTS_CACHED = 1 << 14
_URL = re.compile(  # as in browsers: a backslash ends the host, and the last @ ends the user
    rb"\s*(?:[a-zA-Z][a-zA-Z0-9+.-]*://|//)?(?:[^/?#\\]*@)?(?P<host>\[[^\]/]*\]|[^/?#:\\\s]*)(?::\d*)?(?P<rest>[^#]*)"
)
_PLAIN_DOMAIN = re.compile(rb"[a-z0-9_][a-z0-9_.-]*[a-z0-9]")
_DOMAIN = re.compile(rb"[\w.\x80-\xff-]+|\[[0-9a-f:.]+\]")
_COMMENT = re.compile(rb"(?:^|\s)#.*")
_HOSTS_FILE_ADDRESSES = (b"0.0.0.0", b"127.0.0.1", b"::", b"::1")


class EntryList:
    """A list of domains or URLs, given as files with one entry per line, as strings, or both."""

    def __init__(self, argument_name: str, value: object) -> None:
        self._piped: dict[str, list[tuple[bytes, bytes]]] = {}  # buffers pipes, because a list is read twice
        if isinstance(value, str | bytes | os.PathLike):
            self._paths = [os.fsdecode(value)]
            self._entries: list[str] = []
            return
        items = list(value) if hasattr(value, "__iter__") else [None]
        if not all(isinstance(item, str | os.PathLike) for item in items):
            raise UsageError(
                f"{argument_name} must be the path of a file or a list of strings, got {type(value).__name__}"
            )
        self._paths = [os.fsdecode(item) for item in items if isinstance(item, os.PathLike)]
        self._entries = sorted({item for item in items if isinstance(item, str)})

    def __repr__(self) -> str:
        counts = {"files": len(self._paths), "entries": len(self._entries)}
        return "<" + (", ".join([f"{count:,} {unit}" for unit, count in counts.items() if count]) or "empty") + ">"

    def blocks(self) -> Iterator[tuple[bytes, bytes]]:
        """Yields pairs of a file's path and a block of its whole lines. Entries given as strings have an empty path."""
        from mrcore.formats.discovery.inputs import find_inputs
        from mrcore.formats.discovery.paths import text_paths

        yield b"", "\n".join(self._entries).encode(errors="replace")
        for path in self._paths:
            if path not in self._piped:
                sources = find_inputs(text_paths([path]), look=True)
                blocks = ((source.path, lines) for source in sources for lines in _lines_in(source))
                if not any(source.is_stream for source in sources):
                    yield from blocks
                    continue
                self._piped[path] = list(blocks)
            yield from self._piped[path]


def _lines_in(source: Input) -> Iterator[bytes]:
    """Yields the decompressed content of a file in blocks of whole lines."""
    from mrcore.formats.codecs.decompression import open_text

    buffer = memoryview(bytearray(MIB))
    rest = b""
    with open_text(source) as read:
        while count := read(buffer):
            text = rest + buffer[:count]
            end = max(text.rfind(b"\n"), text.rfind(b"\r", 0, -1)) + 1  # a trailing CR may be half of a CRLF
            rest = text[end:]
            if len(rest) > MIB:
                raise InputError(f"a line is longer than 1 MiB: {shown(source.path)}: write one entry per line")
            yield text[:end]
    yield rest


def block_step(domains: object, urls: object, url_field: object) -> Block:
    """Returns the step for the arguments of :meth:`mrcore.Dataset.block`.

    Raises:
        UsageError: there is no list.
        InputError: a list cannot be read.
    """
    if domains is None and urls is None:
        raise UsageError(
            "block needs a list of domains or URLs: name a file with --domains (domains=) or --urls (urls=)"
        )
    domain_list = None if domains is None else EntryList("domains", domains)
    url_list = None if urls is None else EntryList("urls", urls)
    digest = xxh3_128()
    for entries in domain_list, url_list:
        for _ in _digested(entries, digest):
            pass
    return Block(domain_list, url_list, digest.hexdigest(), name_of("url_field", url_field))


def _digested(entries: EntryList | None, digest: xxh3_128) -> Iterator[tuple[bytes, bytes]]:
    """Yields a blocklist as ``(path, block of lines)`` pairs, adding each block and a final NUL to ``digest``."""
    for path, lines in () if entries is None else entries.blocks():
        digest.update(lines)
        yield path, lines
    digest.update(b"\0")


def sorted_hashes(step: Block) -> memoryview:
    """Returns the sorted 64-bit hashes of all domains and URLs in a step's lists, as bytes.

    Raises:
        InputError: a line is not a valid entry, or a list has changed since the step was created.
    """
    hashes = array.array("Q")
    digest = xxh3_128()
    for entries, seed in (step.domains, _DOMAIN_SEED), (step.urls, _URL_SEED):
        current_path = b""
        line_number = 0
        for path, lines in _digested(entries, digest):
            if path != current_path:
                current_path = path
                line_number = 0
            for line in lines.splitlines():
                line_number += 1
                entry = line.strip()
                if seed == _DOMAIN_SEED and _PLAIN_DOMAIN.fullmatch(entry):  # nearly all lines of the large lists
                    hashes.append(xxh3_64_intdigest(entry, seed))
                else:
                    hashes.extend([xxh3_64_intdigest(key, seed) for key in _keys_in(entry, seed, path, line_number)])
    if digest.hexdigest() != step.digest:
        raise InputError("a blocklist has changed since block() was called: call it again")
    if not hashes:
        note("block: the lists have no entry, so nothing is removed")
    if len(hashes) < 1 << 16:
        return memoryview(array.array("Q", sorted(hashes))).cast("B")
    import numpy  # sorts in place

    numpy.frombuffer(hashes, numpy.uint64).sort()
    return memoryview(hashes).cast("B")


def _keys_in(line: bytes, seed: int, path: bytes, line_number: int) -> list[bytes]:
    """Returns the normalized entries on a line of a blocklist. ``seed`` selects between URLs and domains."""
    words = _COMMENT.sub(b"", line.removeprefix(BOM)).split()
    if not words:
        return []
    if seed == _URL_SEED:
        host, key = _host_and_key(words[0])
        if len(words) == 1 and _DOMAIN.fullmatch(host):
            return [key]
        problem = "not a URL"
        remedy = "write one URL per line, without spaces, such as example.com/page"
    else:
        names = words[1:] if len(words) > 1 and words[0] in _HOSTS_FILE_ADDRESSES else [b" ".join(words)]
        domains = [_normal_host(name.removeprefix(b"*.").removeprefix(b".")) for name in names]
        if all(map(_DOMAIN.fullmatch, domains)):
            return domains
        problem = "not a domain"
        remedy = "write one domain per line, such as example.com, and put URLs into --urls (urls=)"
    location = f"{shown(path)}, line {line_number}: " if path else ""
    raise InputError(f"{problem}: {location}{shown(line[:80])}: {remedy}")


def _normal_host(host: bytes) -> bytes:
    """Returns a host in lower case, in Punycode, and without a trailing dot."""
    if not host.isascii():
        try:
            host = host.decode().encode("idna")
        except UnicodeError:
            host = host.decode(errors="replace").lower().encode()
    return host.lower().removesuffix(b".")


def _host_and_key(url: bytes) -> tuple[bytes, bytes]:
    """Returns the host of a URL, and the URL without scheme, user, port, ``www.``, fragment and trailing slash."""
    parts = _URL.match(url)
    assert parts is not None  # each part may be empty
    host = _normal_host(parts["host"])
    return host, host.removeprefix(b"www.") + parts["rest"].rstrip().removesuffix(b"/")


def blocklist_filter(scan: Scan, number: int, step: Block) -> Callable[[], None]:
    """Returns a function that rejects the documents of the current batch whose URL or domain is blocked."""
    hashes = memoryview(scan.task.mapped(f"hashes {number}"))[HEAD_SIZE:].cast("Q")

    def reason_for(entry: bytes, seed: int) -> bytes | None:
        entry_hash = xxh3_64_intdigest(entry, seed)
        index = bisect.bisect_left(hashes, entry_hash)
        if index == len(hashes) or hashes[index] != entry_hash:
            return None
        rule = b"blocked_url" if seed == _URL_SEED else b"blocked_domain"
        return b',"rule":"%b","value":%b' % (rule, msgspec.json.encode(entry.decode(errors="replace")))

    @functools.lru_cache(maxsize=_HOSTS_CACHED)
    def reason_for_host(domain: bytes) -> bytes | None:
        while domain:
            if reason := reason_for(domain, _DOMAIN_SEED):
                return reason
            domain = domain.partition(b".")[2]
        return None

    def apply() -> None:
        scan.decode()
        reasons = scan.batch.reasons
        for index, raw_json in enumerate(scan.column(step.url_field)):
            if reasons[index] is not None or raw_json in (b"", b"null"):
                continue
            if not raw_json.startswith(b'"'):
                scan.skip(index, ("a URL that is no string", "fix the record"), step.url_field)
                continue
            url = value_of(raw_json).encode(errors="replace") if b"\\" in raw_json else raw_json[1:-1]
            host, key = _host_and_key(url)
            # A domain name has at most 253 bytes, so only the end of a longer host can match.
            reason = reason_for_host(host[-256:]) if step.domains is not None else None
            reasons[index] = reason or (reason_for(key, _URL_SEED) if step.urls is not None else None)

    return apply
