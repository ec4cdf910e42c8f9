"""What a stream pays for its status: the turns of its stopwatch, and the thread that writes it.

Both are too small to show in the difference of two runs. So this counts the turns of a real stream and multiplies them
by the cost of one, and it measures the status alone. All times are those of the processor.
"""

import argparse
import os
import tempfile
import time
import timeit

import mrcore as mr
from mrcore.streaming.runner.publisher import Publisher
from mrcore.streaming.worker.stopwatch import Stopwatch


def measure(rows: int, folder: str) -> None:
    """Drains a stream of so many rows, and prints both costs."""
    with open(path := f"{folder}/in.csv", "w") as file:
        file.write("s,user\n")
        file.writelines(f"{number // 1000},user{number % 997}\n" for number in range(rows))
    one_s = timeit.timeit("turn(0)", timer=time.process_time, number=100_000, globals={"turn": Stopwatch().turn}) / 1e5
    turn, turns = Stopwatch.turn, []
    Stopwatch.turn = lambda watch, stage: turns.append(stage) or turn(watch, stage)
    timed = mr.read_csv(path, types={"s": int, "user": str}, follow=True).with_time("s", unit="s")
    end = timed.window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count()).write_csv(f"{folder}/out", run=False)
    began_s = time.process_time()
    (handle := mr.submit([end], state=f"{folder}/state")).drain()
    all_s = time.process_time() - began_s
    print(f"turns: {len(turns):,} of {1e9 * one_s:.0f} ns in {all_s:.2f} s: {len(turns) * one_s / all_s:.3%}")
    (publisher := Publisher(handle._loop)).stop()
    status_s = timeit.timeit(publisher.publish, timer=time.process_time, number=200) / 200
    print(f"status: {1e3 * status_s:.2f} ms, once a second: {status_s:.3%} of a core")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=20_000_000)
    with tempfile.TemporaryDirectory() as temporary:
        os.environ["XDG_STATE_HOME"] = temporary
        measure(parser.parse_args().rows, temporary)
