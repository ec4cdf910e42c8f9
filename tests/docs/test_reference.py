"""The generated reference pages match the docstrings and the argument parsers, and their examples print what they say.

Each docstring's example runs in this process, in a new folder with the files of ``mrcore demo``, and knows only ``mr``.
"""

import ast
import doctest
import os
import re
from pathlib import Path
from unittest import mock

import pytest

import mrcore
import mrcore.cluster
from mrcore.cli.tools.sample_files import sample_files
from mrcore.dataflow import executors, running

DOCS = Path(__file__).parents[2] / "docs"
REFERENCE = DOCS / "reference"

with pytest.MonkeyPatch.context() as patch:
    patch.syspath_prepend(DOCS)
    import reference_pages
    from reference_pages import contents, docstrings, entries, python_pages
    from reference_pages.entries import all_entries

ENTRIES = all_entries()
WITH_EXAMPLE = [name for name, entry in ENTRIES.items() if ">>>" in entry.docstring]
SMALL_CLASS_MEMBERS_MAX = 12  # each method of a larger class needs an example of its own

WITHOUT_EXAMPLE = {
    "mrcore raises it when a resource, a server or a peer fails": (
        "AuthenticationError BudgetError CorruptionError DiskFullError InputUnavailableError OutputUnavailableError "
        "ProtocolError SerializationError StoreUnavailableError WorkerLostError"
    ),
    "it only holds fields": "AsOf RunOptions ServedResult SinkContext StoreSettings",
    "mrcore or pytest calls it, in a class of the user's": (
        "ReadOnlyStoreContract ReadOnlyStoreContract.* SinkContract.* SourceContract.* StoreContract.* Store.* "
        "SourceReader.* StreamSink.* StreamSource.*"
    ),
    "it needs a service, and the example of its class shows the way": "Client.* ServedHandle.* ServedResult.*",
    "its value differs from run to run": "JobHandle.id StreamHandle.stream StreamHandle.workers StreamView.epoch",
    "it is a variant of a member that has one": "JobResult.distinct ProcessContext.cancel_timer StreamHandle.cancel",
    "it needs a network around it, and a page in docs/library has the whole program": (
        "ChordConfig ChordConfig.* ChordNode ChordNode.* ValueNode ValueNode.* make_member place_of "
        "Member Member.* MemberStatus Membership Membership.* MembershipConfig ReportMember SendMessage "
        "Durable Group Group.* RaftConfig RaftNode RaftNode.* Snapshot "
        "PbftClient PbftClient.* PbftConfig PbftConfig.* PbftReplica PbftReplica.*"
    ),
    "it stores or prunes a CRDT, and the example of its class shows the updates": (
        "GCounter.prune GSet.encode HyperLogLog.* LWWRegister.encode MVRegister.* ORMap.* ORSet.* PNCounter.*"
    ),
}
"""Public names by the reason why no example shows them. ``Class.*`` stands for its members."""

SHOWN_BY = {
    "KeyedProcess": "ProcessContext ProcessContext.set_timer ProcessContext.time",
    "GCounter": "Lattice Lattice.* Replica",
    "IntervalClock": "Interval",
    "VectorClock": "Order",
    "JobHandle.cancel": "JobCancelledError",
    "Store": "ObjectInfo register_store",
    "StreamSink": "SinkCursor Unavailable",
    "StreamSource": "Messages SourcePartition SourceReader read_source",
}
"""Names that work only together with another one, whose example shows them."""

NOT_RUN = {
    "a server": (
        "Client Client.job Client.jobs Client.submit Cluster Dask Dataset.write_kafka Dataset.write_postgres Ray "
        "ServedHandle configure_store listen read_kafka"
    ),
    "a download": "Dataset.classify Dataset.write_tokens Expr.tokens mix",
    "many seconds": "Dataset.bench",
}
"""The examples that are only compiled, by what they need."""


@pytest.fixture(scope="module")
def pages():
    return reference_pages.draw_pages()


def test_the_pages_are_made_from_the_code(pages):
    paths = {name: REFERENCE / name for name in pages}
    outdated = [name for name, path in paths.items() if not path.exists() or path.read_text("utf-8") != pages[name]]
    assert outdated == [], "run python docs/make_reference.py"
    assert reference_pages.stale_pages(REFERENCE, pages) == [], "run python docs/make_reference.py"


