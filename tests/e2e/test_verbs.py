"""Every verb over inputs as odd as they may be, against plain Python."""

import itertools
import json

import pytest
from each import some, thinned

WAYS = {"here": ("-j", "0"), "little memory": ("-j", "0", "--memory", "6MiB", "--split", "999"),
        "a worker": ("-j", "1", "--split", "1K")}  # fmt: skip
TOKENIZERS = [
    "whitespace",
    "ascii",
    "unicode",
    "regex:[a-z]+|[0-9]",
    r"regex:(?i)\b(o)n?e\b|^.|.$",
    "regex:é+|[^a-z ]*",
]


@pytest.fixture
def keys(oracle):
    return oracle[0]


@pytest.fixture
def lines_of(oracle):
    return oracle[1]


def printed(shell, corpus, *args):
    """Standard output of a verb over the corpus, which it must end well with."""
    done = shell.run(*args, *corpus.arguments, stdin_bytes=corpus.stdin)
    assert (done.status, done.err) == (0, b"")
    return done.out


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("tokenizer", "lower", "way"), thinned(TOKENIZERS, [False, True], WAYS.values()))
def test_wordcount_matches_the_reference(shell, corpus, way, keys, lines_of, tokenizer, lower):
    wanted = keys(tokenizer, lower)
    assert printed(shell, corpus, "wordcount", *wanted.arguments(), *way) == lines_of(corpus.count(wanted))


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("chosen", "how"),
    thinned(
        [
            (("--top", "7"), {"top": 7}),
            (("--min-count", "3"), {"min_count": 3}),
            (("--top", "9", "--min-count", "2"), {"top": 9, "min_count": 2}),
            (("--top", "5000"), {"top": 5000}),
            (("--min-count", "1000000"), {"min_count": 1_000_000}),
            (("--top", "5", "--min-count", "1000000"), {"top": 0}),
        ],
        itertools.product(["wordcount", "ngrams"], WAYS.values()),
    ),
)
def test_top_and_min_count_options_match_the_reference(shell, corpus, keys, lines_of, chosen, how):
    (options, limits) = chosen
    (verb, way) = how
    wanted = keys(n=(1, 2)) if verb == "ngrams" else keys("unicode", True)
    expected = lines_of(corpus.count(wanted), **limits)
    assert printed(shell, corpus, verb, *wanted.arguments(), *options, *way) == expected


@pytest.mark.parametrize(("top", "way"), thinned([1, 20], WAYS.values()))
def test_top_matches_the_reference(shell, corpus, way, keys, lines_of, top):
    wanted = keys("ascii", True)
    expected = lines_of(corpus.count(wanted), top=top)
    assert printed(shell, corpus, "top", *wanted.arguments(), *way, str(top)) == expected


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("tokenizer", "n", "cross_lines"),
    thinned(
        ["whitespace", "ascii", "unicode", "regex:[a-z]+|[0-9]"], [(1, 1), (1, 3), (3, 8), (64, 64)], [False, True]
    ),
)
def test_ngrams_matches_the_reference(shell, corpus, keys, lines_of, tokenizer, n, cross_lines):
    wanted = keys(tokenizer, tokenizer == "ascii", n, cross_lines)
    expected = lines_of(corpus.count(wanted))
    way = list(WAYS.values())[(n[0] + n[1] + len(tokenizer) + cross_lines) % len(WAYS)]
    assert printed(shell, corpus, "ngrams", *wanted.arguments(), *way) == expected


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("tokenizer", "lower", "way"), thinned([*TOKENIZERS, "lines"], [False, True], WAYS.values()))
def test_distinct_matches_the_reference(shell, corpus, way, keys, tokenizer, lower):
    wanted = keys(tokenizer, lower, of_lines=tokenizer == "lines")
    count = len(corpus.count(wanted))
    assert printed(shell, corpus, "distinct", *wanted.arguments(), *way) == b"%d\n" % count
    if way == WAYS["a worker"]:
        about = int(printed(shell, corpus, "distinct", "--approx", *wanted.arguments(), *way))
        assert abs(about - count) <= 3 * 0.0081 * count


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("tokenizer", "counts", "way"), thinned(TOKENIZERS, [False, True], WAYS.values()))
def test_index_matches_the_reference(shell, corpus, way, keys, tokenizer, counts):
    wanted = keys(tokenizer, tokenizer in ("ascii", "unicode"))
    options = [*wanted.arguments(), *["--counts"] * counts]
    assert printed(shell, corpus, "index", *options, *way) == corpus.index_lines(wanted, counts)


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("verb", "reducers", "way"), thinned(["wordcount", "ngrams", "index"], [1, 7], WAYS.values()))
def test_part_files_hold_every_line_once(shell, corpus, way, keys, lines_of, verb, reducers):
    wanted = keys("ascii", n=(2, 2) if verb == "ngrams" else None)
    expected = corpus.index_lines(wanted, False) if verb == "index" else lines_of(corpus.count(wanted))
    assert printed(shell, corpus, verb, *wanted.arguments(), *way, "-R", str(reducers), "-o", "out") == b""
    parts = [(shell.folder / "out" / f"part-{p:05d}").read_bytes() for p in range(reducers)]
    for part in parts:
        assert part.splitlines() == sorted(part.splitlines(), key=lambda line: line.split(b"\t")[0])
    assert b"".join(sorted(b"".join(parts).splitlines(keepends=True))) == b"".join(sorted(expected.splitlines(True)))
    others = {path.name for path in (shell.folder / "out").iterdir() if not path.name.startswith("part-")}
    assert others == {"_SUCCESS", "_manifest.json", "_identity"}


