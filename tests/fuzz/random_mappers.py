"""Random mappers of the subset that is translated, for the lines of ``random_mapper_inputs``."""

import json

from random_mapper_inputs import ODD_WORDS, SEPARATORS, WORDS

INTS = (0, 1, 1, 2, 3, 7, 10, -1, -2, 1000, 2**31, 2**53 + 1, 2**62, 2**63 - 1, -(2**63))
FLOATS = ("0.0", "-0.0", "0.1", "0.5", "1.0", "-2.5", "3.0", "1e16", "1e308", "1e-320", "1e999")
SCALARS = ("text", "text", "int", "int", "float", "bool")
IMPORTS = "import csv, io, json, math, re\nfrom io import StringIO\nfrom json import loads"
CLASSES = (
    r"\w",
    r"[\w']",
    r"\W",
    r"\S",
    r"\s",
    r"\d",
    "[a-z]",
    "[A-Za-z]",
    r"[^\W\d_]",
    "[^,]",
    ".",
    "a",
    r"[\xe9-\xff.]",
)
RUNS = (*["{0}+"] * 12, r"\b{0}+\b", "({0}+)", "{0}{{2,}}", r"\b{0}{0}+\b", r"\b{0}{{2,3}}\b", "{0}*", "{0}")
FLAGS = ("re.I", "re.I", "re.A", "re.S", "re.X", "re.M")
# A handler of errors is not translated, and may change what the mapper reads.
CHANGES = (
    "WORDS.add($word$)",
    "WORDS.clear()",
    "ITEMS.reverse()",
    "ITEMS[0] = $word$",
    "STATE.limit += 1",
    "print(end='')",
)


