"""Mistyped words get a suggestion; half a command gets help; each verb can be asked about."""

import sys

import pytest

from mrcore.cli.parser import subcommand_parsers
from mrcore.cli.parsing import build_parser, parse
from mrcore.errors import UsageError, did_you_mean

VERBS = sorted(subcommand_parsers(build_parser()))


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("wordcuont x", "unknown command 'wordcuont': did you mean 'wordcount'? See 'mrcore --help'"),
        ("WordCount x", "did you mean 'wordcount'?"),
        ("ngram x", "did you mean 'ngrams'?"),
        ("job list", "did you mean 'jobs'?"),
        ("qqq", "unknown command 'qqq': choose one of wordcount, top, ngrams"),
        ("jobs lst", "unknown command 'lst': did you mean 'list'? See 'mrcore jobs --help'"),
        ("jobs qqq", "unknown command 'qqq': choose one of list, show, logs, cancel"),
        (
            "wordcount --toknizer ascii x",
            "unknown option --toknizer: did you mean '--tokenizer'? See 'mrcore wordcount --",
        ),
        ("wordcount --min_count=3 x", "unknown option --min_count: did you mean '--min-count'?"),
        ("run --out o j.py x", "unknown option --out: did you mean '--output'?"),
        ("jobs show --jsn last", "unknown option --jsn: did you mean '--json'? See 'mrcore jobs show --help'"),
        ("trace --overwite last", "did you mean '--overwrite'?"),
        ("simulate --sed 1 --seeds 0:1", "did you mean '--seed'?"),
        ("wordcount --zzz x", "unknown option --zzz: see 'mrcore wordcount --help'"),
        ("wordcount -k x", "unknown option -k"),
        ("--versoin", "did you mean '--version'? See 'mrcore --help'"),
        ("wordcount --progress onn x", "argument --progress: invalid choice: 'onn': did you mean 'on'?"),
        ("wordcount --progress 7 x", "invalid choice: '7': choose one of auto, on, off"),
        ("completion bahs", "did you mean 'bash'?"),
        ("completion bash now", "unexpected argument: now"),
        ("jobs show a b", "unexpected argument: b"),
        ("trace last -- b", "unexpected argument: b"),
    ],
)
def test_a_mistyped_argument_gets_a_suggestion(line, said):
    with pytest.raises(UsageError) as caught:
        parse(line.split())
    assert said in str(caught.value)
    assert caught.value.exit_code == 2


@pytest.mark.sampled(3)
@pytest.mark.parametrize(
    ("line", "start", "some"),
    [
        ("", "usage: mrcore [", "mrcore wordcount --top 20"),
        ("help", "usage: mrcore [", "'mrcore help COMMAND'"),
        ("jobs", "usage: mrcore jobs", "list"),
        ("help jobs", "usage: mrcore jobs", "cancel"),
        ("help jobs show", "usage: mrcore jobs show", "--json"),
        ("help help", "usage: mrcore help", "jobs show"),
        *((f"help {verb}", f"usage: mrcore {verb}", "--help") for verb in VERBS),
    ],
)
def test_help_is_printed_to_standard_output(capsys, line, start, some):
    arguments = parse(line.split())
    assert arguments.run(arguments, set()) == 0
    out, err = capsys.readouterr()
    assert out.startswith(start)
    assert some in out
    assert err == ""


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("help wordcuont", "unknown command 'wordcuont': did you mean 'wordcount'?"),
        ("help jobs sho", "unknown command 'sho' of 'mrcore jobs': did you mean 'show'?"),
        ("help doctor x", "unknown command 'x' of 'mrcore doctor': it has no subcommands"),
    ],
)
def test_help_on_an_unknown_topic_is_a_usage_error(line, said):
    arguments = parse(line.split())
    with pytest.raises(UsageError) as caught:
        arguments.run(arguments, set())
    assert said in str(caught.value)


def test_an_unknown_tokenizer_gets_a_suggestion_or_the_choices():
    from mrcore.plan.key_checks import check_words

    with pytest.raises(UsageError, match=r"unknown tokenizer: unicod: did you mean 'unicode'\?"):
        check_words("unicod")
    with pytest.raises(
        UsageError, match="unknown tokenizer: words: choose one of whitespace, ascii, unicode, or regex:"
    ):
        check_words("words")


def test_did_you_mean_suggests_only_a_close_name():
    assert did_you_mean("Countt", ["Count", "Mean"]) == ": did you mean 'Count'?"
    assert did_you_mean("x", ["Count", "Mean"]) == did_you_mean("x", []) == ""


def test_a_wrong_name_in_a_job_file_is_explained(tmp_path, monkeypatch):
    from mrcore.cli.jobs.run import load_job

    def load(name, source):
        (tmp_path / f"{name}.py").write_text(source)
        return load_job(parse(["run", f"{tmp_path}/{name}.py:{name}" if name else f"{tmp_path}/.py", "x"]))

    monkeypatch.setattr("sys.path", sys.path[:])
    monkeypatch.setattr("sys.argv", [])
    classes = "import mrcore as mr\nclass VisitCount(mr.MapReduce): ...\ndef pairs(inputs): ...\nx = 1"
    for name, said in (
        ("visitcount", "it has VisitCount, pairs: did you mean 'VisitCount'?"),
        ("pair", "did you mean 'pairs'?"),
        ("zzzzz", "no class or function 'zzzzz'"),
        ("x", "no class or function 'x'"),
    ):
        with pytest.raises(UsageError) as caught:
            load(name, classes)
        assert said in str(caught.value)
    with pytest.raises(UsageError, match="it has no class or function of its own"):
        load("empty", "import mrcore as mr\n")
    (tmp_path / "two.py").write_text("def first(inputs): ...\ndef second(inputs): ...\n")
    with pytest.raises(UsageError, match=r"ambiguous job: .*two.py has first, second: write .*two.py:NAME"):
        load_job(parse(["run", f"{tmp_path}/two.py", "x"]))
