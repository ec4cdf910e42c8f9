"""What ``-conf`` refuses, and which encodings it reads. Its rules are among Hadoop's recorded answers."""

import pytest

from mrcore.stages.hadoop.conf_files import assignments_in
from tests.stages.hadoop.jobs import Job
from tests.stages.hadoop.scenarios import CAT, PAIRS, conf_of, setting

REFUSED = {
    "line 1, column 0": "",
    "mismatched tag: line 2": conf_of("<property>\n"),
    "<configuration><property>": "mapreduce.job.reduces=2\n",
    "<project>": "<project/>",
    "UTF-8": '<?xml version="1.0" encoding="unknown"?><configuration/>',
    "entity": '<!DOCTYPE c [<!ENTITY e SYSTEM "in">]>' + conf_of(setting("a", "&e;")),
    "invalid name ''": conf_of(setting("", "1")),
    "no.xml": conf_of('<xi:include href="no.xml"/>'),
    "circular": conf_of('<xi:include href="a.xml"/>'),
}


@pytest.mark.parametrize("reason", REFUSED)
def test_a_bad_file_is_refused(in_process, reason):
    done = in_process.run(Job(f"-conf a.xml {CAT}", PAIRS | {"a.xml": REFUSED[reason]}))
    assert done.failed(3, "invalid configuration: a.xml", reason) and not in_process.output.exists()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16", "windows-1252"])
def test_a_file_has_its_declared_encoding_and_reads_variables(tmp_path, monkeypatch, encoding):
    monkeypatch.setenv("SET", "1")
    monkeypatch.setenv("EMPTY", "")
    text = conf_of(setting("a", "é ${env.SET} ${env.EMPTY:-2} ${env.EMPTY-3}"))
    (path := tmp_path / "a.xml").write_text(f'<?xml version="1.0" encoding="{encoding}"?>\r\n{text}', encoding)
    assert assignments_in([f"file://{path}"]) == ["a=é 1 2 "]