class RandomMapper:
    """Writes a module whose global ``STEPS`` is a chain. Most expressions have the type that their place needs."""

    def __init__(self, draw):
        self.draw = draw
        self.form = draw.choice(("fields", "fields", "json", "csv"))
        self.encoding = draw.choice((None, "utf-8", "utf-8"))
        self.separator = draw.choice((",", ",", "\t", " ") if self.form == "csv" else SEPARATORS)
        self.has_str = bool(self.encoding) or self.form != "fields"  # whether the fields of a record are str
        self.globals = []
        self.members = None  # the attributes and methods of the class, if the mapper is one
        self.has_line = True  # whether x is still the record
        self.types = {}  # of the variables in scope; that of a tuple is the tuple of its items' types
        # These bound the size of the module, and the time of its nested loops.
        self.helpers_left = 3
        self.loops_left = 4

    def module(self):
        draw = self.draw
        pair = (self.any_type(), self.any_type())
        words = [self.part("literal", 0) for _ in range(3)]
        state = [f"WORDS = set([{', '.join(words)}])", f"ITEMS = [{', '.join(words)}]", "class STATE: limit = 2"]
        if draw.random() < 0.4:
            self.members = []
            body = self.function_body({"x": "text"}, "yield", pair)
            functions = ["class Job:", *_indented([*self.members, "def map(self, x, ctx):", *_indented(body)])]
            steps = ["('map_record', Job().map)"]
        else:
            functions, steps = self.chain(pair)
        if self.has_str and not self.encoding and (self.form == "csv" or draw.random() < 0.5):
            steps.insert(0, draw.choice(("('map', bytes.decode)", "('map', lambda x: x.decode('utf-8'))")))
        return "\n".join([IMPORTS, *state, *self.globals, *functions, f"STEPS = [{', '.join(steps)}]"])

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
                functions += [f"def step{number}(x):", *_indented(self.function_body({"x": argument}, form, result))]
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
        if self.draw.random() < 0.1:
            return f"({self.result(kind, wanted)} if {self.of('bool')} else [])"
        if self.helpers_left and self.draw.random() < 0.2:
            return self.helper_call(self.draw.choice(("yield", "flat_map")), wanted)
        return self.draw.choice(("[{}]", "({})")).format(self.comprehension(wanted, 2))

    def comprehension(self, wanted, depth):
        outer = dict(self.types)
        clauses = ""
        for _ in range(self.draw.choice((1, 1, 1, 2))):
            clauses += f" for {self.loop_header()}"
            clauses += f" if {self.of('bool', depth)}" if self.draw.random() < 0.3 else ""
        comprehension = self.of(wanted, depth) + clauses
        self.types = outer
        return comprehension

    def loop_header(self):
        """Returns a new variable, ``in``, and something to iterate over."""
        self.loops_left -= 1
        if self.loops_left < 0:
            return f"{self.variable('int')} in range(1)"
        kind = self.draw.choice(("text", "text", "text", "int", "list" if self.form == "csv" else "text"))
        if self.helpers_left and self.draw.random() < 0.1:
            items = self.helper_call("yield", kind)
        else:
            items = self.filled(self.draw.choice(ITERABLES[kind]), 1)
        return f"{self.variable(kind)} in {items}"

    def helper_call(self, form, result):
        """Defines a function or a method with random parameters, and returns a call of it."""
        draw = self.draw
        name = f"helper{self.helpers_left}"
        self.helpers_left -= 1
        outer = self.types, self.has_line, self.members
        parameters = {"x": self.types.get("x", "text"), "p": self.any_type(), "q": draw.choice(("text", "int", "list"))}
        arguments = ["x" if "x" in self.types else self.of("text", 0), self.of(parameters["p"], 1)]
        arguments += draw.choice(([], [self.of(parameters["q"], 1)], [f"q={self.of(parameters['q'], 1)}"]))
        default = {"text": self.part("literal", 0), "int": "7", "list": "ITEMS"}[parameters["q"]]
        is_method = self.members is not None and draw.random() < 0.7
        self.members = self.members if is_method else None
        self.has_line &= "x" in self.types
        body = self.function_body(parameters, form, result, depth=1)
        lines = [f"def {name}({'self, ' if is_method else ''}x, p, q={default}):", *_indented(body)]
        self.types, self.has_line, self.members = outer
        (self.members if is_method else self.globals).extend(lines)
        return f"{'self.' if is_method else ''}{name}({', '.join(arguments)})"

    # ---- statements

    def function_body(self, parameters, form, result, depth=2):
        def output():
            if form == "yield" and self.draw.random() < 0.1:
                return f"yield from {self.result('flat_map', result)}"
            return f"yield {self.of(result)}" if form == "yield" else f"return {self.result(form, result)}"

        self.types = dict(parameters)
        statements = self.block(output, depth, in_loop=False) if self.draw.random() < depth / 2 + 0.2 else []
        return [*statements, output()]

    def block(self, output, depth, in_loop):
        return [line for _ in range(self.draw.randint(1, 3)) for line in self.statement(output, depth, in_loop)]

    def nested(self, header, output, depth, in_loop, outer):
        lines = self.block(output, depth - 1, in_loop)
        if self.draw.random() < 0.2:
            exits = ("continue", "break") if in_loop else ("pass", "return")
            lines.append(self.draw.choice((*exits, *exits, "return", "raise ValueError(1)")))
        if self.draw.random() < 0.95:  # else later code may read a variable that has no value
            self.types = dict(outer)
        return [header, *_indented(lines)]

    def statement(self, output, depth, in_loop):
        draw = self.draw
        outer = dict(self.types)
        kind = draw.choice(("assign", "assign", "update", "unpack", "swap", "output", "if", "if", "for", "for", "try"))
        if kind == "try" and depth:
            return self.try_statement(output, depth, in_loop)
        if kind == "if" and depth:
            lines = self.nested(f"if {self.of('bool')}:", output, depth, in_loop, outer)
            if draw.random() < 0.3:
                lines += self.nested(f"elif {self.of('bool')}:", output, depth, in_loop, outer)
            return lines + (self.nested("else:", output, depth, in_loop, outer) if draw.random() < 0.4 else [])
        if kind == "for" and depth:
            return self.nested(f"for {self.loop_header()}:", output, depth, True, outer)
        if kind == "update" and draw.random() < 0.1:
            return [f"assert {self.of('bool')} or {self.of('bool')}"]
        if kind == "update":
            name = draw.choice(list(self.types))
            change = self.of("int", 1, is_stored=in_loop)
            return [f"{name} {draw.choice('+-')}= {change}"] if self.types[name] == "int" else ["pass"]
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
            wanted = draw.choice(
                ("list", self.any_type(), self.any_type(), "object" if self.form == "json" else "text")
            )
            value = self.of(wanted, is_stored=in_loop)
            return [" = ".join([*(self.variable(wanted) for _ in range(draw.choice((1, 1, 2)))), value])]
        return [output()]

    def try_statement(self, output, depth, in_loop):
        draw = self.draw
        outer = dict(self.types)
        lines = ["try:", *_indented(self.block(output, depth - 1, in_loop))]
        after_body, self.types = self.types, outer
        handler = [self.filled(draw.choice(CHANGES), 0)] if draw.random() < 0.4 else []
        handler.append(draw.choice(("pass", "return", "raise", "continue" if in_loop else "pass", output())))
        self.types = after_body
        lines += [f"except {draw.choice(('ValueError', '(IndexError, KeyError)', 'Exception'))}:", *_indented(handler)]
        return lines + (["else:", *_indented(self.block(output, depth - 1, in_loop))] if draw.random() < 0.2 else [])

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
            if not is_stored or not any(sign in expression for sign in GROWING):
                return expression
            wanted = "int"

    def expression(self, wanted, depth):
        draw = self.draw
        if draw.random() < 0.004:
            wanted = draw.choice((*SCALARS, "list", "none", "none"))
        names = [name for name, kind in self.types.items() if kind == wanted]
        for name, kind in self.types.items():
            if isinstance(kind, tuple):
                indices = range(-len(kind), len(kind))
                names += [f"{name}[{index}]" for index in indices if kind[index] == wanted]
        if names and draw.random() < (0.3 if depth > 0 else 0.9):
            return draw.choice(names)
        if depth > 0 and draw.random() < 0.07:
            other = draw.choice((self.expression(wanted, depth - 1), "None"))
            return f"({self.expression(wanted, depth - 1)} if {self.expression('bool', depth - 1)} else {other})"
        if depth > 0 and self.helpers_left and draw.random() < 0.04:
            return self.helper_call("map", wanted)
        if isinstance(wanted, tuple):
            return f"({', '.join(self.expression(kind, depth - 1) for kind in wanted)},)"
        forms = FORMS[wanted] if depth > 0 else LEAVES[wanted]
        if self.form == "json" and draw.random() < 0.3:
            forms = JSON_FORMS[wanted]
        elif self.has_str and depth > 0 and draw.random() < 0.1:
            forms = STR_FORMS.get(wanted, forms)
        return self.filled(draw.choice(forms), depth - 1)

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
            form = draw.choice(("({},)", "[{}]", "{{{}}}", "frozenset([{}])", "set([{}])", "list([{}])", "set()"))
            return self.named(form.format(members)) if form[0] in "fsl" else form.format(members)
        if name == "comprehension":
            return self.comprehension("text", 0)
        if name == "generator":
            return self.helper_call("yield", "text") if self.helpers_left else "ITEMS"
        if name in ("findall", "re.split", "re.sub"):
            return self.search(name.removeprefix("re."), depth)
        if name == "character":  # an item of bytes is an int
            return self.filled("$text$[$small$]" if self.has_str else "$text$[:1]", depth)
        if name == "record":
            return "x" if self.has_line else self.part("line", depth)
        if name == "row":
            return self.filled(draw.choice(ROWS[self.form]), depth)
        if name == "fields" and self.separator == " ":
            return ""
        if name == "delimiter":
            return "" if self.separator == "," else f", delimiter={self.separator!r}"
        fields = ("Ab", "-12", "2.75", "c")
        members = {"row": fields, "word": "a b", "int": 3, "float": 0.5}
        texts = {
            "fields": (self.separator,),
            "line": (
                json.dumps({**members, "inner": members}) if self.form == "json" else self.separator.join(fields),
            ),
            "separator": (*SEPARATORS, "a", "aa", "\xe9", "1", ""),
            "characters": (".,", "", " a", "x0-", "\xab\xbb.", "\u3002\U0001f600\xe9"),
            "word": (*WORDS, *WORDS, *ODD_WORDS, "1", "-"),
            "short": ("", " ", "a", "\xe9", "\n"),
        }
        literal = self.literal(draw.choice(texts["word" if name == "literal" else name]))
        return self.named(literal) if name != "literal" and draw.random() < 0.1 else literal

    def literal(self, text):
        return repr(text if self.has_str != (self.draw.random() < 0.005) else text.encode())

    def search(self, method, depth):
        """Returns a call of a function of ``re``, or of the method of a compiled pattern."""
        draw = self.draw
        pattern = self.literal(draw.choice(RUNS if method == "findall" else ("{}", "{}+")).format(draw.choice(CLASSES)))
        arguments = self.filled("$short$, $text$" if method == "sub" else "$text$", depth)
        flags = f", flags={draw.choice(FLAGS)}" if draw.random() < 0.2 else ""
        if draw.random() < 0.5:
            return f"re.{method}({pattern}, {arguments}{flags})"
        return f"{self.named(f're.compile({pattern}{flags})')}.{method}({arguments})"

    def named(self, constant):
        if self.members is not None and self.draw.random() < 0.5 and "self." not in constant:
            self.members.append(f"a{len(self.members)} = {constant}")
            return f"self.a{len(self.members) - 1}"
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
    "member": ("$literal$", "$literal$", "$any int$", "$any float$", "True", "None"),
    "sign": ("+", "-", "//", "%"),
    "order": ("==", "!=", "<", "<=", ">", ">="),
    "logic": ("and", "or"),
    "in": ("in", "not in"),
    "strip": ("strip", "lstrip", "rstrip"),
    "affix": ("startswith", "endswith"),
    "test": ("isalpha", "isalnum", "isdigit"),
    "loads": ("json.loads", "loads"),
    "key": ("'row'", "'word'", "'int'", "'\xe9'", "'inner'", "'other'", "$text$"),
    "reader": (
        "csv.reader([$record$]$delimiter$)",
        "csv.reader(StringIO($record$)$delimiter$)",
        "csv.reader(io.StringIO($record$, newline='')$delimiter$)",
    ),
}
# An expression with one of these may be larger than its operands.
GROWING = (" + ", " * ", " ** ", ",)", ".join(", ".replace(", "sub(", 'f"', "helper", " for ", "str(", "', ")
ROWS = {
    "fields": ("$record$.split($fields$)",),
    "json": ("$object$['row']", "$object$.get('row', [])"),
    "csv": ("next($reader$)", "next($reader$, [])", "list($reader$)[0]"),
}
ITERABLES = {
    "text": ("$list$", "$list$", "$list$", "($text$, $text$)"),
    "int": ("range(len($list$))", "range($small$, len($list$) - 1)", "range(5, $small$, $small$)"),
    "list": ("$reader$",),
}
JSON_FORMS = {
    "text": ("$object$['word']", "$object$.get('word', $text$)", "$object$.get($key$)"),
    "list": ROWS["json"],
    "int": ("$object$['int']", "$object$.get('int', 0)"),
    "float": ("$object$['float']", "$object$.get('float', $float$)"),
    "bool": ("($key$ $in$ $object$)", "(not $object$)", "$object$.get('\xe9')", "(not $object$.get($key$))"),
    "object": ("$loads$($record$)",),
    "none": ("$object$.get('absent')",),
}
STR_FORMS = {
    "text": ("str($number$)", "str($text$)", 'f"{ $text$ }-{ $number$ }"'),
    "bool": ("$text$.isdecimal()", "$text$.isnumeric()"),
}
LEAVES = {
    "text": ("$word$",),
    "list": ("$text$.split($fields$)",),
    "int": ("($any int$)", "($small$)", "int($row$[1])", "len($text$)"),
    "float": ("($any float$)", "float($row$[2])", "float($row$[1])"),
    "bool": ("True", "False", "$text$", "$int$"),
    "object": ("$loads$($record$)",),
    "none": ("None",),
}
FORMS = {
    "text": (
        "$row$[$small$]", "$list$[0]", "$text$.lower()", "$text$.$strip$()", "$text$.$strip$($characters$)",
        "$text$[$bound$:$bound$]", "$character$", "($text$ + $text$)", "($text$ $logic$ $text$)",
        "$short$.join($list$)", "$short$.join($comprehension$)", "$short$.join(($text$, $text$))",
        "$text$.replace($separator$, $short$)", "$re.sub$", "ITEMS[$small$]",
    ),
    "list": (
        "$row$", "$row$", "$text$.split($fields$)", "$text$.split()", "$text$.split($separator$)",
        "$text$.split($separator$, $small$)", "$text$.split(maxsplit=$small$)", "$text$.split(None, $int$)",
        "$list$[$bound$:$bound$]", "$findall$", "$findall$", "$re.split$", "[$comprehension$]", "[$text$, $text$]",
        "list($generator$)",
    ),
    "int": (
        "int($row$[1])", "int($number$)", "len($text$)", "len($list$)", "($int$ $sign$ $int$)", "($int$ $sign$ $int$)",
        "(int($int$) * int($int$))", "(int($int$) ** $small$)", "(-$int$)", "(+$bool$)", "($int$ $logic$ $int$)",
        "$text$.count($separator$)", "$text$.find($separator$)", "$text$.index($short$)", "STATE.limit",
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
        "($text$ $in$ WORDS)", "($text$ $in$ ITEMS)", "($text$ $in$ $list$)", "math.isnan($number$)", "$text$.$test$()",
    ),
    "object": ("$loads$($record$)", "$loads$($record$)", "$object$['inner']", "$object$.get('inner', {})"),
    "none": ("None",),
}  # fmt: skip


def _indented(lines):
    return [f" {line}" for line in lines]
