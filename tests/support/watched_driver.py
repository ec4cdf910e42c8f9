"""The ``mrcore`` command as a program that lists the tasks which start and finish, and has a store ``mine://``.

    python watched_driver.py LOG ARGUMENT...

The store's objects are the files under ``store/`` in the current directory. ``tests/stores`` must be on
``PYTHONPATH``, so that workers find the store's class too.
"""

import os
import re
import sys

import mrcore as mr


def main(log):
    from folder_store import FolderStore

    from mrcore.cli.entry import entry
    from mrcore.executors.job_events import AttemptBegan, AttemptEnded
    from mrcore.runtime.job_control import JobControl

    say = JobControl.say
    log_fd = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_TRUNC)

    def watched(control, event):
        if isinstance(event, AttemptBegan) or (isinstance(event, AttemptEnded) and event.outcome == "committed"):
            task = re.sub(r"r\d+", "", event.attempt.task_name)  # a step that starts anew has a suffix
            os.write(log_fd, f"{'began' if isinstance(event, AttemptBegan) else 'committed'} {task}\n".encode())
        say(control, event)

    JobControl.say = watched
    mr.register_store("mine", FolderStore)
    mr.configure_store("mine://", options={"top": os.path.abspath("store")})
    entry()


if __name__ == "__main__":
    main(sys.argv.pop(1))
