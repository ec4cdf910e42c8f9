"""Reads the XML files of ``-conf`` by the rules of Hadoop's ``Configuration``.

A later value replaces an earlier one, unless the property was marked final. An empty value replaces nothing. Only local
files are read, and external entities are not resolved.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from xml.etree import ElementTree

from mrcore.base.config import MIB
from mrcore.base.notes import note
from mrcore.base.urls import refuse_url
from mrcore.errors import InputError, shown
from mrcore.stages.hadoop.properties import present_name
from mrcore.stages.hadoop.syntax import path_of
from mrcore.storage.filesystem.files import reading

_FILE_BYTES_MAX = 4 * MIB  # all of Hadoop's defaults, with their descriptions, take less than 1 MiB
_DEPTH_MAX = 64  # maximum nesting depth, counting both elements and included files
_FORM = "write <configuration><property><name>NAME</name><value>VALUE</value></property></configuration>"
_VARIABLE = re.compile(r"\$\{env\.(?P<name>\w+)(?:(?P<operator>:?-)(?P<default>[^}$ ]*))?\}")


def assignments_in(paths: Iterable[str]) -> list[str]:
    """Returns the properties in Hadoop XML configuration files as ``NAME=VALUE`` strings.

    Raises:
        InputError: a file cannot be read, or is not a valid configuration.
        UsageError: a path is a URL.
    """
    assignments: dict[str, str] = {}
    final_names: set[str] = set()
    for path in map(path_of, paths):
        for element in _properties_in(_root_of(path), path, 0):
            fields = element.attrib | {_tag_of(child): child.text for child in element if child.text}
            # Decode as command-line arguments are decoded, so that programs receive UTF-8 in any locale.
            fields = {tag: os.fsdecode(text.encode()) for tag, text in fields.items()}
            spelling = fields.get("name", "").strip()
            name = present_name(spelling)
            if value := fields.get("value"):
                if not spelling or "=" in spelling:
                    raise _invalid(path, f"a property has the invalid name {spelling!r}")
                assignment = f"{spelling}={_VARIABLE.sub(_value_of_variable, value)}"
                if name not in final_names:
                    assignments[name] = assignment
                elif assignment != assignments.get(name):
                    note(f"{spelling} is final, so its later value in {shown(path)} is ignored, as in Hadoop")
            if fields.get("final") == "true":
                final_names.add(name)
    return list(assignments.values())


def _root_of(path: str) -> ElementTree.Element:
    """Parses a local XML configuration file, and returns its root element."""
    refuse_url(path, "a file of -conf")
    with reading(os.fsencode(path)), open(path, "rb") as file:
        text = file.read(_FILE_BYTES_MAX + 1)
    if len(text) > _FILE_BYTES_MAX:
        raise _invalid(path, f"it has more than {_FILE_BYTES_MAX // MIB} MiB", "ship large values with -files")
    try:
        root = ElementTree.fromstring(text)
    except ElementTree.ParseError as error:
        raise _invalid(path, str(error)) from None
    except (LookupError, ValueError) as error:  # the declared encoding is unknown or unsupported
        raise _invalid(path, str(error), "save and declare it as UTF-8") from None
    if _tag_of(root) not in ("configuration", "property"):
        raise _invalid(path, f"its root is <{_tag_of(root)}>, but must be <configuration> or <property>")
    return root


def _properties_in(element: ElementTree.Element, path: str, depth: int) -> Iterator[ElementTree.Element]:
    """Yields the ``<property>`` elements at or below ``element``, following XInclude references to other files."""
    if depth > _DEPTH_MAX:
        raise _invalid(
            path,
            f"elements and included files are nested more than {_DEPTH_MAX} levels deep",
            "remove any circular include",
        )
    if _tag_of(element) == "property":
        yield element
        return
    if _tag_of(element) == "include" and (href := path_of(element.get("href", ""))):
        refuse_url(href, f"a file that {shown(path)} includes")
        included = os.path.join(os.path.dirname(path), href)
        if os.path.exists(included):
            yield from _properties_in(_root_of(included), included, depth + 1)
            return
        if "fallback" not in map(_tag_of, element):
            raise _invalid(path, f"it includes {shown(included)}, which is missing", "correct the href")
    for child in element:
        yield from _properties_in(child, path, depth + 1)


def _value_of_variable(reference: re.Match[str]) -> str:
    """Expands ``${env.NAME}``. A default after ``-`` or ``:-`` has the same meaning as in a shell."""
    value = os.environ.get(reference["name"])
    if value is None or (not value and reference["operator"] == ":-"):
        return reference["default"] if reference["operator"] else reference[0]
    return value


def _tag_of(element: ElementTree.Element) -> str:
    return element.tag.rpartition("}")[2]  # Hadoop ignores namespaces


def _invalid(path: str, problem: str, remedy: str = _FORM) -> InputError:
    return InputError(f"invalid configuration: {shown(path)}: {problem}: {remedy}")
