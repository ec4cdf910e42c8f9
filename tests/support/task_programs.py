"""Between task plans and programs, for tests that give a task its functions directly, or that look at them."""

from mrcore.engine.operators.pairs import GroupPairs
from mrcore.engine.operators.user_functions import PythonFunction, wrap
from mrcore.engine.task_plan import TaskPlan, write_plan
from mrcore.plan.physical import fusion
from mrcore.stages.operators.task_plans import task_plans


def programs_of(graph, index):
    """The Python functions of each source of a stage."""
    return tuple(plan.compile() for plan in task_plans(graph, index))


def write_program(path, program):
    """Writes the plan that compiles to a program."""
    hooks = {"setup": wrap(program.setup), "teardown": wrap(program.teardown)}
    steps = program.steps if program.batches is None else (("batches", program.batches), *program.steps)
    if not steps and program.shuffle is None and any(hooks.values()):  # hooks belong to an operator
        steps = (("map", _same),)
    reducer = None
    partitioner = None
    if (shuffle := program.shuffle) is not None:
        aggregate = None if shuffle.aggregate is None else PythonFunction("aggregate", wrap(shuffle.aggregate))
        reducer = GroupPairs(aggregate, wrap(shuffle.combine), wrap(shuffle.reduce), is_ungrouped=shuffle.each, **hooks)
        partitioner = wrap(shuffle.place)
    operators = tuple(PythonFunction(kind, wrap(function), **hooks) for kind, function in steps)
    after = tuple(PythonFunction(kind, wrap(function)) for kind, function in program.after)
    plan = TaskPlan(operators, reducer, partitioner, after, program.encoding, program.verify, program.columns)
    return write_plan(path, plan)


def _same(element):
    return element


def force_python(monkeypatch):
    """Has the tasks of all stages that are not fused run their operators in Python."""
    monkeypatch.setattr(fusion, "native_map", lambda stage, source: None)
    monkeypatch.setattr(fusion, "feeding", lambda source: None)
