"""Random mappers give the same pairs and errors with and without translation, and random programs do no harm."""

import os
import random
import time
from collections import Counter

import pytest
from random_mapper_inputs import random_text
from random_mappers import RandomMapper
from translated_mappers import Task, compared, defined, translation_of

from mrcore.engine.regex.tokens import class_finder
from mrcore.engine.translation.assembler import Untranslatable
from mrcore.kernels.python.mapper import OPERATIONS, Machine

WRITERS = ({}, {}, {}, {}, {"fold": "sum"}, {"fold": "min"}, {"descending": (True,)})
WRITERS += ({"place": lambda key, partitions: len(repr(key)), "partitions": 7},)
CONSTANTS = (None, True, 0, -1, 2**63 - 1, -(2**63), 1e308, "", "\xe9 " * 900, b"\xff" * 40, (), ((b"a", 1),) * 9)
CONSTANTS += (frozenset(), frozenset(["a", 1]), {}, [], ["a", 1] * 700, '{"a": [[1], {"b": "\\n"}]}', '"a""",b')
CONSTANTS += (class_finder(str.isalpha, matches_str=True), class_finder(str.isprintable, matches_str=False))


def check_mapper(seed):
    draw = random.Random(seed)
    mapper = RandomMapper(draw)
    source = mapper.module()
    text = random_text(draw, mapper.form, mapper.separator, 60)
    steps = defined(source)["STEPS"]
    fresh_steps = defined(source)["STEPS"]
    try:
        outcome, fallbacks = compared(steps, text, mapper.encoding, fresh_steps=fresh_steps, **draw.choice(WRITERS))
    except Untranslatable as error:
        reason = str(error)
    except AssertionError as error:
        raise AssertionError(f"seed {seed}:\n{source}") from error
    else:
        errors = len(outcome.errors)
        return Counter(mappers=1, records=outcome.records, fallbacks=fallbacks, errors=errors, pairs=outcome.pairs)
    # The compiler folds `1e999 % 1` into NaN, and code with a NaN equals no other code.
    assert "source" not in reason or "1e999" in source or "1e308" in source, f"seed {seed}:\n{source}"
    return Counter(refused=1)


def check_program(seed):
    """Runs a translated program with some of its parts replaced. The sanitizers would show stray accesses."""
    draw = random.Random(seed)
    mapper = RandomMapper(draw)
    try:
        program = translation_of(defined(mapper.module())["STEPS"]).program
    except Untranslatable:
        return Counter()
    text = random_text(draw, mapper.form, mapper.separator, 30)
    # The least machine takes 4,096 bytes, so these lines fill its buffers.
    unit = draw.choice((mapper.separator, f"a{mapper.separator}", "\u3000", "\xc9", "9", "\u0130", "1,", '""')).encode()
    before, after = draw.choice(((b"", b""), (b"", b""), (b"[", b"1]"), (b'"', b'"'), (b'{"word": "\\n', b'"}')))
    long_line = before + unit * (draw.choice((2000, 4080, 4095, 4096, 4097)) // len(unit)) + after
    text += b"\n" + long_line + b"\n" + draw.randbytes(200) + text
    counts = Counter()
    for _ in range(10):
        instructions = [list(instruction) for instruction in program.instructions()]
        values = list(program.initial_values)
        for _ in range(draw.choice((0, 1, 2, 4, 8))):
            draw.choice(instructions)[draw.randint(1, 4)] = draw.randrange(len(values) + 1)
            if draw.random() < 0.4:
                draw.choice(instructions)[0] = draw.choice(OPERATIONS)
            if draw.random() < 0.4:
                values[draw.randrange(len(values))] = draw.choice(CONSTANTS)
        try:
            machine = Machine(instructions, values, 0)
        except ValueError:
            counts["invalid"] += 1
            continue
        key = draw.choice(("", b"", 0, 0.5, ("", 0), (b"",)))
        task = Task([("map", lambda line, key=key: (key, 1))], machine, mapper.encoding)
        assert task.run(text).records == len(text.removesuffix(b"\n").split(b"\n"))
        counts.update(programs=1, translated=task.feed.translated)
    return counts


@pytest.mark.sampled(2)
@pytest.mark.parametrize("first_seed", range(0, 400, 50))
def test_random_mappers_give_what_cpython_gives(first_seed):
    counts = sum(map(check_mapper, range(first_seed, first_seed + 50)), Counter())
    assert counts["mappers"] > 2 * counts["refused"]
    assert 0 < counts["errors"] < counts["fallbacks"] < counts["records"] * 0.8


def test_damaged_programs_are_refused_or_run_to_the_end():
    counts = sum(map(check_program, range(40)), Counter())
    assert counts["translated"] > counts["programs"] > counts["invalid"] > 0


@pytest.mark.soak
@pytest.mark.timeout(0)
@pytest.mark.parametrize("check", [check_mapper, check_program])
def test_mappers_and_programs_from_new_seeds_pass_the_fuzz_checks(check, record_property):
    first = int(os.environ.get("MRCORE_FUZZ_SEED", random.SystemRandom().randrange(1 << 32)))
    print(f"the first seed is {first}")
    end = time.monotonic() + 60 * float(os.environ.get("MRCORE_FUZZ_MINUTES", "20"))
    counts = Counter()
    while time.monotonic() < end:
        counts += check(first + counts["seeds"])
        counts["seeds"] += 1
    assert counts["mappers"] + counts["programs"] > counts["seeds"] / 2
    record_property(
        "soak", f"from seed {first} on: " + ", ".join(f"{count:,} {name}" for name, count in counts.items())
    )
