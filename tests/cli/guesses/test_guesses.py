"""Commands and options of other tools are answered with their equivalent, and each command in an answer runs."""

import gzip
import re
import shlex

import pytest

from mrcore.cli.guesses import equivalents as known
from mrcore.cli.guesses.recipes import format_advice
from mrcore.cli.parser import subcommand_parsers
from mrcore.cli.parsing import build_parser, parse
from mrcore.errors import UsageError

WET = (
    b"WARC/1.0\r\nWARC-Type: conversion\r\nWARC-Target-URI: http://example.org/\r\nWARC-Record-ID: <urn:uuid:1>\r\n"
    b"WARC-Date: 2020-01-01T00:00:00Z\r\nContent-Type: text/plain\r\nContent-Length: 5\r\n\r\nhello\r\n\r\n"
)
FILES = {
    "sales.csv": b"country,amount\nDE,20\nFR,3\n",
    "countries.csv": b"country,name\nDE,Germany\n",
    "book.txt": b"whales\nwhales\n",
    "visits.txt": b"ann /home 120\n",
    "a.csv": b"k,n\na,1\nb,20\na,3\n",
    "b.csv": b"k,m\na,x\n",
    "a.jsonl": b'{"k":"a","n":1}\n',
    "t.txt": b"to be\nor, not\nto be\n",
    "c.wet.gz": gzip.compress(WET),
    "count.py": b"import mrcore as mr\n\nclass Count(mr.MapReduce):\n    def map(self, line, ctx): yield line, 1\n",
}
GUESSES = {
    "cut -f k a.csv": "convert --select k a.csv",
    "cut -d, -f1,2 a.csv": "convert --select country,amount sales.csv",
    "cut -x -f k a.csv": "convert --select country,amount sales.csv",
    "cut --ojson -f k a.csv": "convert --to jsonl --select k a.csv",
    "drop k a.csv": "convert --select country,amount sales.csv",
    "filter '$n > 1' then head -n 1 a.csv": "head --where 'amount > 9' --sort amount:desc -n 10 sales.csv",
    "head -n 1 -g k a.csv": "aggregate --by country --agg first:amount sales.csv",
    "csvcut -c k,n a.csv": "convert --select k,n a.csv",
    "select k a.csv": "convert --select k a.csv",
    "xsv select k a.csv": "convert --select k a.csv",
    "xsv stats a.csv": "describe a.csv",
    "mlr --icsv --opprint cat a.csv": "convert a.csv",
    "filter 'n > 1' a.csv": "convert --where 'n > 1' a.csv",
    "filter '$k == \"a\"' a.csv": "convert --where 'k == \"a\"' a.csv",
    "filter be t.txt": "grep be t.txt",
    "rg be t.txt": "grep be t.txt",
    "awk '{print $1}' a.csv": "convert --select country,amount sales.csv",
    "jq .k a.jsonl": "convert --select country,amount sales.csv",
    "uniq t.txt": "dedup --format text t.txt",
    "uniq -c t.txt": "wordcount --of lines t.txt",
    "diff t.txt book.txt": "grep -a -v -x -F -f book.txt t.txt",
    "split a.csv": "convert --partition-by",
    "uniq a.csv": "convert --unique a.csv",
    "wc -l t.txt": "grep -c '' t.txt",
    "count a.csv": "aggregate --agg count a.csv",
    "count -g k a.csv": "aggregate --by k --agg count --sort count:desc a.csv",
    "count --by=k a.csv": "aggregate --by k --agg count --sort count:desc a.csv",
    "sum -g k -f n a.csv": "aggregate --by k --agg sum:n a.csv",
    "max --by k a.csv": "aggregate --by country --agg max:amount sales.csv",
    "uniq -g k a.csv": "convert --select k --unique a.csv",
    "dedup --key k a.jsonl": "aggregate --by country --agg first:amount sales.csv",
    "--icsv --ojson cat a.csv": "convert --to jsonl a.csv",
    "sample -n 2 --seed 7 a.csv": "convert --seed 7 --sample 2 a.csv",
    "sample -n 2 --seed 7 t.txt": "shuffle --seed 7 --format text t.txt | head -n 2",
    "sql 'select * from a.csv'": "aggregate --where",
    "'SELECT k FROM a.csv'": "aggregate --where",
    "cat a.csv": "convert a.csv",
    "tail -n 2 a.csv": "convert a.csv | tail -n 2",
    "sample 2 a.csv": "convert --sample 2 a.csv",
    "shuf t.txt": "shuffle --format text t.txt",
    "freq k a.csv": "aggregate --by k --agg count --sort count:desc a.csv",
    "groupby k a.csv": "aggregate --by k --agg count a.csv",
    "sum n a.csv": "aggregate --agg sum:n a.csv",
    "max n a.csv": "aggregate --agg max:n a.csv",
    "headers a.csv": "schema a.csv",
    "summarize a.csv": "describe a.csv",
    "csvjoin -c k a.csv b.csv": "join --on k a.csv b.csv",
    "a.csv": "head -n 10 a.csv",
    "count.py t.txt": "run count.py t.txt",
    "help cut": "convert --select",
    "version": "--version",
    "hadoop jar streaming.jar -input t.txt -output o -mapper cat": "streaming -input t.txt -output o -mapper cat",
    "mapred streaming -D a=b -input t.txt -output o -mapper cat": "streaming -D a=b -input t.txt",
    "jar wc.jar WordCount in out": "streaming -input book.txt",
    "stream -input t.txt -output o -mapper cat": "streaming -input t.txt -output o -mapper cat",
    "aggregate --by k --sum n a.csv": "aggregate --by k --agg sum:n a.csv",
    "aggregate -g k --avg=n --count a.csv": "aggregate --by k --agg mean:n --agg count a.csv",
    "convert --columns k a.csv": "convert --select k a.csv",
    "convert --limit 2 a.csv": "head -n 2 a.csv",
    "convert --input a.csv --ojson": "convert a.csv --to jsonl",
    "convert --unique k a.csv": "convert --select k --unique a.csv",
    "head --limit 2 a.csv": "head --rows 2 a.csv",
    "head 2 a.csv": "head -n 2 a.csv",
    "head -c 5 t.txt": "grep -h -m 5 '' t.txt",
    "join --on k --left a.csv b.csv": "join --on k --how left a.csv b.csv",
    "join -j k a.csv b.csv": "join --on k a.csv b.csv",
    "join -t, -1 1 -2 1 a.csv b.csv": "join --on country sales.csv countries.csv",
    "sort --by n --desc a.csv": "convert --sort n:desc a.csv",
    "sort -k n a.csv": "convert --sort n a.csv",
    "sort -nr n a.csv": "convert --sort n:desc a.csv",
    "sort -c n a.csv": "convert --sort n a.csv",
    "sort --desc t.txt": "sort -r t.txt",
    "stats a.csv": "describe a.csv",
    "stats a.jsonl": "describe a.jsonl",
    "dedup a.csv": "convert --unique a.csv",
    "describe n a.csv": "describe --select n a.csv",
    "distinct k a.csv": "convert --select k --unique a.csv",
    "top t.txt": "top 10 t.txt",
    "top -2 t.txt": "top 2 t.txt",
    "top a.csv": "head -n 10 --sort amount:desc sales.csv",
    "top 2 --by n a.csv": "head -n 2 --sort n:desc a.csv",
    "wordcount -l t.txt": "grep -c '' t.txt",
    "shuffle -n 2 a.csv": "convert --sample 2 a.csv",
    "view a.csv": "head -n 10 a.csv",
    "schema c.wet.gz": "extract -o pages/ c.wet.gz",
}
MISLEADING = {"sort a.csv": "convert --sort", "distinct a.csv": "convert --unique a.csv", "top 2 a.csv": "head -n"}
RECIPES = list(
    dict.fromkeys(
        [
            recipe
            for table in (
                known.COMMANDS,
                known.SUBCOMMANDS,
                known.OPTIONS,
                known.WITH_COLUMN,
                known.WITH_TABLE,
                known.GROUPED,
                *known.OPTIONS_OF.values(),
            )
            for recipes in table.values()
            for recipe in recipes
        ]
    )
)


