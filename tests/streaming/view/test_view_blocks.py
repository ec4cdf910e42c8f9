"""Rows of windows come into a view in blocks, and it answers as if each had come alone."""

import random

import pytest
from each import some

from mrcore.formats.csv.csv_header import encode_row
from mrcore.formats.row_form import Column
from mrcore.kernels.values.columns import encode_key
from mrcore.storage.epochs.epoch_records import Output
from mrcore.streaming.program import Output as Files
from mrcore.streaming.sinks.epoch_sinks import EpochSinkContext
from mrcore.streaming.view import view_blocks, view_on_disk, view_packing
from mrcore.streaming.view.view import ViewEnd, ViewRequest
from mrcore.streaming.view.view_on_disk import BlockStore, StoredBlock
from mrcore.streaming.view.view_packing import merge_files
from mrcore.streaming.view.view_rows import Change, ViewForm, row_text
from mrcore.streaming.view.view_table import ViewTable

NAMES = ("window_start", "window_end", "user", "n")
FORM = ViewForm(tuple(map(Column, NAMES, ("timestamp", "timestamp", "string", "int"))), ("window_start", "user"))
SECOND = 1_000_000


def text_of(window, users, n, size=1):
    """Returns rows of a window of some seconds."""
    bounds = [f"1970-01-01T00:{second // 60:02}:{second % 60:02}" for second in (window, window + size)]
    return b"".join([encode_row([*bounds, user, str(n)]) for user in users])


class BothWays:
    """A table that takes blocks, and one that takes the same rows one by one.

    Args:
        folder: takes all blocks of the first one; None: they stay in memory.
    """

    def __init__(self, folder=None):
        self.text = row_text(FORM)
        self.table = ViewTable(1 << 30)
        self.single = ViewTable(1 << 30)
        self.kept = []
        self.store = None
        if folder is not None:
            self.store = BlockStore(bytes(folder), self.text)

    def take(self, text, path):
        blocks = self.text.blocks(text, has_head=False)
        path.write_bytes(encode_row(NAMES) + text)
        self.single.apply(self.text.changes(bytes(path)))
        if blocks is None:
            self.table.apply(self.text.changes(bytes(path)))
        else:
            self.table.add(blocks)
        if self.store is not None:
            self.table._blocks.shrink(0, self.store.put)
            assert all(isinstance(block, StoredBlock) for block in self.table._blocks)
        return blocks

    def check(self, rng):
        rows = self.single.scan(None, None, 1 << 30)
        assert self.table.scan(None, None, 1 << 30) == rows
        assert len(self.table) == len(rows)
        for _ in range(5):
            keys = [b"", *[key for key, _ in rows]]
            start, stop = sorted([rng.choice(keys) + rng.choice([b"", b"\0"]) for _ in "ab"])
            limit = rng.randrange(1, 20)
            assert self.table.scan(start, stop, limit) == self.single.scan(start, stop, limit)
            assert self.table.get(start) == self.single.get(start)

    def keep_and_restore(self):
        """Keeps what is new, as a snapshot does, and goes on with a table that was made of all that was kept."""
        blocks, forgotten = self.table.take_blocks()
        self.kept.append((forgotten, b"".join([block.text for block in blocks]), self.table.take_changes()))
        self.table = ViewTable(1 << 30)
        for forgotten, text, changes in self.kept:
            self.table.restore(changes, self.text.blocks(text, has_head=False), forgotten)
        self.table.take_blocks()
        self.table.take_changes()


@pytest.mark.sampled(4)
@pytest.mark.parametrize("seed", range(12))
def test_a_table_of_blocks_answers_like_a_table_of_single_rows(tmp_path, monkeypatch, seed):
    monkeypatch.setattr(view_on_disk, "STORED_BYTES", 0)
    monkeypatch.setattr(view_on_disk, "FILE_BYTES", 1000)
    rng = random.Random(seed)
    both = BothWays(tmp_path if seed % 2 else None)
    window = 10
    in_blocks = 0
    users = [rng.choice(["ann", "b,b", 'q"q', "", "new\nline"]) + str(at) for at in range(30)]
    for n in range(60):
        window += rng.choice([0, 1, 1, 1, 2])
        late = window - rng.choice([0] * 9 + [1, 5])
        text = b"".join(
            [text_of(one, sorted(rng.sample(users, rng.randrange(1, 9))), n) for one in dict.fromkeys([late, window])]
        )
        in_blocks += both.take(text, tmp_path / "part") is not None
        if rng.random() < 0.2:
            before = (window - 10) * SECOND
            both.table.forget(before)
            both.single.forget(before)
        if rng.random() < 0.2:
            both.keep_and_restore()
        both.check(rng)
    assert in_blocks > 20


