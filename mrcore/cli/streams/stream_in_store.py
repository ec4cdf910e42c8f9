"""``mrcore stream show``, ``stop`` and ``drain`` for a stream whose state is in an object store."""

from __future__ import annotations

import time

import msgspec

from mrcore.cli.printing.json_output import write_json
from mrcore.cli.printing.output import write_out
from mrcore.cli.streams.stream_lines import status_lines
from mrcore.errors import UsageError, shown
from mrcore.storage.epochs.epoch_records import Snapshot
from mrcore.storage.job_history.stream_caches import url_of_cache
from mrcore.storage.job_history.stream_records import is_stream_running
from mrcore.storage.stores.lease import last_lease
from mrcore.streaming.failover.entries import LEASES, SKIPPED
from mrcore.streaming.failover.holder import owner_of
from mrcore.streaming.failover.read_only import read_contents
from mrcore.streaming.failover.store_folder import checked_state, counters_of
from mrcore.streaming.runner.control import ask_status
from mrcore.streaming.runner.operator_status import show_time
from mrcore.streaming.runner.state_folder import state_url
from mrcore.streaming.runner.stored import StoredStream
from mrcore.windowing.times import TIME_MIN


class StreamInStore:
    """A read-only view of a stream's state in an object store.

    Attributes:
        holder: the process that holds the latest lease, or None if the lease is free.
        cache: the holder's local state directory, if the holder runs on this machine.

    Raises:
        UsageError: there is no stream state at the URL.
    """

    def __init__(self, url: str) -> None:
        self.url = state_url(url)
        self._contents = read_contents(self.url)
        if not self._contents.identity:
            raise UsageError(f"no stream state found: {shown(self.url)}: check the URL")
        self._identity, self._records = checked_state(self.url, self._contents)
        lease = last_lease(self.url + LEASES)[1]
        self.holder = None if not lease or lease.get("is_free") else owner_of(str(lease.get("owner", "")))
        self.is_drained = self._contents.is_finished
        cache = b"" if self.holder is None else self.holder.cache.encode()
        # Do not trust the lease: it may name any directory, including another stream's.
        self.cache = cache if cache and url_of_cache(cache) == self.url and is_stream_running(cache) else None

    @property
    def status(self) -> str:
        """The stream's status: ``running``, ``held``, ``drained`` or ``stopped``.

        ``held`` means that the lease holder runs elsewhere, or has died and has not been replaced yet.
        """
        if self.holder is not None and not self.is_drained:
            return "held" if self.cache is None else "running"
        return "drained" if self.is_drained else "stopped"

    def show(self, *, as_json: bool) -> None:
        """Prints the stream's status, including live progress if it runs on this machine."""
        last = self._records[-1] if self._records else Snapshot(0, (), 0, TIME_MIN, ())
        counters = counters_of(self.url, self._contents, last)
        first = self._records[0] if self._records else None
        checkpoint = {"epoch": first.epoch, "at": self._contents.checkpoint_at} if isinstance(first, Snapshot) else None
        size = sum([file.size for file in self._contents.files])
        live_status = None if self.cache is None else ask_status(self.cache)
        if as_json:
            stored = {
                "state": self.status,
                "epoch": last.epoch,
                "watermark": show_time(last.watermark),
                "counters": counters,
                "state_bytes": size,
                "checkpoint": checkpoint,
            }
            holder = self.holder and {"host": self.holder.host, "pid": self.holder.pid}
            write_json(stored | (msgspec.to_builtins(live_status) or {}) | {"url": self.url, "holder": holder})
            return
        if live_status is not None and self.cache is not None:
            lines = status_lines(StoredStream(self.cache), live_status)
            cache = shown(self.cache)
            lines = [line.replace(f"{cache}/skipped.jsonl", shown(self.url + SKIPPED)) for line in lines]
            write_out(lines[0].replace(cache, shown(self.url)), f"  {'holder':<12}  {self.holder}", *lines[1:])
            return
        facts = {
            "holder": self.holder or "-",
            "program": self._identity.steps,
            "output": self._identity.output,
            "watermark": show_time(last.watermark) or "-",
            "state": f"{size:,} B",
        }
        if checkpoint is not None:
            checkpoint_time = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(checkpoint["at"]))
            facts["checkpoint"] = f"epoch {checkpoint['epoch']:,}, at {checkpoint_time}"
        facts |= {name: f"{count:,}" for name, count in counters.items()}
        if "records_skipped" in facts:
            facts["dead letters"] = self.url + SKIPPED
        lines = [f"  {shown(name):<12}  {shown(str(value))}" for name, value in facts.items()]
        write_out(f"stream {shown(self.url)}: {self.status}, epoch {last.epoch:,}", *lines)

    def check_reachable(self) -> None:
        """Raises UsageError if the lease holder is not one of this user's processes on this machine."""
        if self.status == "held":
            raise UsageError(
                f"cannot reach the stream from here: {shown(self.url)}: it was last run by {self.holder}: if that "
                "process is still running, repeat the command on the same machine, as the same user"
            )
