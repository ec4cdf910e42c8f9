"""Paging and searching a long history."""

import contextlib

import pytest

from mrcore.errors import UsageError
from mrcore.service.database import VERSION, connect
from mrcore.service.job_index import JobFilter, find_jobs, put_job
from mrcore.service.messages import Job


@pytest.fixture(scope="module")
def db(tmp_path_factory):
    with contextlib.closing(connect(str(tmp_path_factory.mktemp("index")))) as made:
        made.execute("BEGIN")
        for number in range(20_000):
            state = "failed" if number % 100 == 0 else "succeeded"
            name = f"Größe {number % 7}%"
            owner = f"u{number % 3}"
            put_job(made, Job(id=f"{number:06}", state=state, name=name, verb="run", owner=owner, submitted=""))
        made.execute("COMMIT")
        yield made


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    ("wanted", "fits"),
    [
        ({}, lambda number: True),
        ({"state": "failed", "owner": "u1"}, lambda number: number % 300 == 100),
        ({"search": "GRÖSSE 3%"}, lambda number: number % 7 == 3),
        ({"search": "_"}, lambda number: False),
    ],
)
def test_pages_have_each_job_that_fits_once(db, wanted, fits):
    pages = [find_jobs(db, JobFilter(limit=1000, **wanted), with_outside=True)]
    while pages[-1].next is not None:
        pages.append(find_jobs(db, JobFilter(limit=1000, cursor=pages[-1].next, **wanted), with_outside=True))
    numbers = [number for number in reversed(range(20_000)) if fits(number)]
    assert [int(job.id) for page in pages for job in page.jobs] == numbers
    assert {page.total for page in pages} == {len(numbers)}


def test_the_file_of_a_newer_mrcore_is_refused(tmp_path):
    with contextlib.closing(connect(str(tmp_path))) as made:
        made.execute(f"PRAGMA user_version = {VERSION + 1}")
    with pytest.raises(UsageError, match="a newer mrcore"):
        connect(str(tmp_path))
