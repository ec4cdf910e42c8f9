"""A function that silently takes bytes for str is reported, and no other function is."""

import types

import pytest

import mrcore as mr

STOP = {"the", "a"}
BYTES = {b"the"}
MIXED = ["the", b"the"]
LISTS = types.SimpleNamespace(stop=["the"])
WORDS = mr.read_text("a.txt").words()


def closure(stop):
    return lambda word: len(word) > 2 and word not in stop


def decoded(word):
    word = word.decode()
    return word not in STOP


def shadowed(word):
    STOP = BYTES  # noqa: N806
    return word not in STOP


@pytest.mark.parametrize(
    "function",
    [
        lambda w: w not in STOP,
        lambda w: w in ("the", "a"),
        lambda w: w not in {"the", "a"},
        lambda w: w != "the",
        lambda w: "the" == w,  # noqa: SIM300
        lambda w: w.lower().strip() not in STOP,
        lambda w, stop=STOP: w not in stop,
        lambda w: w not in LISTS.stop,
        closure(["the"]),
        closure({"the": 1}),
        STOP.__contains__,
    ],
)
def test_str_against_bytes_is_reported_at_the_line_of_the_call(function):
    with pytest.warns(UserWarning, match="compares bytes with the str .*encoding='utf-8'") as found:
        WORDS.filter(function)
    assert [one.filename for one in found] == [__file__]


def test_keys_of_counts_and_lines_are_bytes_too():
    for elements, function in (
        (WORDS.count(), lambda pair: pair[0] not in STOP),
        (WORDS.top(9), lambda pair: pair[0] != "a"),
        (mr.read_text("a.txt"), lambda line: line != ""),
    ):
        with pytest.warns(UserWarning, match="never equal"):
            elements.where(function)


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize(
    "function",
    [
        lambda w: w.decode() not in STOP,
        lambda w: w.decode("utf-8").lower() != "the",
        lambda w: w not in BYTES,
        lambda w: w not in MIXED,
        lambda w: str(w, "utf-8") not in STOP,
        decoded,
        shadowed,
        closure(set()),
        lambda w: (w.decode() if w else w) in STOP,
        lambda w: w != b"a" and w != "a",
        lambda w: w[0] in STOP,
        lambda w: any(w in STOP for w in ["a"]),
        lambda w: w not in STOP if isinstance(w, str) else True,
        bytes.isalpha,
    ],
)
def test_other_filters_are_quiet(function):
    assert WORDS.filter(function) != WORDS


@pytest.mark.filterwarnings("error")
def test_words_that_may_be_str_are_quiet():
    for words in mr.read_text("a.txt", encoding="utf-8").words(), WORDS.map(bytes.decode):
        assert words.filter(lambda w: w not in STOP) != words.count().filter(lambda pair: pair[0] not in STOP)


SCORES = {"good": 1}


def unpacked(line):
    line = line.strip()
    user, page = line.split(b",")
    return user if page == "/" else None


def decoded_in_one_branch(line):
    if STOP:  # noqa: SIM108
        line = line.decode()
    else:
        line = line.strip()
    return line == "a"


@pytest.mark.parametrize(
    ("function", "is_wrong"),
    [
        (unpacked, True),
        (lambda line: line.split()[1] == "GET", True),
        (lambda line: "GET" in line.split(), True),
        (lambda line: [word for word in line.lower().split() if word not in STOP], True),
        (lambda line: sum(SCORES.get(word, 0) for word in line.split()), True),
        (lambda line: f"{line}: {len(line)}", True),
        (lambda line: (str(line), 1), True),
        (str, True),
        (lambda line: str(line).lower().split(), True),
        (lambda line: str(line).split("'")[1], False),
        (lambda line: (line.decode() if line else line) == "a", False),
        (lambda line: SCORES.get(line.decode() if line else line), False),
        (lambda line: "%s" % line, True),  # noqa: UP031
        (lambda line: "%s %s" % (line, 1), True),  # noqa: UP031
        (lambda line: "{} {}".format(line, 1), True),  # noqa: UP032
        (lambda line: b"%s" % line, False),
        (decoded_in_one_branch, False),
        (lambda line: [word for word in line.decode().split() if word not in STOP], False),
        (lambda line: [word for word in map(bytes.decode, line.split()) if word not in STOP], False),
        (lambda line: [stop == "a" for word in line.split() for stop in STOP], False),
        (lambda line: f"{line!r} {line.decode()} {len(line)}", False),
        (lambda line: print(f"{line}"), False),
        (lambda line: str(line, encoding="utf-8"), False),
    ],
)
def test_other_steps_get_a_note(function, is_wrong, capsys):
    mr.read_text("a.txt").map(function)
    assert ("encoding='utf-8'" in capsys.readouterr().err) == is_wrong


def test_bytes_are_followed_through_earlier_steps(capsys):
    for split in bytes.split, lambda line: line.split():
        words = mr.read_text("a.txt").flat_map(split)
        with pytest.warns(UserWarning, match="never equal"):
            words.filter(lambda word: word not in STOP)
        words.map(lambda word: (word, 1)).reduce_by_key(mr.Sum()).map(lambda pair: f"{pair[0]} {pair[1]}")
        assert "map() formats bytes" in capsys.readouterr().err


def test_a_class_gets_a_note_unless_it_decodes_or_may_change_its_attributes(capsys):
    class Count(mr.MapReduce):
        stop = STOP

        def map(self, line, ctx):
            for word in line.split():
                if word not in self.stop:
                    yield word, 1

    class Decoding(Count):
        encoding = "utf-8"

    class Encoding(Count):
        def setup(self, ctx):
            self.stop = BYTES

    for job in Count, Decoding, Encoding:
        mr.read_text("a.txt").map_reduce(job)
        assert ("map() compares bytes" in capsys.readouterr().err) == (job is Count)
