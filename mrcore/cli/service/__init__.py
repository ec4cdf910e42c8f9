"""The commands for the job service, which is implemented in :mod:`mrcore.service`.

``serve`` runs the service, and ``submit`` sends it a job. Both use ``submitted_verbs``, which derives the accepted
commands and options from the commands' parsers. Kafka and PostgreSQL are handled in :mod:`mrcore.cli.servers`.
"""