@pytest.fixture
def shell(shell):
    for name, content in FILES.items():
        shell.write(name, content)
    return shell


def commands_in(message):
    return re.findall(r"(?:run|example|as in): mrcore ([^;\n]*)", message)


def check_runs(shell, command):
    done = shell.sh(f"set -o pipefail; mrcore {command}") if " | " in command else shell.run(*shlex.split(command))
    assert done.status == 0, (command, done.err)


@pytest.mark.sampled(8)
@pytest.mark.parametrize("guess", [*GUESSES, *MISLEADING])
def test_a_guess_is_answered_with_commands_that_run(shell, guess):
    done = shell.run(*shlex.split(guess))
    assert (done.status == 0) == (guess in MISLEADING)
    assert done.err.count(b"\n") == 1 and b"did you mean" not in done.err
    commands = commands_in(done.err.decode())
    assert commands[0].startswith((GUESSES | MISLEADING)[guess])
    for command in commands:
        check_runs(shell, command)


@pytest.mark.sampled(8)
@pytest.mark.parametrize("recipe", RECIPES, ids=lambda recipe: recipe.purpose)
def test_each_example_runs(shell, recipe):
    advice = format_advice([recipe], [])
    if recipe.command.startswith("python "):
        assert shell.sh('"$PYTHON" -P ' + advice.partition(": python ")[2]).status == 0
    else:
        (command,) = commands_in(advice)
        check_runs(shell, command)


