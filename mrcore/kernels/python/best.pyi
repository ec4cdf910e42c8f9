from mrcore.kernels.python.codec import ValueCodec
from mrcore.kernels.python.fold import Folder

class BestRows(Folder):
    def __init__(self, limit: int, codec: ValueCodec) -> None: ...
