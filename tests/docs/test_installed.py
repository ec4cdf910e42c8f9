"""The README's examples, in an environment that has only mrcore, outside the checkout and with only its licence.

``.ci/release installs`` makes one for each way to install, and names it in MRCORE_TEST_ENVIRONMENT.
"""

import os
import shutil
from pathlib import Path

import pytest

from tests.docs.test_pages import ROOT, Reader, blocks, check_shown, how_of


@pytest.mark.outside
@pytest.mark.skipif("MRCORE_TEST_ENVIRONMENT" not in os.environ, reason="needs an installation: .ci/release installs")
def test_each_example_of_the_readme_runs(tmp_path):
    environment = Path(os.environ["MRCORE_TEST_ENVIRONMENT"])
    reader = Reader(tmp_path)
    shutil.rmtree(reader.here)
    reader.here.mkdir()
    reader.env["PATH"] = f"{environment / 'bin'}:{os.defpath}"
    del reader.env["PYTHONPATH"]
    assert reader.python("import mrcore; print(mrcore.__file__)").startswith(str(environment))

    first, result, _tests, *examples = blocks("README.md")
    *_installation, word_count = first.text.split(" && ")
    reader.here /= reader.sh("mrcore demo demo/ && cd demo/ && pwd").splitlines()[-1]
    shutil.copy(ROOT / "LICENSE", reader.here)
    check_shown(result, reader.sh(word_count))
    printed = ""
    for block in examples:
        how = how_of("README.md", block)
        assert how.action != "not", block
        printed = reader.do(block, how, printed)
    assert len(examples) >= 4
    assert "ann,2" in reader.sh("mrcore head minutes/")
