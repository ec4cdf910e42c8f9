"""Makes the list of inputs from what a user types: files, folders, globs and standard input.

``HOST:PATH`` is a file, a folder or a glob on the disk of a worker, and ``cluster:NAME`` a dataset that workers keep
(:mod:`mrcore.storage.inputs.remote_files`). A URL is one of these in a store
(:mod:`mrcore.formats.discovery.object_listing`).

The order is part of the contract: arguments come in their order, and the files of a folder or a glob by the bytes of
their paths. A folder is read with its subfolders. A link to a folder is followed only if an argument names it, and not
if it is found in a folder or by a wildcard. Links to files are followed. A file to which several ways lead is read
once, at the place of the first; a hard link is a file of its own. The files that another mrcore job wrote beside its
part files (``_SUCCESS``, ``_manifest.json``, ``_identity``, ``_skipped.jsonl``, ``_work``) are not input. Of a stream's
output, each epoch counts once (:mod:`mrcore.formats.discovery.epoch_folders`). What else is skipped or refused depends
on the reader, of which the paths tell (:mod:`mrcore.formats.discovery.paths`).
"""

from __future__ import annotations

import contextlib
import functools
import os
import stat

from mrcore.base.tuples import NamedTuple
from mrcore.base.urls import is_url
from mrcore.errors import InputError, MrcoreError, StoreUnavailableError, shown
from mrcore.formats.codecs.compressed import HEAD_BYTES, UNICODE, compression_of, has_packed_name, packing_of
from mrcore.formats.codecs.compressed import RECODED as RECODED
from mrcore.formats.discovery.content import TABLES, check_content, check_mostly_text, content_of, has_binary_name
from mrcore.formats.discovery.message_ranges import MessageRange
from mrcore.formats.discovery.paths import Operands, messages_of, options_of
from mrcore.formats.discovery.skipping import INCLUDE, Skipping, check_unversioned, some_of
from mrcore.storage.epochs.replaced import CURRENT, REPLACED, where_it_is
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
    check_whole,
    expect_samples,
    find_remote,
    host_and_place,
    is_remote,
    look_there,
    read_at,
    remember_object,
)
from mrcore.storage.outputs.manifest import REPORTS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from mrcore.formats.discovery.object_listing import ObjectListing
    from mrcore.formats.discovery.paths import Paths

    Path = bytes  # which an attribute of Input hides

_SIZE_UNSURE = 4096  # the system knows the size of larger files
LOOK_BYTES = 256 << 10  # files of fewer bytes are looked at by the task that reads them, because there may be very many
LOOK_FILES = 16  # so many small files of a folder are looked at all the same, to see whether it holds text
SAMPLED_OBJECTS = 64  # at which planning looks for their columns; tasks check the others
LOOK_REMOTE_FILES = 2  # each of these costs a connection
EXPANSION = 4  # bytes of text for each compressed byte, about
STREAM = "stream"
"""The packing of a stream of rows, whose first bytes the planner has read (:mod:`mrcore.storage.inputs.streams`)."""
_UNCOMPRESSED = frozenset(("", STREAM, RECODED, *UNICODE))

UNREADABLE = "unreadable"
"""What a worker says of a file's packing if mrcore refuses it. Only the driver knows whether the file is wanted."""

OUTPUT_MARKER = b"_SUCCESS"
OUTPUT_MANIFEST = b"_manifest.json"
OUTPUT_IDENTITY = b"_identity"
OUTPUT_WORK = b"_work"
OUTPUT_SKIPPED = b"_skipped.jsonl"
OUTPUT_RECEIPT = b"_receipt.json"
OUTPUT_VERSION = 7  # the version in the manifest of an output folder: docs/reference/formats/output.md
# of a stream, which may still run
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
"""A folder with one of these is an output of mrcore's, so the extras in it are no input."""


