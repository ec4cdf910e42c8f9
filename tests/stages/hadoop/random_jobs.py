"""Seeded streaming jobs that have one right answer.

Hadoop leaves the order of a key's values open, so equal keys have equal values here. Its comparator has no consistent
order for missing fields and malformed numbers, so jobs that name it have neither.
"""

from __future__ import annotations

import random
import shlex

from tests.stages.hadoop.jobs import FRAMEWORK, Job
from tests.stages.hadoop.scenarios import COMPARATOR, PARTITIONER

SEPARATORS = ("\t", "\t", ",", "|", " ", "::", "→")
LETTERS = (b"a", b"b", b"B", b"ab", b"0", b"7", b"\0", b"\x01", b"~", b"\xff", b"\xc3", "é".encode(), "😀".encode())
LINE_ENDS = (b"\n", b"\n", b"\n", b"\r\n", b"\r")


def random_job(seed: int) -> Job:
    chance = random.Random(seed)
    return chance.choice([_ragged_job, _ragged_job, _sorted_job, _sorted_job, _aggregate_job])(chance)


def _ragged_job(chance: random.Random) -> Job:
    """Lines with any number of fields, and an independent choice of each separator."""
    separator = chance.choice(SEPARATORS)
    key_fields = chance.randint(1, 3)
    properties = {"stream.map.output.field.separator": separator, "stream.num.map.output.key.fields": key_fields}
    for name in (
        "stream.reduce.input.field.separator",
        "stream.reduce.output.field.separator",
        "mapreduce.output.textoutputformat.separator",
        "mapreduce.map.output.key.field.separator",
    ):
        if chance.random() < 0.5:
            properties[name] = chance.choice([separator, chance.choice(SEPARATORS)])
    if chance.random() < 0.3:
        properties["stream.num.reduce.output.key.fields"] = chance.randint(1, 4)
    pieces = [*LETTERS, *[separator.encode()] * 6, b"\t", b",", b":"]
    lines = {}
    for _ in range(chance.randint(0, 60)):
        line = b"".join(chance.choices(pieces, k=chance.randint(0, 9)))
        lines[tuple(line.split(separator.encode())[:key_fields])] = line
    options = f"{_partitioner(chance, properties)} -numReduceTasks {chance.choice([0, 1, 2, 3, 7])}"
    return _job(chance, properties, f"{options} {chance.choice(['', '-reducer cat'])}", list(lines.values()))


def _sorted_job(chance: random.Random) -> Job:
    """Keys with all their fields, in the order of random specs."""
    separator = chance.choice(SEPARATORS)
    # Behind the second field, Hadoop misplaces the fields of a separator that has several bytes.
    key_fields = chance.randint(1, 4 if len(separator.encode()) == 1 else 2)
    are_numbers = [chance.random() < 0.5 for _ in range(key_fields)]
    columns = [[_number(chance) if is_number else _word(chance) for _ in range(5)] for is_number in are_numbers]
    keys = sorted({tuple(map(chance.choice, columns)) for _ in range(chance.randint(1, 60))})
    specs = []
    for first in chance.choices(range(1, key_fields + 1), k=chance.randint(1, 3)):
        reverse = chance.choice(["", "r"])
        if are_numbers[first - 1]:
            specs.append(f"-k{first},{first}n{reverse}")
        else:
            last = chance.randint(first, key_fields + 1)
            end = chance.choice(["", f",{last}", f",{last}.{chance.randint(2, 5)}"])
            specs.append(f"-k{first}{chance.choice(['', '.2'])}{reverse}{end}")
    specs.append(chance.choice(["-k1", "-k1r", "-k1 -r"]))  # so that different keys never tie
    properties = {
        "stream.map.output.field.separator": separator,
        "stream.num.map.output.key.fields": key_fields,
        "mapreduce.map.output.key.field.separator": separator,
        "mapreduce.partition.keycomparator.options": " ".join(specs),
    }
    options = f"{_partitioner(chance, properties)} -numReduceTasks {chance.randint(1, 4)} -reducer cat"
    if chance.random() < 0.3:  # a combiner that leaves the keys as they are
        properties["stream.reduce.input.field.separator"] = separator
        properties["stream.reduce.output.field.separator"] = separator
        properties["stream.num.reduce.output.key.fields"] = key_fields
        options += " -combiner cat"
    return _job(
        chance, properties, f"{COMPARATOR} {options}", [separator.encode().join([*key, _word(chance)]) for key in keys]
    )


