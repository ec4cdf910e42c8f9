"""A finished output recognizes its inputs, although it does not record the column values in their paths."""

import pytest

import mrcore as mr

INLINE = mr.Inline()


@pytest.mark.parametrize("read", [mr.read_jsonl, mr.read_documents])
def test_resume_compares_the_paths_that_it_does_not_record(tmp_path, read):
    partition = tmp_path / "in" / "customer=ann"
    partition.mkdir(parents=True)
    (partition / "a.jsonl").write_text('{"text": "hello"}\n')

    def run():
        return read(tmp_path / "in").select("text").write_jsonl(tmp_path / "out", resume=True, executor=INLINE)

    (part,) = run().outputs
    written = (tmp_path / part).stat()
    assert b"=ann" not in (tmp_path / "out/_identity").read_bytes()
    run()
    assert (tmp_path / part).stat().st_mtime_ns == written.st_mtime_ns
    partition.rename(partition.with_name("customer=bob"))
    with pytest.raises(mr.OutputExistsError, match=r"cannot resume: .*customer=bob/a\.jsonl"):
        run()
