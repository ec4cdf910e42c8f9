"""The worker side of a job: runs one attempt of one task. The driver side is :mod:`mrcore.runtime`.

Nothing here knows the scheduler. The folders have an order, which ``tests/tidy/test_folders.py`` lists.
"""
