"""The statistics of docs/reference/quality.md in plain Python, and random texts that exercise them."""

import re
import unicodedata
from array import array
from collections import Counter
from itertools import accumulate, pairwise

TERMINALS = (*".!?\u0589\u061f\u06d4\u0964\u0965\u104b\u1362\u1367\u17d4‼‽⁇⁈⁉。\uff01\uff0e\uff1f\uff61",)
POLICIES = ("terms of use", "privacy policy", "cookie policy", "uses cookies", "use of cookies", "use cookies")
CITATIONS = re.compile(r"(\[([0-9]*|edit|citation needed)])+$")
PROSE = re.split(" ", "the be to of and that have with river carries water from distant mountains toward villages")
ODD = [
    *"#-•…._/':@\u2019”\"(){!?。—€😀\0\x7f\u200b\u0301²7aZéя語あ𐐀",
    "...",
    ".....",
    "--",
    "e.g.",
    "[1]",
    "[edit]",
    "[citation needed]",
    "x" * 15,
    "x" * 16,
    "y" * 130,
    "=" * 70,
    "─" * 30,
    "Lorem IPSUM",
    "JavaScript",
    "javascripx",
    "[x]",
    *POLICIES,
]
SPACES = [*filter(str.isspace, map(chr, range(0x3001))), "\r\n", " " * 70, "\n \n", *["\n", "\n\n", ""] * 12]


def random_text(rng):
    """Prose with a random share of odd characters, odd white space and copied passages."""
    odd = rng.choice([0, 0.1, 0.9])
    spaced = rng.choice([0, 0.1, 0.9])
    copied = rng.choice([0, 0.01, 0.1])
    vocabulary = rng.sample(PROSE, rng.choice([2, 16, 16, 16]))
    parts = [rng.choice(SPACES)]
    for _ in range(rng.randrange(rng.choice([5, 40, 250]))):
        parts.append(rng.choice(ODD if rng.random() < odd else vocabulary))
        parts.append(rng.choice(SPACES if rng.random() < spaced else [*" " * 16, ". ", ".\n"]))
        if rng.random() < copied:
            parts += parts[rng.randrange(len(parts)) :][: rng.randrange(40)]
    return "".join(parts)


def pack(texts):
    encoded = [text.encode() for text in texts]
    return b"".join([*encoded, b"\x80.\n#" * 32]), memoryview(array("q", accumulate(map(len, encoded), initial=0)))


def unpack(data, offsets):
    return [str(data[start:stop], "utf-8") for start, stop in pairwise(offsets)]


def dirty_memory(size):
    return memoryview(bytearray(b"\xa5") * size)


def is_alphanumeric(character):
    return unicodedata.category(character)[0] in "LMN"


def split_punctuation(text):
    shape = text.translate({ord(character): "a" for character in set(text) if is_alphanumeric(character)})
    return [text[slice(*word.span())] for word in re.finditer(r"a+(?:[._/':@\u2019]a+)*|\.+|-+|\S", shape)]


def ratio(part, whole):
    return part / whole if whole else 0


def repeats(pieces):
    """The number of pieces that are not blank and occurred before, and their characters."""
    again = [piece for piece, count in Counter(pieces).items() if piece.strip() for _ in range(count - 1)]
    return len(again), sum(map(len, again))


def repeated_ngram_chars(words, n):
    seen = set()
    characters = 0
    at = 0
    while len(ngram := tuple(words[at : at + n])) == n:
        characters += sum(map(len, ngram)) if ngram in seen else 0
        at += n if ngram in seen else 1
        seen.add(ngram)
    return characters


def gopher_statistics(text, split, stop_words):
    words = split(text)
    lines = [line.strip() for line in text.splitlines()]
    lengths = [len(word) for word in words if any(map(is_alphanumeric, word))]
    found = {
        "characters": len(text),
        "words": len(lengths),
        "word_length": ratio(sum(lengths), len(lengths)),
        "hashes": ratio(text.count("#"), len(words)),
        "ellipses": ratio(len(re.findall(r"\.\.\.|…", text)), len(words)),
        "bullet_lines": ratio(sum(line.startswith(("-", "•")) for line in lines), len(lines)),
        "ellipsis_lines": ratio(sum(line.endswith(("...", "…")) for line in lines), len(lines)),
        "alphabetic_words": ratio(sum(any(map(str.isalpha, word)) for word in words), len(words)),
        "stop_words": sum(word in words for word in stop_words),
    }
    for name, pieces in ("paragraph", re.split("\n\n+", text.strip())), ("line", re.split("\n+", text)):
        count, characters = repeats(pieces)
        found |= {f"repeated_{name}s": count / len(pieces), f"repeated_{name}_chars": ratio(characters, len(text))}
    for n in range(2, 5):
        top = Counter(zip(*(words[i:] for i in range(n)), strict=False)).most_common(1)
        found[f"top_{n}gram"] = ratio(sum(count * len(" ".join(ngram)) for ngram, count in top), len(text))
    return found | {f"repeated_{n}grams": ratio(repeated_ngram_chars(words, n), len(text)) for n in range(5, 11)}


def count_sentences(line):
    ends = [CITATIONS.sub("", word).rstrip("\"')\u2019”") for word in line.split()[:-1]]
    return 1 + sum(end.endswith(TERMINALS) and not end.endswith("..") and not is_initial(end) for end in ends)


def is_initial(word):
    return f".{word}"[-3::2] == ".." and word[-2].isalpha()


def line_statistics(text, split, *, max_word_length, punctuation, min_words, javascript, policy):
    """The statistics that follow the line rules, and the text that they leave."""
    kept = [line for line in text.splitlines(keepends=True) if len(line.split()) >= min_words]
    if max_word_length:
        kept = [line for line in kept if max(map(len, line.split()), default=0) <= max_word_length]
    if punctuation:
        kept = [line for line in kept if re.search(r"[.!?\"'](?<!\.\.\.)$", CITATIONS.sub("", line.strip()))]
    lorem_ipsum = sum("lorem ipsum" in line.lower() for line in kept)
    kept = [line for line in kept if not (javascript and "javascript" in line.lower())]
    curly_brackets = sum("{" in line for line in kept)
    kept = [line for line in kept if not (policy and any(phrase in line.lower() for phrase in POLICIES))]
    lines = [line.strip() for line in kept if line.strip()]
    return {
        "lorem_ipsum": lorem_ipsum,
        "curly_brackets": curly_brackets,
        "sentences": sum(map(count_sentences, lines)),
        "punctuated_lines": ratio(sum(CITATIONS.sub("", line).endswith(TERMINALS) for line in lines), len(lines)),
        "short_lines": ratio(sum(len(line) <= 30 for line in lines), len(lines)),
        "repeated_kept_chars": ratio(repeats(lines)[1], sum(map(len, lines))),
        "breaks_per_word": ratio(len(lines) - 1, len(split("".join(kept)))),
    }, "".join(kept)
