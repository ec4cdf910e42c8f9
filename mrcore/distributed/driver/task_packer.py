"""Packs the tasks of a step for a cluster: their specs, and the driver's files that the specs refer to.

Files are sent as blobs, which the coordinator requests unless it already has them. Input files are sent only if they
are small. Otherwise all machines must see them at the same path.
"""

from __future__ import annotations

import contextlib
import heapq
import os

from msgspec.structs import replace

from mrcore.base.ids import parse_attempt
from mrcore.distributed.driver.submissions import Payload, TaskBlob
from mrcore.distributed.sent_modules import modules_of
from mrcore.distributed.sent_tasks import (
    BundlePosition,
    SentFile,
    SentInput,
    SentTask,
    StepContext,
    encode_context,
    encode_tasks,
)
from mrcore.distributed.shared_values import encode_specs
from mrcore.engine.needs import inputs_of, names_in
from mrcore.engine.spec import NO_KEYS
from mrcore.formats.discovery.growing import FILES_MAX
from mrcore.scheduler.spec import StageSpec
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs.attachments import SOURCES_VARIABLE
from mrcore.storage.inputs.blobs import name_of_bytes, name_of_file, read_piece, unwritten_blob, write_blob
from mrcore.storage.inputs.mapped import SAMPLED_BYTES, changed, open_input, prefix_checksum, state_of
from mrcore.storage.inputs.remote_files import find_remote, is_object
from mrcore.storage.inputs.standard_input import proc_path
from mrcore.storage.outputs.marked_folder import mark_folder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from mrcore.base.ids import Trace
    from mrcore.engine.spec import TaskSpec
    from mrcore.storage.inputs.attachments import Attachments
    from mrcore.storage.outputs.marked_folder import MarkedFolder

SHIPPED_BYTES = 64 << 20
"""Input files are sent to workers that cannot see them if their total size is at most this many bytes."""
BUNDLED_FILE_BYTES = 256 << 10
"""Input files up to this size share blobs, because each blob costs a round trip and two syncs on the coordinator."""
BUNDLE_BYTES = 4 << 20
"""A shared blob takes no more files once it has this size."""
FETCH_FROM_PERCENT = 50
"""Once this percentage of the map tasks is done, reduce tasks may take spare slots and start fetching."""


