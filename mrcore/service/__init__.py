"""The job service, ``mrcore serve``: an HTTP API, a queue, and the pages of a dashboard.

It runs no task and none of its users' code. Each job is a process of the command, which it starts and then knows only
by its record in the history. ``docs/internals/design/service.md`` gives the reasons.
"""
