"""The files, names, targets, options and messages that the contributor and tuning pages mention exist."""

import re
from pathlib import Path

from mrcore.streaming.planner.stream_options import OPTIONS, flag_of

ROOT = Path(__file__).parents[2]
PATH = r"(?:mrcore|csrc|tests|docs|benchmarks|\.ci)/[\w./-]*|setup\.py|CHANGELOG\.md"
FOR_CONTRIBUTORS = [ROOT / "CONTRIBUTING.md", *sorted((ROOT / "docs" / "internals").rglob("*.md"))]


def prose(*pages):
    return " ".join([word for page in pages for word in (ROOT / page).read_text().split()])


def test_each_path_for_contributors_exists():
    paths = re.findall(PATH, " ".join(re.findall(r"`([^`]+)`", prose(*FOR_CONTRIBUTORS).replace("```", "`"))))
    assert len(paths) > 50
    assert [path for path in paths if not (ROOT / path).exists()] == []


def test_each_name_for_contributors_is_in_its_file():
    places = re.findall(rf"`(\w+)` (?:of|in) `({PATH})`", prose(*FOR_CONTRIBUTORS))
    assert len(places) > 10
    assert [(name, path) for name, path in places if not re.search(rf"\b{name}\b", (ROOT / path).read_text())] == []


def test_each_make_target_is_documented_for_contributors():
    targets = re.findall(r"^(\w+):", (ROOT / "Makefile").read_text(), re.MULTILINE)
    assert set(re.findall(r"`make (\w+)`", prose("CONTRIBUTING.md"))) == set(targets)


def test_the_options_counters_and_messages_for_tuning_exist():
    code = "\n".join([path.read_text() for path in (ROOT / "mrcore").rglob("*.py")])
    code += "".join(f'"{flag_of(name)}"' for name in OPTIONS)
    text = prose("docs/operations/tuning.md").replace("```", "`")
    spans = " ".join(re.findall(r"`([^`]+)`", text))
    options = [f'"{option}"' for option in re.findall(r"--[a-z-]+", spans)]
    messages = re.findall(r'"([^"]+)"', re.sub(r"`[^`]+`", "", text))
    assert options and messages
    assert [one for one in (*options, *re.findall(r"\w+_\w+", spans), *messages) if one not in code] == []
