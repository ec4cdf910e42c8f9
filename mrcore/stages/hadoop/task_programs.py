"""The environment that one attempt's programs share: working directory, shipped files, variables and counters."""

from __future__ import annotations

import contextlib
import json
import os
import re
import stat
from collections.abc import Iterator

import msgspec

from mrcore.base.findings import Kind, report
from mrcore.engine.context import Context
from mrcore.engine.environment import TaskEnv
from mrcore.engine.programs.program import LOG_BYTES_MAX, Command, Program, Remedies
from mrcore.engine.programs.program_log import ProgramLog
from mrcore.engine.spec import StreamingTask, TaskSpec
from mrcore.kernels.system.process import end_children
from mrcore.stages.hadoop.job import FRAMEWORK, VARIABLES, StreamingJob, Words
from mrcore.stages.hadoop.properties import variables_of
from mrcore.storage.filesystem.files import writing
from mrcore.storage.filesystem.removal import remove_tree
from mrcore.storage.inputs.attachments import data_file
from mrcore.storage.intermediate.work_files import PROGRAM_FOLDER

LINE_SHARE = 16
"""A line may use a sixteenth of a task's memory, because a merge holds several lines, and copies each of them."""
_COPIED_BYTES_MAX = 1 << 20  # a larger shipped file is linked instead of copied
_JOB_NUMBER = "0000000000000_0001"  # Hadoop puts a timestamp here, but output must not depend on the time
_REMEDIES = Remedies(
    missing="ship it with -files, or install it on all workers",
    silent="raise -D mapreduce.task.timeout=MILLISECONDS, or let it write reporter:status: lines",
    flood="let it write less, or add -D mapreduce.task.userlog.limit.kb=1024 to drop the rest",
    status="if that status is not a failure, as for grep without a match, add -D stream.non.zero.exit.is.failure=false",
)
_LEFT_INPUT = Kind("programs_ended_early", "programs that ended before they had read all their input")


class TaskPrograms:
    """A context manager that creates an attempt's working directory, and starts its programs there.

    Args:
        place: names the task in error messages, such as ``map task 3 of a.txt``.
        properties: the Hadoop properties that only tasks of this phase have.
    """

    def __init__(self, spec: TaskSpec, env: TaskEnv, phase: str, place: str, properties: dict[str, str]) -> None:
        task = spec.operator
        assert isinstance(task, StreamingTask)
        self.job = msgspec.msgpack.decode(task.job, type=StreamingJob)
        self.ctx = Context(task.number, phase, env.note)
        self._env = env
        self._place = place
        self._line_bytes_max = spec.memory // LINE_SHARE
        self._folder = os.path.abspath(env.output + PROGRAM_FOLDER)
        attempt = re.search(rb"\d+$", env.output)
        properties = properties | _properties_of_task(task, phase, int(attempt[0]) if attempt else 0)
        properties["mapreduce.job.reduces"] = str(self.job.reducers)
        user_properties, user_variables = json.loads(os.environ.get(VARIABLES, "[{}, {}]"))
        variables = variables_of(user_properties | properties) | user_variables.get(phase, {})
        self._variables = {os.fsencode(name): os.fsencode(value) for name, value in variables.items()}
        self._variables[b"PWD"] = self._folder

    def __enter__(self) -> TaskPrograms:
        try:
            with writing(self._folder):
                os.mkdir(self._folder, 0o700)
                for path, name in self.job.files:
                    source = os.fsencode(data_file(name))
                    target = os.path.join(self._folder, path)
                    if path in self.job.archives:
                        from mrcore.stages.hadoop.archives import unpacked

                        os.symlink(unpacked(source, os.fsdecode(path), self._env.progress), target)
                    else:
                        _place_file(source, target)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *error: object) -> None:
        # Also kill child processes that cleared their environment. This job's workers have no unrelated children.
        end_children()
        remove_tree(self._folder, ignore_errors=True)

    @contextlib.contextmanager
    def running(self, role: str, words: Words, ctx: Context | None = None) -> Iterator[Program]:
        """Starts the command ``words`` as the mapper, combiner or reducer (``role``), and yields the running program.

        Its counters go to ``ctx`` if given, and otherwise to the task's context.
        """
        job = self.job
        shipped_path = os.path.join(self._folder, words[0])
        command = Command(
            f"the {role}",
            words,
            _REMEDIES,
            self._line_bytes_max,
            executable=shipped_path if os.path.isfile(shipped_path) else None,
            folder=self._folder,
            variables=self._variables,
            timeout_s=job.timeout_s,
            log_bytes_max=LOG_BYTES_MAX if job.limits_log else None,
            checks_status=job.checks_status,
            cr_ends_line=True,
        )
        log = ProgramLog(ctx or self.ctx, job.reporter_prefix)
        with Program(command, log, self._place, lambda: self._env.progress(0)) as program:
            yield program
        if program.closed_input_early:
            report(_LEFT_INPUT, 1, f"the {role} of {self._place}")

    def count(self, name: str, records: int) -> None:
        """Adds to one of Hadoop's own counters."""
        self.ctx.count(f"{FRAMEWORK},{name}", records)


def _properties_of_task(task: StreamingTask, phase: str, attempt: int) -> dict[str, str]:
    """Returns the Hadoop properties that identify a task attempt and its job."""
    name = f"{_JOB_NUMBER}_{phase[0]}_{task.number:06d}"
    return {
        "mapreduce.job.id": f"job_{_JOB_NUMBER}",
        "mapreduce.job.maps": str(task.maps),
        "mapreduce.task.id": f"task_{name}",
        "mapreduce.task.attempt.id": f"attempt_{name}_{attempt}",
        "mapreduce.task.partition": str(task.number),
        "mapreduce.task.ismap": "true" if phase == "map" else "false",
        "mapreduce.output.fileoutputformat.outputdir": os.fsdecode(task.output),
    }


def _place_file(source: bytes, path: bytes) -> None:
    """Puts a shipped file into the working directory and, as Hadoop does, makes it executable.

    A small file is copied rather than linked, because Python and other interpreters resolve a link to a script, and
    would then not find the modules that were shipped next to it.
    """
    os.makedirs(os.path.dirname(path), exist_ok=True)
    if os.path.getsize(source) > _COPIED_BYTES_MAX:
        os.chmod(source, stat.S_IRUSR | stat.S_IXUSR)
        os.symlink(source, path)
        return
    with open(source, "rb") as original, open(path, "xb") as copy:
        copy.write(original.read())
    os.chmod(path, stat.S_IRWXU)
