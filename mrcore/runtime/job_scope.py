"""Sets up and cleans up a job's resources: work directory, disk budget, history record and executor.

A job that writes to a directory and has worker processes keeps its work directory when it is interrupted, so that a
later run can resume it. An object store outage and a full disk count as interruptions. After any other failure, it
keeps the directory if the work is worth keeping, and marks it as failed, so that any later run may discard it. The
directory is removed after success or cancellation.
"""

from __future__ import annotations

import contextlib
import functools
import os
import sys

import msgspec

from mrcore.base.config import SMALL_INPUT
from mrcore.base.importing import PausedGC
from mrcore.base.notes import note
from mrcore.base.urls import is_url, without_secrets
from mrcore.engine.interruption import uninterrupted
from mrcore.errors import (
    CorruptionError,
    DiskFullError,
    InputError,
    JobCancelledError,
    MrcoreError,
    StoreUnavailableError,
    UsageError,
    shown,
)
from mrcore.formats.discovery.paths import PIPE_COPY
from mrcore.plan.options import ClusterPlace, EnginePlace
from mrcore.resources import make_stack
from mrcore.runtime.consumed_input import consume_standard_input
from mrcore.runtime.finished_tasks import FinishedTasks
from mrcore.runtime.reports import JobReport
from mrcore.runtime.sinks.group import resumable
from mrcore.runtime.sinks.spelling import COMMAND
from mrcore.runtime.trace.context import is_collector_configured
from mrcore.storage.inputs.remote_files import find_remote
from mrcore.storage.intermediate.budget import TMP_LIMIT_REMEDY, DiskBudget
from mrcore.storage.intermediate.workdir import MEMORY_BYTES_MAX, choose_tmp, default_tmp, temporary
from mrcore.version import __version__

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.base.ids import Trace
    from mrcore.distributed.driver.executor import ClusterExecutor
    from mrcore.executors.base import Executor
    from mrcore.executors.local.executor import JobFiles
    from mrcore.formats.discovery.growing import Snapshots
    from mrcore.formats.discovery.inputs import Input
    from mrcore.plan.options import Options
    from mrcore.plan.physical.stages import StageGraph
    from mrcore.runtime.identity import Identity
    from mrcore.runtime.job_control import JobControl
    from mrcore.runtime.progress.history_writer import HistoryWriter
    from mrcore.runtime.reuse import ResumeNote
    from mrcore.runtime.sinks.base import ResumableSink
    from mrcore.runtime.sinks.group import SinkGroup
    from mrcore.runtime.sinks.store_journal import StoreJournal
    from mrcore.runtime.skipped import Skipped
    from mrcore.runtime.step_numbers import KeptSteps
    from mrcore.storage.inputs.attachments import Attachments
    from mrcore.storage.intermediate.workdir import WorkDir
    from mrcore.storage.job_history.history import JobRecord

IDENTITY = "identity"
KEPT_TASK_SECONDS_MIN = 60.0
"""A failed job that was not asked to resume keeps its work only if its finished tasks took this long in total."""
# The minimum and the preferred stack size of threads that run tasks. Compressors keep their tables on the stack.
_STACK_BYTES_MIN = 1 << 20
_STACK_BYTES = 8 << 20