class Input(NamedTuple):
    """One file or stream of a job."""

    path: bytes
    size: int | None  # bytes that the job reads; None: a stream, whose size nobody knows before its end
    raw: bool = False  # whether its bytes are taken as they are, whatever they look like; after the packing, if any
    state: FileState | None = None  # when it was found; None: a stream
    packing: str = ""  # as :mod:`mrcore.formats.codecs.compressed` has it, if that is known; or STREAM, or RECODED
    content: str = ""  # what it is instead of text, if that is known: see :mod:`mrcore.formats.discovery.content`
    is_growing: bool = False  # its text, which is packed, may end in the middle of a line, which is left out
    copy: Path = b""  # of an object: the path under which any process can open the version that was found
    is_guess: bool = False  # it is an object of which nothing was read, so its packing is only that of its name
    messages: MessageRange | None = None  # it is no file, but a partition of messages; the size is an estimate

    @property
    def bytes(self) -> int:
        """Bytes of its text: about, if it is compressed; 0 for a stream of unknown size."""
        return (self.size or 0) * (1 if self.packing in _UNCOMPRESSED else EXPANSION)

    @property
    def is_stream(self) -> bool:
        """Whether it can be read only once."""
        return self.size is None or self.packing == STREAM


class Found(NamedTuple):
    """What some paths stood for when a job was planned."""

    paths: tuple[bytes | str, ...]
    raw: bool
    inputs: tuple[Input, ...]

    def is_current(self) -> bool:
        """Whether the paths still stand for the same files, and these are unchanged.

        A stream counts as unchanged, and so does a source of messages.
        """
        if messages_of(self.paths) is not None:
            return True
        try:
            if any(source.state is None or source.state.mtime_ns == GROWS for source in self.inputs):
                check_unchanged(self.inputs)
                objects = {one.path: one.state for one in self.inputs if one.copy}
                return {one.path: one.state for one in find_inputs(objects, raw=True)} == objects
            now = find_inputs(self.paths, raw=self.raw)
            return [(one.path, one.state) for one in now] == [(one.path, one.state) for one in self.inputs]
        except StoreUnavailableError:
            raise
        except InputError:
            return False


def find_inputs(paths: Iterable[bytes | str], *, raw: bool = False, look: bool = False) -> list[Input]:
    """Returns the inputs that paths, folders, patterns and ``-`` stand for.

    Args:
        raw: take the bytes of all files as they are, even if a name or first bytes say that they are compressed.
        look: look at the first bytes of small files, too, to find out whether they are compressed.

    Raises:
        InputError: an input does not exist or cannot be read, is compressed in a format that mrcore cannot read, or
            is not what the reader takes.
        UsageError: it is an invalid URL, or a library is missing.
    """
    if messages_of(paths) is not None:
        named = ", ".join(map(shown, paths))
        raise InputError(f"this needs files, and not messages: {named}: write the rows to files first")
    if isinstance(paths, Operands):
        return _find_operands(paths, raw=raw)
    options = options_of(paths)
    given = [os.fsencode(path) for path in paths]
    found = _Found(options, raw, look or options.reader == "table", _listing_of(options, given))
    with found.expecting(given):
        _add_each(found, given if options.all_files else without_extras(given))
    return found.checked()


def _add_each(found: _Found, paths: Iterable[bytes]) -> None:
    for path in paths:
        if b"\0" in path:
            raise InputError(f"cannot read: {shown(path)}: a file name cannot contain NUL")
        if is_url(path):
            found.add_objects(path)
        elif path == STDIN or standard_input.is_named(path):
            found.add_standard_input()
        elif (remote := host_and_place(path)) is not None:
            found.add_remote(*remote)
        elif os.path.isdir(path):
            found.add_all(_without_replaced(functools.partial(walk_folder, path, found.skipping)))
        elif os.path.lexists(path) or not any(byte in path for byte in b"*?["):
            check_whole(path)
            try:
                found.add(path)
            except InputError as error:
                if os.path.lexists(path) or (remedy := _remedy_for_missing(path)) is None:
                    raise
                raise InputError(f"{error}: {remedy}") from None
        else:
            before = found.skipping.count
            matches = _without_replaced(functools.partial(expand_pattern, path, found.skipping))
            if not matches:
                but = f" except those skipped as not data: add {INCLUDE}" if found.skipping.count > before else ""
                raise InputError(f"no input: {shown(path)}: no file matches{but}")
            found.add_all(matches)


