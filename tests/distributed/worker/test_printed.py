"""What functions print on a worker's machine, as far as it travels."""

from mrcore.distributed.worker.printed import PrintedLogs
from mrcore.wire.cluster_fields import TEXT_MAX


def test_each_attempt_sends_the_end_of_what_it_printed(tmp_path):
    logs = PrintedLogs(bytes(tmp_path))
    with open(logs.log_file("w1"), "wb") as file:
        file.write(b"first\n" + b"x" * TEXT_MAX + b"end \xff\n" + b"last words\n")
    long = len(b"first\n") + TEXT_MAX + len(b"end \xff\n")
    assert logs.printed("w1", (0, 6)) == "first\n"
    assert logs.printed("w1", (6, 6)) == ""
    cut = logs.printed("w1", (6, long))
    assert cut.startswith("[mrcore: 6 earlier bytes were omitted]\n") and cut.endswith("xend \\xff\n")
    assert logs.printed("w1", None) == "last words\n"  # of an attempt whose process has died
    assert logs.printed("w2", None) == ""  # which never had a file