def advised_by(shell, words):
    """Returns the message for an unknown command, and the output of the first command that it advises."""
    message = shell.run(*words.split()).err.decode()
    command = re.search(r'run: (python -c ".*"|mrcore [^;\n]*)', message)[1]
    done = shell.sh(re.sub("^python", '"$PYTHON" -P', command))
    assert done.status == 0, done
    return message, done.out


@pytest.mark.parametrize(
    ("words", "expected", "caveat"),
    [
        ("uniq odd.txt", b"b\n\ncaf\xe9\na b\n", "only adjacent lines"),
        ("uniq -c odd.txt", b"\t2\na b\t1\nb\t2\ncaf\xe9\t1\n", "only adjacent lines"),
        ("diff odd.txt other.txt", b"caf\xe9\na b\n", "ignores the order of lines"),
    ],
)
def test_the_advice_for_a_tool_of_the_shell_keeps_all_lines_and_says_how_it_differs(shell, words, expected, caveat):
    shell.write("odd.txt", b"b\nb\n\n\ncaf\xe9\na b\n")
    shell.write("other.txt", b"a\nb\n\nc.f.\n")
    message, printed = advised_by(shell, words)
    assert printed == expected
    assert caveat in message and "leaves out" not in message


@pytest.mark.sampled(2)
@pytest.mark.parametrize("option", ["-l 2", "-l2", "--lines=2", "-2"])
def test_the_advice_for_split_writes_the_same_pieces(shell, option):
    shell.write("odd.txt", b"z\n\ncaf\xe9\r\na\tb\nz\n")
    message, _ = advised_by(shell, f"split {option} odd.txt")
    parts = sorted((shell.folder / "parts").glob("part-*"))
    assert [part.read_bytes() for part in parts] == [b"z\n\n", b"caf\xe9\r\na\tb\n", b"z\n"]
    assert "leaves out" not in message


def test_no_table_has_what_exists_or_has_a_name_twice():
    parsers = subcommand_parsers(build_parser())
    names = " ".join(known.COMMANDS).split()
    assert len(names) == len(set(names)) and not set(names) & set(parsers)
    for verb, options in known.OPTIONS_OF.items():
        assert not set(" ".join(options).split()) & set(parsers[verb]._option_string_actions), verb