@pytest.mark.slow
@pytest.mark.parametrize("seed", some(range(12), 0, 1))
def test_single_rows_of_windows_go_to_disk(tmp_path, monkeypatch, seed):
    """Sessions of any size, in any order, some late, and in a memory for about 20 single rows."""
    monkeypatch.setattr(view_on_disk, "STORED_BYTES", 0)
    for module in (view_blocks, view_packing):
        monkeypatch.setattr(module, "BLOCK_ROWS_MIN", 6)
        monkeypatch.setattr(module, "BLOCK_ROWS_TARGET", 9)
    rng = random.Random(seed)
    text = row_text(FORM)

    def make():
        return ViewTable(7000, BlockStore(bytes(tmp_path), text))

    table = make()
    single = ViewTable(1 << 30)
    kept = []
    users = [f"{at:02}" for at in range(40)]
    for now in range(100, 400, 3):
        rows = []
        for user in rng.sample(users, 8):
            start = now - rng.choice([1, 2, 5, 40])
            rows.append(text_of(start, [user], now, rng.choice([1, 2, 30])))
        (tmp_path / "part").write_bytes(encode_row(NAMES) + b"".join(rows))
        for one in (table, single):
            one.apply(text.changes(bytes(tmp_path / "part")))
            one.forget((now - 90) * SECOND)
        assert table.scan(None, None, 1 << 30) == single.scan(None, None, 1 << 30)
        assert len(table) == len(single)
        if rng.random() < 0.2:
            blocks, forgotten = table.take_blocks()
            kept.append((table.take_changes(), b"".join([block.text for block in blocks]), forgotten))
            table = make()
            for changes, lines, forgotten in kept:
                table.restore(changes, text.blocks(lines, has_head=False), forgotten)
            table.take_blocks()
            table.take_changes()
    assert len(table) > 100 and any(isinstance(block, StoredBlock) for block in table._blocks)


def test_files_of_several_workers_become_one():
    text = row_text(FORM)

    def files(*users):
        return [text.blocks(text_of(1, some, 1) + text_of(2, some, 1), has_head=False) for some in users]

    merged = merge_files(files("ad", "bc", "e"), text)
    assert b"".join([block.text for block in merged]) == text_of(1, "abcde", 1) + text_of(2, "abcde", 1)
    assert merge_files(files("ab", "bc"), text) is None


def test_rows_in_another_order_are_no_blocks():
    text = row_text(FORM)
    assert text.blocks(text_of(1, ["b", "a"], 1), has_head=False) is None
    assert text.blocks(text_of(2, ["a"], 1) + text_of(1, ["a"], 1), has_head=False) is None


def test_small_windows_are_in_one_block_and_large_ones_in_several():
    users = [f"{at:04}" for at in range(2500)]
    text = b"".join(
        [text_of(*one, 1) for one in ((1, "a"), (2, "ab"), (3, users), (4, "ab"), (5, users[:300]), (6, "a"))]
    )
    blocks = row_text(FORM).blocks(text, has_head=False)
    found = [(len(block), block.least_end // SECOND, block.end // SECOND) for block in blocks]
    assert found[0][1:] == (2, 4) and {one[1:] for one in found[1:-2]} == {(4, 4)}
    assert found[-2:] == [(302, 5, 6), (1, 7, 7)]
    assert max(found)[0] < 2 * view_blocks.BLOCK_ROWS_TARGET
    assert b"".join([block.text for block in blocks]) == text


def test_a_row_inside_a_block_can_be_changed():
    table = ViewTable(1 << 20)
    text = row_text(FORM)
    table.add(text.blocks(text_of(1, "abc", 1), has_head=False))
    start = encode_key([SECOND, "b", None])[:-1]
    table.apply([Change(start, b"changed", 2 * SECOND), Change(start + b"x", b"new", 2 * SECOND)])
    assert [row[-8:] for _, row in table.scan(None, None, 9)] == [b":02,a,1\n", b"changed", b"new", b":02,c,1\n"]
    assert len(table) == 4


def test_snapshot_files_are_removed_with_their_windows(tmp_path):
    (tmp_path / "runs").mkdir()
    end = ViewEnd("clicks", FORM.key, 3 * SECOND)
    files = Files(FORM.columns, "csv", encode_row(NAMES))
    runs = bytes(tmp_path / "runs")
    place = EpochSinkContext(
        "id", 0, bytes(tmp_path), runs, (), 0, 0, files, 1 << 20, "none", lambda: 0, lambda work: work()
    )
    sink = end.open(place)
    names = ()
    for epoch in range(1, 40):
        name = f"epoch-{epoch:012}/part-00000.csv"
        (tmp_path / "staged-0" / name).parent.mkdir()
        (tmp_path / "staged-0" / name).write_bytes(encode_row(NAMES) + text_of(epoch, "abc", 1))
        sink.publish(epoch, [Output(name, 3, 0, "")], (epoch + 1) * SECOND - 1)
        names = sink.save_checkpoint(epoch)
    assert len(names) <= 5
    again = end.open(place._replace(kept=names, epoch=39, published=39))
    request = ViewRequest(limit=99)
    assert again.ask(request) == sink.ask(request)
    assert len(sink.ask(request).rows) in (9, 12)
