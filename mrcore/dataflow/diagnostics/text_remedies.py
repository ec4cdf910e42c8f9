"""Suggestions for the names and arguments that users of plain Python or mrjob guess when writing text jobs.

Unlike a library's API, such guesses cannot be listed, so the keys are regular expressions that match a whole name in
snake case. The first match wins. In a remedy, ``NAME`` is replaced by the name that the user wrote.
"""

from __future__ import annotations

JOB_CLASS = (
    "derive a class from mr.MapReduce, with map(self, record, ctx) and reduce(self, key, values, ctx), and pass it to "
    "mr.run(Job, inputs, output)"
)
_FUNCTIONS = "flat_map(mapper).group_by_key().flat_map(lambda group: reducer(*group))"
JOB_OF_FUNCTIONS = f"write mr.read_text(path).{_FUNCTIONS}; or {JOB_CLASS}"

OF_TEXT = {
    r"word_?(counts?|freq\w*)|count_words|wc": "write words().count()",
    r"most_(common|frequent)|top_(n|words)": "write top(10).collect()",
    r"tokens|to_words|split_words": "write words()",
    r"(bi|tri)grams": "write ngrams(2); the argument is the number of words",
    r"inverted_index": "write words().index()",
    r"grep|search|match|contains": "write filter(re.compile(pattern).search); a str pattern needs encoding='utf-8'",
    r"find_?all": "write flat_map(re.compile(pattern).findall); a str pattern needs encoding='utf-8'",
    r"count_lines|line_count|length|total": "write size()",
    r"uniq|to_set": "write distinct()",
}
"""Remedies for datasets of anything but rows. They also apply to ``mr.NAME``, prefixed with ``mr.read_text(path)``."""

OF_ELEMENTS = {
    **OF_TEXT,
    r"split|rsplit|splitlines": "write flat_map(lambda text: text.NAME()); words() is faster",
    r"(starts|ends)with": "write filter(lambda text: text.NAME(affix))",
    r"decode": "pass encoding='utf-8' to read_text()",
    r"counts|counter|freq\w*|tally": "write count()",
    r"count_by": "write map(f).count()",
    r"\w+_(by|per)_key|(sum|reduce)_(by|values)|combine\w*": (
        "write reduce_by_key(mr.Sum()); it also takes other aggregates, and a function of two values"
    ),
    r"mapper|reducer": f"write {_FUNCTIONS}",
    r"(to_|as_)?dict|get": "write dict(dataset.collect())",
    r"items|(to_?|as_)?list|results?|execute|read(_?lines)?|iter|take_all": "write collect()",
    r"p?print": "write show()",
    r"(save|dump|output|write|to_(file|text|tsv))\w*": "write write_text(path); for pairs, write write_tsv(path)",
    r"sorted|sort_by_(values?|count)": "write sort(key=f); for the largest counts, write top(10)",
    r"enumerate": "write with_index()",
    r"skip\w*|islice": "write with_index().filter(lambda pair: pair[0] >= 1).values()",
    r"chain": "write union(other)",
    r"swap": "write map(lambda pair: pair[::-1])",
    r"map_keys": "write map(lambda pair: (f(pair[0]), pair[1]))",
    "|".join([name for name in dir(str) if not name.startswith("_")]): "write map(lambda text: text.NAME(...))",
}
OTHER_OF_ELEMENTS = (
    "text and pairs have words(), map(), flat_map(), filter(), reduce_by_key(), count(), top(), collect() and "
    "write_text(); help(mr.Dataset) lists all methods"
)

OF_MODULE = {
    r"(mr_?|map_?reduce_|run_)?(job|step)|mapper|reducer|combiner|\w+protocol": JOB_CLASS,
    r"map_?reduce": JOB_OF_FUNCTIONS,
    r"emit": "in map() and reduce(), write yield key, value",
    r"counter": "write dataset.count(); for a counter of the job, write mr.context().counter('name').add(1)",
    r"pool|init|config\w*|set_workers": "pass workers= and memory= to mr.run(), collect() or a write method",
    r"from_(iter\w*|list|lines|strings?|pairs)": "write mr.from_items(['a b', 'c'])",
    r"read|open|load|((read|open|load|scan|from)_?)?(te?xt|lines|files?|dir|folder|glob|gzip|stdin)\w*": (
        "write mr.read_text(path, encoding='utf-8'); a path may be a directory, a pattern, or - for standard input"
    ),
}

WORKERS = r"(n_?|num_|max_)?(j|jobs|workers|proc\w*|cores|cpus|threads|mappers)|parallel\w*"
OF_ARGUMENTS = {
    r"workers|memory": "pass it to collect() or a write method; other actions take executor=mr.Local(NAME=...)",
    WORKERS: "pass workers=4 to mr.run(), collect() or a write method",
    r"(max_)?mem(ory)?(_\w+)?": "pass memory='4GiB' to mr.run(), collect() or a write method",
    r"(n_|num_)(reduce\w+|partitions|shards)|partitions": "pass reducers=4 to mr.run() or a write method",
    r"tmp|tmp_limit|max_attempts|skip_bad|speculation|skipped|resources": "run it with executor=mr.Local(NAME=...)",
    r"(run|submit)\.(env|files)": "pass executor=mr.Local(NAME=...)",
    r"(run|submit)\.(input\w*|paths?)": "write mr.run(Job, inputs=path)",
    r"(run|submit)\.(out|output_(dir|path|file))": "write mr.run(Job, inputs, output=path)",
    r"(run|submit)\.(runner|local|inline)": "a job runs on this machine by default, and in this process with workers=0",
    r"(run|submit|map_reduce|collect|words)\.encoding": "set encoding='utf-8' in read_text(), or in the job's class",
    r"(run|submit|map_reduce)\.(map|reduce|combine)(p?e?r|_f\w*)?": JOB_OF_FUNCTIONS,
    r"(words|ngrams)\.(pattern|regex)": r"write tokenizer=r'regex:\w+'",
    r"(words|ngrams)\.\w*case\w*": "write lower=True",
    r"words\.(min|max)_len\w*": "write words().filter(lambda word: len(word) >= 3)",
}
"""Remedies for unsupported keywords. A pattern matches either ``keyword`` of any function, or ``function.keyword``."""
