"""All that a new operator needs, besides its entry in ``OPERATORS``."""

import msgspec

from mrcore.engine.expr.expressions import Call, Col, Lit
from mrcore.engine.operators import Operator
from mrcore.engine.operators.row_spec import Where

python_calls = []


class Multiples(Operator, msgspec.Struct, frozen=True, array_like=True, tag="multiples"):
    """Keeps the rows in which a column is a multiple of a number."""

    column: str
    divisor: int

    @property
    def columns_read(self):
        return (self.column,)

    def describe(self):
        return f"multiples({self.column}, {self.divisor})"

    def native_step(self, columns):
        if columns[self.column].type != "int":
            return None
        remainder = Call("remainder", (Col(self.column), Lit(self.divisor)))
        return Where(Call("equal", (remainder, Lit(0))))


def python_step(operator):
    def is_multiple(row):
        python_calls.append(row)
        return row[operator.column] % operator.divisor == 0

    return "filter", is_multiple
