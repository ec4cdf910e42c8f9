"""Expands the user's arguments (files, directories, globs and standard input) into a list of inputs.

``HOST:PATH`` is a file, directory or glob on a worker's disk, and ``cluster:NAME`` is a dataset stored on the workers
(:mod:`mrcore.storage.inputs.remote_files`). A URL names an object, a prefix or a glob in an object store
(:mod:`mrcore.formats.discovery.object_listing`).

These rules are part of the contract:

- Arguments keep their order. The files of a directory or a glob are sorted by the bytes of their paths.
- Directories are read recursively. Symlinks are followed, and each directory is visited once
  (:mod:`mrcore.formats.discovery.links`).
- A file that is reachable by several paths is read once, at its first position. Hard links are separate files.
- The metadata that another mrcore job wrote next to its part files (``_SUCCESS``, ``_manifest.json``, ``_identity``,
  ``_skipped.jsonl``, ``_work``) is not input, and neither is a directory of reports
  (:mod:`mrcore.formats.discovery.report_folders`).
- Each epoch of a stream's output is read once (:mod:`mrcore.formats.discovery.epoch_folders`).

Which other files are skipped or rejected depends on the kind of reader, which the paths carry as an attribute
(:mod:`mrcore.formats.discovery.paths`).
"""

from __future__ import annotations

import contextlib
import functools
import os
import stat

from mrcore.base.tuples import NamedTuple
from mrcore.base.urls import is_url
from mrcore.errors import InputError, MrcoreError, StoreUnavailableError, shown, unreadable, with_code_of
from mrcore.formats.codecs.compressed import HEAD_BYTES, UNICODE, compression_of, has_compressed_suffix, packing_of
from mrcore.formats.codecs.compressed import RECODED as RECODED
from mrcore.formats.discovery.content import (
    BINARY,
    SKIPPED_BINARY,
    TABLES,
    check_content,
    check_mostly_text,
    content_of,
    has_binary_name,
    is_binary,
    is_binary_content,
    not_text_error,
    swap_files_among,
)
from mrcore.formats.discovery.message_ranges import MessageRange
from mrcore.formats.discovery.paths import Operands, messages_of, options_of, remember_flag_like_names
from mrcore.formats.discovery.report_folders import (
    REPORT_MARKER,
    is_private_report,
    is_report_folder,
    report_folder_error,
)
from mrcore.formats.discovery.skipping import INCLUDE, Skipping, check_unversioned, summarize_paths
from mrcore.storage.epochs.replaced import CURRENT, REPLACED, with_replaced_fallback
from mrcore.storage.filesystem.files import NEW, read_error, reading
from mrcore.storage.inputs import standard_input
from mrcore.storage.inputs.mapped import (
    GROWS,
    STDIN,
    FileState,
    changed,
    open_input,
    read_unchanged,
    shown_name,
    state_of,
)
from mrcore.storage.inputs.remote_files import (
    check_remote,
    expect_samples,
    find_remote,
    is_remote,
    list_remote_files,
    read_at,
    reject_relative_host_path,
    remember_object,
    split_host_path,
)
from mrcore.storage.outputs.manifest import REPORTS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from mrcore.formats.discovery.links import FolderQueue
    from mrcore.formats.discovery.object_listing import ObjectListing
    from mrcore.formats.discovery.paths import Paths

    Path = bytes  # inside Input, the property `bytes` shadows the builtin

_SIZE_UNSURE = 4096  # the reported size of a larger file is reliable
# The first bytes of smaller files are inspected by tasks, not at planning, because there may be very many.
SNIFF_FILE_BYTES_MIN = 256 << 10
SNIFFED_FILES = 16  # this many small files per directory are inspected anyway, to check that it holds text
SAMPLED_OBJECTS = 64  # objects sampled for schema inference; tasks check the others
SNIFFED_REMOTE_FILES = 2  # files inspected on a worker's disk; each costs a connection
EXPANSION = 4  # the assumed compression ratio
STREAM = "stream"
"""The packing of a stream of rows, whose first bytes the planner has read (:mod:`mrcore.storage.inputs.streams`)."""
_UNCOMPRESSED = frozenset(("", STREAM, RECODED, *UNICODE))

UNREADABLE = "unreadable"
"""The packing that a worker reports for an unsupported file. Only the driver knows whether the file is needed."""

