from mrcore.kernels.codec import ValueCodec
from mrcore.kernels.fold import Folder

class BestRows(Folder):
    def __init__(self, limit: int, codec: ValueCodec) -> None: ...
