"""What ``mrcore streaming`` refuses and notes, and that names and values are never executed."""

import json
import os

import pytest

from tests.stages.hadoop.jobs import Job, read_parts
from tests.stages.hadoop.scenarios import (
    CAT,
    CODEC,
    COMPARATOR,
    LIB,
    LINES_PER_MAP,
    MAP_ONLY,
    N_LINES,
    PAIRS,
    SCENARIOS,
    mapped_by,
    python,
    sh,
)

REFUSED = {  # options, and what the error names
    f"{CAT} -io typedbytes": "-io",
    f"{CAT} -inputreader StreamXmlRecord,begin=a,end=b": "-inputreader",
    f"{CAT} -libjars a.jar": "-libjars",
    f"{CAT} -inputformat SequenceFileAsTextInputFormat": "SequenceFileAsTextInputFormat",
    f"{CAT} -outputformat com.example.MultipleOutputs": "com.example.MultipleOutputs",
    f"{CAT} -partitioner {LIB}.TotalOrderPartitioner": "TotalOrderPartitioner",
    f"-mapper {LIB}.FieldSelectionMapReduce": "FieldSelectionMapReduce",
    f"-mapper {LIB}.IdentityMapper": "write cat",
    f"-mapper cat -reducer {LIB}.LongSumReducer": "LongSumReducer",
    f"{CAT} -combiner com.example.Sum": "com.example.Sum",
    f"{CAT} -D mapred.output.key.comparator.class=com.example.Backwards": "com.example.Backwards",
    f"{CAT} -D stream.map.output=typedbytes": "stream.map.output",
    f"{CAT} -D stream.map.output=keyonlytext": "stream.reduce.output",
    f"{CAT} -D stream.reduce.output=keyonlytext -combiner cat": "-combiner",
    f"{CAT} {CODEC}.SnappyCodec": "SnappyCodec",
    f"{CAT} -numReduceTask 2": "-numReduceTasks",
    f"{CAT} -numReduceTasks many": "many",
    f"{CAT} -numReduceTasks -1": "-1",
    f"{CAT} -D stream.num.map.output.key.fields=two": "two",
    f"{CAT} -D no.value": "no.value",
    f"{CAT} -D 'a=${{b}}' -D 'b=x${{a}}'": "circular",
    f"{CAT} -cmdenv NAME": "NAME=VALUE",
    f"{CAT} -mapper wc": "-mapper",
    f"{CAT} -files in#../up": "../up",
    f"{CAT} -files in -archives in": "PATH#NAME",
    f"{CAT} -archives '#env'": "PATH#NAME",
    f"{CAT} {N_LINES} {LINES_PER_MAP}=0": "linespermap=0",
    f"{CAT} {N_LINES} --split 5": "linespermap",
    f"{CAT} {N_LINES} -D textinputformat.record.delimiter=x": "counts lines",
    f"{CAT} -D mapred.input.format.class={LIB}.NLineInputFormat": "-inputformat",
    f"hadoop-streaming.jar {CAT}": "hadoop-streaming.jar",
    "-mapper python3 map.py": "quotes",
    "-mapper ''": "-mapper",
    "-reducer cat": "-mapper",
}
NOTED = {
    "-D mapreduce.map.memory.mb=4096": "mapreduce.map.memory.mb",
    "-D mapreduce.partition.keycomparator.options=-r": "KeyFieldBasedComparator",
    "-D mapred.text.key.partitioner.options=-k1,1": "KeyFieldBasedPartitioner",
    f"{COMPARATOR} -D mapreduce.partition.keycomparator.options=-rn": "-rn",
    r"-D 'stream.map.output.field.separator=\t'": "backslash",
    "-D mapred.textoutputformat.separator=": "mapred.textoutputformat.separator",
    "-D mapred.output.compress=true": ".deflate",
}
# Each would make a file in the folder for notes, if a shell saw it.
HOSTILE = "$(cd $NOTES; touch ran) `cd $NOTES; touch ran`'; cd $NOTES; touch ran; '\"\ncd $NOTES; touch ran\n%s"


@pytest.mark.parametrize("options", REFUSED)
def test_unsupported_options_are_refused_by_name(in_process, options):
    assert in_process.run(Job(options, PAIRS)).failed(2, REFUSED[options])
    assert not in_process.output.exists()


@pytest.mark.sampled(7)
@pytest.mark.parametrize("options", NOTED)
def test_options_without_effect_get_one_note(streaming, options):
    done = streaming.run(Job(f"{options} {CAT}", PAIRS))
    (note,) = [line for line in done.err.decode().splitlines() if line.startswith("mrcore:")]
    assert done.status == 0 and NOTED[options] in note


@pytest.mark.slow
def test_a_secondary_sort_gets_no_note(streaming):
    assert streaming.run(SCENARIOS["secondary sort"]).err.startswith(b"Counters: ")


