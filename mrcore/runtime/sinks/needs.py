"""Tells the planner what a job's destinations require, because it does not see them."""

from __future__ import annotations

from mrcore.runtime.trace.context import is_collector_configured

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.plan.options import Options
    from mrcore.runtime.sinks.base import Sink


def with_needs_of(sinks: Sequence[Sink | None], options: Options) -> Options:
    """Returns a job's options, with what its sinks and a trace collector require."""
    reason = options.needs_workers
    if any(sink is not None and sink.may_resume for sink in sinks):
        reason = "the job is resumed"
    elif any(sink is not None and sink.compression for sink in sinks):
        reason = "the result is compressed"
    elif is_collector_configured():
        reason = "the job is traced"
    uploads = any(sink is not None and sink.is_resumable and sink.is_final for sink in sinks)
    return options._replace(uploads=uploads, needs_workers=reason)