def _remedy_for_missing(path: bytes) -> str | None:
    """Recognizes several paths in one, as Spark takes them, and text: words without a folder or an extension."""
    if b"," in path and all(map(os.path.lexists, path.split(b","))):
        return "commas do not separate paths: pass each on its own, in Python as a list"
    if b" " in path and b"/" not in path and not os.path.splitext(path)[1][1:].isalnum():
        return "inputs are paths; for lines in Python, write mr.from_items(lines), then .map_reduce(Job) for a class"
    return None


def _find_operands(paths: Operands, *, raw: bool) -> list[Input]:
    """Returns an input for each operand; standard input has nothing left when it is named again."""
    inputs = list[Input]()
    has_read_stdin = False
    given = [os.fsencode(path) for path in paths]
    listing = _listing_of(paths, given)
    for path in given:
        if b"\0" in path:
            raise InputError(f"cannot read: {shown(path)}: a file name cannot contain NUL")
        found = _Found(paths, raw=True, looks_at_all=False, listing=listing)
        if is_url(path):  # no shell can expand its pattern
            found.add_objects(path)
        elif path == STDIN or standard_input.is_named(path):
            if not has_read_stdin:
                found.add_standard_input()
            has_read_stdin = True
        elif (remote := host_and_place(path)) is not None:
            found.add_remote(*remote)
        elif os.path.isdir(path):
            raise InputError(f"cannot read: {shown(path)}: is a directory: name the files in it")
        else:
            found.add(path)
        inputs += found.inputs
    if raw:
        return inputs
    with expect_samples([(source.path, 0, HEAD_BYTES) for source in inputs]):
        return [_with_compression(source) for source in inputs]


def _listing_of(options: Paths, paths: Sequence[bytes]) -> ObjectListing | None:
    """Returns the listing for the URLs among some paths, which has asked for all of them at once; None if none is."""
    if not (urls := [path.decode() for path in paths if is_url(path)]):
        return None
    from mrcore.formats.discovery.object_listing import ObjectListing

    shared = [] if options.listing is None else options.listing
    shared += [] if shared else [ObjectListing(OUTPUT_SIGNS, OUTPUT_EXTRAS)]
    shared[0].look_up(urls)
    return shared[0]


def _with_compression(source: Input) -> Input:
    """Returns an operand with its packing. That of a stream is not known, so its reader has to look."""
    if source.size is None:
        return source._replace(raw=False)
    with open_input(source.path) as fd, reading(source.path):
        return source._replace(packing=compression_of(source.path, read_at(fd, HEAD_BYTES, 0)))


