"""Reads individual tasks of running steps from the blobs that their drivers uploaded."""

from __future__ import annotations

from mrcore.distributed.driver.submissions import decode_payload
from mrcore.errors import MrcoreError, ProtocolError

TYPE_CHECKING = False
if TYPE_CHECKING:
    import mmap

    from mrcore.storage.inputs.blobs import BlobStore


class TaskReader:
    """Reads tasks from blobs. A step's blobs are memory-mapped when its first task is requested.

    Args:
        blobs: the store that contains the task blobs.
    """

    def __init__(self, blobs: BlobStore) -> None:
        self._blobs = blobs
        self._mapped_blobs: dict[str, list[mmap.mmap | bytes]] = {}  # by step, for each stage

    def task(self, step: str, payload: bytes, stage: int, number: int) -> bytes:
        """Returns the encoded task to send to a worker.

        Args:
            payload: the step's payload from the journal, which names its task blobs.

        Raises:
            ProtocolError: the driver's upload is malformed, or is missing from the disk.
        """
        from mrcore.distributed.sent_tasks import read_task

        try:
            if step not in self._mapped_blobs:
                self._mapped_blobs[step] = [self._blobs.map(blob.name) for blob in decode_payload(payload).tasks]
            return read_task(self._mapped_blobs[step][stage], number)
        except KeyError:
            raise ProtocolError(f"the tasks of step {step} are gone: run the job again") from None
        except (MrcoreError, IndexError, ValueError) as error:  # ValueError: the blob's file is empty
            raise ProtocolError(str(error)) from error

    def forget(self, step: str) -> None:
        """Closes the blobs of a step that has ended."""
        self._mapped_blobs.pop(step, None)
