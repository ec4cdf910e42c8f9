"""Runs a job or a peer once, in a folder of its own, and reads what it left there."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from mrcore.bench.corpus import Content, Corpus, content_of
from mrcore.bench.measure import environment, files_in, measure, tail_of
from mrcore.bench.peer import peer_command, placeholders
from mrcore.bench.report import Run, Setting
from mrcore.errors import MrcoreError
from mrcore.formats.discovery.inputs import OUTPUT_EXTRAS, OUTPUT_WORK

Job = Callable[[list[str], str, Setting], list[str]]
"""Makes a command of the input paths, the output path and a setting. It prints a job report, as ``--json`` does."""

_SAMPLING = 0.01
_BOOKKEEPING = frozenset(map(os.fsdecode, OUTPUT_EXTRAS))


class Trial(NamedTuple):
    """A setting with its program, which is a job or a peer's shell command, and its input."""

    setting: Setting
    program: Job | str
    corpus: Corpus
    content: Content
    uncompressed_bytes: int | None

    def command(self, folder: Path) -> list[str]:
        """Returns the command that writes into a folder."""
        setting = self.setting
        output = str(folder / "output")
        if isinstance(self.program, str):
            return peer_command(setting.peer or "", self.program, self.corpus.expanded_paths(), output, setting.workers)
        return self.program(self.corpus.paths, output, setting)

    def run(self, folder: Path) -> Run:
        """Runs it in the current directory, with all its files in an empty folder. Raises MrcoreError if it fails."""
        output, tmp, printed, errors = (folder / name for name in ("output", "tmp", "stdout", "stderr"))
        tmp.mkdir()
        history = {} if self.setting.peer else {"XDG_STATE_HOME": str(folder)}  # the user's own would be flooded
        with printed.open("wb") as stdout, errors.open("wb") as stderr:
            used = measure(
                self.command(folder),
                sampling=_SAMPLING,
                folders=[tmp, output / os.fsdecode(OUTPUT_WORK)],
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
                env=environment(tmp) | history,
            )
        if used.status:
            raise self._failure(used.status, tail_of(errors))
        told = {} if self.setting.peer else self._report_in(printed)
        if "result" in told and not output.exists():
            output.write_text(json.dumps(told["result"]))
        written = content_of(self.output_files(folder))
        counters = told.get("counters", {})
        is_plain = self.corpus.inputs and all(map(self.corpus.is_plain, self.corpus.inputs))
        documents = counters.get("records_in") or (self.content.lines if is_plain else None)
        return Run(
            used.seconds,
            used.cpu_s,
            used.other_cpu_s,
            used.memory_bytes,
            max(used.folder_bytes, told.get("tmp", {}).get("peak", 0)),
            self.content.size / 1e6 / used.seconds,
            documents,
            documents and documents / used.seconds,
            {name: seconds for name, seconds in told.get("seconds", {}).items() if name != "total"},
            written.size,
            written.digest,
            None if self.uncompressed_bytes is None else self.uncompressed_bytes / 1e6 / used.seconds,
            None if "result" in told else counters.get("records_out"),
        )

    def output_files(self, folder: Path) -> list[Path]:
        """Returns the files of the result that a run has left in a folder, without bookkeeping."""
        is_printed = isinstance(self.program, str) and "output" not in placeholders(self.program)
        output = folder / ("stdout" if is_printed else "output")
        return [path for path in files_in(output) if path.parent != output or path.name not in _BOOKKEEPING]

    def _report_in(self, printed: Path) -> dict[str, Any]:
        with printed.open("rb") as file:
            try:
                return dict(json.loads(file.readline()))
            except (ValueError, TypeError):
                raise MrcoreError(f"{self.setting} printed no job report: check that it runs to its end") from None

    def _failure(self, status: int, errors: str) -> MrcoreError:
        how = f"failed with status {status}" if status > 0 else f"was killed by signal {-status}"
        why = " ".join(f"\n{errors}".rpartition("\nmrcore: ")[2].split()) or "run it by itself to see why"
        error = MrcoreError(f"{'peer ' if self.setting.peer else ''}{self.setting} {how}: {why}")
        error.exit_code = status if status > 0 and not self.setting.peer else 1
        return error
