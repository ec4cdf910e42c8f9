"""sort, grep, the row options, the corpus commands and streaming as jobs of the service."""

import json
import shlex

import pytest
from crawl_reference import record, write_model, write_tokenizer

import mrcore as mr
from mrcore.cli.parsing import parse
from mrcore.cli.served_inputs import check_inputs
from mrcore.cli.service.submit import _options_of
from mrcore.cli.service.submitted_verbs import grammar
from mrcore.errors import InputError, UsageError
from mrcore.service.command_line import CommandLines
from mrcore.service.messages import Submission
from mrcore.service.refusal import Refusal
from mrcore.service.settings import Settings
from mrcore.storage.outputs.output_owners import Submitter
from tests.stages.hadoop.scenarios import conf_of, setting, zip_of

GRAMMAR = grammar()
NEEDED = {  # what a submission of a verb cannot do without
    "grep": {"regexp": "a"}, "classify": {"model": "file"}, "decontaminate": {"against": "file"},
    "mix": {"tokens": 9, "tokenizer": "file"}, "tokenize": {"tokenizer": "file"}, "streaming": {"mapper": "cat"},
    "top": {"top": 1}, "ngrams": {"n": 2},
}  # fmt: skip
PATH_OPTIONS = [
    (verb, name)
    for verb, options in GRAMMAR.verbs.items()
    for name, option in options.items()
    if option.kind in ("path", "paths")
]


