"""Apache Kafka as a source and a sink, through confluent-kafka.

Start with ``source`` or ``sink``. Only code specific to Kafka is here: :mod:`mrcore.connectors.messages` handles
positions, gaps and replay for any source with offsets.

- Reading: ``source`` lists partitions, and ``reader`` consumes them, with ``offsets`` and ``blocking_poll``.
- Writing: ``sink`` commits epochs, ``outgoing`` builds messages, ``writer`` sends them, ``transactions`` stores the
  cursor with them, and ``limits`` predicts which messages a topic refuses.
- Avro: ``avro`` decodes messages, with ``avro_schema``, ``avro_resolution`` and ``avro_values``. ``registry`` fetches
  the schemas.
- Shared: ``clients`` has settings and error translation, and ``checks`` the checks of ``mrcore doctor``.
"""