@pytest.mark.slow
def test_a_malformed_counter_gets_a_note(streaming):
    done = streaming.run(mapped_by("echo reporter:counter:no-amount >&2; cat"))
    assert done.status == 0 and b"reporter:counter:no-amount" in done.err


def test_names_and_values_are_never_executed(streaming):
    program = python("print(ascii([os.environ[name] for name in ('map_input_file', 'my_value', 'V')] + os.listdir()))")
    job = Job(f"-mapper say {MAP_ONLY}", {f"in/{HOSTILE}": "", f"lib/{HOSTILE}": "", "say": program})
    parts = streaming.parts(
        job, "-file", f"lib/{HOSTILE}", "-D", f"my.value={HOSTILE}", "-D", f"{HOSTILE}=1", "-cmdenv", f"V={HOSTILE}"
    )
    url = f"file:{streaming.shell.folder}/in/{HOSTILE}"
    listings = [[HOSTILE, "say"], ["say", HOSTILE]]
    assert parts["part-00000"].decode() in [f"{[url, HOSTILE, HOSTILE, *names]!a}\t\n" for names in listings]
    assert os.listdir(streaming.notes) == ["idle"]


def test_a_name_that_is_not_utf8_reaches_the_mapper(in_process):
    job = mapped_by('cat; basename "$map_input_file"', {os.fsdecode(b"in/\xff"): ""})
    assert in_process.parts(job) == {"part-00000": b"\xff\t\n"}


def test_a_program_changes_no_shipped_file(in_process):
    files = {"in": "", "small": "kept\n", "large": "kept\n" * 300_000}
    job = mapped_by("chmod u+w small large; echo x >>small; echo x >>large; touch new", files, "-files small,large")
    in_process.parts(job)
    folder = in_process.shell.folder
    assert {name: (folder / name).read_text() for name in files} == files
    assert not any((folder / name).stat().st_mode & 0o111 for name in [*files, "bin/map"])
    assert sorted(os.listdir(folder)) == ["bin", "in", "large", "small"]


def test_a_script_imports_the_module_that_is_shipped_beside_it(in_process):
    files = {"in": "", "a/map.py": python("import tides; print(tides.HIGH)"), "b/tides.py": "HIGH = 7\n"}
    assert in_process.parts(Job("-files a/map.py,b/tides.py -mapper map.py", files)) == {"part-00000": b"7\t\n"}


def test_files_that_a_command_names_need_no_shipping(in_process):
    """As in Hadoop's local mode, whose programs run in the user's folder."""
    files = PAIRS | {"bin/pick": sh('exec grep -f "$1"'), "lists/wanted": "fig\n"}
    assert in_process.parts(Job("-mapper 'bin/pick lists/wanted'", files)) == {"part-00000": b"fig\t7\n"}


def test_the_report_has_the_counters(in_process):
    done = in_process.run(mapped_by("echo reporter:counter:g,c,5 >&2; cat"), "--json", "-q")
    assert done.err == b"" and json.loads(done.out)["counters"]["g,c"] == 5


def test_a_dry_run_starts_no_program(streaming):
    done = streaming.run(mapped_by("touch $NOTES/ran"), "--dry-run")
    assert done.status == 0 and b"map" in done.out
    assert os.listdir(streaming.notes) == ["idle"] and not streaming.output.exists()


def test_secrets_are_not_stored(streaming, tmp_path):
    streaming.shell.env["XDG_STATE_HOME"] = str(tmp_path / "state")
    secrets = "-cmdenv", "A=hush1", "-D", "fs.s3a.secret.key=hush2", "--D=db.password=hush3", "--cmdenv=B=hush4"
    done = streaming.run(Job(CAT, PAIRS), *secrets, "--json")
    stored = [path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()]
    assert done.status == 0 and any(b"db.password" in content for content in stored)
    assert not any(b"hush" in content for content in [*stored, done.out, done.err])


@pytest.mark.slow
def test_the_output_of_one_job_is_the_input_of_the_next(streaming):
    assert streaming.run(SCENARIOS["word count with a combiner"]).status == 0
    swap = """awk '{ print $2 "\\t" $1 }'"""
    done = streaming.shell.run(
        "streaming", "-input", "out", "-output", "next", "-mapper", swap, "-reducer", "tail -n 1"
    )
    assert done.status == 0 and done.err.startswith(b"Counters: ")
    assert read_parts(streaming.shell.folder / "next") == {"part-00000": b"4\tthe\n"}


def test_programs_never_run_in_the_driver(in_process):
    """A task ends all children of its process, and the driver may have others, such as that of ``2> >(tee log)``."""
    job = Job("""-mapper "sh -c 'echo $PPID'" """, {"in": ""})
    assert int(in_process.parts(job)["part-00000"]) != os.getpid()
