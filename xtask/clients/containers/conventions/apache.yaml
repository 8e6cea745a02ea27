# As for apache/kafka: a mounted file that variables override, and the scripts in /opt/kafka/bin.
services:
  kafka:
    image: ottla
    environment:
      KAFKA_NUM_PARTITIONS: 2
      KAFKA_LISTENER_NAME_CLIENTS_SCRAM-SHA-256_CONNECTIONS_MAX_REAUTH_MS: 60000
    volumes:
      - ./apache.properties:/mnt/shared/config/server.properties:ro
      - data:/tmp/kraft-combined-logs
    healthcheck:
      test: /opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092
      start_period: 2m
  init:
    image: ottla
    depends_on:
      kafka: {condition: service_healthy}
    entrypoint: [/bin/sh, -ec]
    environment:
      KAFKA_OPTS: -Djava.security.auth.login.config=/tmp/jaas.conf
    command:
      - |
        echo 'KafkaClient { org.apache.kafka.common.security.plain.PlainLoginModule required
          username="alice" password="secret"; };' >/tmp/jaas.conf
        printf 'security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n' >/tmp/client.properties
        cd /opt/kafka/bin
        echo apache | ./kafka-console-producer.sh --bootstrap-server kafka:9094 --topic orders --producer.config /tmp/client.properties
        ./kafka-topics.sh --bootstrap-server kafka:9094 --describe --command-config /tmp/client.properties | grep 'PartitionCount: 2'
volumes:
  data:
