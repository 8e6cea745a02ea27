# As for Bitnami's image: its variables, user and volume, and a listener that advertises the host name.
services:
  kafka:
    image: ottla
    hostname: kafka
    user: "1001"
    command: /opt/bitnami/scripts/kafka/run.sh
    environment:
      KAFKA_CFG_NODE_ID: 0
      ALLOW_PLAINTEXT_LISTENER: "yes"
    volumes: [data:/bitnami]
    healthcheck:
      test: kafka-topics.sh --bootstrap-server localhost:9092 --list
      start_period: 2m
  init:
    image: ottla
    user: "1234567"
    depends_on:
      kafka: {condition: service_healthy}
    command: sh -c 'echo bitnami | /opt/bitnami/kafka/bin/kafka-console-producer.sh --bootstrap-server kafka:9092 --topic orders'
volumes:
  data:
