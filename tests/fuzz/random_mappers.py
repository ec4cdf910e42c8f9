"""Random mappers of the subset that is translated, and random lines with odd numbers, spaces and letters."""

ODD_NUMBERS = (
    "0", "-0", "+7", "007", "1_000", "-", "+", ".", "1.", ".5", "-.5e1", "1e3", "1E-400", "1e999", "1e", "0x1f", "--1",
    "nan", "-inf", "Infinity", "\u0663", "\uff11", "\xb2", "0.1", "-0.0", "4.9e-324", "1.7976931348623157e308", "1\0",
    "9007199254740992", "9007199254740993", "3037000500", "9223372036854775807", "-9223372036854775808",
    "9223372036854775808", "0.30000000000000004", "123456789012345.6", "\x1c1", "1\r", "\x0b2",
)  # fmt: skip
ODD_NUMBERS += ("0" * 70 + "1",)
WORDS = ("a", "b", "ab", "aa", "The", "the", "END.", ".,x,.", "GET", "#", "", "internationalization", "x" * 61)
ODD_WORDS = (
    "\xc9t\xe9", "\u041c\u0438\u0440", "\u039f\u0394\u039f\u03a3", "\u03a3", "\u0130z", "\u212a", "\u023a", "\u1e9e",
    "\u01c5", "\u65e5\u672c\u3002", "\U00010400x", "\U0001f600", "\U000e0041", "\xab\xe9\xbb", "\u2014", "\ufeff",
    "\u200b", "\u180e", "a\0b", "\x7f", "@[`{",
)  # fmt: skip
SEPARATORS = (" ", " ", ",", "\t", ", ", "::", "\u2014")
ODD_SPACES = (*"\r\x0b\x0c\x1c\x1f\x85\xa0\u1680\u2003\u2028\u202f\u205f\u3000", "  ", ":::", " " * 70)
NOT_UTF8 = (b"\xff", b"\xc3", b"\x80", b"\xed\xa0\x80", b"\xc0\xaf", b"\xf4\x90\x80\x80", b"\xe2\x80")
INTS = (0, 1, 1, 2, 3, 7, 10, -1, -2, 1000, 2**31, 2**53 + 1, 2**62, 2**63 - 1, -(2**63))
FLOATS = ("0.0", "-0.0", "0.1", "0.5", "1.0", "-2.5", "3.0", "1e16", "1e308", "1e-320", "1e999")
SCALARS = ("text", "text", "int", "int", "float", "bool")


