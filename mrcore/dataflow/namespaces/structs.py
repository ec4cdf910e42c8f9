"""The methods of ``.struct``."""

from __future__ import annotations

from typing import NoReturn

from mrcore.dataflow.namespaces import Namespace
from mrcore.engine.expr.expressions import Call, Lit
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.dataflow.expr.expressions import Expr


class StructMethods(Namespace):
    """``col("user").struct``: the methods of structs, and of the objects in JSON.

    Example:
        >>> events = mr.read_jsonl("events.jsonl")
        >>> events.group_by(mr.col("user").struct["country"]).len().show()
        country  len
        string   int
        DE       3
        FR       1
    """

    __slots__ = ()

    def field(self, name: str) -> Expr:
        """The value of a field, in a column named after that field. It is null if the struct is null.

        Example:
            >>> mr.read_jsonl("events.jsonl").select(mr.col("user").struct.field("name"), "amount").take(2)
            [{'name': 'ann', 'amount': 40.0}, {'name': 'cid', 'amount': 7.25}]
        """
        if not isinstance(name, str):
            raise UsageError(
                f"struct.field({name!r}): pass the name of one field; unnest() turns all fields into columns"
            )
        if (group := _extracted_group(self._values, name)) is not None:
            return group.alias(name)
        return self._call("list.struct_field", name, False, "").alias(name)  # the planner fills in the type

    def __getitem__(self, name: str) -> Expr:
        return self.field(name)

    def __iter__(self) -> NoReturn:
        raise UsageError(
            "cannot iterate over the fields of a struct expression: use unnest() to turn each field into a column"
        )


def _extracted_group(values: Expr, name: str) -> Expr | None:
    """Rewrites a field of ``str.extract_groups()`` as ``str.extract()``, or returns None for other expressions.

    The rewritten form has a known type, and does not build an object for each row.
    """
    call = values.unresolved
    if not isinstance(call, Call) or call.operation != "regex.extract_groups":
        return None
    from mrcore.engine.expr.regex_operations import group_keys

    text, pattern = call.arguments
    assert isinstance(pattern, Lit) and isinstance(pattern.value, str)
    keys = group_keys(pattern.value)
    return values._derive(text, name).str.extract(pattern.value, keys.index(name) + 1) if name in keys else None
