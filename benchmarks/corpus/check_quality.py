"""Compares the verdicts of a quality preset with datatrove's, on JSON lines or on random texts.

    pip install datatrove==0.10.1 spacy regex
    python benchmarks/corpus/check_quality.py gopher corpus/*.jsonl

datatrove gets mrcore's word splitter, unless --spacy is given. Where the two disagree, the differences that
docs/reference/quality.md lists are patched into datatrove one after another, and the one that brings agreement is
counted as the cause. The exit status is 1 if a disagreement remains.
"""

import argparse
import json
import random
import re
import sys
from collections import Counter
from contextlib import ExitStack
from pathlib import Path
from unittest.mock import patch

from datatrove.data import Document
from datatrove.pipeline import filters
from datatrove.utils.word_tokenizers import SpaCyTokenizer

from mrcore.corpus.quality_rules import FINEWEB_C4_LIMITS, PRESETS, QualityFilter, quality_rules

sys.path.insert(0, str(Path(__file__).parents[2] / "tests/support"))
import quality_reference as reference

REASONS = [  # datatrove's names for the rules, in mrcore's order
    "empty",
    "dup_para_frac",
    "dup_para_char_frac",
    "dup_line_frac",
    "dup_line_char_frac",
    *(f"top_{n}_gram" for n in range(2, 5)),
    *(f"duplicated_{n}_n_grams" for n in range(5, 11)),
    "gopher_short_doc",
    "gopher_long_doc",
    "gopher_below_avg_threshold",
    "gopher_above_avg_threshold",
    "gopher_too_many_hashes",
    "gopher_too_many_ellipsis",
    "gopher_too_many_bullets",
    "gopher_too_many_end_ellipsis",
    "gopher_below_alpha_threshold",
    "gopher_enough_stop_words",
    "lorem_ipsum",
    "curly_bracket",
    "too_few_sentences",
    "line_punct_ratio",
    "short_line_ratio",
    "char_dup_ratio",
    "list_ratio",
]
RULES = dict(zip(REASONS, dict(quality_rules(["fineweb"], {}, None, None).limits), strict=True))


class Symbols:
    def __contains__(self, character):
        return not reference.is_alphanumeric(character)


def differences(split):
    for module in filters.gopher_repetition_filter, filters.gopher_quality_filter, filters.fineweb_quality_filter:
        yield "words", module, "split_into_words", lambda text, _: split(text)
    yield "blank lines", filters.gopher_repetition_filter, "find_duplicates", reference.repeats
    yield "n-grams", filters.gopher_repetition_filter, "find_all_duplicate", reference.repeated_ngram_chars
    yield "symbols", filters.gopher_quality_filter, "PUNCTUATION_SET", Symbols()
    yield "sentences", filters.c4_filters, "split_into_sentences", lambda line, _: [0] * reference.count_sentences(line)
    for deleted in reference.CITATIONS, re.compile(""):  # those at the end of a line, then none
        yield "citations", filters.c4_filters, "CITATION_REGEX", deleted


def peer_chain(preset, language):
    gopher = [filters.GopherRepetitionFilter(language=language), filters.GopherQualityFilter(language=language)]
    c4 = filters.C4QualityFilter(filter_no_terminal_punct=preset == "c4", language=language)
    fineweb = [*gopher, c4, filters.FineWebQualityFilter(language=language)]
    return {"gopher": gopher, "c4": [c4], "fineweb": fineweb}[preset]


def peer_verdict(chain, text):
    """Returns the failed rule or None, and the new text."""
    document = Document(text, "")
    for step in chain:
        if (result := step.filter(document)) is not True:
            return RULES[result[1]], text
    return None, document.text


def cause(chain, split, text, ours):
    with ExitStack() as patches:
        for name, *replacement in differences(split):
            patches.enter_context(patch.object(*replacement))
            if (theirs := peer_verdict(chain, text)[0]) == ours:
                return name
    return "order" if (ours, theirs) == ("lorem_ipsum", "curly_brackets") else "unexplained"


def cleaned(text):
    """Strips lines and deletes citation marks, as datatrove does."""
    return "\n".join(filters.c4_filters.CITATION_REGEX.sub("", line.strip()) for line in text.splitlines()).strip()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("preset", choices=PRESETS)
    parser.add_argument("paths", nargs="*", type=Path, help="default: 10,000 random texts with odd characters")
    parser.add_argument("--cut", type=int, help="use only so many characters of each text")
    parser.add_argument("--spacy", action="store_true", help="let datatrove split words with spaCy, as it ships")
    options = parser.parse_args()
    peer_limits = FINEWEB_C4_LIMITS if options.preset == "c4" else {}  # datatrove has these for C4 too
    rules = quality_rules([options.preset], peer_limits, None, None)
    tokenizer = SpaCyTokenizer("en")
    split = str.split if rules.words == "blanks" else reference.split_punctuation
    if not options.spacy:
        tokenizer.word_tokenize = split
    quality = QualityFilter(rules, reference.dirty_memory)
    chain = peer_chain(options.preset, tokenizer)
    texts = (json.loads(line)["text"] for path in options.paths for line in path.read_bytes().splitlines())
    counts = Counter()
    for whole in texts if options.paths else map(reference.random_text, map(random.Random, range(10_000))):
        text = whole[: options.cut]
        judged = quality.judge(*reference.pack([text]), False)
        ours = quality.rules[judged.failed[0]][0] if judged.failed[0] >= 0 else None
        theirs, their_text = peer_verdict(chain, text)
        counts["documents"] += 1
        counts["kept"] += not ours
        counts["same verdict"] += bool(ours) == bool(theirs)
        counts["same rule" if ours == theirs else f"differ: {cause(chain, split, text, ours)}"] += 1
        if rules.rewrites and not ours and not theirs:
            our_text = reference.unpack(*judged.texts)[0] if judged.texts else text
            counts["differ: text"] += cleaned(our_text) != their_text
    print(json.dumps(counts))
    return bool(counts["differ: unexplained"] or counts["differ: text"])


if __name__ == "__main__":
    sys.exit(main())
