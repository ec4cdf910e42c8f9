"""The blocks of ``docs/operations/service.md``, as :mod:`tests.docs.test_pages` runs those of others, beside a real
service.
"""

import json
import shutil
import subprocess

import pytest

from tests.docs.test_pages import How, Reader, blocks

USUAL = "http://127.0.0.1:7463"


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("curl"), reason="curl is not installed")
def test_the_examples_of_the_service_page_run_as_printed(tmp_path):
    reader = Reader(tmp_path)
    (first, *others) = blocks("docs/operations/service.md")
    printed = ""
    serve = f"exec {first.text.splitlines()[-1]} --listen 127.0.0.1:0"
    with subprocess.Popen(["bash", "-c", serve], cwd=reader.here, env=reader.env, stdout=subprocess.PIPE) as service:
        try:
            url = service.stdout.readline().decode().partition("/login")[0]
            for block in others:
                how = How("save", "visits.py") if "class MeanSeconds" in block.text else How(block.language)
                text = block.text.replace(USUAL, url).replace("mrcore jobs watch last", "mrcore jobs watch last 2>log")
                printed = reader.do(block._replace(text=text), how, printed)
        finally:
            service.terminate()
    assert printed == (reader.here / "means" / "part-00000").read_text() == "/about\t62.5\n/home\t123.75\n"
    assert json.loads((reader.here / "trace.json").read_text())["traceEvents"]
