"""Kafka topics and PostgreSQL tables as the inputs and outputs of commands."""
