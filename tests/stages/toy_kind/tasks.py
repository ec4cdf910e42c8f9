"""The task of the toy kind. The third one waits until it is killed, if its log has a file named ``stall``."""

import os
import threading

from mrcore.engine.parts import open_part
from mrcore.engine.spec import TaskResult


def run(spec, env):
    log = spec.operator.arguments
    with open(os.path.join(log, b"started"), "a+") as started:
        started.seek(0)
        if len(started.readlines()) >= 2 and os.path.exists(os.path.join(log, b"stall")):
            threading.Event().wait()
        print(spec.task, file=started)
    (span,) = spec.spans
    with open(span.copy or span.path, "rb") as file:
        lines = file.read().splitlines()
    with open_part(env.output, spec.target, sync=spec.sync, disk=env.disk) as part:
        part.write(b"".join(line[::-1] + b"\n" for line in lines))
    return TaskResult(spec.task, env.output, span.size, part.size, len(lines), len(lines), part.check)