@pytest.mark.sampled(4)
@pytest.mark.parametrize(("verb", "way"), thinned(["wordcount", "ngrams", "index", "distinct"], WAYS.values()))
def test_one_file_and_standard_output_are_the_same(shell, corpus, way, verb):
    single = () if verb == "distinct" else ("--single",)
    assert printed(shell, corpus, verb, *way, *single, "-o", "one") == b""
    assert (shell.folder / "one").read_bytes() == printed(shell, corpus, verb, *way)


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("verb", "how"),
    thinned(
        ["wordcount", "ngrams", "index", "distinct", "top"],
        itertools.product(WAYS.values(), [["empty"], ["empty", "/dev/null"], ["-"]]),
    ),
)
def test_every_verb_accepts_empty_input(shell, how, verb):
    way, paths = how
    args = ("top", *way, "3") if verb == "top" else (verb, *way)
    shell.write("empty", b"")
    nothing = b"0\n" if verb == "distinct" else b""
    done = shell.run(*args, *paths, stdin_bytes=b"")
    assert (done.status, done.out, done.err) == (0, nothing, b"")


@pytest.mark.parametrize("way", some(map(list, WAYS.values()), 2))
def test_json_has_the_result_of_the_verbs_whose_result_is_short(shell, corpus, way, keys):
    words = corpus.count(keys())
    about = json.loads(printed(shell, corpus, "distinct", "--json", *way))
    assert (about["result"], about["counters"]["tokens"]) == (len(words), words.total())
    assert about["job"] == {"verb": "distinct", "tokenizer": "whitespace", "lower": False, "approx": False}
    pairs = corpus.count(keys(n=(2, 3), cross_lines=True))
    about = json.loads(printed(shell, corpus, "ngrams", "-n", "2-3", "--cross-lines", "--top", "4", "--json", *way))
    best = sorted(pairs.items(), key=lambda pair: (-pair[1], pair[0]))[:4]
    assert about["result"] == [[key.decode("utf-8", "backslashreplace"), count] for key, count in best]
    assert (about["job"]["verb"], about["job"]["n"], about["job"]["cross_lines"]) == ("ngrams", [2, 3], True)


@pytest.mark.parametrize("verb", ["wordcount", "index", "distinct"])
def test_the_json_report_lists_outputs_verb_and_counters(shell, corpus, verb):
    about = json.loads(printed(shell, corpus, verb, "--json", "-j", "0", "-o", "out"))
    assert about["outputs"] == (["out"] if verb == "distinct" else ["out/part-00000"])
    assert about["job"]["verb"] == verb
    assert about["counters"]["bytes_in"] == sum(
        len(text) for _, text in (sorted(dict(corpus.texts).items()) if verb == "index" else corpus.texts)
    )
