"""Where the user's code calls the reader, messages name its arguments, and not flags that the verb lacks."""

import pytest

import mrcore as mr
from mrcore.cli.main import main


@pytest.mark.parametrize("verb", ["run", "stream run"])
def test_the_command_names_arguments_in_errors_and_notes(tmp_path, monkeypatch, capfd, verb):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "a.csv").write_text("id;k\n1;a\n1.5;b\n")
    reader = f"mr.read_csv(paths, types={{'id': 'int'}}, follow={verb != 'run'})"
    (tmp_path / "job.py").write_text(f"import mrcore as mr\ndef job(paths):\n    return {reader}\n")
    options = [] if verb == "run" else ["--state", "state", "--drain"]
    assert main([*verb.split(), "job.py:job", "a.csv", "-o", "out", *options]) == mr.BadRecordError.exit_code
    told = capfd.readouterr().err
    assert "types={'id': 'float'}" in told and "detect=False" in told and "--skip-bad" in told
    assert "--type" not in told and "--no-detect" not in told


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("1,a\n2\n", "null using fill=True"),
        ("1,a\nn/a,b\n", "nulls=['n/a'] if"),
        ("1,a\n#x\n", "write comment='#';"),
        ("1,a\n2,b,c\n", "skip_lines=1, header=['a', 'b', 'c'], fill=True"),
    ],
)
def test_a_stream_of_python_names_arguments(tmp_path, text, expected):
    (tmp_path / "a.csv").write_text(f"id,k\n{text}")
    rows = mr.read_csv(tmp_path / "a.csv", schema="id int, k string", detect=False, follow=True)
    with pytest.raises(mr.BadRecordError) as raised:
        mr.submit([rows.write_csv(tmp_path / "out", run=False)], state=tmp_path / "state").drain()
    assert expected in str(raised.value) and "--" not in str(raised.value)


def test_an_olddir_that_does_not_exist_gets_a_note(tmp_path, capsys):
    (tmp_path / "a.log").write_text("a\n")
    end = mr.read_text(tmp_path / "a.log", follow=True).write_text(tmp_path / "out", run=False)
    mr.submit([end], state=tmp_path / "state", olddir=tmp_path / "nowhere").drain()
    assert f"no such directory: {tmp_path / 'nowhere'}" in capsys.readouterr().err
