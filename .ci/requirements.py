"""What pyproject.toml asks for, one requirement a line, and what an environment holds; CI feeds pip with it.

``python .ci/requirements.py NAME...`` prints the requirements of ``run``, which is the package itself, of ``build``, or
of an extra; ``lowest`` is ``run`` and the extras for users, each at its lowest allowed version. ``installed`` prints
all that this interpreter's environment holds but mrcore and pip, with exact versions; ``recorded FILE`` compares that
with a file of constraints, prints the differences and ends with 1 if there are any.
"""

from __future__ import annotations

import re
import sys
import tomllib
from importlib.metadata import distributions

NOT_OURS = {"mrcore", "pip"}
FOR_USERS = ("arrow", "cluster", "fast", "service")


def requirements(name: str) -> list[str]:
    with open("pyproject.toml", "rb") as file:
        described = tomllib.load(file)
    project = described["project"]
    lists = {**project["optional-dependencies"], "run": project["dependencies"]}
    lists["build"] = described["build-system"]["requires"]
    lists["lowest"] = [lowest(each) for name in ("run", *FOR_USERS) for each in lists[name]]
    if name not in lists:
        raise SystemExit(f"pyproject.toml has no requirements of the name {name}: one of {', '.join(sorted(lists))}")
    return list(lists[name])


def lowest(requirement: str) -> str:
    """``numpy>=1.26,<3`` to ``numpy==1.26``; a requirement without a lowest version is an error."""
    found = re.fullmatch(r"([A-Za-z0-9._-]+)>=([0-9.]+)(,[^;]*)?(;.*)?", requirement)
    if found is None:
        raise SystemExit(f"pyproject.toml: {requirement}: names no lowest version: write NAME>=VERSION")
    return f"{found[1]}=={found[2]}{found[4] or ''}"


def installed() -> list[str]:
    found = {re.sub(r"[-_.]+", "-", each.name).lower(): each.version for each in distributions()}
    return sorted(f"{name}=={version}" for name, version in found.items() if name not in NOT_OURS)


def recorded(path: str) -> list[str]:
    with open(path) as file:
        return sorted(line.strip() for line in file if line.strip() and not line.startswith("#"))


def differences(path: str) -> list[str]:
    here = set(installed())
    there = set(recorded(path))
    missing = [f"installed, not in {path}: {each}" for each in sorted(here - there)]
    return missing + [f"in {path}, not installed: {each}" for each in sorted(there - here)]


def main(arguments: list[str]) -> int:
    match arguments:
        case ["recorded", path]:
            found = differences(path)
            print(*found, sep="\n", end="\n" if found else "")
            return int(bool(found))
        case ["installed"]:
            print(*installed(), sep="\n")
        case [_, *_]:
            print(*(each for name in arguments for each in requirements(name)), sep="\n")
        case _:
            print(__doc__, file=sys.stderr)
            return 2
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
