"""Random patterns, options and text for ``mrcore grep``, and buffers so small that short texts cross their ends."""

import os
import re

from mrcore.engine.search import blocks, budget, characters, dfa, file_search, line_searcher, tree
from mrcore.engine.search.posix import parse

LETTERS = [b"a"] * 6 + [b"b"] * 4 + [b"c", b"A", b"B", b"k", b"K", b"0", b"7", b"_"]
OTHERS = [b" "] * 4 + [b"-", b",", b"\t", b"\r", b"\xe9", b"\xc3\xa9", b"\xff", b"]", b"}"]
SPECIAL = [b".", b"*", b"[", b"^", b"$", b"\\", b"+", b"?", b"(", b")", b"|", b"{"]
CLASSES = b"alnum alpha blank cntrl digit graph lower print punct space upper xdigit".split()
ANCHORS = [b"^", b"$", b"^", b"$", rb"\<", rb"\>", rb"\b", rb"\B", rb"\`", rb"\'"]


def random_text(rng):
    alphabet = LETTERS + rng.choice([[b" "], OTHERS, OTHERS + SPECIAL + [b"\0"]])
    lengths = rng.choice([[0, 1, 2, 3], [0, 2, 5, 8, 12], [3, 10, 31, 32, 33, 70], [0, 4, 9, 300]])
    count = rng.choice([0, 1, 3, 20, 20, 60])
    text = b"".join(b"".join(rng.choices(alphabet, k=rng.choice(lengths))) + b"\n" for _ in range(count))
    return text[:-1] if rng.random() < 0.2 else text


def random_literal(rng, most=4):
    return b"".join(rng.choices(LETTERS * 2 + OTHERS, k=rng.randint(1, most)))


class Patterns:
    """Writes valid patterns. No repetition has an anchor inside unless ``repeats_anchors``."""

    def __init__(self, rng, is_extended, repeats_anchors):
        self.rng = rng
        self.escape = b"" if is_extended else b"\\"
        self.repeats_anchors = repeats_anchors

    def alternatives(self, depth=0, has_anchors=True):
        count = self.rng.choice([1, 1, 1, 2, 3] if not depth else [1, 2, 2, 3])
        return (self.escape + b"|").join(self.branch(depth, has_anchors) for _ in range(count))

    def branch(self, depth, has_anchors):
        rng = self.rng
        start = (
            rng.choice([b"*", b"^*", rb"\+", rb"\?"]) if self.escape and has_anchors and rng.random() < 0.04 else b""
        )
        return start + b"".join(self.item(depth, has_anchors) for _ in range(rng.choice([0, *[1, 2, 2, 3, 4] * 4])))

    def item(self, depth, has_anchors):
        rng = self.rng
        if has_anchors and rng.random() < 0.14:
            return rng.choice(ANCHORS)
        repetitions = b"".join(self.repetition() for _ in range(rng.choice([0] * 12 + [1] * 7 + [2])))
        if depth < 2 and rng.random() < 0.18:
            inner = self.alternatives(depth + 1, has_anchors and (self.repeats_anchors or not repetitions))
            return self.escape + b"(" + inner + self.escape + b")" + repetitions
        return self.single() + repetitions

    def single(self):
        rng = self.rng
        kind = rng.random()
        if kind < 0.6:
            return rng.choice(LETTERS * 2 + OTHERS)
        if kind < 0.65:
            special = rng.choice(SPECIAL)
            return (
                special
                if self.escape and special in b"+?({"
                else b"[%s]" % special
                if special in b")|"
                else (b"\\" + special)
            )
        if kind < 0.8:
            return rng.choice([b".", b".", b".", rb"\w", rb"\W", rb"\s", rb"\S"])
        members = [b"a", b"b", b"B", b"K", b" ", b"\\", b"*", b"\xe9", b"a-c", b"0-9", b"A-Z", b" -/", b"\x80-\xfe"]
        members += [b"[:%s:]" % name for name in rng.sample(CLASSES, 3)]
        listed = b"".join(rng.choices(members, k=rng.randint(1, 3)))
        return b"[%s%s%s]" % (
            rng.choice([b"", b"", b"^", b"]", b"^]"]),
            listed,
            rng.choice([b"", b"", b"", b"-", b"^"]),
        )

    def repetition(self):
        rng = self.rng
        if rng.random() < 0.75:
            return rng.choice([b"*", self.escape + b"+", self.escape + b"?"])
        counts = rng.choice([b"2", b"3", b"0", b"1,", b"2,", b",2", b"1,3", b"0,1", b"2,4"])
        return self.escape + b"{" + counts + self.escape + b"}"


def random_command(rng):
    """Returns the options, the patterns, and a text for each file."""
    syntax = rng.choice(["", "", "-G", "-E", "-E", "-E", "-F"])
    flags = [f"-{letter}" for letter, share in SHARES.items() if rng.random() < share]
    if rng.random() < 0.15:
        flags.append(f"-m{rng.choice([0, 1, 1, 2, 5])}")
    if "-o" in flags and "-w" in flags and "-x" in flags:  # GNU grep prints an empty line behind each match
        flags.remove("-w")
    if "-o" not in flags and rng.random() < 0.25:
        flags += [f"-{letter}{rng.choice([0, 1, 2, 7])}" for letter in rng.sample("ABC", rng.randint(1, 2))]
    if rng.random() < 0.12:
        patterns = [random_literal(rng, rng.choice([3, 6, 12])) for _ in range(rng.choice([0, 2, 10, 70, 150]))]
        if syntax == "-E" and patterns and rng.random() < 0.5:
            patterns = [rng.choice([b"%s", b"^(%s)", rb"\b(%s)\b", b"(%s).*a"]) % b"|".join(patterns)]
    elif syntax == "-F":
        patterns = [random_literal(rng) + rng.choice([b"", b"", *SPECIAL[:3]]) for _ in range(rng.randint(1, 3))]
    else:
        # For -o, GNU grep uses the matcher of the C library, which is wrong for many repetitions of anchors.
        writer = Patterns(rng, syntax == "-E", repeats_anchors="-o" not in flags)
        patterns = [writer.alternatives() for _ in range(rng.choice([1, 1, 1, 1, 2, 3]))]
    if rng.random() < 0.04:
        patterns.append(b"")
    rng.shuffle(flags)
    return [*filter(None, [syntax]), *flags], patterns, [random_text(rng) for _ in range(rng.choice([1, 1, 2, 3]))]