OUTPUT_MARKER = b"_SUCCESS"
OUTPUT_MANIFEST = b"_manifest.json"
OUTPUT_IDENTITY = b"_identity"
OUTPUT_WORK = b"_work"
OUTPUT_SKIPPED = b"_skipped.jsonl"
OUTPUT_RECEIPT = b"_receipt.json"
OUTPUT_VERSION = 7  # the version in the manifest of an output folder: docs/reference/formats/output.md
# Entries in the output of a stream, which may still be running.
OUTPUT_STREAM = b"_stream"
OUTPUT_STAGED = b"_staged"
OUTPUT_MERGED = b"_merged"
OUTPUT_EXTRAS = (
    OUTPUT_MARKER,
    OUTPUT_MANIFEST,
    OUTPUT_IDENTITY,
    OUTPUT_SKIPPED,
    OUTPUT_RECEIPT,
    OUTPUT_WORK,
    OUTPUT_STREAM,
    OUTPUT_STAGED,
    OUTPUT_MERGED,
    CURRENT,
    REPLACED,
    OUTPUT_MARKER + NEW,
    OUTPUT_STREAM + NEW,
    CURRENT + NEW,
    *[name.encode() for name in REPORTS],
)
OUTPUT_SIGNS = (OUTPUT_MARKER, OUTPUT_STREAM, OUTPUT_STREAM + NEW)
"""A directory with one of these files is an mrcore output, so the ``OUTPUT_EXTRAS`` in it are not input."""


class Input(NamedTuple):
    """One file or stream of a job."""

    path: bytes
    size: int | None  # bytes that the job reads; None for a stream, whose size is unknown
    raw: bool = False  # read the bytes as they are, whatever their content; `packing` still applies
    state: FileState | None = None  # the file's state when it was listed; None for a stream
    packing: str = ""  # the codec if known (:mod:`mrcore.formats.codecs.compressed`), or STREAM or RECODED
    content: str = ""  # the content type, if known not to be text (:mod:`mrcore.formats.discovery.content`)
    is_growing: bool = False  # the decoded text may end in an incomplete line, which is skipped
    copy: Path = b""  # for an object, a path by which any process can open the version that was listed
    is_guess: bool = False  # an object that was not read, so `packing` is guessed from its name
    messages: MessageRange | None = None  # set for a partition of messages, whose `size` is an estimate
    first_byte: Path = b""  # the first byte other than white space, if the file is plain and was inspected

    @property
    def bytes(self) -> int:
        """The uncompressed size in bytes: an estimate for a compressed file, and 0 for a stream of unknown size."""
        return (self.size or 0) * (1 if self.packing in _UNCOMPRESSED else EXPANSION)

    @property
    def is_stream(self) -> bool:
        """Whether the input can be read only once, like a pipe."""
        return self.size is None or self.packing == STREAM


class Found(NamedTuple):
    """The inputs that some paths expanded to when a job was planned."""

    paths: tuple[bytes | str, ...]
    raw: bool
    inputs: tuple[Input, ...]

    def is_current(self) -> bool:
        """Whether the paths still expand to the same files, and these are unchanged.

        A stream counts as unchanged, and so does a source of messages.
        """
        if messages_of(self.paths) is not None:
            return True
        try:
            if any(source.state is None or source.state.mtime_ns == GROWS for source in self.inputs):
                check_unchanged(self.inputs)
                objects = {source.path: source.state for source in self.inputs if source.copy}
                return {source.path: source.state for source in find_inputs(objects, raw=True)} == objects
            current_inputs = find_inputs(self.paths, raw=self.raw)
            return [(source.path, source.state) for source in current_inputs] == [
                (source.path, source.state) for source in self.inputs
            ]
        except StoreUnavailableError:
            raise
        except InputError:
            return False


def find_inputs(paths: Iterable[bytes | str], *, raw: bool = False, look: bool = False) -> list[Input]:
    """Expands files, directories, patterns and ``-`` into a list of inputs.

    Args:
        raw: read the raw bytes of all files, even if their names or first bytes indicate compression.
        look: also inspect the first bytes of small files, to detect compression.

    Raises:
        InputError: an input does not exist or cannot be read, has an unsupported compression, or has the wrong content
            for the reader.
        UsageError: a URL is invalid, or a library is missing.
    """
    if messages_of(paths) is not None:
        names = ", ".join(map(shown, paths))
        raise InputError(
            f"this operation needs files, and cannot read from a message source: {names}: write the rows to files first"
        )
    if isinstance(paths, Operands):
        return _find_operands(paths, raw=raw)
    options = options_of(paths)
    if options.found and (found := options.found.pop()).paths is paths and found.raw == raw and not look:
        return list(found.inputs)
    encoded_paths = [os.fsencode(path) for path in paths]
    collector = _InputCollector(options, raw, look or options.reader == "table", _listing_of(options, encoded_paths))
    with collector.prefetch_heads(encoded_paths):
        _add_each(collector, encoded_paths if options.all_files else without_extras(encoded_paths))
    return collector.checked()


