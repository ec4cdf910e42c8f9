"""Apache Kafka as an input and an output, through confluent-kafka."""