class JobScope:
    """A context manager that owns the resources of one run of a job.

    Args:
        about: the description of the job for the history.
        options: the execution options.
        sinks: the destinations of the results.
        inputs, snapshots: the input files, which may only grow while the job runs, and their state at planning time.
        identity: computes the job's identity; called only if the job is resumable, because its output is a directory.
        control: dispatches the job's events.
        graph: the job's stages, for the history.

    Attributes:
        work: the work directory.
        report: collects and publishes the job's report.
        disk: the disk budget for intermediate files.
        tmp: the directory for files that cannot be placed in the work directory.
        has_whole_parts: each part file is written by a single task, rather than joined from the outputs of several.
            This is chosen when the size of intermediate files is limited, because such partial outputs count against
            that limit and whole parts do not. A resumed job keeps the choice of its first run.
        has_fine_tasks: whether text stages may have small reduce tasks whose outputs the driver appends, and shuffle
            the keys of a column in buckets; and whether corpus tasks may write at final offsets. It is false if mrcore
            0.12.0 or older began the job, whose tasks are kept.
        written_bytes, uploaded_bytes: the bytes that finished tasks have written to disks and to object stores.
    """

    def __init__(
        self,
        about: Mapping[str, object],
        options: Options,
        sinks: SinkGroup,
        inputs: Sequence[Input],
        snapshots: Snapshots,
        identity: Callable[[], Identity],
        control: JobControl,
        graph: StageGraph,
    ) -> None:
        self._about = about
        self._options = options
        self._sinks = sinks
        self.stores = sinks.stores
        self._inputs = inputs
        self._snapshots = snapshots
        self._make_identity = identity
        self.control = control
        self._graph = graph
        self._identity: Identity | None = None
        self.tmp = b""
        self.written_bytes = 0
        self.uploaded_bytes = 0
        self.has_whole_parts = options.tmp_limit is not None
        self.has_fine_tasks = True
        self._stack = contextlib.ExitStack()
        self._engine_stack = contextlib.ExitStack()  # the workers on Dask or Ray, and their executor
        self._record: JobRecord | None = None
        self._history: HistoryWriter | None = None
        self._reused_steps: KeptSteps | None = None  # the steps of the earlier run that this run reuses
        self._has_run = False  # whether this run has had worker processes
        self._durable = False
        self._finished_tasks = FinishedTasks()
        self._resume_note: ResumeNote | None = None
        self._is_worth_keeping: bool | None = None  # decided once, because tasks may finish while the job is ending
        self._kept_fields: dict[str, object] = {}  # for the history: where a failed job has kept its work
        self._proofs: list[object] = []  # the coordinators' signed receipts for the job's steps
        self._replaced_job_name = ""  # the name of the cluster job whose work directory this run has replaced
        self.report = JobReport(sinks, inputs)
        self.work: WorkDir
        self.disk: DiskBudget

    @property
    def is_resumed(self) -> bool:
        """Whether this run resumes the work of an earlier run."""
        return self._sinks.resumed

    @property
    def has_earlier_plan(self) -> bool:
        """Whether this run resumes an earlier run that had already planned its tasks."""
        return self._reused_steps is not None

    @property
    def is_resumable(self) -> bool:
        """Whether a later run can resume this run's work."""
        return self._sinks.is_resumable

    @property
    def journal(self) -> StoreJournal | None:
        """The job's journal in an object store; None if no output is in a store or this run is not resumable."""
        return self.stores[0].journal if self.stores and self._durable else None

    def save_to_stores(self) -> None:
        """Saves the planning decisions made so far to the journals in the object stores.

        Outputs other than the first have a journal only to show that a later run may take them over.
        """
        for sink in reversed(self.stores):
            sink.journal.save_files()

    @property
    def id(self) -> str:
        """The job's name in the history; empty if it has none."""
        return "" if self._record is None else self._record.id

    @property
    def _output(self) -> bytes:
        return (self._sinks.main and self._sinks.main.path) or b""

    @functools.cached_property
    def _urls(self) -> tuple[str, ...]:
        """One URL for each store that tasks read or write."""
        urls = [sink.upload for sink in filter(None, map(resumable, self._sinks.sinks)) if sink.upload]
        if not (urls := urls + [source.path.decode() for source in self._inputs if source.copy]):
            return ()
        from mrcore.storage.stores.access import one_for_each_store

        return tuple(one_for_each_store(urls))

    @functools.cached_property
    def _attachments(self) -> Attachments | None:
        """The attachments for workers: the user's environment variables and data files, and the message sources."""
        if (ranges := self._snapshots.messages) is None:
            return self._options.attachments
        from mrcore.engine.scan.job_sources import variable_of
        from mrcore.storage.inputs.attachments import Attachments

        env, files = self._options.attachments or ({}, {})
        return Attachments({**env, **variable_of(ranges.for_tasks())}, files)

    def sample_of(self, inputs: Sequence[Input]) -> tuple[bytes, ...]:
        """Returns a sample of message values if the inputs are message partitions, and otherwise an empty tuple."""
        if self._snapshots.messages is None or not inputs or inputs[0].messages is None:
            return ()
        return tuple(self._snapshots.messages.fixed[inputs[0].messages.source].sample)

    def __enter__(self) -> JobScope:
        try:
            with uninterrupted():
                self._open()
        except BaseException:  # including a signal that uninterrupted() deferred
            self._stack.__exit__(*sys.exc_info())
            raise
        return self

    def _open(self) -> None:
        """Opens the sinks, the work directory and the disk budget, and loads the earlier run's work if resuming."""
        if (stack_bytes := make_stack(_STACK_BYTES_MIN, _STACK_BYTES)) < _STACK_BYTES_MIN:
            raise MrcoreError(
                f"not enough stack: only {stack_bytes:,} bytes are available: raise the limit (ulimit -s "
                f"{_STACK_BYTES >> 10})"
            )
        sinks = self._sinks
        main = self._sinks.main
        limit, remedy = self._choose_tmp()
        with contextlib.ExitStack() as stack:
            stack.push(self._end_record)
            if (ranges := self._snapshots.messages) is not None:
                from mrcore.engine.scan.job_sources import use_local_sources

                stack.enter_context(use_local_sources(ranges.for_tasks()))
            if main is None:
                self.work = stack.enter_context(temporary(self.tmp))
            else:
                stack.push(self._abandon_sinks)  # runs after the work directory is removed
                earlier_job_name = self._earlier_cluster_job_name()
                self.work = sinks.open(self.tmp, stack)
                self._replaced_job_name = "" if sinks.resumed else earlier_job_name
                self._note_discarded_work()
                self._durable = sinks.resumed  # an error before this run begins must not remove the earlier work
            stack.push(self._keep_work)
            stack.enter_context(self.report)  # undoing it moves its files back into the work directory
            if sinks.is_resumable:  # before tasks run: functions in this process may change their globals
                self._identity = self._make_identity()
                self.control.add(self._finished_tasks.read)
            directory = resumable(main)
            intermediate_bytes = self._resume(directory) if directory is not None and directory.resumed else 0
            self.disk = DiskBudget.create(
                self.work.file("disk"), limit, intermediate_bytes, replace=True, remedy=remedy
            )
            stack.enter_context(contextlib.closing(self.disk))
            self._stack = stack.pop_all()

    def __exit__(self, *error: object) -> bool | None:
        if self._resume_note is not None and (error[0] is None or self._finished_tasks.kept):
            self._resume_note.show()  # if the job had no task left to run
        return self._stack.__exit__(*error)  # type: ignore[arg-type]

    def _note_discarded_work(self) -> None:
        """Notes that a run which was not asked to resume has discarded the work of a failed run."""
        main = resumable(self._sinks.main)
        if main is not None and main.has_discarded_failed_work and not main.may_resume:
            note(
                f"{shown(main.path)}: the job starts over: only {main.spelling.resume} reuses the work of a failed run"
            )

    def _choose_tmp(self) -> tuple[int | None, str]:
        """Sets ``self.tmp``; returns the byte limit for intermediate files and the advice to show if it is exceeded."""
        main = self._sinks.main
        requested_tmp = self._options.tmp
        limit = self._options.tmp_limit
        option = COMMAND.tmp if main is None else main.spelling.tmp
        # Intermediate files go next to the result; tmp is used only for a socket, or if the output is in an object
        # store.
        if self._sinks.is_resumable:
            self.tmp = default_tmp() if requested_tmp is None else requested_tmp
            return limit, TMP_LIMIT_REMEDY
        small = sum(source.bytes for source in self._inputs) <= SMALL_INPUT
        self.tmp, in_memory = choose_tmp(requested_tmp, small=small, option=option)
        if not in_memory or (limit is not None and limit <= MEMORY_BYTES_MAX):
            return limit, TMP_LIMIT_REMEDY
        return MEMORY_BYTES_MAX, f"{shown(default_tmp())} is not writable: choose another location with {option}"

    def _earlier_cluster_job_name(self) -> str:
        """Returns the name of the job that an earlier run left on the cluster; empty if there is none."""
        if not isinstance(self._options.cluster, ClusterPlace) or (main := resumable(self._sinks.main)) is None:
            return ""
        from mrcore.distributed.driver.job_runs import name_in

        return name_in(main.work_path(self.tmp))

    def _resume(self, main: ResumableSink) -> int:
        """Checks that the work directory belongs to the same job, and discards the steps that cannot be reused.

        Returns:
            The size in bytes of the remaining intermediate files.
        """
        from mrcore.runtime.finished import cannot_resume
        from mrcore.runtime.identity import check_not_narrower, difference_of_unfinished, read_identity
        from mrcore.runtime.reuse import ResumeNote, plan_reuse

        assert self._identity is not None
        earlier = read_identity(self.work.file(IDENTITY))
        if earlier is None:  # the earlier run ended before its first task
            self._durable = False
            self.work.clear()
            return 0
        change = difference_of_unfinished(earlier, self._identity)
        if change is not None:
            raise cannot_resume(self._output, change, main.spelling.overwrite)
        check_not_narrower(earlier, self._graph, self._output)
        reuse = plan_reuse(earlier, self._identity, self._graph)
        self._identity = reuse.identity
        self.has_whole_parts = earlier.whole_parts
        self.has_fine_tasks = earlier.has_fine_tasks
        self._reused_steps = reuse.steps
        self.work.keep_steps(reuse.steps)
        if self.journal is not None and (reuse.changed_stages or len(earlier.stages) != len(reuse.identity.stages)):
            self.journal.keep_steps(reuse.steps)
        self._resume_note = ResumeNote(
            self._output,
            reuse,
            self._graph,
            self._finished_tasks,
            has_failed=main.has_failed_work(),
            is_from_store=self.journal is not None and self.stores[0].is_restored,
        )
        self.control.add(self._resume_note.read)
        return self.work.size()

    def executor(
        self,
        workers: int,
        tasks: int,
        *,
        streams: bool = False,
        places: tuple[bytes, ...] | None = None,
        graph: StageGraph | None = None,
        needs_pyarrow: bool = False,
        replaces_workers: bool = False,
    ) -> Executor:
        """Returns a local executor with at most ``workers`` processes, and no more than there are tasks.

        Args:
            workers: the maximum number of processes. With 0, tasks run in this process unless the job is resumed.
            tasks: the number of tasks that can run concurrently.
            streams: whether any task reads a pipe, which only a process started for this job can do.
            places: the locations of the user's modules; None if the job calls no user function.
            graph: the job's stages, whose modules the workers load before their first tasks.
            needs_pyarrow: whether reading the input requires pyarrow.
            replaces_workers: whether workers are likely to exit because of state that user functions leave in them.
        """
        options = self._options
        if workers == 0 and not self._sinks.resumed:
            from mrcore.executors.inline import Inline

            if self.control.record is not None:
                self.begin_record(0)
                self.control.add(lambda event: self.poll_history_record())
            return self._stack.enter_context(
                Inline(
                    self.work.path,
                    self.disk,
                    trace=self._start_event_writer(),
                    attachments=options.attachments,
                )
            )
        remote_paths = (source.path for source in self._inputs if find_remote(source.path) is not None)
        if (remote := next(remote_paths, None)) is not None:
            raise InputError(
                f"the input is on another machine: {shown(remote)}: run the job there with --executor cluster"
            )
        from mrcore.executors.worker_process import check_not_worker

        check_not_worker()
        processes = max(1, min(workers, tasks))
        # Start workers early only without attachments, which change their environment variables.
        if not streams and self._attachments is None:
            with PausedGC():
                self._start_workers(processes, places, graph, needs_pyarrow, replaces_workers)
        with PausedGC():
            from mrcore.executors.local.executor import LocalExecutor

        job_files = self._prepare_job_files(workers, streams=streams)
        self._take_over_work()
        task = options.task
        return self._stack.enter_context(
            LocalExecutor(
                processes, job_files, options.retries, self._history, memory_bytes=task.memory or 0, cpu=task.cpu
            )
        )

    def _start_workers(
        self,
        processes: int,
        places: tuple[bytes, ...] | None,
        graph: StageGraph | None,
        needs_pyarrow: bool,
        replaces_workers: bool,
    ) -> None:
        """Starts workers, which load their modules while this process loads the coordinator."""
        from mrcore.executors.job_modules import EVERY_JOB, STORES, load_protocol, modules_of
        from mrcore.executors.local.pool import forking_pool, worker_pool

        if places is None:
            load_protocol()
            with self.control.without_threads():
                pool = forking_pool(self.disk.close)
        else:
            pool = worker_pool()
        packings = {source.packing for source in self._inputs}
        modules: tuple[str, ...] = EVERY_JOB
        if graph is not None:
            modules = modules_of(graph, packings, has_user_code=places is not None, needs_pyarrow=needs_pyarrow)
        if self._urls:
            modules += STORES
        pool.loop.soon(lambda: pool.prepare(processes, places, modules, needs_template=replaces_workers))

    def cluster_executor(self, *, streams: bool) -> ClusterExecutor:
        """Returns an executor whose workers are on other machines."""
        cluster = self._options.cluster
        assert cluster is not None
        if streams:
            raise UsageError("cluster workers cannot read a pipe: save the input to a file first")
        if isinstance(cluster, EnginePlace):
            return self._foreign_executor(cluster)
        from mrcore.distributed.driver.cluster_place import cluster_at
        from mrcore.distributed.driver.executor import ClusterExecutor

        target_cluster = cluster_at(cluster)
        store_url = next(filter(is_url, self._sinks.folders), None)
        if store_url is not None and (target_cluster.verify_tasks or target_cluster.proves):
            problem = f"a job with verified results cannot write parts to a store: {shown(store_url)}"
            raise UsageError(f"{problem}: write them to a local directory")
        if target_cluster.proves and self._snapshots.messages is not None:
            problem = "a cluster with Byzantine fault-tolerant coordinators cannot run a job on a source of messages"
            raise UsageError(f"{problem}: write the messages to files first, with another executor")
        job_files = self._prepare_job_files(0, streams=False)
        task = self._options.task
        executor = ClusterExecutor(
            target_cluster,
            job_files,
            self._options.retries,
            self._history,
            memory_bytes=task.memory or 0,
            cpu=task.cpu,
            detaches=cluster.detaches,
            opener=self.control,
        )
        try:
            open_executor = self._stack.enter_context(executor)
        except MrcoreError:  # keep the earlier run's work if the coordinator is unreachable
            self._has_run = not self.is_resumed
            raise
        self._take_over_work()  # only now, because the executor had to find the earlier run's outdated steps
        # Stop on losing the lease, or a suspended driver would compete with its successor for the job's connection.
        if self.journal is not None:
            self.journal.lease.on_lost = self.control.stop
        self._proofs = executor.proofs
        if self._replaced_job_name:
            from mrcore.distributed.driver.opening import end_job

            end_job(target_cluster, self._replaced_job_name)
            self._replaced_job_name = ""
        return open_executor

    def _foreign_executor(self, engine: EnginePlace) -> ClusterExecutor:
        """Returns an executor that runs tasks on Dask or Ray workers."""
        from mrcore.distributed.dask_ray.cluster import ForeignCluster
        from mrcore.distributed.dask_ray.engines import pool_of
        from mrcore.distributed.dask_ray.executor import ForeignExecutor
        from mrcore.distributed.dask_ray.resumable_executor import ResumableExecutor, handover_of

        writes_to_store = is_url(self._output)
        handover = None if self._identity is None else handover_of(self.work.path, is_of_store=writes_to_store)
        stack = self._stack.enter_context(self._engine_stack)
        cluster = stack.enter_context(ForeignCluster(pool_of(engine), self.tmp, handover, self._should_keep_work))
        executor_args = (
            cluster,
            self._prepare_job_files(0, streams=False),
            self._options.retries,
            self._history,
            self._options.task,
        )
        self._take_over_work()
        if self._identity is None:
            return stack.enter_context(ForeignExecutor(*executor_args))
        if self.journal is not None:
            self.journal.lease.on_lost = self.control.stop
        return stack.enter_context(
            ResumableExecutor(*executor_args, self._digest_of_step, folder_lasts=not writes_to_store)
        )

    def _digest_of_step(self, number: int) -> str:
        from mrcore.runtime.reuse import digest_of_step

        assert self._identity is not None
        return digest_of_step(self._identity, number)

    def leave_engine(self) -> None:
        """Stops the Dask or Ray workers and drops their outputs.

        Call it only when neither this run nor a resuming run can need those outputs.
        """
        self._engine_stack.close()

    def _prepare_job_files(self, workers: int, *, streams: bool) -> JobFiles:
        """Begins the job's history record, and returns the file locations for an executor.

        The files are durable if the job can be resumed.
        """
        from mrcore.executors.local.executor import JobFiles

        is_durable = self._identity is not None and not streams  # a stream cannot be read again
        self.begin_record(workers)
        self._durable = is_durable
        adopt = functools.partial(self._sinks.adopt, 1 if self._identity is None else len(self._identity.stages))
        attachments = self._attachments
        return JobFiles(
            self.work.path,
            self.tmp,
            self.disk,
            is_durable,
            adopt,
            self._reused_steps,
            attachments,
            self._urls,
            self._should_keep_work,
        )

    def _take_over_work(self) -> None:
        """Makes the work this run's: writes its identity, and removes the marker of a failed run."""
        if self._durable:
            self._write_identity()
        for sink in self._sinks.resumable_sinks:
            if sink.resumed:
                sink.mark_failed(has_failed=False)

    def record_slots(self, slots: int) -> None:
        """Records for later runs that the job was replanned for ``slots`` slots. Call it before the first step."""
        if self._identity is not None and self._identity.slots != slots:
            self._identity = msgspec.structs.replace(self._identity, slots=slots)
            self._write_identity()

    def record_pass(self, stage: int, position: int, earlier_steps: int) -> None:
        """Records for later runs that a step of a corpus chain has begun. Call it before each of the step's passes.

        Args:
            position: the index of the step in the chain.
            earlier_steps: the number of scheduler steps that the stage has run so far.
        """
        if self._identity is None or not self._durable or stage not in self._identity.passes:
            return
        starts = self._identity.pass_starts.get(stage, ())
        if missing := max(0, min(position, len(self._identity.passes[stage])) + 1 - len(starts)):
            pass_starts = self._identity.pass_starts | {stage: starts + (earlier_steps,) * missing}
            self._identity = msgspec.structs.replace(self._identity, pass_starts=pass_starts)
            if position:  # an edit of the first step discards the whole stage anyway
                self._write_identity()

    def record_fused_filters(self, stage: int, count: int) -> int:
        """Records how many steps of a corpus chain run inside its extraction. Returns the count of the earlier run."""
        if self._identity is None or not self._durable:
            return count
        if stage not in self._identity.fused_filters:
            counts = self._identity.fused_filters | {stage: count}
            self._identity = msgspec.structs.replace(self._identity, fused_filters=counts)
            self._write_identity()
        return self._identity.fused_filters[stage]

    def record_plan_without_skips(self, stage: int) -> None:
        """Records for later runs that a stage is about to run steps which a job that skips bad rows does not have."""
        if self._identity is not None and self._durable and stage not in self._identity.without_skips:
            stages = (*self._identity.without_skips, stage)
            self._identity = msgspec.structs.replace(self._identity, without_skips=stages)
            self._write_identity()

    def _write_identity(self) -> None:
        """Writes the job's identity, with its input snapshots and message ranges, to the work directory."""
        from mrcore.runtime.identity import write_identity

        assert self._identity is not None
        snapshots = tuple(self._snapshots)
        identity = msgspec.structs.replace(
            self._identity, snapshots=snapshots, whole_parts=self.has_whole_parts, has_fine_tasks=self.has_fine_tasks
        )
        if self._snapshots.messages is not None:
            identity = msgspec.structs.replace(identity, messages=tuple(self._snapshots.messages.fixed))
        write_identity(self.work.file(IDENTITY), identity)

    def begin_record(self, workers: int) -> None:
        """Begins the job's history record, unless this run has already begun it."""
        from mrcore.storage.job_history.history import JobRecord

        if self._has_run:
            return
        self._has_run = True
        fields = self._history_fields(workers)
        service_record = self.control.record
        self._record = JobRecord.begin(fields) if service_record is None else service_record.add_metadata(fields)
        if self._record is not None:
            self.control.job_id = self._record.id
            self.control.log_file = self._record.log_file
        self._start_event_writer()

    def record_folder(self) -> bytes | None:
        """Returns the directory of the job's history record, which a job without workers gets only now."""
        self.begin_record(0)
        return None if self._record is None else self._record.folder

    def _start_event_writer(self) -> Trace | None:
        """Starts writing the job's events if it has a history record or a trace collector is configured.

        Returns:
            The job's trace context, or None if no events are written.
        """
        if self._history is None and (self._record is not None or is_collector_configured()):
            from mrcore.runtime.progress.history_writer import HistoryWriter

            self._history = HistoryWriter(self._record, self.control.meter, self.control.lock)
            self._history.begin(self._about, self.control.parent, is_local=self._options.cluster is None)
            self.control.add(self._history.read)
        return None if self._history is None else self._history.trace

    def _end_events(self, error: BaseException | None) -> None:
        if self._history is not None:
            with self.control.lock:
                self._history.end(error)

    def poll_history_record(self) -> None:
        """Writes progress and checks for cancellation, which the inline executor does not do by itself."""
        if self._history is not None:
            self._history.tick()
            if self._history.cancel_wanted():
                self.control.stop(JobCancelledError("cancelled: by mrcore jobs cancel"))

    def check_inputs(self, after: MrcoreError | None = None) -> None:
        """Checks that the inputs have not changed since planning, other than by growing.

        Args:
            after: the error with which the job failed, if any.

        Raises:
            InputError: an input has changed; the error names it.
        """
        self._snapshots.check(self._inputs)
        if self._snapshots.messages is not None and not isinstance(after, StoreUnavailableError):
            self._snapshots.messages.check(waits=after is None)

    def commit(
        self, jobs: Sequence[Mapping[str, object]], counters: Sequence[Mapping[str, int]], skipped: Skipped
    ) -> list[tuple[bytes, ...]]:
        """Commits all sinks, and returns the output paths of each. Publish :attr:`report` first.

        Args:
            jobs: the job description for each sink's manifest.
            counters: the counters of each result, stored for a run that resumes the job after it is complete.
            skipped: the malformed rows that the job skipped.

        Raises:
            MrcoreError: a destination cannot be written; nothing is published.
        """
        outputs = self._sinks.commit(
            jobs, [self._sealed_identity(result_counters) for result_counters in counters], skipped
        )
        self.report.settle()
        if self._proofs:
            from mrcore.distributed.pbft.receipts import write_receipts

            write_receipts(self._sinks.folders, self._proofs)
        return outputs

    def _sealed_identity(self, counters: Mapping[str, int]) -> bytes | None:
        """Returns the content of the identity file for a finished output, or None if the job is not resumable."""
        if self._identity is None:
            return None
        from mrcore.runtime.concealed_paths import with_concealed_paths
        from mrcore.runtime.identity import seal_identity

        identity = msgspec.structs.replace(
            self._identity, slots=0, passes={}, pass_starts={}, without_skips=(), fused_filters={}
        )
        identity = with_concealed_paths(identity, self._graph)
        return seal_identity(msgspec.structs.replace(identity, counters=dict(counters)))

    def done(self, counters: Mapping[str, int], translation: Mapping[str, int] | None = None) -> None:
        """Records the job's success in the history, and marks standard input as consumed if the job has read it.

        Args:
            translation: the statistics on translated mappers, from :class:`mrcore.runtime.counters.Counters`.
        """
        consume_standard_input(self._inputs)
        if self._record is not None and self._history is not None:
            from mrcore.net.process_clock import process_clock
            from mrcore.storage.outputs.output_stamps import stamp_fields

            self._history.tick()  # the progress of a short job is written only here
            self._record.log_event("counters", at=process_clock().stamp(), counters=dict(counters))
            self._end_events(None)
            extra_fields = stamp_fields(None if self._sinks.main is None else self._sinks.main.path)
            if translation:
                extra_fields["translation"] = dict(translation)
            if report := self.report.path:
                extra_fields["report"] = report if is_url(report) else os.path.realpath(report)
                extra_fields["report_stamp"] = stamp_fields(report).get("output_stamp")
            self._record.end("succeeded", "", counters=dict(counters), **extra_fields)

    def _history_fields(self, workers: int) -> dict[str, object]:
        """Returns the fields with which the job's history record begins: command, executor, output and plan."""
        from mrcore.runtime.progress.recorded_plan import recorded_plan

        main = self._sinks.main
        cluster = self._options.cluster
        # Not recorded for a cluster, whose workers do not belong to the job.
        executor_fields: dict[str, object] = {"workers": workers}
        if cluster is not None:
            executor_fields = {
                "coordinator": cluster.coordinator if isinstance(cluster, ClusterPlace) else cluster.address
            }
        return {
            **self._about,
            "argv": [without_secrets(word) for word in self.control.command or sys.argv],
            "cwd": _current_directory(),
            "pid": os.getpid(),
            **executor_fields,
            "output": None if main is None or main.path is None else os.fsdecode(main.path),
            "mrcore": __version__,
            "plan": recorded_plan(self._graph),
        }

    def _end_record(self, kind: type[BaseException] | None, error: BaseException | None, tb: object) -> None:
        """Records the job's outcome in the history; an exit callback."""
        self.control.steps.clear()  # a handle outlives its job, and a graph keeps cached files alive
        self._end_events(error)
        if self._record is not None:
            from mrcore.runtime.progress.history_writer import end_record

            end_record(self._record, error, self._options.cluster, self._kept_fields)

    def _abandon_sinks(self, kind: type[BaseException] | None, error: BaseException | None, tb: object) -> None:
        if kind is not None:
            self._sinks.abandon()

    def _keep_work(self, kind: type[BaseException] | None, error: BaseException | None, tb: object) -> None:
        """Keeps a failed job's work for a later run, or undoes its output; an exit callback.

        If the work is kept, adds to the error how to resume the job.
        """
        if error is None:
            return
        sinks = self._sinks
        if not self._should_keep_work(error):
            sinks.undo()
        elif not isinstance(error, Exception):
            sinks.keep(begun=self._has_run)
            error.add_note(f": {shown(self._output)}: continue with --resume")
        elif sinks.is_half_committed:
            sinks.keep(begun=self._has_run)
        elif isinstance(error, StoreUnavailableError) or not (self._has_run or isinstance(error, DiskFullError)):
            sinks.keep(begun=self._has_run)
            if self._has_run:
                assert sinks.main is not None
                error.args = (f"{error}; then continue the job with {sinks.main.spelling.resume}",)
        else:
            self._keep_failed_work(error)

    def _keep_failed_work(self, error: Exception) -> None:
        """Keeps the work after a failure or a full disk, and adds to the error how to continue or remove it."""
        from mrcore.runtime.kept_work import describe_kept, history_fields

        sinks = self._sinks
        sinks.undo()  # any replaced output was moved into a directory that the user may now remove
        if not isinstance(error, DiskFullError):
            for sink in sinks.resumable_sinks:
                sink.mark_failed(has_failed=True, job_id=self.id)
            self._kept_fields = history_fields(self, sinks, self._options.cluster)
        sinks.keep(begun=self._has_run)
        advice = describe_kept(self, sinks, self._options.cluster, self._finished_tasks.count, self._inputs)
        if isinstance(error, MrcoreError):
            error._kept_work = advice
        else:
            error.add_note(advice)

    def _should_keep_work(self, error: BaseException) -> bool:
        """Whether to keep the work for a later run after an error.

        The work is kept after an interruption. An object store outage is not the job's fault, so it counts as one. So
        does a full disk, if there is any work to keep.
        """
        if self._sinks.is_half_committed:
            return True
        # The service may cancel a job by a signal, which looks like an interruption.
        if not self._durable or (self.control.record is not None and self.control.record.cancel_wanted()):
            return False
        if isinstance(error, DiskFullError):
            return self.is_resumed or self.written_bytes > 0
        if isinstance(error, StoreUnavailableError) or not isinstance(error, Exception) or not self._has_run:
            return True
        # A resumed run would find the same corrupt files. The other jobs are not wanted any more, or cannot be resumed.
        if isinstance(error, CorruptionError | JobCancelledError) or self._sinks.writes_dataset:
            return False
        if any(source.path.endswith(PIPE_COPY) for source in self._inputs):
            return False
        if isinstance(error, MrcoreError) and (error._is_cancelled or error._is_fenced):
            return False
        if self._is_worth_keeping is None:
            main = resumable(self._sinks.main)
            finished = self._finished_tasks
            is_wanted = (main is not None and main.may_resume) or finished.seconds >= KEPT_TASK_SECONDS_MIN
            self._is_worth_keeping = self.has_earlier_plan or (is_wanted and finished.count > 0)
        return self._is_worth_keeping


def _current_directory() -> str:
    """Returns the current directory; empty if it was removed."""
    try:
        return os.getcwd()
    except OSError:
        return ""