def _add_each(collector: _InputCollector, paths: Iterable[bytes]) -> None:
    """Adds each argument to the collector as a URL, standard input, a remote path, a directory, a file or a glob."""
    for path in paths:
        remember_flag_like_names(path)
        if b"\0" in path:
            raise unreadable(f"cannot read: {shown(path)}: a file name cannot contain NUL")
        if is_url(path):
            collector.add_objects(path)
        elif path == STDIN or standard_input.is_named(path):
            collector.add_standard_input()
        elif (remote := split_host_path(path)) is not None:
            collector.add_remote(*remote)
        elif os.path.isdir(path):
            collector.add_folder(path)
        elif not any(byte in path for byte in b"*?[") or os.path.lexists(path):
            reject_relative_host_path(path)
            try:
                collector.add(path)
            except InputError as error:
                if os.path.lexists(path) or (remedy := _remedy_for_missing(path)) is None:
                    raise
                raise with_code_of(error, InputError(f"{error}: {remedy}")) from None
        else:
            skipped_before = collector.skipping.count
            matches = _without_replaced(functools.partial(expand_pattern, path, collector.skipping))
            if not matches:
                hint = collector.skipping.no_match_hint(skipped_before)
                raise InputError(f"no input: {shown(path)}: no file matches{hint}")
            collector.add_all(matches)


def _remedy_for_missing(path: bytes) -> str | None:
    """Returns a hint if a missing path looks like Spark's comma-separated paths or like a line of text, else None."""
    if b"," in path and all(map(os.path.lexists, path.split(b","))):
        return "commas do not separate paths: pass each on its own, in Python as a list"
    if b" " in path and b"/" not in path and not os.path.splitext(path)[1][1:].isalnum():
        return (
            "inputs must be paths; to process a Python list of lines, write mr.from_items(lines), then "
            ".map_reduce(Job) to run a job class"
        )
    return None


def _find_operands(paths: Operands, *, raw: bool) -> list[Input]:
    """Returns an input for each file argument, as Unix tools treat them: a file is read as often as it is named.

    Local patterns and directories are not expanded. Standard input is read only the first time.
    """
    inputs = list[Input]()
    reports = list[bytes]()
    has_read_stdin = False
    encoded_paths = [os.fsencode(path) for path in paths]
    listing = _listing_of(paths, encoded_paths)
    for path in encoded_paths:
        if b"\0" in path:
            raise unreadable(f"cannot read: {shown(path)}: a file name cannot contain NUL")
        collector = _InputCollector(paths, raw=True, looks_at_all=False, listing=listing)
        if is_url(path):  # the shell cannot expand a pattern in a URL
            collector.add_objects(path)
        elif path == STDIN or standard_input.is_named(path):
            if not has_read_stdin:
                collector.add_standard_input()
            has_read_stdin = True
        elif (remote := split_host_path(path)) is not None:
            collector.add_remote(*remote)
        elif os.path.isdir(path):
            raise unreadable(f"cannot read: {shown(path)}: is a directory: name the files in it")
        else:
            collector.add(path)
        inputs += collector.inputs
        reports += collector.named_reports
    if reports and not inputs:
        raise report_folder_error(reports[0])
    if raw:
        return inputs
    with expect_samples([(source.path, 0, HEAD_BYTES) for source in inputs]):
        return [_with_compression(source) for source in inputs]


def _listing_of(options: Paths, paths: Sequence[bytes]) -> ObjectListing | None:
    """Returns the shared object listing after looking up all URLs in ``paths`` at once, or None if there are none."""
    if not (urls := [path.decode() for path in paths if is_url(path)]):
        return None
    from mrcore.formats.discovery.object_listing import ObjectListing

    shared = [] if options.listing is None else options.listing
    shared += [] if shared else [ObjectListing(OUTPUT_SIGNS, OUTPUT_EXTRAS)]
    shared[0].look_up(urls)
    return shared[0]


def _with_compression(source: Input) -> Input:
    """Returns an input with its compression detected. For a pipe, detection is left to the reader."""
    if source.size is None:
        return source._replace(raw=False)
    with open_input(source.path) as fd, reading(source.path):
        return source._replace(packing=compression_of(source.path, read_at(fd, HEAD_BYTES, 0)))


