"""Recognizes jobs that were written for another framework, and explains how to port or run them.

A file is also recognized by its source text, because its framework may be missing, or may fail to import on this
version of Python.
"""

from __future__ import annotations

import re

from mrcore.base.shell import quote, quote_path
from mrcore.errors import UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection

FRAMEWORKS = ("mrjob", "pydoop", "dumbo", "luigi", "hadoopy")

_PORTED_SIGNATURES = {
    "mapper": "map(self, record, ctx)",
    "combiner": "combine(self, key, values, ctx)",
    "reducer": "reduce(self, key, values, ctx)",
}
_JOB_METHODS = (*_PORTED_SIGNATURES, "map", "reduce", "steps")
_NEW_CLASS = (
    "write a class derived from mr.MapReduce, with encoding = 'utf-8', whose map(self, record, ctx) and "
    "reduce(self, key, values, ctx) yield (key, value) pairs"
)
_IMPORT = rf"(?m)^[ \t]*(?:from|import)[ \t]+({'|'.join(FRAMEWORKS)})\b"
_READS_STDIN = r"\bsys\.stdin\b|\bfileinput\b|\bfrom[ \t]+sys[ \t]+import\b.*\bstdin\b|(?<![\w.])(?:raw_)?input\("


def refuse_foreign_class(job: object) -> None:
    """Raises ``UsageError`` if a class or an object looks like a job but is not derived from ``MapReduce``."""
    job_class = job if isinstance(job, type) else type(job)
    packages = [str(base.__module__).partition(".")[0] for base in job_class.__mro__]
    if "mrcore" in packages:
        return
    framework = next((package for package in packages[1:] if package in FRAMEWORKS), "")
    user_classes = [base for base, package in zip(job_class.__mro__, packages, strict=True) if package != framework]
    methods = [name for name in _JOB_METHODS if any(name in vars(base) for base in user_classes)]
    if framework:
        base = job_class.__mro__[packages.index(framework, 1)].__name__
        problem = f"{job_class.__name__} is derived from {framework}'s {base}, which mrcore does not run"
        raise UsageError(f"not a job: {problem}: {_remedy(framework, methods)}")
    # map() alone is not enough for an object, because data frames have it too.
    if methods and (job_class is job or "mapper" in methods or {"map", "reduce"} <= {*methods}):
        raise UsageError(f"not a job: {job_class.__name__} is not derived from mr.MapReduce: {_remedy('', methods)}")


def refuse_foreign_source(text: str, path: str) -> None:
    """Raises ``UsageError`` if a source file that has no mrcore job appears to be written for another framework."""
    functions = re.findall(r"(?m)^[ \t]*def[ \t]+(\w+)", text)
    has_class = re.search(r"(?m)^class\b", text) is not None
    if (imported := re.search(_IMPORT, text)) is not None and (has_class or "mrcore" not in text):
        framework = imported[1]
        remedy = _remedy(framework, functions) if has_class else _NEW_CLASS
        raise UsageError(f"not a job: {shown(path)} is written for {framework}, which mrcore does not run: {remedy}")
    if "mrcore" in text:
        return
    if re.search(_READS_STDIN, text):  # as the mappers and reducers of Hadoop Streaming do
        raise UsageError(f"not a job: {shown(path)} reads standard input: {streaming_remedy(path, 'python3 ')}")
    if "mapper" in functions:
        raise UsageError(f"not a job: {shown(path)} has a function mapper(), but no class: {_NEW_CLASS}")


def streaming_remedy(path: str, interpreter: str = "") -> str:
    """Returns advice with the command that runs the program at ``path`` as a Hadoop Streaming job."""
    import os

    name = os.path.basename(path)
    # Hadoop splits the command again, by rules of its own.
    program = f"./{name}" if name.startswith("-") else name
    command = interpreter + (f'"{program}"' if " " in name or "'" in name else program)
    role = "-mapper cat -reducer" if "reduc" in name.lower() else "-mapper"
    return f"run it with: mrcore streaming -input PATH -output DIR -file {quote_path(path)} {role} {quote(command)}"


def _remedy(framework: str, methods: Collection[str]) -> str:
    """Returns advice on porting a job with the given methods from ``framework``, which is empty if it is unknown."""
    if framework not in ("", "mrjob", "luigi") or not ("mapper" in methods or (not framework and "map" in methods)):
        remedy = _NEW_CLASS
    elif "mapper" in methods:
        renames = [f"{old}() to {new}" for old, new in _PORTED_SIGNATURES.items() if old in methods]
        in_place_of = f" in place of {framework}" if framework else ""
        remedy = (
            f"derive the class from mr.MapReduce{in_place_of}, set encoding = 'utf-8', and change {', '.join(renames)}"
        )
    else:
        signatures = [new for new in _PORTED_SIGNATURES.values() if new.partition("(")[0] in methods]
        remedy = f"derive it from mr.MapReduce, with {' and '.join(signatures)}"
    if "steps" in methods:
        remedy += "; give each step a class, and chain them: mr.read_text(paths).map_reduce(A).map_reduce(B)"
    if framework == "mrjob":
        remedy += "; or see 'Running mrjob jobs unchanged' in docs/guides/hadoop.md"
    return remedy