def test_the_generator_removes_a_page_that_it_no_longer_makes(pages, tmp_path):
    (tmp_path / "python").mkdir()
    (tmp_path / "python/gone.md").write_text("# Gone\n")
    (tmp_path / "limits.md").write_text("# Written by hand\n")
    assert reference_pages.stale_pages(tmp_path, pages) == [tmp_path / "python/gone.md"]
    reference_pages.write_pages(tmp_path)
    assert {str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*.md")} == {*pages, "limits.md"}


def test_each_public_name_has_one_place():
    placed = [entry.name for page in contents.PAGES for entry in python_pages.entries_of(page)]
    assert sorted(placed) == sorted(ENTRIES), "add it to docs/reference_pages/contents.py"
    spellings = {spelling for entry in ENTRIES.values() for spelling in entry.spellings}
    assert [name for name in mrcore.__all__ if f"mr.{name}" not in spellings] == ["__version__", "testing"]
    assert [name for name in mrcore.cluster.__all__ if f"mrcore.cluster.{name}" not in spellings] == []


def test_no_two_public_objects_share_an_entry():
    names = [value.__name__ for value in entries._spellings()]
    assert sorted(names) == sorted(set(names))


def test_the_settings_of_a_protocol_have_their_defaults_and_meanings(pages):
    page = pages["python/cluster.md"]
    assert "    period_ns: int = 600_000_000,\n" in page
    assert "- `period_ns`: the interval between pings.\n" in page
    assert "- `CONCURRENT`: neither happened before the other.\n" in page
    assert "join(other: Self, /) -> bool" in page


def test_no_two_headings_of_a_page_have_the_same_anchor(pages):
    for name, text in pages.items():
        prose = re.sub(r"^```.*?^```$", "", text, flags=re.MULTILINE | re.DOTALL)
        anchors = [python_pages.anchor_of(heading) for heading in re.findall(r"^#+ (.+)$", prose, re.MULTILINE)]
        assert sorted(anchors) == sorted(set(anchors)), name


def test_a_page_has_inherited_methods_and_whole_docstrings(pages):
    page = pages["python/dataset.md"]
    assert "### `Dataset.limit`\n\n```py\nlimit(count: int) -> Dataset[T_co]\n```" in page
    assert "```py\ndedup(\n    field: Field = 'text',\n    *,\n" in page
    assert "After [`sort_by`](#datasetsort_by) it is a top-N query" in page
    assert "- [`mr.UsageError`](errors.md#usageerror): the dataset is a stream." in page
    assert "    - `ascii`: a maximal run" in page


def test_the_pages_have_no_private_member_and_no_markup_of_docstrings(pages):
    text = "".join([page for name, page in pages.items() if name != "cli.md"])
    private = [f"`{name}.{member}`" for name, members in contents.PRIVATE.items() for member in members.split()]
    unwanted = [*private, "on_trial", "other_key", "(for the engine)", ":class:", ":meth:", "doctest:", "Args:"]
    assert [word for word in unwanted if word in text] == []


def test_an_option_or_a_note_of_many_commands_is_explained_once(pages):
    page = pages["cli.md"]
    assert page.count("`--tmp-limit SIZE`") == 1 < page.count("`--tmp-limit`")
    assert page.count("In a SIZE, ") == 1


def test_a_command_has_its_examples_and_notes(pages):
    section = pages["cli.md"].partition("## `mrcore jobs`")[2].partition("\n## ")[0]
    assert "```bash\nmrcore jobs show last" in section
    assert "`$XDG_STATE_HOME/mrcore/jobs`" in section


def test_each_public_name_has_an_example_or_a_reason():
    excused = names_in(WITHOUT_EXAMPLE) | names_in(SHOWN_BY)
    missing = [name for name in ENTRIES if name not in WITH_EXAMPLE and not is_shown_by_its_class(name)]
    excuses = {name: name if name in excused else re.sub(r"\..*", ".*", name) for name in missing}
    assert [name for name, excuse in excuses.items() if excuse not in excused] == [], "add an example to the docstring"
    assert excused - set(excuses.values()) == set(), "it has an example by now"


def is_shown_by_its_class(name):
    """Whether a member of a small class is used or defined in an example of that class."""
    owner, _, member = name.rpartition(".")
    if not owner or len(ENTRIES[owner].members) > SMALL_CLASS_MEMBERS_MAX:
        return False
    family = [ENTRIES[owner], *ENTRIES[owner].members]
    code = "".join([example.source for entry in family for example in examples_of(entry.name)])
    return re.search(rf"(\.|def ){member}\b", code) is not None


def test_only_the_listed_examples_are_not_run():
    assert {name for name in WITH_EXAMPLE if docstrings.NOT_RUN in ENTRIES[name].docstring} == names_in(NOT_RUN)


@pytest.mark.parametrize("name", WITH_EXAMPLE)
def test_the_example_prints_what_it_says(name, sample_folder, default_executor):
    for example in examples_of(name):
        ast.parse(example.source)  # also those that are not run
        if library := re.search(r"(?:^import |\.to_)(pandas|polars|pyarrow)\b", example.source):
            pytest.importorskip(library[1])
    if failures := failures_of(examples_of(name)):
        pytest.fail(failures, pytrace=False)


def test_a_wrong_output_is_found(sample_folder):
    examples = doctest.DocTestParser().get_examples('>>> mr.read_text("book.txt").size()\n4\n')
    assert "Expected:\n    4\nGot:\n    3" in failures_of(examples)


@pytest.fixture
def sample_folder(tmp_path, monkeypatch):
    for name, content in sample_files().items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_bytes(content)
    monkeypatch.chdir(tmp_path)
    with mock.patch.dict(os.environ):  # register_store() keeps its schemes there
        yield


@pytest.fixture(params=["inline", pytest.param("local", marks=pytest.mark.slow)])
def default_executor(request, monkeypatch):
    """Makes ``mr.Inline()`` the default, since starting workers takes most of the time. The slow tier starts them."""
    if request.param == "inline":
        local_of = executors.local_of
        for module in (executors, running):
            monkeypatch.setattr(module, "local_of", lambda executor: local_of(executor or mrcore.Inline()))


def failures_of(examples):
    """Runs examples as a script would, and returns doctest's report of those that fail."""
    flags = doctest.ELLIPSIS | doctest.FAIL_FAST
    for example in examples:
        # A long list is wrapped in the docstring. Elsewhere white space counts, because it tells a table's columns.
        if example.want.startswith(("[", "(")) and "\n " in example.want:
            example.options[doctest.NORMALIZE_WHITESPACE] = True
    report = []
    test = doctest.DocTest(examples, {"mr": mrcore, "__name__": "__main__"}, "example", None, None, None)
    doctest.DocTestRunner(verbose=False, optionflags=flags).run(test, out=report.append)
    return "".join(report)


def examples_of(name):
    return doctest.DocTestParser().get_examples(ENTRIES[name].docstring)


def names_in(table):
    return {name for names in table.values() for name in names.split()}
