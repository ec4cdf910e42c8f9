"""Deferred actions and sinks, which :func:`mrcore.run` runs together as one job."""

from __future__ import annotations

import functools

from mrcore.base.tuples import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.dataflow.arguments import Path
    from mrcore.dataflow.executors import Executor
    from mrcore.plan.nodes import End
    from mrcore.runtime.sinks.base import Sink as Place
    from mrcore.streaming.sinks.epoch_sinks import StreamEnd


class Sink(NamedTuple):
    """An action or sink that was called with ``run=False``. ``mr.run()`` and ``mr.submit()`` run several as one job.

    Attributes:
        end: the root node of its plan.
        place: creates the writer of the output; returns None if the output goes to the caller.
        stream_end: the destination of a stream that does not write files.
        options: the options of a stream, as pairs of name and value.

    Example:
        >>> sales = mr.read_csv("sales.csv")
        >>> sink = sales.write_csv("copy.csv", run=False)
        >>> (result,) = mr.run([sink])
        >>> result.outputs
        ('copy.csv',)
    """

    end: End
    place: Callable[[], Place | None]
    stream_end: StreamEnd | None = None
    options: tuple[tuple[str, object], ...] = ()

    def __repr__(self) -> str:
        return f"<Sink {self.steps}>"

    @property
    def steps(self) -> str:
        """The calls that built it, as text."""
        return self.show_steps()

    def show_steps(self, *, is_whole: bool = False) -> str:
        """Returns the calls that built this sink, as text. A long chain is abbreviated unless ``is_whole`` is set."""
        from mrcore.plan.explain import show_chain

        if self.stream_end is None:
            return show_chain(self.end, is_whole=is_whole)
        return f"{show_chain(self.end.inputs[0], is_whole=is_whole)}.submit({self.stream_end.name})"

    def explain(self, executor: Executor | None = None) -> str:
        """Returns the plan as text, as :meth:`mrcore.Dataset.explain` does for ``collect()``.

        Example:
            >>> sales = mr.read_csv("sales.csv")
            >>> print(sales.filter(year=2026).write_parquet("sales.parquet", run=False).explain())
            write_parquet(single=True)
            └ where((year == 2026))
              └ read_csv('sales.csv')
            ...
        """
        return explain_end(self.end, executor, self.place)


def explain_end(end: End, executor: Executor | None, place: Callable[[], Place | None] | None = None) -> str:
    """Returns a plan as text: the logical plan, the stages, the workers and the budgets."""
    from msgspec.structs import replace

    from mrcore.base.terminal import escape_controls
    from mrcore.dataflow.executors import options_of
    from mrcore.plan.explain import show_tree
    from mrcore.plan.physical.estimate import show_sizing
    from mrcore.plan.physical.explain import show_stages
    from mrcore.plan.physical.lower import job_graph
    from mrcore.plan.physical.sizing import size_graph
    from mrcore.runtime.sinks.needs import with_needs_of

    options = options_of(executor)
    graph = replace(job_graph(end, options), is_stream=not end.is_bounded)
    sizing = size_graph(graph, options)
    if sizing.threads and place is not None:
        sizing = size_graph(graph, with_needs_of([place()], options))
    sizing_text = show_sizing(graph, sizing, is_elsewhere=options.cluster is not None)
    return escape_controls(f"{show_tree(end)}\n\n{show_stages(graph)}\n\n{sizing_text}")


def in_memory() -> None:
    """Returns no writer. It serves as :attr:`Sink.place` for a result that is returned to the caller."""


def writer_factory_for(path: Path, *, single: bool, overwrite: bool, resume: bool) -> Callable[[], Place]:
    """Returns a function that creates a path's writer for each run. An invalid path is rejected at once."""
    from mrcore.runtime.sinks.places import sink_at

    create_writer = functools.partial(sink_at, path, single=single, overwrite=overwrite, resume=resume)
    create_writer()
    return create_writer
