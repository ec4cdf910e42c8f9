from mrcore.kernels.python.chain import Sink
from mrcore.kernels.python.pairs import PairWriter

class AccumulatorTable:
    @property
    def memory_bytes(self) -> int: ...

class FloatAdder(Sink):
    def __init__(self, writer: PairWriter, table: AccumulatorTable, room: int) -> None: ...
    def finish(self) -> None: ...
