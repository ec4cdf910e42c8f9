"""JOB.py as a module: the bytes that were read run, and what the driver changed since travels."""

import os
import pickle
import sys

import pytest

from mrcore.engine.udf.job_file import JobFile, apply, changes, load_job_file, module_name
from mrcore.engine.udf.pickling import dump_program, load_program
from mrcore.errors import SerializationError

SOURCE = b"""
import functools
LIMIT = 0
CONFIG = {}
FIXED = ("a", 1)
class Job:
    least = 0
    seen = []
@functools.lru_cache
def size(word):
    return len(word)
def keep(word):
    return size(word) > LIMIT + Job.least
def made(part):
    total = 0
    def add(word):
        nonlocal total
        total += len(word) + len(part) + LIMIT
        return total
    return add
def fails(word):
    return int(word)
"""


@pytest.fixture
def job():
    """The module, noted as a driver does."""
    before = sys.argv
    file = JobFile("job_of_a_test", "/nowhere/job_of_a_test.py", SOURCE, ("job.py", "7"))
    yield load_job_file(file, note=True)
    sys.modules.pop(file.module, None)
    sys.argv = before


def there(job, data):
    """What a process loads that has not run the file."""
    del sys.modules[job.__name__]
    return load_program(data)


def test_functions_are_pickled_by_name_and_the_file_is_not_needed(job):
    data = dump_program([job.keep, job.size, job.Job])
    assert SOURCE in data, "the bytes themselves travel"
    keep, size, kind = there(job, data)
    assert (keep.__module__, sys.argv) == ("job_of_a_test", ["job.py", "7"])
    assert keep is not job.keep and keep("a") and size("abc") == 3 and kind.__qualname__ == "Job"
    assert keep is sys.modules["job_of_a_test"].keep


def test_a_second_task_reuses_the_loaded_module(job):
    data = dump_program([job.keep])
    assert there(job, data)[0] is load_program(data)[0]


def test_only_state_that_the_driver_changed_after_loading_is_sent(job):
    assert changes(job) == []
    job.LIMIT = 3
    job.Job.least = 1
    job.CONFIG["x"] = [1]
    job.size("warm")
    found = {(holder, name): value for holder, name, value in changes(job)}
    assert found == {("", "LIMIT"): 3, ("Job", "least"): 1, ("", "CONFIG"): {"x": [1]}}
    (keep,) = there(job, dump_program([job.keep]))
    assert [keep("a" * n) for n in (3, 4, 5)] == [False, False, True]
    assert sys.modules[keep.__module__].CONFIG == {"x": [1]}


def test_a_change_that_cannot_travel_is_named(job):
    job.CONFIG["lock"] = sys._getframe()
    said = r"cannot be pickled: the global CONFIG of /nowhere/job_of_a_test\.py\['lock'\]"
    with pytest.raises(SerializationError, match=said):
        dump_program([job.keep])


def test_a_function_in_a_function_has_the_modules_globals(job):
    job.LIMIT = 100
    (add, again) = there(job, dump_program([job.made("xy"), job.made("")]))
    assert (add("a"), add("a"), again("a")) == (103, 206, 101)
    assert add.__globals__ is vars(sys.modules["job_of_a_test"])


def test_a_traceback_shows_the_lines_that_ran(job):
    import traceback

    (fails,) = there(job, dump_program([job.fails]))
    with pytest.raises(ValueError) as caught:
        fails("soon")
    last = traceback.extract_tb(caught.value.__traceback__)[-1]
    assert (last.filename, last.lineno, last.line) == ("/nowhere/job_of_a_test.py", 22, "return int(word)")


def test_a_job_file_that_fails_to_run_leaves_no_module():
    before = sys.argv
    with pytest.raises(ZeroDivisionError):
        load_job_file(JobFile("job_that_fails", "/x.py", b"1 / 0", ("x",)))
    assert "job_that_fails" not in sys.modules
    sys.argv = before


@pytest.mark.parametrize(
    ("path", "name"),
    [
        ("/a/visits.py", "visits"),
        ("/a/queue.py", "job_file_queue"),
        ("/a/mrcore.py", "job_file_mrcore"),
        ("/a/my job-2.py", "job_file_my_job_2"),
        ("/dev/fd/63", "job_file_63"),
        ("/a/pytest.py", "job_file_pytest"),
    ],
)
def test_the_module_name_of_a_job_file_collides_with_no_other_module(path, name):
    assert module_name(path) == name


def test_changes_are_applied_to_the_module_and_its_classes(job):
    apply(job, [("", "NEW", 1), ("Job", "seen", [2])])
    assert (job.NEW, job.Job.seen) == (1, [2])
    assert pickle.dumps(job.Job) and os.path.basename(job.__file__) == "job_of_a_test.py"
