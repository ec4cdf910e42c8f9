"""The whole job of bench_crawl.py in mrcore: python crawl_job.py INPUT OUTPUT MODEL TOKENIZER WORKERS"""

import sys

import mrcore as mr


def main(source, target, model, tokenizer, workers):
    english = mr.read_warc(source).classify(model, keep="en", min=0.65)
    # datatrove's words come from spaCy, for which punctuation marks are words.
    unique = english.quality("gopher", words="punctuation").dedup(near=0.8)
    executor = mr.Local(int(workers))
    unique.write_tokens(target, tokenizer, to="nanotron", eos="<|endoftext|>", seed=1, executor=executor)


if __name__ == "__main__":
    main(*sys.argv[1:])