def _aggregate_job(chance: random.Random) -> Job:
    """Valid UTF-8 only, and sums within 64 bits: see DEVIATIONS in test_recorded_answers.py."""
    letters = [letter.encode() for letter in ("a", "B", "\0", "7", ":", "é", "\uff5e", "😀")]

    def integer() -> bytes:
        return b"%d" % chance.randint(-(10 ** chance.randint(0, 16)), 10 ** chance.randint(0, 16))

    values = {
        b"LongValueSum": integer,
        b"LongValueMax": integer,
        b"LongValueMin": integer,
        b"DoubleValueSum": lambda: b"%r" % (chance.randint(-(10**9), 10**9) / 64),  # exact in any order
        b"StringValueMax": lambda: b"".join(chance.choices(letters, k=3)),
        b"StringValueMin": lambda: b"".join(chance.choices(letters, k=3)),
        b"UniqValueCount": lambda: chance.choice(letters),
        b"ValueHistogram": lambda: chance.choice(letters) + chance.choice([b"", b"\t3"]),
    }
    kinds = chance.choices(list(values), k=chance.randint(1, 120))
    lines = [b"%s:%s\t%s" % (kind, chance.choice(letters[-4:]), values[kind]()) for kind in kinds]
    job = _job(chance, {}, f"-reducer aggregate -numReduceTasks {chance.randint(1, 3)}", lines)
    return Job(job.command, job.files)  # the counters depend on how often the combiner runs


def _word(chance: random.Random) -> bytes:
    return b"".join(chance.choices(LETTERS, k=chance.randint(2, 4)))


def _number(chance: random.Random) -> bytes:
    whole = b"%d" % chance.randrange(10 ** chance.choice([1, 1, 2, 22]))
    return chance.choice([b"", b"", b"-"]) + whole + chance.choice([b"", b"", b".0", b".5", b".50", b".05"])


def _partitioner(chance: random.Random, properties: dict[str, object]) -> str:
    """Returns the option, if any, and adds its properties."""

    def position() -> str:
        return f"{chance.randint(1, 3)}{chance.choice(['', '', '.2', '.4'])}"

    kind = chance.random()
    if kind < 0.3:
        return ""
    if kind < 0.4:
        properties["num.key.fields.for.partition"] = chance.randint(0, 3)
    elif kind < 0.9:
        specs = [f"-k{position()}{chance.choice(['', f',{position()}'])}" for _ in range(chance.randint(1, 2))]
        properties["mapreduce.partition.keypartitioner.options"] = " ".join(specs)
    return PARTITIONER


def _job(chance: random.Random, properties: dict[str, object], options: str, lines: list[bytes]) -> Job:
    """Spreads the lines over files, some of them several times."""
    contents = {}  # by size: map tasks of equal size have no defined order
    for _ in range(chance.randint(1, 3)):
        content = b"".join(line + chance.choice(LINE_ENDS) for line in chance.choices(lines, k=len(lines)))
        contents[len(content)] = content
    files = {f"in/{number}": contents[size] for number, size in enumerate(sorted(contents, reverse=True))}
    defined = " ".join(f"-D {shlex.quote(f'{name}={value}')}" for name, value in properties.items())
    return Job(f"{defined} {options} -mapper cat", files, groups=(FRAMEWORK,))
