"""Kafka topics and PostgreSQL tables as the inputs and outputs of commands.

``usage`` validates the command line, ``datasets`` builds the readers and sinks, and ``flags`` rewrites connector
messages to name command-line flags. The options are defined in :mod:`mrcore.cli.arguments.server_options`. mrcore's own
job service is in :mod:`mrcore.cli.service`.
"""
