"""Completion in real shells, as far as they are installed, from scripts that the parsers themselves wrote."""

import os
import shutil
import subprocess

import pytest

from mrcore.cli.parsing import build_parser
from mrcore.cli.tools.command_tree import commands
from mrcore.cli.tools.completion import SHELLS
from mrcore.cli.tools.completion_scripts import script

JOBS = ("20261201-120000-0123ab", "20261202-120000-0123ab")


@pytest.fixture
def here(tmp_path):
    """A folder with files, and the records of two jobs."""
    for job in JOBS:
        (tmp_path / "state" / "mrcore" / "jobs" / job).mkdir(parents=True)
    (tmp_path / "here" / "folder x").mkdir(parents=True)
    (tmp_path / "here" / "file.txt").write_text("")
    for shell in SHELLS:
        (tmp_path / shell).write_text(script(shell, list(commands(build_parser()))))
    return tmp_path


def ask(folder, *command: str) -> list[str]:
    """What a shell prints, by lines."""
    env = {"PATH": os.environ["PATH"], "HOME": str(folder), "XDG_STATE_HOME": str(folder / "state"), "TERM": "dumb"}
    done = subprocess.run(
        command,
        cwd=folder / "here",
        env=env,
        capture_output=True,
        text=True,
        timeout=60,
        check=True,
        stdin=subprocess.DEVNULL,
    )
    assert not [line for line in done.stderr.splitlines() if "compopt" not in line]  # of no use outside a prompt
    return done.stdout.splitlines()


CASES = {  # what stands before the cursor: some of what may follow, and some that may not
    "mrcore wordc": (["wordcount"], ["top"]),
    "mrcore ": (["wordcount", "run", "jobs", "help", "completion"], ["list", "file.txt"]),
    "mrcore --v": (["--version"], ["--top"]),
    "mrcore wordcount --to": (["--top", "--tokenizer"], ["--of"]),
    "mrcore wordcount --tokenizer ": (["whitespace", "ascii", "unicode", "regex:"], ["file.txt", "--top"]),
    "mrcore wordcount --progress o": (["on", "off"], ["auto"]),
    "mrcore wordcount f": (["file.txt"], ["wordcount"]),
    "mrcore wordcount --lower file.txt f": (["file.txt"], []),
    "mrcore run f": (["file.txt"], []),
    "mrcore distinct --of ": (["tokens", "lines"], []),
    "mrcore wordcount --split f": (["file"], ["file.txt"]),
    "mrcore wordcount --tmp f": ([], ["file.txt"]),
    "mrcore jobs ": (["list", "show", "logs", "cancel"], ["wordcount"]),
    "mrcore jobs show ": (["last", *JOBS], ["file.txt"]),
    "mrcore jobs show 20261202": ([JOBS[1]], [JOBS[0]]),
    "mrcore jobs logs --f": (["--failed"], ["--wait"]),
    "mrcore stream ": (["run", "list", "show", "stop", "drain", "inspect", "replay"], ["wordcount"]),
    "mrcore stream stop f": (["folder x"], ["file.txt"]),
    "mrcore stream run --sync ": (["epoch", "interval", "none"], ["file.txt"]),
    "mrcore trace l": (["last"], [JOBS[0]]),
    "mrcore help w": (["wordcount"], ["top"]),
    "mrcore completion z": (["zsh"], ["bash"]),
}


def test_bash_completion_offers_the_expected_words(here):
    questions = []
    for line in CASES:
        words = " ".join(f"'{word}'" for word in line.split(" "))
        at = "COMP_CWORD=$((${#COMP_WORDS[@]} - 1))"
        questions.append(f"COMP_WORDS=({words}); {at}; _mrcore; printf '%s;' \"${{COMPREPLY[@]}}\"; echo")
    answers = ask(here, "bash", "--norc", "-c", f"source {here}/bash\n" + "\n".join(questions))
    for line, answer in zip(CASES, answers, strict=True):
        check(line, answer.split(";"))


def test_bash_completes_values_after_an_equals_sign_but_not_after_two_dashes(here):
    words = "mrcore wordcount --progress = o"
    question = f'COMP_WORDS=({words}); COMP_CWORD=4; _mrcore; echo "${{COMPREPLY[@]}}"'
    assert ask(here, "bash", "--norc", "-c", f"source {here}/bash\n{question}") == ["on off"]
    question = 'COMP_WORDS=(mrcore run j.py -- --t); COMP_CWORD=4; _mrcore; echo "${COMPREPLY[@]}."'
    assert ask(here, "bash", "--norc", "-c", f"source {here}/bash\n{question}") == ["."]


def test_bash_completes_folders_and_names_with_spaces(here):
    question = 'COMP_WORDS=(mrcore wordcount --tmp fo); COMP_CWORD=3; _mrcore; echo "${COMPREPLY[0]}"'
    assert ask(here, "bash", "--norc", "-c", f"source {here}/bash\n{question}") == ["folder x"]


@pytest.mark.skipif(shutil.which("fish") is None, reason="fish is not installed: bash alone was asked")
def test_fish_completion_offers_the_expected_words(here):
    questions = "\n".join(f"complete -C '{line}' | string split -f1 \\t | string join ';'; echo end" for line in CASES)
    answers = "\n".join(ask(here, "fish", "--no-config", "-c", f"source {here}/fish\n{questions}")).split("end\n")
    for line, answer in zip(CASES, [one.removesuffix("end") for one in answers], strict=True):
        check(line, answer.replace("\n", ";").split(";"))


@pytest.mark.skipif(shutil.which("zsh") is None, reason="zsh is not installed: bash alone was asked")
def test_the_zsh_completion_script_parses_and_registers(here):
    assert ask(here, "zsh", "-f", "-n", str(here / "zsh")) == []
    load = f"autoload -Uz compinit; compinit -u -d {here}/dump; source {here}/zsh; print $_comps[mrcore]"
    assert ask(here, "zsh", "-f", "-c", load) == ["_mrcore"]


def check(line: str, answer: list[str]) -> None:
    some, none = CASES[line]
    assert set(some) <= set(answer), (line, answer)
    assert not set(none) & set(answer), (line, answer)


def test_everything_that_can_be_typed_is_in_the_tables():
    """An option whose metavar means nothing to a shell is a KeyError here."""
    found = {command.path: command for command in commands(build_parser())}
    assert {("wordcount",), ("jobs", "show"), ("help",)} <= found.keys()
    for path, command in found.items():
        names = {name for flag in command.flags for name in flag.names}
        assert "--help" in names, path
        assert all(command.about for _ in [0] if path)
    values = {name: flag.value for flag in found["wordcount",].flags for name in flag.names}
    assert values["--lower"] is None
    assert values["--progress"].words == ("auto", "on", "off")
    assert values["-o"].kind == "file"