def spread(inputs: Sequence[Input], count: int) -> Sequence[Input]:
    """Returns at most so many inputs, evenly from the first to the last."""
    return inputs if len(inputs) <= count else [inputs[at * (len(inputs) - 1) // (count - 1)] for at in range(count)]


def sampled(inputs: Sequence[Input], *, from_start: bool = False) -> Sequence[Input]:
    """Returns the inputs at which planning looks, in order: all files, and :data:`SAMPLED_OBJECTS` of the objects.

    Args:
        from_start: these are the first ones by name, and the first in order; else they are spread over all names.
    """
    objects = [source for source in inputs if source.copy and source.size]
    if len(objects) <= SAMPLED_OBJECTS:
        return inputs
    ordered = sorted(objects, key=lambda source: source.path)
    some = ordered[:SAMPLED_OBJECTS] if from_start else spread(ordered, SAMPLED_OBJECTS)
    chosen = {source.path for source in (objects[0], *some)}
    return [source for source in inputs if not source.copy or source.path in chosen]


def partial_record(path: bytes, size: int, record_size: int) -> InputError:
    """Returns the error for an input of ``size`` bytes, after decompression, that ends inside a fixed-size record."""
    what = f"incomplete last record: {shown(shown_name(path))}: {size:,} bytes is not a multiple of {record_size:,}"
    return InputError(f"{what}: correct --record-size")


def packing_for_others(source: Input) -> str:
    """Returns the packing of a file that another machine will read, or :data:`UNREADABLE`."""
    with open_input(source.path) as fd, reading(source.path):
        head = os.pread(fd, HEAD_BYTES, 0)
    try:
        return packing_of(source.path, head)
    except InputError:
        return UNREADABLE


def check_unchanged(inputs: Iterable[Input]) -> None:
    """Checks that the files are still those that were found. Cost: one system call for each, about 2 µs.

    Objects need no check, because each read names its version.

    Raises:
        InputError: a file is gone, was replaced, or was written to since it was found.
    """
    for source in inputs:
        if source.state is None or source.state.mtime_ns == GROWS or source.copy:  # whoever opens it checks it
            continue
        if (remote := find_remote(source.path)) is not None:
            check_remote(source.path, remote)
            continue
        try:
            status = where_it_is(source.path, os.stat)
        except FileNotFoundError:
            raise changed(source.path) from None
        except OSError as error:
            raise read_error(source.path, error) from error
        if (status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns) != source.state:
            raise changed(source.path)


class _Found:
    """Collects the inputs in their order, each once, however many ways lead to it.

    A file and the links to it are one file, and a pipe is one stream under all of its names. Hard links are files that
    happen to share their bytes, so each of them is read.
    """

    def __init__(self, paths: Paths, raw: bool, looks_at_all: bool, listing: ObjectListing | None) -> None:
        self.inputs: list[Input] = []
        self.skipping = Skipping(paths)
        self._paths = paths
        self._raw = raw
        self._looks_at_all = looks_at_all
        self._named: list[Input] = []  # the files that the user has named themselves
        self._seen: dict[tuple[int, int], bytes] = {}  # by device and inode, the first path
        self._real_paths: dict[tuple[int, int], set[bytes]] = {}  # of the files that were met more than once
        self._listing = listing
        self._urls: set[bytes] = set()
        is_plain_table = paths.reader == "table" and not raw and not paths.is_followed
        self._known = paths.known if is_plain_table else None

    def expecting(self, paths: Sequence[bytes]) -> contextlib.AbstractContextManager[None]:
        """Fetches in parallel the first bytes of the objects that paths name, for a body that adds these."""
        if self._listing is None or self._raw:
            return contextlib.nullcontext()
        from mrcore.formats.discovery.object_inputs import expect_looks

        return expect_looks(self._listing.all_named([path.decode() for path in paths if is_url(path)]))

    def add_objects(self, url: bytes) -> None:
        """Adds the object that a URL names, or those of its prefix or pattern, ordered by their URLs."""
        from mrcore.formats.discovery.object_inputs import state_of_object, with_content

        listing = self._listing
        text = url.decode()
        assert listing is not None
        named = listing.named(text)
        by_url = {one.url.encode(): one for one in ([named] if named else listing.listed(text, self.skipping))}
        kept = [*by_url] if named else _without_replaced(by_url.keys)
        if self._paths.partition_filter is not None:
            wanted = self._paths.partition_filter({path.rpartition(b"/")[0] for path in kept})
            # Even an empty result has columns, and it takes one object to find them.
            kept = [path for path in kept if path.rpartition(b"/")[0] in wanted] or kept[:1]
        objects = [by_url[path] for path in kept if path not in self._urls]
        inputs = [
            Input(remember_object(one), one.size, self._raw, state_of_object(one), copy=one.reference())
            for one in objects
        ]
        if not self._raw:
            filled = [source for source in inputs if source.size]
            inputs = with_content(inputs, [*filled[:LOOK_FILES], *spread(filled, LOOK_FILES)], self._looked_at)
        self._urls.update([source.path for source in inputs])
        self.inputs += inputs
        if self._paths.reader == "table" and not self._paths.all_files:
            tables = [source.path.decode() for source in sampled(inputs) if self._is_table_file(source)]
            listing.check_unversioned(tables, self._paths, are_named=named is not None)
        if named is None:
            self._check_listed(inputs)
        else:
            listing.check_named(text, self.skipping)
            self._named += inputs

    def _is_table_file(self, source: Input) -> bool:
        """Goes by the name if no object was fetched, as when a reader finds the partitions of a table."""
        return source.path.endswith(b".parquet") if self._raw else source.content in TABLES

    def add_all(self, paths: Iterable[bytes]) -> None:
        """Adds the files of a folder or a pattern, in the order of the bytes of their paths."""
        start = len(self.inputs)
        look = False
        is_text = self._paths.reader == "text"
        for number, path in enumerate(sorted(paths)):
            if source := self._add(path, look=look or (is_text and (number < LOOK_FILES or has_binary_name(path)))):
                look |= source.content in TABLES  # the names of Hive's and Hadoop's files do not tell
        if not (self._paths.all_files or self._paths.is_followed):
            from mrcore.formats.discovery.unfinished_output import check_committed

            check_committed([source.path for source in self.inputs[start:]])
        self._check_listed(self.inputs[start:])

    def add(self, path: bytes) -> None:
        """Adds a file or a stream that the user has named."""
        if source := self._add(path, look=self._paths.reader == "text"):
            self.skipping.check_named(path)
            self._named.append(source)

    def _add(self, path: bytes, *, look: bool) -> Input | None:
        """Adds a file or a stream, and returns it if it is new.

        Raises:
            InputError: it cannot be read.
        """
        try:
            status = where_it_is(path, os.stat)
            if not self._is_new(path, status):
                return None
            known = self._known.get(path) if self._known else None
            if known is not None and known.state == (status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns):
                self.inputs.append(known)
                return known
            look = look or self._looks_at_all or status.st_size >= LOOK_BYTES or has_packed_name(path)
            size = _size_of(path, status, is_opened=look and not self._raw)
            source = Input(path, size, self._raw, None if size is None else state_of(status))
            if size and look and not self._raw:
                source = self._looked_at(source)
                if self._known is not None:
                    self._known[path] = source
        except OSError as error:
            raise read_error(path, error) from error
        self.inputs.append(source)
        return source

    def _looked_at(self, source: Input) -> Input:
        """Returns a file with what its first bytes say."""
        path, size, raw, state = source[:4]
        if (head := read_unchanged(path, min(size or 0, HEAD_BYTES), state)) is None:
            with open_input(path) as fd:
                head = read_at(fd, HEAD_BYTES, 0)
        reader = self._paths.reader
        content = "" if reader == "copy" else content_of(path, head, is_text=reader == "text")
        is_stated = content.startswith("UTF-16") and self._paths.decoding.startswith("utf-16")
        if content and not is_stated:
            return source._replace(content=content, raw=reader == "text")
        source = Input(path, size, raw, state, packing_of(path, head))
        if self._paths.is_followed and source.state is not None and _is_padded(source, head):
            state = source.state._replace(mtime_ns=GROWS)  # whose readers skip the padding
            return source._replace(state=state, packing=source.packing or RECODED, is_growing=True)
        return source

    def add_remote(self, host: str, place: bytes) -> None:
        """Adds files on the disk of a worker, in the order that they have there."""
        import zlib

        start = len(self.inputs)
        given = b"%s:%s" % (host.encode(), place)
        listed = look_there(host, place, is_raw=self._raw)
        paths = [path for path, _ in listed]
        # Asking for the markers of a folder takes a connection.
        may_have_markers = any(b"tid-" in path or b"/_committed_" in path for path in paths)
        markers_in = functools.partial(_remote_markers, host) if may_have_markers else lambda folder: ()
        with self.skipping.looking_at(os.listdir, markers_in):
            skipped = {path for path in paths if self.skipping.skips_match(path, given.split(b"/"), is_folder=False)}
        for path, (file, inode, packing) in listed:
            device = -1 - zlib.crc32(host.encode())  # no device of this machine
            if (device, inode) in self._seen or path in skipped:
                continue
            self._seen[device, inode] = path
            source = Input(path, file.size, self._raw, FileState(device, inode, file.size, file.mtime_ns), packing)
            is_first = len(self.inputs) < start + LOOK_REMOTE_FILES
            if packing == UNREADABLE:
                source = self._looked_at(source._replace(packing=""))
            elif self._paths.reader != "copy" and file.size and not (self._raw or packing):
                is_doubtful = is_first or has_binary_name(path) or has_packed_name(path)
                source = self._looked_at(source) if is_doubtful else source
            self.inputs.append(source)
            self._named += [source] if path == given else []
        self._check_listed(self.inputs[start:])

    def _check_listed(self, inputs: Sequence[Input]) -> None:
        """Checks the files that a folder or a pattern stands for."""
        reader = self._paths.reader
        if reader == "table" and not self._paths.all_files:
            check_unversioned(_tables_here(inputs), self._paths, are_named=False)
        for source in inputs:
            if source.content:
                check_content(source.path, source.content, reader, is_named=False)
        if reader == "text":
            check_mostly_text(inputs, self._paths)

    def checked(self) -> list[Input]:
        """Returns the inputs, when it has checked those that were named, and has told what the user should know."""
        paths = self._paths
        for source in self._named:
            check_content(source.path, source.content, paths.reader, is_named=True)
        work = next((path for path in self.skipping.skipped if path.endswith(b"/" + OUTPUT_WORK)), None)
        if work and not self.inputs and not paths.is_followed and os.path.lexists(work + b"/lock"):
            from mrcore.formats.discovery.unfinished_output import unfinished

            raise unfinished(os.path.dirname(work))
        self.skipping.tell()
        if self.skipping.extras:
            from mrcore.formats.discovery.report_files import reports_note

            if text := reports_note(self.skipping.extras):
                paths.tell(text)
        if paths.reader == "copy":
            return self.inputs
        if paths.reader == "table" and not paths.all_files:
            check_unversioned(_tables_here(self._named), paths, are_named=True)
        plain = [one.path for one in self.inputs if one.size and not (one.packing or one.content or one.raw)]
        if misnamed := list(filter(has_packed_name, plain)):
            paths.tell(f"not compressed despite its name, so read as is: {some_of(misnamed)}")
        return self.inputs

    def add_standard_input(self) -> None:
        """Adds this process's standard input."""
        fd = standard_input.descriptor()
        with reading(b"standard input"):
            status = os.fstat(fd)
            if stat.S_ISDIR(status.st_mode):
                raise IsADirectoryError(21, os.strerror(21))
            # A redirected file counts as a named one, which workers open through this process. It counts as a
            # stream if somebody has read from it already, or has opened it for us with more rights than ours.
            if standard_input.is_whole_file() and os.access(f"/proc/self/fd/{fd}", os.R_OK):
                self.add(standard_input.name_for_all())
            elif self._is_new(STDIN, status):
                self.inputs.append(Input(STDIN, None, self._raw))

    def _is_new(self, path: bytes, status: os.stat_result) -> bool:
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
    """Returns the names that begin with ``_`` in a folder ``HOST:PATH/``."""
    import glob

    try:
        listed = look_there(host, glob.escape(folder.partition(b":")[2]) + b"_*", is_raw=True)
    except InputError:  # there are none
        return []
    return [path.removeprefix(folder) for path, _ in listed]


def _is_padded(source: Input, head: bytes) -> bool:
    """Whether a text begins with NUL, as a log does that was emptied under a writer without ``O_APPEND``."""
    if source.packing:
        from mrcore.formats.codecs.decompression import open_start

        first = bytearray(b"?")
        with contextlib.suppress(MrcoreError), open_start(source, 1) as read:  # its reader will say what is wrong
            read(memoryview(first))
        return first == b"\0"
    return head.startswith(b"\0")


def without_extras(paths: list[bytes]) -> list[bytes]:
    """Returns paths without the bookkeeping of an output whose marker is among them, as ``out/*`` is in a shell."""
    if len(paths) < 2 or not (signs := [path for path in paths if path.rpartition(b"/")[2] in OUTPUT_SIGNS]):
        return paths
    extras = {os.path.join(os.path.dirname(sign), name) for sign in signs for name in OUTPUT_EXTRAS}
    return [path for path in paths if path not in extras]


def _tables_here(inputs: Iterable[Input]) -> list[bytes]:
    return [source.path for source in inputs if source.content in TABLES and not is_remote(source.path)]


def expand_pattern(pattern: bytes, skipping: Skipping) -> set[bytes]:
    """Returns the files that match, and those inside folders that match, each once."""
    from mrcore.formats.discovery.patterns import find_matches

    files: set[bytes] = set()
    asked = pattern.split(b"/")
    for match in find_matches(pattern):
        if _is_extra(match, asked):
            skipping.extras.add(match)
            continue
        is_folder = _is_folder(match)
        if skipping.skips_match(match, asked, is_folder=is_folder):
            continue
        if not is_folder:
            files.add(match)
        elif not os.path.islink(match):
            files.update(walk_folder(match.rstrip(b"/") or b"/", skipping))
    return files


def _is_folder(path: bytes) -> bool:
    try:
        return stat.S_ISDIR(where_it_is(path, os.stat).st_mode)
    except OSError:
        return False


def _is_extra(match: bytes, asked: Sequence[bytes]) -> bool:
    """Whether a match is beside the parts of an output, or in a folder there for which the pattern does not ask."""
    *folders, last = match.rstrip(b"/").split(b"/")
    found = [at for at, name in enumerate(folders) if name in OUTPUT_EXTRAS and name not in asked]
    found += [len(folders)] if last in OUTPUT_EXTRAS else []
    places = [b"/".join([*folders[:at], b""]) for at in found]
    return any(os.path.lexists(place + sign) for place in places for sign in OUTPUT_SIGNS)


def _size_of(path: bytes, status: os.stat_result, *, is_opened: bool = False) -> int | None:
    """Returns the bytes of a file; None for a stream.

    Args:
        is_opened: the caller opens the file unless it is empty, and so finds out whether it may be read.
    """
    if not stat.S_ISREG(status.st_mode):
        if stat.S_ISSOCK(status.st_mode):
            raise InputError(f"cannot read: {shown(path)}: is a socket")
        return None
    if not (is_opened and status.st_size):
        where_it_is(path, _check_access)
    if not status.st_blocks and status.st_size <= _SIZE_UNSURE and _size_lies(path, status.st_size):
        return None
    return status.st_size


def _check_access(path: bytes) -> None:
    if not os.access(path, os.R_OK):
        os.stat(path)  # which raises another error if it is not there any more
        raise PermissionError(13, os.strerror(13))


def _size_lies(path: bytes, size: int) -> bool:
    """Whether the reported size is wrong, because the system makes the content up, as in /proc (0) and /sys (4096)."""
    with open_input(path) as fd:
        return len(os.pread(fd, size + 1, 0)) != size


def _without_replaced(look: Callable[[], Iterable[bytes]]) -> list[bytes]:
    """Imports what a listing needs: a job on files that are named one by one has no use for it."""
    from mrcore.formats.discovery.epoch_folders import without_replaced

    return without_replaced(look)


def walk_folder(folder: bytes, skipping: Skipping) -> Iterator[bytes]:
    """Yields the files of a folder and its subfolders, in no particular order."""
    folders = [folder]  # without recursion, because paths can be 2,000 folders deep
    while folders:
        folder = folders.pop()
        with reading(folder), where_it_is(folder, os.scandir) as entries:
            children = list(entries)
        prefix = os.path.join(folder, b"")
        skipping.enter(prefix, [child.name for child in children])
        written_by_us = any(child.name in OUTPUT_SIGNS for child in children)
        for child in children:
            if written_by_us and child.name in OUTPUT_EXTRAS:
                continue
            try:
                inside = child.is_dir(follow_symlinks=False)
                wanted = child.is_file()
            except OSError as error:
                raise read_error(child.path, error) from error
            path = prefix + child.name
            if not (inside or wanted) or skipping.skips(path, is_folder=inside):
                continue
            if inside:
                folders.append(path)
            else:
                yield path
