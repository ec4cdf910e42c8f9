"""Turns the tasks of a step into what travels to a cluster: their specs, and the driver's files that they name.

Files travel as blobs, which the coordinator asks for if it has none of that name. Input files do so only if they are
small: otherwise all machines must see them under the same path.
"""

from __future__ import annotations

import contextlib
import heapq
import os

from mrcore.base.ids import parse_attempt
from mrcore.distributed.driver.submissions import Payload, TaskBlob
from mrcore.distributed.sent_modules import modules_of
from mrcore.distributed.sent_tasks import SentFile, SentInput, SentTask, StepContext, encode_context, encode_tasks
from mrcore.distributed.shared_values import encode_specs
from mrcore.engine.needs import inputs_of, names_in
from mrcore.engine.spec import NO_KEYS
from mrcore.formats.discovery.growing import FILES_MAX
from mrcore.scheduler.spec import StageSpec
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.attachments import SOURCES_VARIABLE
from mrcore.storage.inputs.blobs import name_of_bytes, name_of_file, unwritten_blob, write_blob
from mrcore.storage.inputs.mapped import SAMPLED_BYTES, open_input, prefix_checksum, state_of
from mrcore.storage.inputs.remote_files import find_remote, is_object
from mrcore.storage.inputs.standard_input import name_for_all
from mrcore.storage.outputs.marked_folder import mark_folder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.base.ids import Trace
    from mrcore.engine.spec import TaskSpec
    from mrcore.storage.inputs.attachments import Attachments
    from mrcore.storage.outputs.marked_folder import MarkedFolder

SHIPPED_BYTES = 64 << 20
"""Input files are sent to workers that do not see them if all together have at most so many bytes."""
FETCH_FROM_PERCENT = 50
"""Reduce tasks take slots that no map task wants, and fetch, when this share of the map tasks is done."""