def with_characters(data):
    """Returns a random pattern or text with letters of two and four bytes, in both cases. Only 0xFF stays invalid."""
    for old, new in (b"\x80-\xfe", "ä€"), (b"\xe9", "Ж"), (b"K", "ж"), (b"7", "\U00010428"), (b"\r", "\u2003"):
        data = data.replace(old, new.encode())
    return data


SHARES = {"i": 0.2, "v": 0.15, "w": 0.2, "x": 0.1, "c": 0.1, "l": 0.04, "L": 0.04, "n": 0.35, "o": 0.3, "h": 0.1,
          "H": 0.1, "q": 0.03, "s": 0.03}  # fmt: skip


def match_ends(node, line, starts):
    """Returns all offsets at which a match of a tree can end, if it begins at one of some offsets."""
    if isinstance(node, int):
        return {at + 1 for at in starts if at < len(line) and node >> line[at] & 1}
    if isinstance(node, tree.Anchor):
        padded = [10, *line, 10]
        return {
            at for at in starts for left, right in node.contexts if left >> padded[at] & right >> padded[at + 1] & 1
        }
    if isinstance(node, tree.Choice):
        return set().union(*[match_ends(branch, line, starts) for branch in node.branches])
    for item in node.items if isinstance(node, tree.Concat) else [node.body] * node.least:
        starts = match_ends(item, line, starts)
    ends = set(starts)
    if isinstance(node, tree.Repeat):
        for _ in range(len(line) if node.most is None else node.most - node.least):
            if not (starts := match_ends(node.body, line, starts) - ends):
                break
            ends |= starts
    return ends


def word_ends_in_characters(node, line, start):
    """Returns where a match of a tree of characters can end, if it begins at an index of a str."""
    words = characters.word_characters()
    sides = {tree.WORD: words, tree.NOT_WORD: ~words, tree.ALL: -1, tree.LINE_FEED: tree.LINE_FEED}

    def widened(leaf):
        is_anchor = isinstance(leaf, tree.Anchor)
        return tree.Anchor([(sides[left], sides[right]) for left, right in leaf.contexts]) if is_anchor else leaf

    return match_ends(tree.with_leaves(node, widened), list(map(ord, line)), {start})


def whole_words(flags, patterns, line, is_unicode=False):
    """Returns what ``-w -o`` prints for a line, by the definition in the manual of GNU grep."""
    if "-F" in flags:
        patterns = [re.sub(rb"[.*[^$\\]", rb"\\\g<0>", pattern) for pattern in patterns]
    how = {"is_extended": "-E" in flags, "ignores_case": "-i" in flags, "warn": len, "is_unicode": is_unicode}
    trees = [parse(pattern, **how) for pattern in patterns]
    line = os.fsdecode(line) if is_unicode else line
    words = tree.Concat((tree.NO_WORD_BEFORE, tree.Choice(tuple(trees)), tree.NO_WORD_AFTER))
    matches = []
    start = 0
    while start < len(line):
        ends = word_ends_in_characters(words, line, start) if is_unicode else match_ends(words, line, {start})
        end = max(ends, default=start)
        matches += [os.fsencode(line[start:end])] if end > start else []
        start = max(end, start + 1)
    return matches


def shrink_buffers(monkeypatch, rng):
    """Sets random small sizes, lets chance choose among the finders, and in half of the cases leaves out the DFA."""
    block_bytes = rng.choice([1, 7, 64, 200, 5000, 5000])
    monkeypatch.setattr(budget, "BLOCK_MAX", block_bytes)
    monkeypatch.setattr(blocks, "PIECE_BYTES", rng.choice([3, 50, 5000]))
    monkeypatch.setattr(blocks, "PART_BYTES", rng.choice([17, 100, 1000]))
    monkeypatch.setattr(blocks, "MAP_MIN", rng.choice([1, 1 << 20]))
    monkeypatch.setattr(file_search, "TASK_BYTES", rng.choice([1, 300, 1 << 20]))
    monkeypatch.setattr(file_search, "TINY_BYTES", rng.choice([0, 0, 100]))
    monkeypatch.setattr(line_searcher, "BYTES_FOR_LINE", rng.choice([1, 1, 64]))
    monkeypatch.setattr(line_searcher, "TUNING_INTERVAL_MIN", rng.choice([1, 1, 1 << 20]))
    monkeypatch.setattr(line_searcher, "RARE_SHARE", rng.choice([0, 2]))
    preference = rng.randrange(1 << 30)
    monkeypatch.setattr(
        line_searcher.LineSearcher,
        "_cost_ns",
        lambda searcher, finder, sample: hash((preference, searcher._finders.index(finder), len(sample))),
    )
    monkeypatch.setattr(dfa, "STEPS_MAX", rng.choice([0, 30_000]))
