"""Streaming jobs whose answers from Hadoop are in answers.txt. After a change, record them again: see oracle.py.

Hadoop's local mode ignores ``mapreduce.job.maps``, and mrcore ``fs.local.block.size``, so jobs about splits set both.
"""

from __future__ import annotations

import bz2
import gzip
import io
import tarfile
import zipfile
import zlib

from tests.stages.hadoop.jobs import FRAMEWORK, Job, fields

LIB = "org.apache.hadoop.mapred.lib"
CODECS = "org.apache.hadoop.io.compress"
COMPARATOR = f"-D mapreduce.job.output.key.comparator.class={LIB}.KeyFieldBasedComparator"
PARTITIONER = f"-partitioner {LIB}.KeyFieldBasedPartitioner"
CAT = "-mapper cat -reducer cat"
MAP_ONLY = "-numReduceTasks 0"
KEY = fields(1)

# ---- inputs

POEM = "the tide comes in\nthe tide goes out\nand in the sand a crab walks out\n"
BOOKS = {"in/a.txt": POEM, "in/b.txt": "a crab and a gull\nthe gull goes\n", "in/c.txt": "sand in sand\n"}
PAIRS = {"in": "pear\t3\napple\t1\nfig\t7\nplum\t2\nkiwi\t5\nlime\t4\ndate\t9\n"}
DOTTED = {"in": "10.2.7.a\n10.11.3.b\n9.2.5.c\n10.2.10.d\n9.30.1.e\n11.2.9.f\n10.11.20.g\n"}
ODD_KEYS = {
    "in": "é\t1\nz\t2\n汉字\t3\n😀\t4\n\t5\nÿa\t6\n".encode() + b"\xff\t7\n\xc3\t8\na\0b\t9\n\xed\xa0\x80\t10\n"
}
MANY_LINES = {"in": "".join(f"line {number}\n" for number in range(100_000))}  # more than any pipe holds
TWENTY_LINES = {"in": "".join(f"line {number:04}\n" for number in range(20))}
TREE = {"in/a": "1\n", "in/sub/b": "2\n", "in/sub/deeper/c": "3\n", "in/_logs/d": "4\n", "in/sub/.e": "5\n"}

# ---- programs


def sh(script: str) -> str:
    return f"#!/bin/sh\n{script}\n"


def awk(program: str) -> str:
    return sh(f"exec awk -F '\\t' -v 'OFS=\\t' '{program}'")


def python(program: str) -> str:
    return f"#!/usr/bin/env python3\nimport itertools, math, os, sys\n{program}"


def tar_of(name: str, content: bytes, *others: tuple[str, bytes, str], mode: str = "w:gz") -> bytes:
    """An archive of a file that is not executable, and of empty members, each as name, type and a link's target."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode=mode) as archive:
        member = tarfile.TarInfo(name)
        member.size = len(content)
        archive.addfile(member, io.BytesIO(content))
        for other_name, kind, target in others:
            member = tarfile.TarInfo(other_name)
            member.type = kind
            member.linkname = target
            archive.addfile(member)
    return buffer.getvalue()


def zip_of(name: str, content: bytes) -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        archive.writestr(name, content)
    return buffer.getvalue()


WORDS = awk('{ n = split($0, words, " "); for (i = 1; i <= n; i++) print words[i], 1 }')
SUM = awk("NR > 1 && $1 != key { print key, sum; sum = 0 } { key = $1; sum += $2 } END { if (NR) print key, sum }")
WORD_COUNT = {"bin/words": WORDS, "bin/sum": SUM}
SHOW = {"bin/show": sh("tr '\\t\\r' '>~'")}  # makes visible what a program reads
FIRST_AND_COUNT = {"bin/span": awk("NR == 1 { first = $0 } END { print first, NR }")}


def mapped_by(script: str, files=PAIRS, options: str = "", **how) -> Job:
    """A job whose mapper is a shell script."""
    return Job(f"-files bin/map {options} -mapper map", {**files, "bin/map": sh(script)}, **how)


def reduced_by(script: str, files=PAIRS, options: str = "", **how) -> Job:
    """A job whose reducer is a shell script."""
    return Job(f"-files bin/reduce {options} -mapper cat -reducer reduce", {**files, "bin/reduce": sh(script)}, **how)


def dotted_key(count: int) -> str:
    """The options for a key of so many fields, which dots separate."""
    return (
        f"-D stream.map.output.field.separator=. -D stream.num.map.output.key.fields={count} "
        "-D mapreduce.map.output.key.field.separator=."
    )


def sorted_by(options: str, lines: str | bytes = DOTTED["in"], separator: str = ".", **how) -> Job:
    """A job whose keys are whole lines."""
    return Job(
        f"{COMPARATOR} -D 'mapreduce.partition.keycomparator.options={options}' "
        f"-D mapreduce.map.output.key.field.separator={separator} {CAT}",
        {"in": lines},
        **how,
    )


def partitioned_by(options: str, lines: str | bytes = DOTTED["in"], separator: str = ".") -> Job:
    return Job(
        f"-D 'mapreduce.partition.keypartitioner.options={options}' "
        f"-D mapreduce.map.output.key.field.separator={separator} {PARTITIONER} -numReduceTasks 5 {CAT}",
        {"in": lines},
    )


def aggregated(lines: str | bytes, options: str = "") -> Job:
    return Job(f"{options} -mapper cat -reducer aggregate", {"in": lines})


def typed(kind: str, **values: str) -> str:
    """Lines for ``aggregate``: those of each key, from its values between bars."""
    return "".join(f"{kind}:{key}\t{value}\n" for key, joined in values.items() for value in joined.split("|"))


# ---- the classic jobs

GROUPS = """\
rows = (line.rstrip("\\n").split("\\t") for line in sys.stdin)
groups = itertools.groupby(rows, lambda row: row[0])
"""
POSTINGS = python("""\
name = os.path.basename(os.environ["mapreduce_map_input_file"])
for word in sys.stdin.read().split():
    print(word, name, sep="\\t")