class TaskPacker:
    """See the module.

    Args:
        job: the job's name on the cluster.
        folder: has the driver's files, and gets those that only others read.
        memory_bytes, cpu_milli: what an attempt takes.
        hedge: whether workers ask others for outputs that are late.
        trace: of the job, if it has one.
        attachments: what is sent with the job.
        urls: one for each store that the job uses. Their settings are sent as a variable, anew when they change.

    Attributes:
        here: names of outputs that the driver has fetched, so that they are files of its own.
        shares_folder: whether workers that see the driver's folder move the outputs that it wants there.
        unwritten: the blob with the job's sources of messages; empty: it has none.
    """

    def __init__(
        self,
        job: str,
        folder: bytes,
        memory_bytes: int,
        cpu_milli: int,
        *,
        hedge: bool,
        trace: Trace | None = None,
        attachments: Attachments | None = None,
        urls: Sequence[str] = (),
    ) -> None:
        self.unwritten = b""
        if attachments is not None and SOURCES_VARIABLE in attachments.env:
            env = dict(attachments.env)
            self.unwritten = unwritten_blob(env.pop(SOURCES_VARIABLE).encode())
            attachments = attachments._replace(env=env) if env or attachments.files else None
        # and the file with their blob
        self._attachments = attachments
        self._packed = b""
        self._urls = urls
        self._stores = dict[str, str]()
        self._job = job
        self._folder = folder
        self._trace = trace
        self._memory_bytes = memory_bytes
        self._cpu_milli = cpu_milli
        self._hedge = hedge
        self.here: set[str] = set()
        self.shares_folder = True
        self._blobs: dict[bytes, TaskBlob] = {}  # by path, of files that do not change
        self._sent: dict[bytes, None] = {}  # files that only others read
        self._marked: MarkedFolder | None = None

    def pack(
        self, specs: Sequence[TaskSpec], runs: tuple[str, int] | None, run_count: int, *, stays: bool
    ) -> tuple[StageSpec, Payload, dict[str, bytes]]:
        """Returns what the coordinator is told of a step, and by name the files in which its blobs are.

        Args:
            specs: of the tasks.
            runs: the step, and the stage in it, whose outputs these tasks merge; None: none without a name.
            run_count: how many these are.
            stays: the outputs stay on the machines that make them; otherwise the driver wants them.
        """
        specs = [spec.idle if spec.is_uploaded else spec for spec in specs]
        read = dict[tuple[str, int], None]()
        files = list[SentFile]()
        for name in names_in(specs):
            output = self._output_of(name)
            if output is not None:
                read[output] = None
                continue
            blob = self._blob_of(os.path.join(self._folder, name))
            files.append(SentFile(name, blob.name, blob.size))
        places = next((spec.code.places for spec in specs if spec.code is not None), ())
        modules = modules_of(places, self._name_and_size)
        uploads = any(spec.upload for spec in specs)  # a receipt in the folder of a dead driver would be lost
        folder = self._marked_folder() if self.shares_folder and not stays and not uploads else None
        attached = self._attached()
        encoded_specs, shared_values = encode_specs(specs)
        context = StepContext(
            self._job,
            os.uname().nodename,
            tuple(files),
            self._inputs(specs),
            modules,
            folder,
            self._trace,
            None if attached is None else (attached.name, attached.size),
            shared_values,
            (name_of_bytes(self.unwritten), len(self.unwritten)) if self.unwritten else None,
        )
        context_blob, context_path = self._write(encode_context(context))
        sent = [
            SentTask((context_blob.name, context_blob.size), encoded, *merged, self._hedge)
            for spec, encoded in zip(specs, encoded_specs, strict=True)
            for merged in [(None, 0) if spec.keys == NO_KEYS else (runs, run_count)]
        ]
        tasks_blob, tasks_path = self._write(encode_tasks(sent))
        paths = {context_blob.name: context_path, tasks_blob.name: tasks_path}
        paths |= {blob.name: path for path, blob in self._blobs.items()}
        further = [TaskBlob(one.blob, one.size) for one in files]
        further += [TaskBlob(one.blob, one.size) for one in context.inputs if one.blob]
        further += [TaskBlob(one.blob, one.size) for one in modules]
        further += [attached] if attached else []
        if runs is not None:
            read[runs] = None
        sizes = tuple([sum(max(0, span.stop - span.start) for span in spec.spans) for spec in specs])
        stage = StageSpec(
            len(specs),
            (),
            self._memory_bytes,
            self._cpu_milli,
            sizes,
            _hosts_of(specs),
            FETCH_FROM_PERCENT,
            tuple(read),
        )
        payload = Payload((tasks_blob,), tuple(dict.fromkeys([context_blob, *further])))
        return stage, payload, paths

    def _attached(self) -> TaskBlob | None:
        """Returns the blob with the job's variables and data files, if it has any."""
        attachments = self._attachments
        stores = self._stores
        if self._urls:
            from mrcore.storage.inputs.attachments import Attachments
            from mrcore.storage.stores.access import files_for_workers, variable_for_workers

            self._stores = variable_for_workers(self._urls)
            (env, files) = attachments or ({}, {})
            attachments = Attachments({**env, **self._stores}, {**files, **files_for_workers(self._urls)})
        if attachments is None:
            return None
        if self._packed not in self._sent or stores != self._stores:
            self._packed = attachments.pack(self._folder)
            self._sent[self._packed] = None
        return self._blob_of(self._packed)

    def _marked_folder(self) -> MarkedFolder:
        """Returns the folder as workers can recognize it."""
        if self._marked is None:
            self._marked = mark_folder(self._folder)
            self._sent[os.path.join(self._folder, self._marked.mark)] = None
        return self._marked

    def _output_of(self, name: bytes) -> tuple[str, int] | None:
        """Returns step and stage of an output that workers hold; None: the file is here."""
        text = os.fsdecode(os.path.basename(name))
        if not text.startswith(f"{self._job}-") or text in self.here:
            return None
        attempt = parse_attempt(f"{text}.0")
        return attempt.job, attempt.stage

    def _inputs(self, specs: Sequence[TaskSpec]) -> tuple[SentInput, ...]:
        """Describes the input files of tasks. Small ones may travel."""
        found = dict[bytes, tuple[bytes, int, int]]()
        there = list[SentInput]()
        spans = [span for spec in specs for span in inputs_of(spec) if not (span.is_stream or is_object(span.copy))]
        states = {span.path: span.state for span in spans}
        for path, state in states.items():
            if (remote := find_remote(path)) is not None:
                place = b"" if remote.hosts else remote.place  # a part of a dataset has no path
                there.append(SentInput(path, place, remote.size, remote.mtime_ns, remote=remote.reference()))
                continue
            # A file that standard input was redirected from has its own name on the other machines.
            place = os.path.realpath(path) if path == name_for_all() else os.path.abspath(path)
            with reading(path):
                state = state or state_of(os.stat(place))
            found[path] = place, state.size, state.mtime_ns
        newest = {*heapq.nlargest(FILES_MAX, found, key=lambda path: found[path][2])}
        is_small = sum(size for _, size, _ in found.values()) <= SHIPPED_BYTES
        return tuple(there) + tuple(
            [
                SentInput(
                    path,
                    place,
                    size,
                    mtime_ns,
                    self._blob_of(os.path.realpath(place), size).name if is_small else "",
                    checksum=_checksum(path, size) if path in newest else None,
                )
                for path, (place, size, mtime_ns) in found.items()
            ]
        )

    def _blob_of(self, path: bytes, size: int | None = None) -> TaskBlob:
        """Returns the blob with a file, or with its first bytes."""
        if path not in self._blobs:
            with reading(path):
                size = os.path.getsize(path) if size is None else size
                self._blobs[path] = TaskBlob(name_of_file(path, size), size)
        return self._blobs[path]

    def _name_and_size(self, path: bytes) -> tuple[str, int]:
        """Returns name and size of the blob with a file of the user's, who may have named a link to it."""
        blob = self._blob_of(os.path.realpath(path))
        return blob.name, blob.size

    def _write(self, data: bytes) -> tuple[TaskBlob, bytes]:
        """Writes a blob of this executor's own into the job's folder."""
        name, path = write_blob(self._folder, data)
        self._sent[path] = None
        return TaskBlob(name, len(data)), path

    def clear(self) -> None:
        """Removes the files that only others read."""
        for path in self._sent:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(path)
        self._sent.clear()
        self._marked = None


def _checksum(path: bytes, size: int) -> int:
    with open_input(path) as fd, reading(path):
        return prefix_checksum(fd, size, SAMPLED_BYTES)


def _hosts_of(specs: Sequence[TaskSpec]) -> tuple[tuple[str, ...], ...]:
    """Returns for each task the hosts that have most of its input, if that is on the disks of workers."""
    hosts = []
    for spec in specs:
        sizes: dict[str, int] = {}
        for span in inputs_of(spec):
            if (remote := find_remote(span.path)) is not None:
                for host in remote.hosts or (remote.host,):
                    sizes[host] = sizes.get(host, 0) + span.stop - span.start
        most = max(sizes.values(), default=0)
        hosts.append(tuple([host for host, size in sizes.items() if size == most]))
    return tuple(hosts) if any(hosts) else ()