@pytest.mark.parametrize(("verbs", "flags", "replacement"), known.RENAMED)
def test_each_other_name_of_an_option_is_replaced(verbs, flags, replacement):
    value = {"--format {}": "csv", "--to {}": "csv", "--output-compression {}": "xz"}.get(replacement, "2")
    verb = (verbs or "convert").split()[0]
    for flag in flags.split():
        with pytest.raises(UsageError) as caught:
            parse([verb, flag, *([value] if "{}" in replacement else []), "a.csv"])
        assert commands_in(str(caught.value)) == [f"{verb} {replacement.format(value)} a.csv"]


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("aggregate --by k --agg sum(n) a.csv", "write sum:n"),
        ("aggregate --agg COUNT(*) a.csv", "write count\n"),
        ("aggregate --agg avg:n a.csv", "write mean:n"),
        ("aggregate --by k --sum a.csv", "write --agg sum:COLUMN\n"),
        ("convert --where $n>1 a.csv", "without $"),
        ("convert --sort -n a.csv", "--sort amount:desc"),
        ("join --on k --how full a.csv b.csv", "did you mean 'outer'"),
        ("jobs kill 1", "did you mean 'cancel'"),
    ],
)
def test_foreign_spellings_of_option_values_get_advice(shell, line, said):
    done = shell.run(*line.split())
    assert done.status == 2 and said in done.err.decode()


def test_head_takes_a_bare_number_unless_a_file_has_that_name(shell):
    assert shell.run("head", "-1", "a.csv").out == b"k,n\na,1\n"
    assert shell.run("head", shell.write("-1", b"x,y\n1,2\n")).out == b"x,y\n1,2\n"


def test_a_text_file_whose_first_line_becomes_a_header_gets_a_note(shell):
    shell.write("w.txt", b"b\na\nb\n")
    assert b"first line is taken for the header" in shell.run("convert", "--unique", "w.txt").err
    shell.write("table.txt", FILES["a.csv"])
    for line in ("--no-header w.txt", "--has-header w.txt", "--format csv w.txt", "table.txt"):
        assert shell.run("convert", "--unique", *line.split()).err == b""


def test_a_value_that_cannot_be_sorted_is_one_line(shell):
    shell.write("mixed.jsonl", b'{"a":1}\n{"a":"x"}\n{"a":null}\n{}\n{"a":2.5}\n')
    done = shell.run("convert", "--sort", "a", "mixed.jsonl")
    assert done.status and b"--type a=string" in done.err and b"OverflowError" not in done.err


def test_distinct_says_that_it_splits_values(shell):
    assert b"add --of lines" in shell.run("distinct", "--field", "k", "a.csv").err


@pytest.mark.parametrize(
    "line",
    [
        "sort -t, -k2 a.csv",
        "sort -q a.csv",
        "distinct --of lines a.csv",
        "distinct --of tokens --field k a.csv",
        "top 1 --field k a.csv",
        "top 1 --tokenizer ascii a.csv",
    ],
)
def test_no_note_where_an_option_shows_the_intent(shell, line):
    done = shell.run(*line.split())
    assert (done.status, done.err) == (0, b"")


@pytest.mark.parametrize(
    ("guess", "printed"),
    [
        ("count a.csv --where \"k like 'a%'\"", b"count\n2\n"),
        ("sum n --where='n > 1' --where \"k = 'a'\" a.csv", b"sum_n\n3\n"),
        ("filter --where \"k in ('b')\" a.csv", b"k,n\nb,20\n"),
        ("convert --select k --unique --sort k:desc --limit 2 a.csv", b"k\nb\na\n"),
        ("limit --ojson 1 a.csv", b'{"k":"a","n":1}\n'),
        ("top -n 1 -f n --otsv a.csv", b"k\tn\nb\t20\n"),
        ("head -n 1 --to jsonl --where 'n > 1' a.csv", b'{"k":"b","n":20}\n'),
        ("--icsv --ojson head -n 1 a.csv", b'{"k":"a","n":1}\n'),
    ],
)
def test_advice_keeps_the_options_that_change_the_result(shell, guess, printed):
    command = commands_in(shell.run(*shlex.split(guess)).err.decode())[0]
    done = shell.sh(f"mrcore {command}") if " | " in command else shell.run(*shlex.split(command))
    assert done.out == printed