class TaskPacker:
    """Builds the blobs and the stage description for each step of a job.

    Args:
        job: the job's name on the cluster.
        folder: the driver's job directory. Temporary files for the cluster are also written there.
        memory_bytes, cpu_milli: the resources that each attempt needs.
        hedge: whether workers send a hedged request to another replica when a fetch is slow.
        trace: the job's trace context, if any.
        attachments: the variables and data files that are sent with the job.
        urls: one URL for each object store that the job uses. The stores' settings are sent as a variable, and resent
            when they change.

    Attributes:
        fetched_outputs: the names of the outputs that the driver has fetched, which now count as its own files.
        shares_folder: whether workers that can access the driver's directory move the outputs that it needs there.
        unwritten: the memory-only blob with the job's message sources, or empty if it has none.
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
        self._attachments = attachments
        # The path of the file with the packed attachments.
        self._packed = b""
        self._urls = urls
        self._stores = dict[str, str]()
        self._job = job
        self._folder = folder
        self._trace = trace
        self._memory_bytes = memory_bytes
        self._cpu_milli = cpu_milli
        self._hedge = hedge
        self.fetched_outputs: set[str] = set()
        self.shares_folder = True
        self._blobs: dict[bytes, TaskBlob] = {}  # a cache by path; the files do not change
        self._temporary_files: dict[bytes, None] = {}  # files written only for the cluster to read
        self._marked: MarkedFolder | None = None

    def pack(
        self, specs: Sequence[TaskSpec], runs: tuple[str, int] | None, run_count: int, *, stays: bool
    ) -> tuple[StageSpec, Payload, dict[str, bytes]]:
        """Returns a step's stage description, its list of blobs, and the local path of each blob by name.

        Args:
            specs: the specs of the step's tasks.
            runs: the step and stage whose outputs these tasks merge, or None if the specs name all their inputs.
            run_count: the number of those outputs.
            stays: whether the outputs stay on the workers, rather than going to the driver.
        """
        specs = [spec.idle if spec.is_uploaded else spec for spec in specs]
        # Each file that the specs name is either an output on the workers, or a local file to upload.
        input_stages = dict[tuple[str, int], None]()
        files = list[SentFile]()
        for name in names_in(specs):
            output = self._output_of(name)
            if output is not None:
                input_stages[output] = None
                continue
            blob = self._blob_of(os.path.join(self._folder, name))
            files.append(SentFile(name, blob.name, blob.size))
        import_paths = next((spec.code.places for spec in specs if spec.code is not None), ())
        modules = modules_of(import_paths, self._name_and_size)
        uploads = any(spec.upload for spec in specs)  # a receipt in the directory of a dead driver would be lost
        output_directory = self._marked_folder() if self.shares_folder and not stays and not uploads else None
        attachments_blob = self._attached()
        encoded_specs, shared_values = encode_specs(specs)
        context = StepContext(
            self._job,
            os.uname().nodename,
            tuple(files),
            self._inputs(specs),
            modules,
            output_directory,
            self._trace,
            None if attachments_blob is None else (attachments_blob.name, attachments_blob.size),
            shared_values,
            (name_of_bytes(self.unwritten), len(self.unwritten)) if self.unwritten else None,
        )
        context_blob, context_path = self._write(encode_context(context))
        tasks: list[SentTask] = []
        for spec, encoded in zip(specs, encoded_specs, strict=True):
            if spec.keys == NO_KEYS:
                tasks.append(SentTask((context_blob.name, context_blob.size), encoded, None, 0, self._hedge))
            else:
                tasks.append(SentTask((context_blob.name, context_blob.size), encoded, runs, run_count, self._hedge))
        tasks_blob, tasks_path = self._write(encode_tasks(tasks))
        paths = {context_blob.name: context_path, tasks_blob.name: tasks_path}
        paths |= {blob.name: path for path, blob in self._blobs.items()}
        file_blobs = [TaskBlob(file.blob, file.size) for file in files]
        file_blobs += [TaskBlob(file.blob, file.blob_size) for file in context.inputs if file.blob]
        file_blobs += [TaskBlob(module.blob, module.size) for module in modules]
        file_blobs += [attachments_blob] if attachments_blob else []
        if runs is not None:
            input_stages[runs] = None
        sizes = tuple([sum(max(0, span.stop - span.start) for span in spec.spans) for spec in specs])
        stage = StageSpec(
            len(specs),
            (),
            self._memory_bytes,
            self._cpu_milli,
            sizes,
            _hosts_of(specs),
            FETCH_FROM_PERCENT,
            tuple(input_stages),
        )
        payload = Payload((tasks_blob,), tuple(dict.fromkeys([context_blob, *file_blobs])))
        return stage, payload, paths

    def _attached(self) -> TaskBlob | None:
        """Returns the blob with the job's variables and data files, if it has any."""
        attachments = self._attachments
        previous_stores = self._stores
        if self._urls:
            from mrcore.storage.inputs.attachments import Attachments
            from mrcore.storage.stores.access import files_for_workers, variable_for_workers

            self._stores = variable_for_workers(self._urls)
            (env, files) = attachments or ({}, {})
            attachments = Attachments({**env, **self._stores}, {**files, **files_for_workers(self._urls)})
        if attachments is None:
            return None
        if self._packed not in self._temporary_files or previous_stores != self._stores:
            self._packed = attachments.pack(self._folder)
            self._temporary_files[self._packed] = None
        return self._blob_of(self._packed)

    def _marked_folder(self) -> MarkedFolder:
        """Returns the job's directory with a marker file, by which workers recognize that they can access it."""
        if self._marked is None:
            self._marked = mark_folder(self._folder)
            self._temporary_files[os.path.join(self._folder, self._marked.mark)] = None
        return self._marked

    def _output_of(self, name: bytes) -> tuple[str, int] | None:
        """Returns the step and stage of an output that is on the workers, or None if the name is a local file."""
        text = os.fsdecode(os.path.basename(name))
        if not text.startswith(f"{self._job}-") or text in self.fetched_outputs:
            return None
        attempt = parse_attempt(f"{text}.0")
        return attempt.job, attempt.stage

    def _inputs(self, specs: Sequence[TaskSpec]) -> tuple[SentInput, ...]:
        """Returns the descriptions of the tasks' input files, with blobs if the files are small enough to send."""
        local_files = dict[bytes, tuple[bytes, int, int]]()
        remote_inputs = list[SentInput]()
        spans = [span for spec in specs for span in inputs_of(spec) if not (span.is_stream or is_object(span.copy))]
        states = {span.path: span.state for span in spans}
        for path, state in states.items():
            if (remote := find_remote(path)) is not None:
                absolute_path = b"" if remote.hosts else remote.place  # a part of a dataset has no path
                remote_inputs.append(
                    SentInput(path, absolute_path, remote.size, remote.mtime_ns, remote=remote.reference())
                )
                continue
            # If standard input was redirected from a file, the other machines need that file's real path.
            absolute_path = os.path.realpath(path) if path == proc_path() else os.path.abspath(path)
            with reading(path):
                state = state or state_of(os.stat(absolute_path))
            local_files[path] = absolute_path, state.size, state.mtime_ns
        newest = {*heapq.nlargest(FILES_MAX, local_files, key=lambda path: local_files[path][2])}
        local_inputs = [
            SentInput(path, absolute_path, size, mtime_ns, checksum=_checksum(path, size) if path in newest else None)
            for path, (absolute_path, size, mtime_ns) in local_files.items()
        ]
        if sum(file.size for file in local_inputs) <= SHIPPED_BYTES:
            local_inputs = [file for group in _blob_groups(local_inputs) for file in self._with_blob(group)]
        return (*remote_inputs, *local_inputs)

    def _with_blob(self, files: Sequence[SentInput]) -> list[SentInput]:
        """Puts input files into one blob, and returns descriptions of them that refer to it."""
        if len(files) == 1:
            (file,) = files
            return [replace(file, blob=self._blob_of(os.path.realpath(file.place), file.size).name)]
        bundle, path = self._write(b"".join([_read_input(file) for file in files]))
        self._blobs[path] = bundle
        bundled_files = []
        offset = 0
        for file in files:
            bundled_files.append(replace(file, blob=bundle.name, position=BundlePosition(offset, bundle.size)))
            offset += file.size
        return bundled_files

    def _blob_of(self, path: bytes, size: int | None = None) -> TaskBlob:
        """Returns the name and size of the blob for a file, or for its first ``size`` bytes."""
        if path not in self._blobs:
            with reading(path):
                size = os.path.getsize(path) if size is None else size
                self._blobs[path] = TaskBlob(name_of_file(path, size), size)
        return self._blobs[path]

    def _name_and_size(self, path: bytes) -> tuple[str, int]:
        """Returns the name and size of the blob for a user's file, following symbolic links."""
        blob = self._blob_of(os.path.realpath(path))
        return blob.name, blob.size

    def _write(self, data: bytes) -> tuple[TaskBlob, bytes]:
        """Writes bytes to a temporary blob file in the job's directory, and returns the blob and its path."""
        name, path = write_blob(self._folder, data)
        self._temporary_files[path] = None
        return TaskBlob(name, len(data)), path

    def clear(self) -> None:
        """Deletes the temporary files that were written for the cluster."""
        for path in self._temporary_files:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(path)
        self._temporary_files.clear()
        self._marked = None


def _blob_groups(files: Sequence[SentInput]) -> Iterator[list[SentInput]]:
    """Yields the files of each blob: a large file alone, or a bundle of small ones."""
    bundle = list[SentInput]()
    bundle_size = 0
    for file in files:
        if file.size > BUNDLED_FILE_BYTES:
            yield [file]
            continue
        bundle.append(file)
        bundle_size += file.size
        if bundle_size >= BUNDLE_BYTES:
            yield bundle
            bundle = []
            bundle_size = 0
    if bundle:
        yield bundle


def _read_input(file: SentInput) -> bytes:
    """Returns a file's contents up to its planned size. Raises InputError if it has shrunk."""
    with reading(file.path):
        data = read_piece(os.path.realpath(file.place), 0, file.size)
    if len(data) != file.size:
        raise changed(file.path)
    return data


def _checksum(path: bytes, size: int) -> int:
    """Returns a checksum of samples from a file's first ``size`` bytes, which identifies it after it has grown."""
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
        largest = max(sizes.values(), default=0)
        hosts.append(tuple([host for host, size in sizes.items() if size == largest]))
    return tuple(hosts) if any(hosts) else ()