def spread(inputs: Sequence[Input], count: int) -> Sequence[Input]:
    """Returns at most ``count`` inputs, evenly spaced from the first to the last."""
    return (
        inputs if len(inputs) <= count else [inputs[index * (len(inputs) - 1) // (count - 1)] for index in range(count)]
    )


def sampled(inputs: Sequence[Input], *, from_start: bool = False) -> Sequence[Input]:
    """Returns the inputs that planning inspects, in order: all files, and :data:`SAMPLED_OBJECTS` remote objects.

    Args:
        from_start: choose the first objects by name instead of evenly spaced ones. The first object in input order is
            always included.
    """
    objects = [source for source in inputs if source.copy and source.size]
    if len(objects) <= SAMPLED_OBJECTS:
        return inputs
    ordered = sorted(objects, key=lambda source: source.path)
    sample = ordered[:SAMPLED_OBJECTS] if from_start else spread(ordered, SAMPLED_OBJECTS)
    sampled_paths = {source.path for source in (objects[0], *sample)}
    return [source for source in inputs if not source.copy or source.path in sampled_paths]


def partial_record(path: bytes, size: int, record_size: int) -> InputError:
    """Returns the error for an input of ``size`` bytes, after decompression, that ends inside a fixed-size record."""
    problem = f"incomplete last record: {shown(shown_name(path))}: {size:,} bytes is not a multiple of {record_size:,}"
    return InputError(f"{problem}: correct --record-size")


def packing_for_others(source: Input) -> str:
    """Detects the codec of a local file on behalf of another machine. Returns :data:`UNREADABLE` if unsupported."""
    with open_input(source.path) as fd, reading(source.path):
        head = os.pread(fd, HEAD_BYTES, 0)
    try:
        return packing_of(source.path, head)
    except InputError:
        return UNREADABLE


def check_unchanged(inputs: Iterable[Input]) -> None:
    """Checks that the files have not changed since they were listed. Costs one system call per file, about 2 µs.

    Objects need no check, because each read names its version.

    Raises:
        InputError: a file is gone, was replaced, or was written to since it was found.
    """
    for source in inputs:
        if source.state is None or source.state.mtime_ns == GROWS or source.copy:  # checked when opened
            continue
        if (remote := find_remote(source.path)) is not None:
            check_remote(source.path, remote)
            continue
        try:
            status = with_replaced_fallback(source.path, os.stat)
        except FileNotFoundError:
            raise changed(source.path) from None
        except OSError as error:
            raise read_error(source.path, error) from error
        if (status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns) != source.state:
            raise changed(source.path)


class _InputCollector:
    """Collects inputs in order, each only once, even if it is reachable by several paths.

    A file and the links to it are one file, and a pipe is one stream under all of its names. Hard links are files that
    happen to share their bytes, so each of them is read.
    """

    def __init__(self, paths: Paths, raw: bool, looks_at_all: bool, listing: ObjectListing | None) -> None:
        self.inputs: list[Input] = []
        self.skipping = Skipping(paths)
        self.named_reports: list[bytes] = []  # the report directories that the user named, which are left out
        self._skips_binary = skips_binary(paths, raw=raw)
        self._swap_files: list[bytes] = []  # these and the binary files were skipped
        self._binary: list[Input] = []
        self._links: set[bytes] = set()  # the inputs that are symlinks
        self._paths = paths
        self._raw = raw
        self._sniffs_all = looks_at_all
        self._named: list[Input] = []  # the files that the user named explicitly
        self._seen: dict[tuple[int, int], bytes] = {}  # the first path for each (device, inode)
        self._real_paths: dict[tuple[int, int], set[bytes]] = {}  # only for inodes seen more than once
        self._listing = listing
        self._urls: set[bytes] = set()
        is_plain_table = paths.reader == "table" and not raw and not paths.is_followed
        self._sniff_cache = paths.known if is_plain_table else None

    def prefetch_heads(self, paths: Sequence[bytes]) -> contextlib.AbstractContextManager[None]:
        """Returns a context that prefetches, in parallel, the first bytes of the objects that these paths name."""
        if self._listing is None or self._raw:
            return contextlib.nullcontext()
        from mrcore.formats.discovery.object_inputs import prefetch_object_heads

        return prefetch_object_heads(self._listing.all_named([path.decode() for path in paths if is_url(path)]))

    def add_objects(self, url: bytes) -> None:
        """Adds the object that a URL names, or the objects that match it as a prefix or a pattern, sorted by URL."""
        from mrcore.formats.discovery.object_inputs import state_of_object, with_content

        listing = self._listing
        url_text = url.decode()
        assert listing is not None
        named_object = listing.named(url_text)
        by_url = {
            entry.url.encode(): entry
            for entry in ([named_object] if named_object else listing.listed(url_text, self.skipping))
        }
        if named_object is None and listing.is_report(url_text):
            self.named_reports.append(url)
        live_urls = [*by_url] if named_object else self._without_swap_files(_without_replaced(by_url.keys))
        if self._paths.partition_filter is not None:
            matching_folders = self._paths.partition_filter({path.rpartition(b"/")[0] for path in live_urls})
            # Keep at least one object, because even an empty result needs a schema.
            live_urls = [path for path in live_urls if path.rpartition(b"/")[0] in matching_folders] or live_urls[:1]
        for path in live_urls:
            remember_flag_like_names(path)
        objects = [by_url[path] for path in live_urls if path not in self._urls]
        inputs = [
            Input(remember_object(entry), entry.size, self._raw, state_of_object(entry), copy=entry.reference())
            for entry in objects
        ]
        if not self._raw:
            non_empty = [source for source in inputs if source.size]
            inputs = with_content(inputs, [*non_empty[:SNIFFED_FILES], *spread(non_empty, SNIFFED_FILES)], self._sniff)
        self._urls.update([source.path for source in inputs])
        start = len(self.inputs)
        self.inputs += inputs
        if self._paths.reader == "table" and not self._paths.all_files:
            tables = [source.path.decode() for source in sampled(inputs) if self._is_table_file(source)]
            listing.check_unversioned(tables, self._paths)
        if named_object is None:
            self._check_listed(start)
        else:
            listing.add_named(url_text, self.skipping)
            self._named += inputs

    def _is_table_file(self, source: Input) -> bool:
        """Whether an object has a binary table format, such as Parquet.

        In raw mode, which is used to list partitions, no content is fetched, so the name decides.
        """
        return source.path.endswith(b".parquet") if self._raw else source.content in TABLES

    def add_folder(self, folder: bytes) -> None:
        """Adds the files of a local directory that the user has named."""
        if is_report_folder(folder):
            self.named_reports.append(folder)
        else:
            self.add_all(_without_replaced(functools.partial(walk_folder, folder, self.skipping)))

    def add_all(self, paths: list[bytes]) -> None:
        """Adds the files of a directory or a pattern, sorted by the bytes of their paths."""
        start = len(self.inputs)
        has_seen_table = False
        is_text = self._paths.reader == "text"
        follows_binary = False  # inspecting the next file too shows whether the directory has any text
        for number, path in enumerate(sorted(self._without_swap_files(paths))):
            remember_flag_like_names(path)
            look = has_seen_table or (is_text and (number < SNIFFED_FILES or follows_binary or has_binary_name(path)))
            if source := self._add(path, look=look, is_listed=True):
                has_seen_table |= source.content in TABLES  # Hive's and Hadoop's file names do not show the format
                follows_binary = bool(source.content)
        if not (self._paths.all_files or self._paths.is_followed):
            from mrcore.formats.discovery.unfinished_output import check_committed

            check_committed([source.path for source in self.inputs[start:]])
        self._check_listed(start)

    def _without_swap_files(self, paths: list[bytes]) -> list[bytes]:
        """Returns listed paths without editors' swap files, if the reader skips them."""
        if not self._skips_binary or not (swap_files := set(swap_files_among(paths))):
            return paths
        self._swap_files += swap_files
        return [path for path in paths if path not in swap_files]

    def add(self, path: bytes) -> None:
        """Adds a file or a stream that the user has named."""
        if source := self._add(path, look=self._paths.reader == "text"):
            self.skipping.add_named(path)
            self._named.append(source)

    def _add(self, path: bytes, *, look: bool, is_listed: bool = False) -> Input | None:
        """Adds a file or a stream and returns it, or None for a duplicate. ``look`` forces content detection.

        Raises:
            InputError: it cannot be read, or is a listed link that leads outside the directories that the service
                allows.
        """
        try:
            status = with_replaced_fallback(path, os.lstat)
            if stat.S_ISLNK(status.st_mode):
                if is_listed:
                    from mrcore.storage.inputs.confinement import check_target

                    check_target(path)
                self._links.add(path)
                status = os.stat(path)
            if not self._is_new(path, status):
                return None
            cached = self._sniff_cache.get(path) if self._sniff_cache else None
            if cached is not None and cached.state == (
                status.st_dev,
                status.st_ino,
                status.st_size,
                status.st_mtime_ns,
            ):
                self.inputs.append(cached)
                return cached
            look = look or self._sniffs_all or status.st_size >= SNIFF_FILE_BYTES_MIN or has_compressed_suffix(path)
            size = _size_of(path, status, is_opened=look and not self._raw)
            source = Input(path, size, self._raw, None if size is None else state_of(status))
            if size and look and not self._raw:
                source = self._sniff(source)
                if self._sniff_cache is not None:
                    self._sniff_cache[path] = source
        except OSError as error:
            raise read_error(path, error) from error
        self.inputs.append(source)
        return source

    def _sniff(self, source: Input) -> Input:
        """Reads the first bytes of a file, and returns the input with its detected content type or codec."""
        path, size, raw, state = source[:4]
        if (head := read_unchanged(path, min(size or 0, HEAD_BYTES), state)) is None:
            with open_input(path) as fd:
                head = read_at(fd, HEAD_BYTES, 0)
        reader = self._paths.reader
        content = "" if reader == "copy" else content_of(path, head, is_text=reader == "text")
        if self._skips_binary and not content and is_binary(path, head):
            content = BINARY
        if reader == "table" and content not in ("", *TABLES):
            from mrcore.formats.discovery.pair_parts import are_pair_parts

            if are_pair_parts([source]):  # a counted word may begin like HTML or XML
                return source._replace(raw=True)
        is_declared_utf16 = content.startswith("UTF-16") and self._paths.decoding.startswith("utf-16")
        if content and not is_declared_utf16:
            return source._replace(content=content, raw=reader == "text")
        packing = packing_of(path, head)
        first_byte = b"" if packing or reader != "text" else head.lstrip(b"\xef\xbb\xbf \t\r\n")[:1]
        source = Input(path, size, raw, state, packing, first_byte=first_byte)
        if self._paths.is_followed and source.state is not None and _is_padded(source, head):
            state = source.state._replace(mtime_ns=GROWS)  # with this marker, readers skip the NUL padding
            return source._replace(state=state, packing=source.packing or RECODED, is_growing=True)
        return source

    def add_remote(self, host: str, place: bytes) -> None:
        """Adds the files that a path matches on a worker's disk, in the order that the worker lists them."""
        import zlib

        start = len(self.inputs)
        argument = b"%s:%s" % (host.encode(), place)
        listing = list_remote_files(host, place, is_raw=self._raw)
        paths = [path for path, _ in listing]
        # Listing the commit markers of a directory costs a connection.
        may_have_markers = any(b"tid-" in path or b"/_committed_" in path for path in paths)
        markers_in = functools.partial(_remote_markers, host) if may_have_markers else lambda folder: ()
        with self.skipping.using_listers(os.listdir, markers_in):
            skipped = {path for path in paths if self.skipping.skips_match(path, argument.split(b"/"), is_folder=False)}
        listed = self.skipping.select([path for path in paths if path not in skipped and path != argument])
        selected = {argument, *self._without_swap_files(listed)}
        for path, (file, inode, packing) in listing:
            device = -1 - zlib.crc32(host.encode())  # negative, so it cannot collide with a local device
            if (device, inode) in self._seen or path in skipped or path not in selected:
                continue
            self._seen[device, inode] = path
            source = Input(path, file.size, self._raw, FileState(device, inode, file.size, file.mtime_ns), packing)
            is_first = len(self.inputs) < start + SNIFFED_REMOTE_FILES
            if packing == UNREADABLE:
                source = self._sniff(source._replace(packing=""))
            elif self._paths.reader != "copy" and file.size and not (self._raw or packing):
                needs_sniffing = is_first or has_binary_name(path) or has_compressed_suffix(path)
                source = self._sniff(source) if needs_sniffing else source
            self.inputs.append(source)
            self._named += [source] if path == argument else []
        self._check_listed(start, named=argument)

    def _check_listed(self, start: int, named: bytes = b"") -> None:
        """Checks the inputs from index ``start`` on, which a directory or a pattern gave, and drops binary files.

        They must suit the reader, and not be in a versioned table. The file ``named`` was named, and is left alone.
        """
        inputs = [source for source in self.inputs[start:] if source.path != named] if named else self.inputs[start:]
        reader = self._paths.reader
        self._check_unversioned(inputs)
        with_content = [source for source in inputs if source.content]
        for source in with_content:
            check_content(source.path, source.content, reader, is_named=False)
        if reader == "text" and with_content:
            check_mostly_text(inputs, self._paths, skips_binary=self._skips_binary)
        if self._skips_binary and with_content:
            binary = [source for source in with_content if is_binary_content(source.content)]
            self._binary += binary
            for source in binary:  # another argument may still name the file
                self._urls.discard(source.path)
                self._seen.pop(source.state[:2] if source.state else (0, 0), None)
            binary_paths = {source.path for source in binary}
            self.inputs[start:] = [source for source in self.inputs[start:] if source.path not in binary_paths]

    def _check_unversioned(self, inputs: Iterable[Input]) -> None:
        """Refuses local files that a table reader would take from a versioned table, directly or through a link."""
        if self._paths.reader == "table" and not self._paths.all_files:
            paths = [source.path for source in inputs if source.content in TABLES and not is_remote(source.path)]
            check_unversioned([*paths, *[os.path.realpath(path) for path in paths if path in self._links]])

    def checked(self) -> list[Input]:
        """Checks the explicitly named files, prints notes on skipped and misnamed files, and returns all inputs."""
        paths = self._paths
        if self.named_reports and not self.inputs:
            raise report_folder_error(self.named_reports[0])
        self._check_unversioned(self._named)
        self.skipping.check_named()
        self.skipping.check_unread(source.path for source in self.inputs)
        for source in self._named:
            check_content(source.path, source.content, paths.reader, is_named=True)
        work = next((path for path in self.skipping.skipped if path.endswith(b"/" + OUTPUT_WORK)), None)
        if work and not self.inputs and not paths.is_followed and os.path.lexists(work + b"/lock"):
            from mrcore.formats.discovery.unfinished_output import unfinished_output_error

            raise unfinished_output_error(os.path.dirname(work))
        self.skipping.report_skipped()
        if self._binary and not self.inputs:
            raise not_text_error(self._binary[0].path, self._binary[0].content)
        not_text = {*self._swap_files, *[source.path for source in self._binary]}
        if not_text and (not_text := not_text - {source.path for source in self._named}):
            paths.note_once(f"{SKIPPED_BINARY}: {summarize_paths(not_text)}: to read everything, add {INCLUDE}")
        if self.skipping.extras:
            from mrcore.formats.discovery.report_files import reports_note

            if text := reports_note(self.skipping.extras):
                paths.note_once(text)
        if paths.reader == "copy":
            return self.inputs
        if named_binary := {source.path for source in self._named if source.content == BINARY}:  # read as plain bytes
            self.inputs = [
                source._replace(content="") if source.path in named_binary else source for source in self.inputs
            ]
        plain = [
            source.path
            for source in self.inputs
            if source.size and not (source.packing or source.content or source.raw)
        ]
        if misnamed := list(filter(has_compressed_suffix, plain)):
            paths.note_once(f"not compressed despite its name, so read as is: {summarize_paths(misnamed)}")
        return self.inputs

    def add_standard_input(self) -> None:
        """Adds this process's standard input."""
        fd = standard_input.descriptor()
        with reading(b"standard input"):
            status = os.fstat(fd)
            if stat.S_ISDIR(status.st_mode):
                raise IsADirectoryError(21, os.strerror(21))
            # A redirected file is treated as a named file, which workers open through this process. It is treated as a
            # stream if it has been partly read, or if it was opened with permissions that this process lacks.
            if standard_input.is_whole_file() and os.access(f"/proc/self/fd/{fd}", os.R_OK):
                self.add(standard_input.proc_path())
            elif self._is_new(STDIN, status):
                self.inputs.append(Input(STDIN, None, self._raw))

    def _is_new(self, path: bytes, status: os.stat_result) -> bool:
        """Records a file and returns whether it is new. A symlink to a recorded file is not new, but a hard link is."""
        inode = status.st_dev, status.st_ino
        if inode not in self._seen:
            self._seen[inode] = path
            return True
        if not stat.S_ISREG(status.st_mode):
            return False
        if inode not in self._real_paths:
            self._real_paths[inode] = {os.path.realpath(self._seen[inode])}
        real_path = os.path.realpath(path)
        is_new = real_path not in self._real_paths[inode]
        self._real_paths[inode].add(real_path)
        return is_new


def _remote_markers(host: str, folder: bytes) -> list[bytes]:
    """Returns the names that begin with ``_`` in a remote directory ``HOST:PATH/``."""
    import glob

    try:
        listing = list_remote_files(host, glob.escape(folder.partition(b":")[2]) + b"_*", is_raw=True)
    except InputError:  # there are none
        return []
    return [path.removeprefix(folder) for path, _ in listing]


def _is_padded(source: Input, head: bytes) -> bool:
    """Whether the text starts with NUL, as when a log is truncated while a writer without ``O_APPEND`` has it open."""
    if source.packing:
        from mrcore.formats.codecs.decompression import open_start

        first = bytearray(b"?")
        with contextlib.suppress(MrcoreError), open_start(source, 1) as read:  # the real read reports errors
            read(memoryview(first))
        return first == b"\0"
    return head.startswith(b"\0")


def without_extras(paths: list[bytes]) -> list[bytes]:
    """Drops an output's metadata files if its ``_SUCCESS`` or ``_stream`` file is among the paths.

    This happens when a shell expands ``out/*``.
    """
    if len(paths) < 2 or not (markers := [path for path in paths if path.rpartition(b"/")[2] in OUTPUT_SIGNS]):
        return paths
    extras = {os.path.join(os.path.dirname(marker), name) for marker in markers for name in OUTPUT_EXTRAS}
    return [path for path in paths if path not in extras]


def skips_binary(paths: Paths, *, raw: bool) -> bool:
    """Whether the swap files and binary files of directories and patterns are skipped.

    Planning drops those that it inspects, and tasks skip the other small files, whose first bytes they see anyway.
    """
    return paths.reader == "text" and not (raw or paths.all_files or paths.is_followed)


def expand_pattern(pattern: bytes, skipping: Skipping) -> list[bytes]:
    """Returns the files that match a glob, and the files inside the directories that match it."""
    from mrcore.formats.discovery.links import FolderQueue
    from mrcore.formats.discovery.patterns import find_matches

    files: set[bytes] = set()
    folders = FolderQueue()
    pattern_parts = pattern.split(b"/")
    for match in find_matches(pattern, skipping):
        if _is_extra(match, pattern_parts):
            skipping.extras.add(match)
            continue
        is_folder = _is_folder(match)
        if skipping.skips_match(match, pattern_parts, is_folder=is_folder):
            continue
        if not is_folder:
            files.add(match)
        elif not (is_link := os.path.islink(match)) or skipping.follows_links:
            skipping.links += [match] if is_link else []
            folders.add(match.rstrip(b"/") or b"/", is_link=is_link)
    files.update(_walk(folders, skipping))
    return skipping.select(files)


def _is_folder(path: bytes) -> bool:
    try:
        return stat.S_ISDIR(with_replaced_fallback(path, os.stat).st_mode)
    except OSError:
        return False


def _is_extra(match: bytes, pattern_parts: Sequence[bytes]) -> bool:
    """Whether a glob match is metadata of an mrcore output, or in a metadata directory that the glob does not name."""
    *folders, last = match.rstrip(b"/").split(b"/")
    depths = [depth for depth, name in enumerate(folders) if name in OUTPUT_EXTRAS and name not in pattern_parts]
    depths += [len(folders)] if last in OUTPUT_EXTRAS else []
    parents = [b"/".join([*folders[:depth], b""]) for depth in depths]
    return any(os.path.lexists(parent + marker) for parent in parents for marker in OUTPUT_SIGNS)


def _size_of(path: bytes, status: os.stat_result, *, is_opened: bool = False) -> int | None:
    """Returns the size of a readable file in bytes, or None if it must be read as a stream.

    Args:
        is_opened: the caller will open the file unless it is empty, so no separate permission check is needed.
    """
    if not stat.S_ISREG(status.st_mode):
        if stat.S_ISSOCK(status.st_mode):
            raise unreadable(f"cannot read: {shown(path)}: is a socket")
        return None
    if not (is_opened and status.st_size):
        with_replaced_fallback(path, _check_access)
    if not status.st_blocks and status.st_size <= _SIZE_UNSURE and _is_size_wrong(path, status.st_size):
        return None
    return status.st_size


def _check_access(path: bytes) -> None:
    if not os.access(path, os.R_OK):
        os.stat(path)  # raises FileNotFoundError if the file is gone
        raise PermissionError(13, os.strerror(13))


def _is_size_wrong(path: bytes, size: int) -> bool:
    """Whether a file's reported size is wrong, as for generated files in /proc (size 0) and /sys (size 4096)."""
    with open_input(path) as fd:
        return len(os.pread(fd, size + 1, 0)) != size


def _without_replaced(list_files: Callable[[], Iterable[bytes]]) -> list[bytes]:
    """Calls ``list_files``, and drops the files of a stream's output that are superseded or not yet committed.

    The import is lazy, because jobs on named files do not need it.
    """
    from mrcore.formats.discovery.epoch_folders import without_replaced

    return without_replaced(list_files)


def walk_folder(folder: bytes, skipping: Skipping) -> list[bytes]:
    """Returns the data files in a directory and its subdirectories, in no particular order."""
    from mrcore.formats.discovery.links import FolderQueue

    return skipping.select(_walk(FolderQueue([folder]), skipping))


def _walk(folders: FolderQueue, skipping: Skipping) -> Iterator[bytes]:
    """Yields the files in these directories and their subdirectories that ``skipping`` lets pass."""
    for folder in folders:
        if is_private_report(folder):
            continue
        with reading(folder), with_replaced_fallback(folder, os.scandir) as entries:
            children = {entry.name: entry for entry in entries}
        if REPORT_MARKER in children:
            skipping.reports.append(folder)
            continue
        prefix = os.path.join(folder, b"")
        skipping.enter(prefix, children)
        is_mrcore_output = any(sign in children for sign in OUTPUT_SIGNS)
        for name, child in children.items():
            if is_mrcore_output and name in OUTPUT_EXTRAS:
                continue
            try:
                is_file = child.is_file()
                is_directory = not is_file and child.is_dir(follow_symlinks=skipping.follows_links)
            except OSError as error:
                raise read_error(child.path, error) from error
            path = prefix + name
            if is_file:
                if not skipping.skips(path, is_folder=False):
                    yield path
            elif is_directory:
                if not skipping.skips(path, is_folder=True):
                    skipping.links += [path] if child.is_symlink() else []
                    folders.add(path, is_link=child.is_symlink())
            elif child.is_symlink() and not os.path.exists(path):
                skipping.add_dangling(path)
