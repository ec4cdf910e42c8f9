"""A blob that may hold a password goes from store to store, and into no file."""

from mrcore.distributed.blob_puller import BlobPuller, piece_of
from mrcore.storage.inputs.blobs import BlobStore, data_of_unwritten, name_of_bytes, unwritten_blob
from mrcore.wire.blob_messages import BlobPiece


def test_an_unwritten_blob_stays_in_memory_until_its_job_ends(tmp_path):
    blob = unwritten_blob(b"a password")
    name = name_of_bytes(blob)
    stores = []
    for folder in tmp_path / "coordinator", tmp_path / "worker":
        folder.mkdir()
        stores.append(BlobStore(bytes(folder), 1 << 20))
    coordinator, worker = stores
    asks = []
    errors = []
    puller = BlobPuller(worker, asks.append)
    worker.pin("job", [name])
    for sent in blob + b"?", blob:
        BlobPuller(coordinator, asks.append).receive_piece(BlobPiece(name, 0, sent))
        puller.request_blob(name, len(blob), errors.append)
        puller.receive_piece(piece_of(coordinator, asks.pop()))
    assert [error is None for error in errors] == [False, True]
    assert data_of_unwritten(worker.unwritten(name)) == b"a password"
    assert not [path for path in tmp_path.rglob("*") if path.is_file()]
    worker.unpin("job")
    assert not worker.unwritten(name)