def random_text(draw, separator, line_count):
    """Returns lines whose fields are mostly a word, an int and a float, in turn."""
    odd_share = draw.choice((0.02, 0.1, 0.4))

    def field(column):
        if draw.random() < odd_share:
            return draw.choice(draw.choice((ODD_NUMBERS, ODD_NUMBERS, ODD_WORDS, ODD_SPACES)))
        if column % 3 == 0:
            return "".join(draw.choices(draw.choice((WORDS, WORDS, ODD_WORDS)), k=draw.choice((1, 1, 2))))
        size = 10 ** draw.choice((1, 1, 1, 3, 9, 18))
        if column % 3 == 1:
            return str(draw.randint(-size // 3, size))
        return f"{draw.uniform(-size / 3, size):.{draw.choice((0, 1, 2, 12))}f}"

    lines = []
    for _ in range(line_count):
        line = ""
        for column in range(draw.choice((0, 1, 2, 6, 6, 6, 21, *[3] * 20))):
            line += draw.choice(ODD_SPACES) if draw.random() < odd_share else ""
            line += separator + field(column) if column else field(column)
        encoded = line.encode()
        if draw.random() < odd_share / 4:
            at = draw.choice((0, draw.randint(0, len(encoded))))
            encoded = encoded[:at] + draw.choice(NOT_UTF8) + encoded[at:]
        lines.append(encoded)
    return b"\n".join(lines) + draw.choice((b"", b"\n"))


class RandomMapper:
    """Writes a module whose global ``STEPS`` is a chain. Most expressions have the type that their place needs."""

    def __init__(self, draw):
        self.draw = draw
        self.encoding = draw.choice((None, "utf-8", "utf-8"))
        self.separator = draw.choice(SEPARATORS)
        self.globals = []
        self.has_line = True  # whether x is still the record
        self.types = {}  # of the variables in scope; that of a tuple is the tuple of its items' types

    def module(self):
        draw = self.draw
        pair = (self.any_type(), self.any_type())
        if draw.random() < 0.4:
            body = self.function_body("text", "yield", pair)
            functions = ["class Job:", " def map(self, x, ctx):", *[f"  {line}" for line in body]]
            steps = ["('map_record', Job().map)"]
        else:
            functions, steps = self.chain(pair)
        return "\n".join([*self.globals, *functions, f"STEPS = [{', '.join(steps)}]"])

    def chain(self, pair):
        draw = self.draw
        functions = []
        steps = []
        argument = "text"
        kinds = [*draw.choices(("map", "filter", "flat_map"), k=draw.randrange(3)), draw.choice(("map", "flat_map"))]
        for number, kind in enumerate(kinds):
            result = pair if number == len(kinds) - 1 else draw.choice(("text", "list", self.any_type()))
            if draw.random() < 0.6:
                self.types = {"x": argument}
                steps.append(f"({kind!r}, lambda x: {self.result(kind, result)})")
            else:
                form = draw.choice((kind, "yield")) if kind == "flat_map" else kind
                functions += [f"def step{number}(x):", *_indented(self.function_body(argument, form, result))]
                steps.append(f"({kind!r}, step{number})")
            argument = argument if kind == "filter" else result
            self.has_line &= kind == "filter"
        return functions, steps

    def any_type(self, depth=2):
        if depth and self.draw.random() < 0.25:
            return tuple(self.any_type(depth - 1) for _ in range(self.draw.randint(1, 3)))
        return self.draw.choice(SCALARS)

    def result(self, kind, wanted):
        if kind != "flat_map":
            return self.of("bool" if kind == "filter" else wanted)
        if self.draw.random() < 0.2:
            return f"[{', '.join(self.of(wanted) for _ in range(self.draw.randrange(3)))}]"
        if wanted == "text" and self.draw.random() < 0.5:
            return self.of("list")
        outer = dict(self.types)
        clauses = ""
        for _ in range(self.draw.choice((1, 1, 1, 2))):
            items = self.of("list", 1)
            clauses += f" for {self.variable('text')} in {items}"
            clauses += f" if {self.of('bool')}" if self.draw.random() < 0.3 else ""
        comprehension = self.draw.choice(("[{}]", "({})")).format(self.of(wanted) + clauses)
        self.types = outer
        return comprehension

    # ---- statements

    def function_body(self, argument, form, result):
        def output():
            return f"yield {self.of(result)}" if form == "yield" else f"return {self.result(form, result)}"

        self.types = {"x": argument}
        return [*self.block(output, 2, in_loop=False), output()]

    def block(self, output, depth, in_loop):
        return [line for _ in range(self.draw.randint(1, 3)) for line in self.statement(output, depth, in_loop)]

    def nested(self, header, output, depth, in_loop, outer):
        lines = self.block(output, depth - 1, in_loop)
        if self.draw.random() < 0.2:
            lines.append(self.draw.choice(("continue" if in_loop else "pass", "return")))
        if self.draw.random() < 0.95:  # else later code may read a variable that has no value
            self.types = dict(outer)
        return [header, *_indented(lines)]

    def statement(self, output, depth, in_loop):
        draw = self.draw
        outer = dict(self.types)
        kind = draw.choice(("assign", "assign", "update", "unpack", "swap", "output", "if", "if", "for", "for"))
        if kind == "if" and depth:
            lines = self.nested(f"if {self.of('bool')}:", output, depth, in_loop, outer)
            if draw.random() < 0.3:
                lines += self.nested(f"elif {self.of('bool')}:", output, depth, in_loop, outer)
            return lines + (self.nested("else:", output, depth, in_loop, outer) if draw.random() < 0.4 else [])
        if kind == "for" and depth:
            items = self.of("list", 1)
            return self.nested(f"for {self.variable('text')} in {items}:", output, depth, True, outer)
        if kind == "update":
            name = draw.choice(list(self.types))
            return [f"{name} {draw.choice('+-')}= {self.of('int', 1)}"] if self.types[name] == "int" else ["pass"]
        if kind == "unpack":
            items = self.filled(draw.choice(("$row$", "$row$[:3]", "$row$[-3:]", "$list$")), 1)
            star = draw.randrange(5)
            targets = [f"*{self.variable('list')}" if index == star else self.variable("text") for index in range(3)]
            return [f"{', '.join(targets)} = {items}"]
        if kind == "swap":
            first, second = draw.choices(list(self.types), k=2)
            self.types |= {first: outer[second], second: outer[first]}
            self.has_line &= first == second or "x" not in (first, second)
            return [f"{first}, {second} = {second}, {first}"]
        if kind == "assign":
            wanted = draw.choice(("list", self.any_type(), self.any_type()))
            value = self.of(wanted, is_stored=in_loop)
            return [" = ".join([*(self.variable(wanted) for _ in range(draw.choice((1, 1, 2)))), value])]
        return [output()]

    def variable(self, kind):
        name = self.draw.choice("abcdefghijx")
        self.types[name] = kind
        self.has_line &= name != "x"
        return name

    # ---- expressions

    def of(self, wanted, depth=2, is_stored=False):
        """Returns an expression. One that a loop stores must not double in size with each round."""
        while True:
            expression = self.expression(wanted, self.draw.randint(0, depth + 1))
            if not is_stored or not any(sign in expression for sign in (" + ", " * ", " ** ", ",)")):
                return expression
            wanted = "int"

    def expression(self, wanted, depth):
        draw = self.draw
        if draw.random() < 0.004:
            wanted = draw.choice((*SCALARS, "list", "none"))
        names = [name for name, kind in self.types.items() if kind == wanted]
        for name, kind in self.types.items():
            if isinstance(kind, tuple):
                indices = range(-len(kind), len(kind))
                names += [f"{name}[{index}]" for index in indices if kind[index] == wanted]
        if names and draw.random() < (0.3 if depth > 0 else 0.9):
            return draw.choice(names)
        if isinstance(wanted, tuple):
            return f"({', '.join(self.expression(kind, depth - 1) for kind in wanted)},)"
        return self.filled(draw.choice(FORMS[wanted] if depth > 0 else LEAVES[wanted]), depth - 1)

    def filled(self, form, depth):
        """Replaces each name between dollar signs by a random expression or token."""
        parts = form.split("$")
        parts[1::2] = [self.part(name, depth) for name in parts[1::2]]
        return "".join(parts)

    def part(self, name, depth):
        draw = self.draw
        if name in FORMS:
            return self.expression(name, depth)
        if name in TOKENS:
            return self.filled(str(draw.choice(TOKENS[name])), depth)
        if name == "collection":
            members = ", ".join(self.part("member", 0) for _ in range(draw.randint(1, 8)))
            form = draw.choice(("({},)", "[{}]", "{{{}}}", "frozenset([{}])"))
            return self.named(form.format(members)) if "frozen" in form else form.format(members)
        if name == "character":  # an item of bytes is an int
            return self.filled("$text$[$small$]" if self.encoding else "$text$[:1]", depth)
        if name == "row":
            return self.filled("x.split($fields$)" if self.has_line else "$line$.split($fields$)", depth)
        if name == "fields" and self.separator == " ":
            return ""
        texts = {
            "fields": (self.separator,),
            "line": (self.separator.join(("Ab", "-12", "2.75", "c")),),
            "separator": (*SEPARATORS, "a", "aa", "\xe9", "1", ""),
            "characters": (".,", "", " a", "x0-", "\xab\xbb.", "\u3002\U0001f600\xe9"),
            "word": (*WORDS, *WORDS, *ODD_WORDS, "1", "-"),
        }
        text = draw.choice(texts[name])
        literal = repr(text.encode() if (self.encoding is None) != (draw.random() < 0.005) else text)
        return self.named(literal) if draw.random() < 0.1 else literal

    def named(self, constant):
        self.globals.append(f"G{len(self.globals)} = {constant}")
        return f"G{len(self.globals) - 1}"


# The factors and the bases are sure to be numbers, because repeating a text could take all memory.
TOKENS = {
    "small": (0, 0, 1, 1, 2, -1, -1, -2, 3, True),
    "bound": ("", "", "None", 0, 1, 2, 3, -1, -2, 40, -40, "$int$"),
    "any int": INTS,
    "any float": FLOATS,
    "number": ("$int$", "$float$", "$float$", "$bool$"),
    "any": ("$text$", "$int$", "$float$", "$bool$", "$list$"),
    "member": ("$word$", "$word$", "$any int$", "$any float$", "True", "None"),
    "sign": ("+", "-", "//", "%"),
    "order": ("==", "!=", "<", "<=", ">", ">="),
    "logic": ("and", "or"),
    "in": ("in", "not in"),
    "strip": ("strip", "lstrip", "rstrip"),
    "affix": ("startswith", "endswith"),
}
LEAVES = {
    "text": ("$word$",),
    "list": ("$text$.split($fields$)",),
    "int": ("($any int$)", "($small$)", "int($row$[1])", "len($text$)"),
    "float": ("($any float$)", "float($row$[2])", "float($row$[1])"),
    "bool": ("True", "False", "$text$", "$int$"),
    "none": ("None",),
}
FORMS = {
    "text": (
        "$row$[$small$]", "$list$[0]", "$text$.lower()", "$text$.$strip$()", "$text$.$strip$($characters$)",
        "$text$[$bound$:$bound$]", "$character$", "($text$ + $text$)", "($text$ $logic$ $text$)",
    ),
    "list": (
        "$row$", "$row$", "$text$.split($fields$)", "$text$.split()", "$text$.split($separator$)",
        "$text$.split($separator$, $small$)", "$text$.split(maxsplit=$small$)", "$text$.split(None, $int$)",
        "$list$[$bound$:$bound$]",
    ),
    "int": (
        "int($row$[1])", "int($number$)", "len($text$)", "len($list$)", "($int$ $sign$ $int$)", "($int$ $sign$ $int$)",
        "(int($int$) * int($int$))", "(int($int$) ** $small$)", "(-$int$)", "(+$bool$)", "($int$ $logic$ $int$)",
    ),
    "float": (
        "float($row$[2])", "float($number$)", "($float$ $sign$ $number$)", "($number$ $sign$ $float$)", "(-$float$)",
        "($number$ / $number$)", "(float($float$) * $number$)", "(float($float$) ** $number$)",
    ),
    "bool": (
        "($text$ $order$ $text$)", "($number$ $order$ $number$)", "($number$ $order$ $number$ $order$ $number$)",
        "($text$ == $number$)", "(not $any$)", "($bool$ $logic$ $bool$)", "($bool$ $logic$ $bool$ $logic$ $bool$)",
        "($text$ $in$ $collection$)", "($number$ $in$ $collection$)", "($word$ $in$ $text$)", "($any$ is not None)",
        "($text$[0] $in$ $word$)", "$text$.$affix$($word$)", "$text$.$affix$(($word$, $text$))",
    ),
    "none": ("None",),
}  # fmt: skip


def _indented(lines):
    return [f" {line}" for line in lines]