@pytest.mark.parametrize(
    ("guess", "printed"),
    [
        ("groupby k --agg 'avg(n)' a.csv", b"k,mean_n\na,2.0\nb,20.0\n"),
        ("groupby k --agg 'count(*),max:n' a.csv", b"k,count,max_n\na,2,3\nb,1,20\n"),
        ("stats1 -a sum,min -f n -g k a.csv", b"k,sum_n,min_n\na,4,1\nb,20,20\n"),
        ("stats1 -a sum -f n a.csv", b"sum_n\n24\n"),
        ("sort a.csv --by n --desc --limit 2", b"k,n\nb,20\na,3\n"),
        ("freq k --limit 1 a.csv", b"k,count\na,2\n"),
        ("sort -f k -nr n a.csv", b"k,n\na,3\na,1\nb,20\n"),
        ('filter \'$n > 1 && $k == "a" || $k == "$b&&"\' a.csv', b"k,n\na,3\n"),
        ("wc -l t.txt", b"3\n"),
        ("count-distinct -f k --icsv a.csv", b"k,count\na,2\nb,1\n"),
    ],
)
def test_advice_answers_the_whole_question(shell, guess, printed):
    message = shell.run(*shlex.split(guess)).err.decode()
    assert "leaves out" not in message.partition("; to ")[0]
    assert shell.run(*shlex.split(commands_in(message)[0])).out == printed


@pytest.mark.parametrize(
    ("guess", "omitted"),
    [
        ("tail -n 1 -g k a.csv", "-g k"),
        ("sample -k 1 -g k a.csv", "-g k"),
        ("tail -n +2 a.csv", "-n +2"),
        ("uniq -d t.txt", "-d"),
        ("rg -i be t.txt", "-i"),
        ("rg -c be t.txt", "-c"),
        ("cat -n a.csv", "-n"),
        ("count-distinct -n -f k a.csv", "-n"),
        ("join --ul -j k -f b.csv a.csv", "--ul"),
        ("cut -f k -o x.csv a.csv", "-o x.csv"),
        ("groupby k --agg 'mode(n)' a.csv", "--agg 'mode(n)'"),
        ("head -c 5 t.txt", "-c"),
        ("sort --by n --limit 2 --ojson a.csv", "--limit 2"),
        ("rename n,m --ojson a.csv", "--ojson"),
    ],
)
def test_advice_says_what_it_leaves_out(shell, guess, omitted):
    assert f"(this leaves out {omitted}), run: " in shell.run(*shlex.split(guess)).err.decode()


@pytest.mark.parametrize(
    ("guess", "name", "content"),
    [
        ("put '$t = ($n + 1) * $n' a.csv", "out.csv", b"k,n,t\na,1,2\nb,20,420\na,3,12\n"),
        ("mlr rename n,m,k,key a.jsonl", "out.jsonl", b'{"key":"a","m":1}\n'),
        ("put '$t = toupper($k)' a.csv", "out.csv", b"country,amount,twice\nDE,20,40\nFR,3,6\n"),
        ("rename -r '^n,m' a.csv", "out.csv", b"country,price\nDE,20\nFR,3\n"),
    ],
)
def test_put_and_rename_get_a_line_of_python(shell, guess, name, content):
    message = shell.run(*shlex.split(guess)).err.decode()
    assert ("follow this example" in message) == content.startswith(b"country")
    assert shell.sh('"$PYTHON" -P ' + message.partition(": python ")[2]).status == 0
    assert shell.sh(f"cat {name}").out == content
