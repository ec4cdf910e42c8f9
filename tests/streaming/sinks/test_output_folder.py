"""When the rows of epochs are durable."""

import os

from mrcore.storage.epochs.epoch_records import Output
from mrcore.storage.outputs.partfile import file_check
from mrcore.streaming.sinks import output_folder
from mrcore.streaming.sinks.output_folder import OutputFolder


def test_an_epoch_that_a_killed_run_has_shown_becomes_durable(tmp_path, monkeypatch):
    """The journal forgets it once a snapshot is there, so nothing would mend it after a power failure."""
    synced = []
    monkeypatch.setattr(output_folder, "sync_file", synced.append)
    out = os.fsencode(tmp_path / "out")
    for _ in range(2):  # the first one dies before it syncs anything
        synced.clear()
        folder = OutputFolder(out, "a stream", "interval")
        os.mkdir(os.path.join(folder.staged, b"epoch-1"))
        part = os.path.join(folder.staged, b"epoch-1", b"part-0")
        with open(part, "wb") as file:
            file.write(b"a row\n")
        folder.publish(1, [Output("epoch-1/part-0", 1, 6, file_check(part))], 0)
        folder.close()
    folder.sync()
    assert {os.path.join(out, b"epoch-1", b"part-0"), os.path.join(out, b"epoch-1"), out} <= {*synced}