@pytest.fixture
def root(tmp_path, monkeypatch):
    """An allowed folder, beside a file that is not allowed."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    (tmp_path / "state" / "mrcore" / "service").mkdir(parents=True)
    (tmp_path / "outside").write_text("secret\n")
    (folder := tmp_path / "data").mkdir()
    (folder / "file").write_text("a\n")
    return folder


def words_of(root, verb, *, settings=(), **fields):
    lines = CommandLines(Settings(GRAMMAR, (str(root),), 1 << 30, **dict(settings)), None)
    given = {"inputs": ["file=1" if verb == "mix" else "file"], "output": "out" if verb == "streaming" else None}
    given |= fields | {"options": NEEDED.get(verb, {}) | fields.get("options", {})}
    return lines.of(Submission(verb, **given), Submitter("ann", False))[0]


def test_no_option_reaches_a_path_outside_the_roots(root):
    assert {name for _, name in PATH_OPTIONS} >= {"against", "report", "model", "tokens", "file", "files", "domains"}
    for verb, name in PATH_OPTIONS:
        with pytest.raises(Refusal, match="not allowed"):
            words_of(root, verb, options={name: "../outside"})


@pytest.mark.parametrize(
    ("verb", "fields", "said"),
    [
        ("mix", {"inputs": ["file=1", "../outside=1"]}, "not allowed: ../outside"),
        ("mix", {"inputs": ["file"]}, "write PATH=WEIGHT"),
        ("block", {"options": {"domains": ["file", "../outside"]}}, "not allowed"),
        ("classify", {"options": {"model": "owner/name"}}, "the service fetches no models"),
        ("stats", {"options": {"tokens": "gpt2"}}, "the service fetches no models"),
        ("stats", {"output": "out"}, "stats takes no output"),
        ("dedup", {"reducers": 2}, "dedup takes no reducers"),
        ("dedup", {"options": {"report": "."}}, "not allowed as output"),
        ("dedup", {"options": {"report": "file"}}, "output exists"),
        ("sort", {"output": "file"}, "output exists"),
        ("sort", {"options": {"files0-from": "file"}}, "no option 'files0-from'"),
        ("sort", {"options": {"T": "/"}}, "not allowed"),
        ("sort", {"options": {"k": "1", "key": "2"}}, "k and key are the same option"),
        ("grep", {"options": {"regexp": []}}, "grep needs a pattern"),
        ("streaming", {"inputs": ["file,s3://bucket/a"]}, "s3:"),
        ("streaming", {"inputs": ["file,{outside}"]}, "not allowed"),
        ("streaming", {"options": {"files": "file,../outside#a"}}, "not allowed"),
        ("streaming", {"options": {"archives": "#a,../outside#b"}}, "not allowed"),
        ("streaming", {"output": "../out"}, "not allowed"),
        ("streaming", {"options": {"D": "fs.s3a.secret.key=x"}}, "looks like a secret"),
        ("streaming", {"settings": {"takes_bundles": False}}, "submitted code"),
        ("score", {"settings": {"takes_bundles": False, "jobs_dir": "/"}, "file": "m.py"}, "submitted code"),
        ("rewrite", {"settings": {"takes_bundles": False, "jobs_dir": "/"}, "file": "m.py"}, "submitted code"),
    ],
)
def test_invalid_fields_of_a_verb_are_refused(root, verb, fields, said):
    if "inputs" in fields:
        fields = fields | {"inputs": [path.format(outside=root.parent / "outside") for path in fields["inputs"]]}
    with pytest.raises(Refusal, match=said):
        words_of(root, verb, **fields)


@pytest.mark.parametrize(
    "line",
    [
        "sort in/link",
        "grep a in",
        "grep a in/*",
        "grep -f in/link file",
        "dedup in",
        "extract in",
        "decontaminate --against in file",
        "block --urls in/l* file",
        "mix in=1 --tokens 1 --tokenizer file",
        "tokenize --tokenizer in file",
        "stats --tokens in/tokenizer.json file",
        "streaming -input in -output o",
    ],
)
def test_a_job_follows_no_link_outside(root, monkeypatch, line):
    monkeypatch.chdir(root)
    (root / "in").mkdir()
    (root / "in" / "tokenizer.json").touch()
    for name in ("link", "tokenizer_config.json"):
        (root / "in" / name).symlink_to(root.parent / "outside")
    with pytest.raises(InputError, match="not allowed"):
        check_inputs(parse(line.split()), [str(root)])


def test_grep_runs_locally_on_a_service_with_a_cluster(root):
    settings = {"cluster": ("--coordinator=head",)}
    assert "--executor=cluster" in words_of(root, "sort", settings=settings)
    assert "--executor=cluster" not in words_of(root, "grep", settings=settings)


@pytest.mark.parametrize(
    "line",
    [
        "sort -t- -k2,2nr -k1 -fu",
        "sort -C -V",
        "grep -e -x -e --help -vhc --include a --exclude b",
        "grep -ql -- -a",
        "grep -i --no-ignore-case -H a",
        "mask --no-email --ip x",
        "dedup --near",
        "decontaminate -n 3 --against {root}/file",
        "tokenize --no-eos --tokenizer {root}/file",
        "convert --lazy-quotes --no-skip-spaces",
        "convert --where=-n>1 --select a --unique --sort a:desc --sample 5% --seed 0",
        "wordcount --stop-words english",
    ],
)
def test_the_job_gets_the_options_that_were_typed(root, line):
    verb, *words = [*line.format(root=root).split(), f"{root}/file"]
    options = _options_of(parse(["submit", "--name", "sort", verb, *words]), is_local=True)
    lines = CommandLines(Settings(GRAMMAR, (str(root),), 1 << 30), None)
    served = parse(lines.of(Submission(verb, ["file"], options=options), Submitter("ann", False))[0])
    typed = parse([verb, *words])
    for arguments in (served, typed):
        arguments.parser = None
        arguments.memory = None
        arguments.letters = sorted(getattr(arguments, "letters", ()))
    assert vars(served) == vars(typed)


def test_the_long_key_option_sets_the_submission_key_and_not_the_sort_key():
    for line in ("submit --key K sort -k2 a", "submit sort -k2 --key K a"):
        arguments = parse(line.split())
        assert (arguments.submission_key, _options_of(arguments, is_local=True)) == ("K", {"key": ["2"]})
    with pytest.raises(UsageError, match="write --memory SIZE"):
        _options_of(parse(["submit", "sort", "-S1G", "a"]), is_local=True)


@pytest.fixture(scope="module")
def corpus(service):
    """The service, with documents, models and a table."""
    data = service.data
    (data / "docs").mkdir()
    texts = ["the house of a@example.org", "der und das", "the house of a@example.org"]
    lines = [json.dumps({"text": text, "url": f"https://d{at}.example/"}) + "\n" for at, text in enumerate(texts)]
    (data / "docs" / "a.jsonl").write_text("".join(lines))
    (data / "domains").write_text("d1.example\n")
    (data / "c.wet").write_bytes(record("conversion", b"hello"))
    (data / "t.csv").write_text("k,n\n-a,2\nb,10\nb,10\n")
    (data / "model.py").write_text("def score(texts, more):\n    return [len(text) + int(more) for text in texts]\n")
    (data / "clean.py").write_text("def extended(text, ending):\n    return text + ending\n")
    write_model(data / "languages.bin")
    write_tokenizer(data / "tokenizer")
    return service


@pytest.mark.slow
@pytest.mark.parametrize(
    "line",
    [
        "sort -t, -k2,2nr t.csv",
        "grep -n -e -a t.csv",
        "grep nothing t.csv",
        "grep -q b t.csv",
        "grep -chf domains docs",
        "convert --where n>1 --unique --sort n:desc --sample 2 t.csv",
        "extract c.wet",
        "block --domains domains docs",
        "classify --model languages.bin --keep de docs",
        "score model.py --min 20 docs -- 1",
        "rewrite clean.py docs -- !",
        "quality --mark q docs",
        "dedup --near docs",
        "decontaminate -n 2 --against docs docs",
        "mask docs",
        "stats --tokens tokenizer docs",
        "shuffle --seed 2 docs",
        "mix docs/=1 --tokens 40 --tokenizer tokenizer",
    ],
)
def test_a_submitted_command_prints_what_it_prints_here(corpus, line):
    here = corpus.command(*line.split())
    there = corpus.command("submit", "--wait", *line.split())
    assert here.returncode == ("nothing" in line), here.stderr
    assert (there.returncode, there.stdout) == (here.returncode, here.stdout), there.stderr
    assert corpus.get("jobs?limit=1")["jobs"][0]["state"] == "succeeded"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "names"),
    [
        ("dedup docs -o unique --report reports", ["a.jsonl"]),
        ("sort t.csv -o sorted.txt", ["sorted.txt"]),
        ("sort t.csv -o sorted/", ["part-00000"]),
        ("grep b t.csv --output found", ["found"]),
        ("tokenize --tokenizer tokenizer docs --to npy -o shards", ["part-00000.npy"]),
    ],
)
def test_outputs_can_be_fetched_and_have_an_owner(corpus, tmp_path, line, names):
    done = corpus.command("submit", *line.split())
    assert done.returncode == 0, done.stderr
    job = corpus.ended(done.stdout.decode().strip())
    assert job["state"] == "succeeded", job["error"]
    assert corpus.command("jobs", "output", job["id"], "--server", corpus.url, "-o", tmp_path / "copy").returncode == 0
    assert all((tmp_path / "copy" / name).stat().st_size for name in names)
    again = job["submission"] | {"options": job["submission"].get("options", {}) | {"overwrite": True}}
    other = corpus.new_token(f"other-{job['id']}", "submitter")
    assert corpus.ask("POST", "jobs", again, token=other).is_problem(403, "not_owner")


@pytest.mark.slow
def test_streaming_uploads_its_files_and_hides_its_variables(service, tmp_path):
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin" / "m.sh").write_text(
        '#!/bin/sh\nwhile read -r line; do echo "$(cat word) $SAID $a_b $line"; done\n'
    )
    (tmp_path / "r.sh").write_text("tr a-z A-Z\n")
    (tmp_path / "w.txt").write_text("hello")
    line = (
        f"submit --wait streaming -D a.b=c -files w.txt#word -file bin/m.sh -mapper bin/m.sh -reducer 'sh r.sh' "
        f"-cmdenv SAID=private -input {service.data}/text -output {service.data}/streamed -numReduceTasks 2"
    )
    done = service.command(*shlex.split(line), cwd=tmp_path)
    assert done.returncode == 0, done.stderr
    parts = [path.read_bytes() for path in (service.data / "streamed").glob("part-*")]
    assert sorted(parts) == [b"", b"HELLO PRIVATE C TO BE OR NOT TO BE\t\n"]
    assert b"Map input records=1" in done.stderr
    identity = service.get("jobs?verb=streaming")["jobs"][0]["id"]
    assert "private" not in json.dumps(service.get(f"jobs/{identity}"))


@pytest.mark.slow
def test_streaming_takes_archives_and_configurations_from_either_machine(service, tmp_path):
    for folder, flag in (tmp_path, ""), (service.data, "--on-server"):
        (folder / "a.zip").write_bytes(zip_of("map", b"#!/bin/sh\necho $a $b $(wc -w)\n"))
        (folder / "a.xml").write_text(conf_of(setting("a", "file"), setting("b", "file")))
        output = service.data / f"unpacked{flag}"
        line = f"submit --wait {flag} streaming -archives a.zip#env -conf a.xml -D b=option -mapper env/map"
        done = service.command(*line.split(), "-input", service.data / "text", "-output", output, cwd=folder)
        assert done.returncode == 0, done.stderr
        assert (output / "part-00000").read_text() == "file option 6\t\n"


@pytest.mark.slow
def test_the_client_names_files_of_the_service(service):
    (service.data / "there.sh").write_text("#!/bin/sh\ntr -d ' '\n")
    client = mr.Client(service.url, token_file=service.state / "token")
    options = {"mapper": "m", "files": f"{service.data}/there.sh#m"}
    job = client.submit("streaming", service.data / "text", service.data / "joined", options=options, reducers=1)
    assert list(job.wait().read()) == [b"tobeornottobe\t"]