""")
INDEX = python(
    GROUPS
    + """\
for word, group in groups:
    print(word, ",".join(sorted({row[1] for row in group})), sep="\\t")
"""
)
TF_IDF = python(
    GROUPS
    + """\
for word, group in groups:
    names = [row[1] for row in group]
    for name in sorted(set(names)):
        print(word, name, "%.3f" % (names.count(name) * math.log(int(os.environ["DOCUMENTS"]) / len(set(names)))))
"""
)
NEAREST = python("""\
centres = [tuple(map(float, line.split())) for line in open("centres")]
for line in sys.stdin:
    point = tuple(map(float, line.split()))
    print(min(range(len(centres)), key=lambda index: math.dist(point, centres[index])), *point, sep="\\t")
""")
MEANS = python(
    GROUPS
    + """\
for centre, group in groups:
    _, xs, ys = zip(*group)
    print(centre, math.fsum(map(float, xs)) / len(xs), math.fsum(map(float, ys)) / len(ys), sep="\\t")
"""
)
TAG = sh("""case $map_input_file in *users*) tag=0 ;; *) tag=1 ;; esac
exec awk -F , -v tag=$tag '{ print $1 "\\t" tag "\\t" $2 }'""")
JOIN = awk("$2 == 0 { id = $1; name = $3; next } $1 == id { print name, $3 }")
BY_FIRST_OF_TWO = "-D stream.num.map.output.key.fields=2 -D mapreduce.partition.keypartitioner.options=-k1,1"

CLASSIC = {
    "word count": Job("-files bin/words,bin/sum -mapper words -reducer sum", BOOKS | WORD_COUNT, groups=(FRAMEWORK,)),
    "word count with a combiner": Job(
        "-files bin/words,bin/sum -mapper words -combiner sum -reducer sum -numReduceTasks 3", BOOKS | WORD_COUNT
    ),
    "cat and wc": Job("-mapper /bin/cat -reducer 'wc -l'", BOOKS),
    "distinct lines": Job("-mapper cat -reducer uniq -numReduceTasks 2", {"in": "b\na\nb\nc\na\nb\n"}),
    "inverted index": Job(
        "-files map.py,reduce.py -mapper map.py -reducer reduce.py -numReduceTasks 2",
        BOOKS | {"map.py": POSTINGS, "reduce.py": INDEX},
    ),
    "tf-idf": Job(
        "-file map.py -file reduce.py -cmdenv DOCUMENTS=3 -mapper 'python3 map.py' -reducer 'python3 reduce.py'",
        BOOKS | {"map.py": POSTINGS, "reduce.py": TF_IDF},
    ),
    "k-means": Job(
        "-files map.py,reduce.py,rounds/0.txt#centres -mapper ./map.py -reducer ./reduce.py -numReduceTasks 2",
        {"in": "0 1\n9 9\n1 0\n8 10\n2 2\n", "rounds/0.txt": "0 0\n5 5\n", "map.py": NEAREST, "reduce.py": MEANS},
    ),
    "secondary sort": Job(
        f"{BY_FIRST_OF_TWO} {COMPARATOR} -D 'mapreduce.partition.keycomparator.options=-k1,1 -k2,2nr' "
        f"{PARTITIONER} -numReduceTasks 2 {CAT}",
        {"in/a": "1950\t22\tx\n1949\t111\ty\n1950\t-11\tz\n", "in/b": "1949\t78\tv\n1950\t0\tw\n1951\t5.5\tu\n"},
    ),
    "reduce-side join": Job(
        f"-files bin/tag,bin/join {BY_FIRST_OF_TWO} {PARTITIONER} -numReduceTasks 2 -mapper tag -reducer join "
        "-input orders -input users",
        {"users": "1,ann\n2,bo\n3,cy\n", "orders": "2,pen\n1,ink\n4,cup\n2,map\n", "bin/tag": TAG, "bin/join": JOIN},
        sort_key=KEY,
    ),
}

# ---- commands and the working directory

ARGUMENTS = {"in": "x\n", "bin/say": sh('cat >/dev/null; printf "[%s]" "$@"; echo')}

COMMANDS = {
    "a quote ends a word": Job("""-files bin/say -mapper "say a'b c'd" """, ARGUMENTS),
    "quotes within quotes": Job(r'''-files bin/say -mapper "say \"it's\" '\"so\"' 'open end"''', ARGUMENTS),
    "empty words vanish": Job("""-files bin/say -mapper "  say   '' a  " """, ARGUMENTS),
    "no shell": Job(r"-files bin/say -mapper 'say a\ b | $HOME * ; >x %41 +'", ARGUMENTS),
    "a tab does not end a word": Job("-files bin/say -mapper 'say a\tb'", ARGUMENTS),
    "a shell on request": Job("""-mapper "sh -c 'cut -f 1 | tr a-z A-Z'" """, PAIRS),
    "a shipped program comes before PATH": Job("-files bin/cat -mapper cat", PAIRS | {"bin/cat": sh("cut -c 1-2")}),
    "a script without an interpreter line": Job("-files bin/map -mapper map", PAIRS | {"bin/map": "cut -c 2-\n"}),
    "-file and the same path as the program": Job(
        "-file bin/words bin/sum -mapper bin/words -reducer './bin/sum ignored'", {"in": POEM} | WORD_COUNT
    ),
    "a shipped folder": Job(
        "-files lib/tools -mapper 'sh tools/map'",
        PAIRS | {"lib/tools/map": "grep -f tools/deep/wanted\n", "lib/tools/deep/wanted": "fig\nkiwi\n"},
    ),
    "-cacheFile": Job("-cacheFile lib/list#wanted -mapper 'grep -f wanted'", PAIRS | {"lib/list": "plum\n"}),
    "-archives with a tar file": Job(
        "-archives lib/tools.tar.gz#env -mapper env/bin/map",
        PAIRS | {"lib/tools.tar.gz": tar_of("bin/map", sh("grep m").encode())},
    ),
    "-archives with a zip file": Job(
        "-archives lib/lists.zip -mapper 'grep -f lists.zip/wanted'",
        PAIRS | {"lib/lists.zip": zip_of("wanted", b"date\n")},
    ),
    "a shipped file is missing": Job("-files nowhere -mapper cat", PAIRS),
}

# ---- lines

LINES = {
    "line ends of the input": Job(f"-files bin/show -mapper show {MAP_ONLY}", {"in": "a\nb\r\nc\rd\n\r\r\ne"} | SHOW),
    "line ends of a mapper": mapped_by(r"cat >/dev/null; printf 'a\r\nb\t1\rc\n\n\rd'", options=MAP_ONLY),
    "line ends of a reducer": reduced_by(r"cat >/dev/null; printf 'z\r\ny\t1\rx\n\nw\r'"),
    "byte order marks of the input": Job(
        CAT, {"in/a": "\ufeffa\n\ufeffb\n", "in/b.gz": gzip.compress("\ufeffc\n".encode()), "in/c": "\ufeff"}
    ),
    "a byte order mark of a mapper stays": mapped_by(r"cat >/dev/null; printf '\357\273\277a\n'"),
    "bytes that are not UTF-8": Job(CAT, ODD_KEYS),
    "other control characters end no line": Job(CAT, {"in": "b\vx\fy\x1c\x85\u2028z\na\0\n"}),
    "empty lines": Job(CAT, {"in": "\n\nb\n\n\ta\n"}, sort_key=KEY),
    "a record delimiter": Job(
        f"-files bin/show -D 'textinputformat.record.delimiter=;;' -mapper show {MAP_ONLY}",
        {"in": "a;b;;c\rd\ne;;;;f;;"} | SHOW,
    ),
}

# ---- keys and separators

SEPARATORS = {
    "the tab is always written": Job(CAT, {"in": "no tab\nempty\t\ntwo\t\t\nmore\ta\tb\n"}),
    "the reducer reads a tab after each key": Job(
        "-files bin/show -mapper cat -reducer show", {"in": "b\na\t1\nc\t\t2\n"} | SHOW
    ),
    "a key sorts before its extensions": Job(CAT, {"in": "a\x01\t1\na\t2\na b\t3\nab\t4\nA\t5\na\0\t6\n"}),
    "a tab replaces the mapper's separator": Job(
        f"-D stream.map.output.field.separator=, {CAT}", {"in": "b,1,2\na,\nc\n,d\n"}
    ),
    "a key of several fields": Job(
        f"-D stream.map.output.field.separator=. -D stream.num.map.output.key.fields=3 -numReduceTasks 2 {CAT}",
        {"in": DOTTED["in"] + "too.few\njust.so.many\n"},
    ),
    "a key with a tab in it": Job(
        "-files bin/show -D stream.map.output.field.separator=, -D stream.reduce.input.field.separator== "
        "-mapper cat -reducer show -numReduceTasks 2",
        {"in": "a\tz,1\na,2\na\tb,3\nb\t,4\na\tc\n"} | SHOW,
    ),
    "a separator of several bytes": Job(
        "-D stream.map.output.field.separator=:: -D stream.num.map.output.key.fields=2 -mapper cat",
        {"in": "a::b::c::d\nb:::c\nc::::d\nd:::::e\ne:f\n"},
    ),
    "a separator that is not ASCII": Job("-D stream.map.output.field.separator=→ -mapper cat", {"in": "b→1\na←2→3\n"}),
    "a backslash in a separator is ordinary": Job(
        r"-D 'stream.map.output.field.separator=\t' -mapper cat", {"in": "b\\t1\na\t2\n"}
    ),
    "no key fields mean one": Job("-D stream.num.map.output.key.fields=0 -mapper cat -numReduceTasks 2", PAIRS),
    "the reducer's separator and key fields": Job(
        "-D stream.reduce.input.field.separator=, -D stream.reduce.output.field.separator=, "
        f"-D stream.num.reduce.output.key.fields=2 {CAT}",
        {"in": "a\t1,2,3\nb\t1\nc\n"},
    ),
    "the separator of the output": Job(
        f"-D mapreduce.output.textoutputformat.separator=, {CAT}", {"in": "a\t1\t2\nb\n"}
    ),
    "an empty property is no property": Job(
        f"-D mapreduce.output.textoutputformat.separator= -mapper cat {MAP_ONLY}", {"in": "b\na\t1\t2\n"}
    ),
    "three different separators": Job(
        "-files bin/map,bin/reduce -D stream.map.output.field.separator=3 -D stream.reduce.input.field.separator=4 "
        "-D stream.reduce.output.field.separator=5 -mapper map -reducer reduce",
        {"in": "left2right\nalone\n", "bin/map": sh("sed s/2/two3/"), "bin/reduce": sh("sed s/4/four5/")},
    ),
    "five different separators": Job(
        "-files bin/map,bin/reduce -D mapreduce.input.keyvaluelinerecordreader.key.value.separator=1 "
        "-D stream.map.input.field.separator=2 -D stream.map.output.field.separator=3 "
        "-D stream.reduce.input.field.separator=4 -D stream.reduce.output.field.separator=5 "
        "-inputformat KeyValueTextInputFormat -mapper map -reducer reduce",
        {"in": "left1right\nalone\n", "bin/map": sh("sed s/2/two3/"), "bin/reduce": sh("sed s/4/four5/")},
    ),
    "a combiner has the reducer's separators": Job(
        "-D stream.map.output.field.separator=, -D stream.reduce.input.field.separator=: "
        "-D stream.reduce.output.field.separator=: -mapper cat -combiner cat -reducer cat",
        {"in": "b,1\na,2,3\n"},
    ),
    "a combiner with a key of two fields": Job(
        f"{BY_FIRST_OF_TWO} {PARTITIONER} -numReduceTasks 2 -mapper cat -combiner uniq -reducer uniq",
        {"in": "a\t2\tx\nb\t1\ty\na\t1\tz\na\t2\tx\n"},
    ),
    "a reducer's output of keys only": reduced_by("tr -d '\\t'", options="-D stream.reduce.output=keyonlytext"),
    "a mapper's output of keys only": Job(
        f"-D stream.map.output=keyonlytext -mapper cat {MAP_ONLY}", {"in": "b\t1\na\n"}
    ),
}

# ---- reducers and partitions

PARTITIONS = {
    "no reducer sorts": Job("-mapper cat", {"in": "b\t2\na\nb\t1\nc\t3\n"}, sort_key=KEY),
    "IdentityReducer": Job(f"-mapper cat -reducer {LIB}.IdentityReducer -numReduceTasks 2", PAIRS),
    "NONE gives a part for each file": Job("-mapper cat -reducer NONE -numReduceTasks 2", BOOKS, groups=(FRAMEWORK,)),
    "without reduce tasks no reducer or combiner runs": Job(
        "-D mapreduce.job.reduces=0 -mapper cat -combiner false -reducer false", PAIRS
    ),
    "a map-only job replaces the separator": Job(
        f"-D stream.map.output.field.separator=, -mapper cat {MAP_ONLY}", {"in": "b,1,2\na\t3\n"}
    ),
    "a reducer's output is not sorted": Job("-mapper cat -reducer 'sort -r'", PAIRS),
    "the default partitions": Job(f"{CAT} -numReduceTasks 3", PAIRS),
    "the hash is of signed bytes": Job(f"{CAT} -numReduceTasks 7 -partitioner {LIB}.HashPartitioner", ODD_KEYS),
    "the hash overflows": Job(f"{CAT} -numReduceTasks 3", {"in": "".join(f"{'long key ' * n}\n" for n in range(1, 7))}),
    "-numReduceTasks beats the property": Job(f"-D mapreduce.job.reduces=4 -numReduceTasks 2 {CAT}", PAIRS),
    "partitions by two fields": Job(
        f"{dotted_key(3)} -D mapreduce.partition.keypartitioner.options=-k1,2 {PARTITIONER} -numReduceTasks 4 {CAT}",
        DOTTED,
    ),
    "partitions by several specs": partitioned_by("-k4,4 -k 1,1nr"),
    "partitions by characters": partitioned_by("-k1.2,2.1"),
    "partitions by the rest of the key": partitioned_by("-k3"),
    "partitions by missing fields": partitioned_by("-k2,3", "a\nb.\nc.d\ne..\nf..g\n\nh.i.j.k\n"),
    "partitions by fields of odd bytes": partitioned_by("-k1,1", ODD_KEYS["in"]),
    "partitions by fields without options": Job(f"{PARTITIONER} -numReduceTasks 7 {CAT}", ODD_KEYS),
    "partitions by a separator of two bytes": partitioned_by("-k2,2", "a::x::1\nb::x::2\nc::y::1\nd::x\ne::y\n", "::"),
    "the fields of a partitioner are those of the key": Job(
        f"-D mapreduce.partition.keypartitioner.options=-k2,2 {PARTITIONER} -numReduceTasks 2 {CAT}", PAIRS
    ),
    "num.key.fields.for.partition beats the options": Job(
        f"{dotted_key(3)} -D num.key.fields.for.partition=1 -D mapreduce.partition.keypartitioner.options=-k2,2 "
        f"{PARTITIONER} -numReduceTasks 3 {CAT}",
        DOTTED,
    ),
    "options without their partitioner": Job(
        f"{dotted_key(3)} -D mapreduce.partition.keypartitioner.options=-k1,1 -numReduceTasks 3 {CAT}", DOTTED
    ),
}

# ---- comparators

NUMBERS = "10\n9\n-3\n-20\n0\n2.5\n2.05\n.7\n-.5\n-2.75\n100000000000000000001\n100000000000000000000\n0011\n3kg\n"

COMPARATORS = {
    "a numeric field in reverse": sorted_by("-k3,3nr"),
    "several specs": sorted_by("-k2,2n -k1,1r -k 3n,3"),
    "specs without flags inherit the global ones": sorted_by("-k1,1 -k2,2r -k3,3 -n"),
    "the whole key in reverse": sorted_by("-r"),
    "the whole key as a number": sorted_by("-n", NUMBERS, ","),
    "numbers in reverse": sorted_by("-nr", NUMBERS, ","),
    "equal numbers go on to the next spec": sorted_by(
        "-k1,1n -k2,2", "1.50,b\n1.5,c\n1.500,a\n-0,e\n0,d\n0.0,f\n", ","
    ),
    "what is no number lies between the signs": sorted_by("-k1,1n", "1\nnone\n-1\n", ","),
    "an exponent is no part of a number": sorted_by("-k1,1n", "2e9\n30\n1e-4\n4\n", ","),
    "from a field to the end of the key": sorted_by("-k2"),
    "characters of a field": sorted_by("-k1.3,1.4 -k1.1,1.1r", "xx31\nyy12\nzz31\nww2\n"),
    "characters beyond a field": sorted_by("-k1.2,1.4", "a.zz\nbb.a\nc.ab\n"),
    "a missing field comes first": sorted_by("-k2,2", "a.z\nb\nc..x\nd.b\n"),
    "a missing number comes before negative ones": sorted_by("-k2,2n", "a,1\nb\nc,-5\n", ","),
    "a missing field comes last in reverse": sorted_by("-k2,2r", "a.z\nb\nc.y\n"),
    "tied keys stay together": sorted_by("-k2,2n", sort_key=fields(2, separator=b".")),
    "fields of unsigned bytes": sorted_by("-k2,2", b"a.\xff\nb.z\nc.\xc3\xa9\nd.\x01\n"),
    "a comparator's separator of two bytes": sorted_by("-k2,2n", "a::10::x\nb::9::y\nc::-1\n", "::"),
    "a comparator without options": Job(f"{COMPARATOR} {CAT}", PAIRS),
    "options without their comparator": Job(
        f"{dotted_key(3)} -D mapreduce.partition.keycomparator.options=-k3,3nr {CAT}", DOTTED
    ),
    "the comparator has a separator of its own": Job(
        f"{COMPARATOR} -D stream.map.output.field.separator=. -D stream.num.map.output.key.fields=3 "
        f"-D mapreduce.partition.keycomparator.options=-k1,1r {CAT}",
        DOTTED,
    ),
    "the comparator of the new API": Job(
        f"{COMPARATOR.replace(LIB, 'org.apache.hadoop.mapreduce.lib.partition')} "
        f"-D mapreduce.partition.keycomparator.options=-r {CAT}",
        PAIRS,
    ),
    "a combiner and a comparator": Job(
        f"-files bin/words,bin/sum {COMPARATOR} -D mapreduce.partition.keycomparator.options=-nr "
        "-mapper words -combiner sum -reducer sum",
        {"in/a": "9 10 9 2\n", "in/b": "10 33 2\n"} | WORD_COUNT,
    ),
    "a malformed spec": sorted_by("-k1,1g"),
    "old property names": Job(
        f"-D mapred.output.key.comparator.class={LIB}.KeyFieldBasedComparator -D map.output.key.field.separator=. "
        "-D mapred.text.key.comparator.options=-k3,3nr -D mapred.text.key.partitioner.options=-k1,1 "
        f"-D mapred.textoutputformat.separator=! -jobconf mapred.reduce.tasks=2 {PARTITIONER} {CAT}",
        DOTTED,
    ),
}

# ---- inputs, splits and outputs

COMPRESS = "-D mapreduce.output.fileoutputformat.compress=true"
CODEC = f"{COMPRESS} -D mapreduce.output.fileoutputformat.compress.codec={CODECS}"
SPANS = f"-mapper span {MAP_ONLY}"

FILES = {
    "an empty file's mapper runs": Job("-mapper 'wc -l'", {"in/a": "x\ny\n", "in/empty": ""}),
    "an empty file has a part": Job(f"-mapper cat {MAP_ONLY}", {"in/a": "x\n", "in/empty": ""}),
    "an empty partition's output is discarded": reduced_by(
        "echo reporter:counter:reducers,started,1 >&2; wc -l", {"in": "a\n"}, "-numReduceTasks 3", groups=("reducers",)
    ),
    "an empty partition's reducer can fail": Job("-mapper cat -reducer 'grep a' -numReduceTasks 3", {"in": "a\n"}),
    "a mapper without output": mapped_by("cat >/dev/null", options="-reducer 'wc -l' -combiner false"),
    "a folder of hidden files only": Job(f"{CAT} -numReduceTasks 2", {"in/_SUCCESS": ""}),
    "hidden files are skipped": Job(CAT, {"in/a": "1\n", "in/_b": "2\n", "in/.c": "3\n", "in/_logs/d": "4\n"}),
    "several inputs": Job(f"{CAT} -input a,b -input c d", {"a": "1\n", "b": "2\n", "c": "3\n", "d/e": "4\n"}),
    "an input that is named twice is read twice": Job(f"{CAT} -input in/a -input in", {"in/a": "1\n", "in/b": "2\n"}),
    "globs": Job(
        f"{CAT} -input 'logs/0[12]/*.txt,logs/{{x,y}}?'",
        {f"logs/{name}": f"{name}\n" for name in ("01/a.txt", "01/_b.txt", "02/c.log", "03/d.txt", "x1", "y2/e", "z3")},
    ),
    "a missing input": Job(f"{CAT} -input in -input nowhere", PAIRS),
    "a glob without a match": Job(f"{CAT} -input in -input 'no*'", PAIRS),
    "a subfolder is an error": Job(CAT, TREE),
    "subfolders on request": Job(f"-D mapreduce.input.fileinputformat.input.dir.recursive=true {CAT}", TREE),
    "subfolders are skipped on request": Job(
        f"-D mapreduce.input.fileinputformat.input.dir.nonrecursive.ignore.subdirs=true {CAT}", TREE
    ),
    "the output exists": Job(CAT, PAIRS | {"out/kept": "x\n"}),
    "compressed input": Job(
        CAT,
        {"in/a.gz": gzip.compress(b"a\r\n") + gzip.compress(b"b\rc"), "in/b.bz2": bz2.compress(b"d\n"), "in/c": "e\n"},
    ),
    "input in Hadoop's own compression": Job(CAT, {"in/part-00000.deflate": zlib.compress(b"a\t1\n")}),
    "input that looks like UTF-16 or Parquet": Job(CAT, {"in/a": "a\n".encode("utf-16"), "in/b": b"PAR1\0\nPAR1"}),
    "files with names that mrcore's other jobs skip": Job(
        CAT, {"in/README.md": "1\n", "in/LICENSE": "2\n", "in/a.bak": "3\n", "in/b.tmp": "4\n", "in/c~": "5\n"}
    ),
    "inputs named like tables are lines": Job(CAT, {"in/a.csv": 'k,v\n1,"x\ny"\n', "in/b.jsonl": "{broken\n"}),
    "gzip output": Job(f"{CODEC}.GzipCodec {CAT} -numReduceTasks 2", {"in": "a\t1\n"}),
    "bzip2 output": Job(f"{CODEC}.BZip2Codec -mapper cat {MAP_ONLY}", {"in": "a\t1\n"}),
    "the default codec": Job(f"{COMPRESS} {CAT}", {"in": "a\t1\n"}),
    "compressed map output does not show": Job(f"-D mapreduce.map.output.compress=true {CAT}", {"in": "a\t1\n"}),
    "-lazyOutput": Job(f"{CAT} -numReduceTasks 3 -lazyOutput", {"in": "a\n"}),
    "small files do not share a task": Job(f"-files bin/span {SPANS}", BOOKS | FIRST_AND_COUNT),
    "a split owns the lines that begin behind its start": Job(
        f"-files bin/span -D fs.local.block.size=50 -D mapreduce.job.maps=4 {SPANS}", TWENTY_LINES | FIRST_AND_COUNT
    ),
    "the last split may be a tenth larger": Job(
        f"-files bin/span -D fs.local.block.size=1 -D mapreduce.job.maps=99 -D mapred.min.split.size=65 {SPANS}",
        TWENTY_LINES | FIRST_AND_COUNT,
    ),
    "map tasks are numbered from the largest": Job(
        f"-mapper cat {MAP_ONLY}", {"in/a": "1\n", "in/b": "333\n", "in/c": "22\n"}
    ),
    "a large minimum keeps a file whole": Job(
        f"-files bin/span -D mapreduce.input.fileinputformat.split.minsize=9999999999 {SPANS}",
        TWENTY_LINES | FIRST_AND_COUNT,
    ),
    "the formats by name": Job(
        "-inputformat org.apache.hadoop.mapred.TextInputFormat "
        f"-outputformat org.apache.hadoop.mapred.TextOutputFormat {CAT}",
        {"in": "b\na\t1\n"},
    ),
    "KeyValueTextInputFormat": Job(
        f"-files bin/show -inputformat org.apache.hadoop.mapred.KeyValueTextInputFormat -mapper show {MAP_ONLY}",
        {"in": "key\tvalue\tmore\nalone\n\tno key\n"} | SHOW,
    ),
    "offsets as keys": Job(f"-D stream.map.input.ignoreKey=false -mapper cat {MAP_ONLY}", {"in": "one\r\ntwo\n\nend"}),
    "NLineInputFormat": Job(
        f"-files bin/span -D mapreduce.input.lineinputformat.linespermap=8 -inputformat {LIB}.NLineInputFormat "
        "-mapper span",
        TWENTY_LINES | FIRST_AND_COUNT,
    ),
}

# ---- failures

TOLERANT = "-D stream.non.zero.exit.is.failure=false"

FAILURES = {
    "a mapper fails": mapped_by("cat; exit 3"),
    "a combiner fails": Job("-mapper cat -combiner false -reducer cat", PAIRS),
    "a reducer fails": reduced_by("cat; exit 1"),
    "a mapper is killed": mapped_by("cat; kill -9 $$"),
    "grep without a match fails": Job("-mapper 'grep quince'", PAIRS),
    "a missing mapper": Job("-mapper no-such-program", PAIRS),
    "a missing reducer": Job("-mapper cat -reducer no-such-program", PAIRS),
    "a mapper's status is tolerated": mapped_by("cat >/dev/null; printf 'a\\nhalf'; exit 3", options=TOLERANT),
    "a reducer's status is tolerated": reduced_by("grep i; exit 1", options=TOLERANT),
    "a missing program is not tolerated": Job(f"{TOLERANT} -mapper no-such-program", PAIRS),
    "a mapper stops early on small input": Job("-mapper 'head -n 1'", PAIRS),
    "a reducer stops early on small input": Job("-mapper cat -reducer 'head -n 2'", PAIRS),
    "a mapper never reads small input": Job("-mapper 'echo hello'", PAIRS),
    "unconsumed input is tolerated on request": Job(
        "-D stream.minRecWrittenToEnableSkip_=0 -mapper 'head -n 1'", MANY_LINES
    ),
    "a mapper fails without reading": Job("-mapper false", MANY_LINES),
}

# ---- standard error and the environment


def reporting(*lines: str, options: str = "") -> Job:
    printed = "".join(f"echo '{line}' >&2\n" for line in lines)
    return mapped_by(f"{printed}cat", {"in/a": "1\n", "in/b": "2\n"}, options, groups=("g", "my group"))


def printing(*names: str) -> str:
    """A script that prints variables, with a dot for the folder of the job."""
    lines = "".join(f'echo "{name}=${{{name}-unset}}"\n' for name in names)
    return f"cat >/dev/null\n{{\n{lines}}} | sed 's|:/[^/].*/in/|:/./in/|'"


TASK = ("mapreduce_task_partition", "mapred_task_partition", "mapreduce_task_ismap", "mapred_task_is_map")
COUNTS = ("mapreduce_job_reduces", "mapreduce_job_maps")
SPLIT = ("mapreduce_map_input_file", "map_input_file", "mapreduce_map_input_start", "mapreduce_map_input_length")
CONFIGURATION = "<configuration>{}</configuration>".format(
    "".join(f"<property><name>{name}</name><value>file</value></property>" for name in ("one", "two"))
)

REPORTS = {
    "counters": reporting(
        "reporter:counter:g,up,2",
        "reporter:counter:g,up,+3",
        "reporter:counter:g,down,-4",
        "reporter:counter:g,zero,0",
        "reporter:counter:my group,é: a=b,5000000000",
        "reporter:status:half way",
        "an ordinary line",
    ),
    "malformed counters": reporting(
        "reporter:counter:g,good,1",
        "reporter:counter:g,two",
        "reporter:counter:g,a,b,1",
        "reporter:counter:g,blank, 1",
        " reporter:counter:g,indented,1",
        "reporter:other:g,c,1",
        "reporter:counter:g,underscore,1_0",
        "reporter:counter:g,real,1.5",
    ),
    "blanks around a counter": reporting("reporter:counter: g,trimmed,1 ", "reporter:counter:g,comma,1,"),
    "line ends of standard error": mapped_by(
        r"cat; printf 'reporter:counter:g,c,1\r\n50%%\rreporter:counter:g,c,10\nreporter:counter:g,c,100' >&2",
        {"in": "a\n"},
        groups=("g",),
    ),
    "another prefix of reports": reporting(
        "note:counter:g,new,1", "reporter:counter:g,old,1", options="-D stream.stderr.reporter.prefix=note:"
    ),
    "counters of mappers and reducers add up": Job(
        "-files bin/count -mapper count -reducer count -numReduceTasks 2",
        PAIRS | {"bin/count": sh('while read -r line; do echo reporter:counter:g,lines,1 >&2; echo "$line"; done')},
        groups=("g",),
    ),
    "a mapper's environment": mapped_by(
        printing(*TASK, *COUNTS, *SPLIT), {"in/a b%.txt": "longer\n", "in/c": "x\n"}, MAP_ONLY
    ),
    "a reducer's environment": reduced_by(printing(*TASK, *COUNTS, SPLIT[0]), options="-numReduceTasks 2"),
    "the shape of identifiers": mapped_by(
        "cat >/dev/null; echo $mapreduce_job_id $mapreduce_task_id $mapreduce_task_attempt_id $mapred_task_id |"
        " sed -E 's/(job|task|attempt)_[a-z0-9]+_[0-9]+/\\1_ID/g'"
    ),
    "properties are variables": mapped_by(
        printing("my_own_name_2", "empty", "twice", "joined", "mapreduce_job_name"),
        options="-D 'my.own-name/2=a b=c' -D empty= -D twice=1 -D twice=2 -Djoined=yes -D mapred.job.name=tides",
    ),
    "properties refer to properties": mapped_by(printing("b", "c"), options="-D a=1 -D 'b=${a}2' -D 'c=${unknown}'"),
    "-cmdenv": mapped_by(
        printing("A", "B", "a_b"), options="-D a.b=property -cmdenv A=x=y -cmdenv B= -cmdenv a_b=cmdenv"
    ),
    "-conf": mapped_by(printing("one", "two"), PAIRS | {"job.xml": CONFIGURATION}, "-D two=option -conf job.xml"),
    "properties of a cluster do not matter": Job(
        f"-D mapreduce.job.queuename=q -D mapreduce.map.memory.mb=4096 -D mapreduce.map.speculative=false {CAT} "
        "-verbose",
        {"in": "a\n"},
    ),
}

# ---- aggregate

LONG_MAX = 2**63 - 1

AGGREGATES = {
    "word count by aggregate": Job(
        "-files bin/map -mapper map -reducer aggregate -numReduceTasks 2",
        BOOKS | {"bin/map": WORDS.replace("print words", 'print "LongValueSum:" words')},
    ),
    "aggregates of integers": aggregated(
        typed("LongValueSum", z="1|+2|-10|007", most=f"{LONG_MAX}")
        + typed("LongValueMax", z="-3|-20")
        + typed("LongValueMin", z="9|10")
    ),
    "a sum beyond 64 bits": aggregated(typed("LongValueSum", a=f"{LONG_MAX}|1")),
    "aggregates of bytes that are not UTF-8": aggregated(b"UniqValueCount:\xe9\t\xe9\nUniqValueCount:\xe9\t\xe8\n"),
    "DoubleValueSum": aggregated(
        typed(
            "DoubleValueSum",
            whole="1|2",
            tenths="0.1|0.2",
            large="9999999|1",
            below="9999999.5",
            small="0.0001234",
            edge="1e-3",
            forms=" 1.|.5|2d",
            huge="1.5e300",
            zero="-0.0",
            infinite="-Infinity|1",
            nan="NaN",
        )
    ),
    "aggregates of strings": aggregated(
        typed("StringValueMax", a="9|10|", b="x\ty|x", c="\uff5e|😀") + typed("StringValueMin", a="pear|Plum", b="x|")
    ),
    "UniqValueCount": aggregated(typed("UniqValueCount", a="x|y|x||x\ty", b="1|01")),
    "ValueHistogram": aggregated(typed("ValueHistogram", a="x|y|x|z\t5|x|w\tv\t2", b="only")),
    "the names of aggregates": Job(
        "-mapper cat -reducer Aggregate -combiner false",
        {"in": "longvaluesum:a\t1\nLongValueSum:a\t2\nLongValueSum:b:c\t3\nLongValueSum:\t4\n"},
    ),
    "aggregate with other separators": aggregated(
        "LongValueSum:a,1\nLongValueSum:a,2\nLongValueSum:a\tb,4\n",
        "-D stream.map.output.field.separator=, -D mapreduce.output.textoutputformat.separator==",
    ),
    "an unknown aggregate": aggregated("LongValueMean:a\t1\n"),
    "a key without an aggregate": aggregated("a\t1\n"),
    "a fraction is no long": aggregated("LongValueSum:a\t1.0\n"),
    "a long has no blanks": aggregated("LongValueSum:a\t1 \n"),
    "a word is no double": aggregated("DoubleValueSum:a\tinf\n"),
}

# ---- -archives, -conf and NLineInputFormat

N_LINES = f"-inputformat {LIB}.NLineInputFormat"
LINES_PER_MAP = "-D mapreduce.input.lineinputformat.linespermap"


def conf_of(*elements: str) -> str:
    return f'<configuration xmlns:xi="http://www.w3.org/2001/XInclude">{"".join(elements)}</configuration>'


def setting(name: str, value: str, final: str = "false") -> str:
    return f"<property><name>{name}</name><value>{value}</value><final>{final}</final></property>"


OPTIONS = {
    "links in an archive": mapped_by(
        "cat >/dev/null; cat env/soft env/hard env/lib64/a; find env/ | sort",
        {
            "in": "a\n",
            "lib/env.tar": tar_of(
                "./lib/a",
                b"text\n",
                ("soft", tarfile.SYMTYPE, "lib/a"),
                ("hard", tarfile.LNKTYPE, "./lib/a"),
                ("lib64", tarfile.SYMTYPE, "lib"),
                ("empty", tarfile.DIRTYPE, ""),
                mode="w",
            ),
        },
        f"-archives lib/env.tar#env {MAP_ONLY}",
    ),
    "archives for mappers and reducers": Job(
        "-archives lib/a.jar#a,lib/b.tgz -mapper a/map -reducer b.tgz/bin/reduce -numReduceTasks 2",
        BOOKS | {"lib/a.jar": zip_of("map", WORDS.encode()), "lib/b.tgz": tar_of("bin/reduce", sh("uniq").encode())},
    ),
    "-cacheArchive": Job(
        "-cacheArchive lib/a.zip#lists -mapper 'grep -f lists/wanted'",
        PAIRS | {"lib/a.zip": zip_of("wanted", b"fig\n")},
    ),
    "several files of -conf": mapped_by(
        printing("later", "final", "emptied", "option", "unset", "mapreduce_job_name"),
        {
            "in": "a\n",
            "a.xml": conf_of(
                *[setting(name, "a") for name in ("later", "emptied")],
                *[setting(name, "a", "true") for name in ("final", "option", "mapred.job.name")],
                setting("unset", "", "true"),
            ),
            "b.xml": conf_of(
                *[setting(name, "b") for name in ("later", "final", "unset", "mapreduce.job.name")],
                setting("emptied", ""),
                setting("mapred.reduce.tasks", " 2\n"),
            ),
        },
        "-conf a.xml -conf b.xml -D option=D",
    ),
    "the syntax of -conf": mapped_by(
        printing("blanks", "short", "escaped", "reference", "nested", "included", "fallback", "unused"),
        {
            "in": "a\n",
            "etc/a.xml": conf_of(
                setting("\n blanks ", " x "),
                '<property name="short" value="é"/><property/>',
                setting("escaped", "&lt;<!-- no -->=<![CDATA[&]]>"),
                setting("reference", "${short} ${option} ${env.NOT_SET:-default} ${env.NOT_SET}"),
                conf_of(setting("nested", "1")),
                f'<xi:include href="b.xml"><xi:fallback>{setting("unused", "1")}</xi:fallback></xi:include>',
                f'<xi:include href="no.xml"><xi:fallback>{setting("fallback", "1")}</xi:fallback></xi:include>',
            ),
            "etc/b.xml": conf_of(setting("included", "1")),
        },
        "-conf etc/a.xml -D option=D",
    ),
    "the splits of NLineInputFormat": mapped_by(
        "cat; echo $mapreduce_map_input_start $mapreduce_map_input_length $mapreduce_job_maps",
        {"in/a": b"\xef\xbb\xbfone\r\ntwo\r\nthree\r\r4\t4\n\xff\nno end!!!", "in/empty": "", "in/b": "x\ny\n"},
        f"-D mapred.line.input.format.linespermap=2 {N_LINES} {MAP_ONLY}",
        groups=(FRAMEWORK,),
    ),
    "NLineInputFormat without offsets": Job(
        f"-D stream.map.input.ignoreKey=true {N_LINES} -mapper cat {MAP_ONLY}", {"in": "a\nb\nlong\nc\n"}
    ),
    "NLineInputFormat with another separator": Job(
        f"-D stream.map.input.field.separator=:: {LINES_PER_MAP}=5 {N_LINES} -mapper cat", PAIRS
    ),
    "NLineInputFormat without lines": Job(f"{N_LINES} {CAT}", {"in": ""}),
    "NLineInputFormat repeats an empty first line": Job(f"{N_LINES} -mapper cat", {"in": "\na\n"}),
}

SCENARIOS = CLASSIC | COMMANDS | LINES | SEPARATORS | PARTITIONS | COMPARATORS | FILES | FAILURES | REPORTS | AGGREGATES
SCENARIOS |= OPTIONS
