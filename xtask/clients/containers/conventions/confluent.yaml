# As for cp-kafka: its default volume, edited start scripts, nc, cub, and commands without a suffix.
services:
  kafka:
    image: ottla
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:29093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://kafka:29092,CONTROLLER://kafka:29093,PLAINTEXT_HOST://0.0.0.0:9092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:29092,PLAINTEXT_HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
    # Testcontainers' module for Go takes the same steps.
    command:
      - bash
      - -ec
      - |
        cd /etc/confluent/docker
        source bash-config
        sed -i '/KAFKA_ZOOKEEPER_CONNECT/d' configure
        echo 'kafka-storage format --ignore-formatted -t MkU3OEVBNTcwNTJENDM2Qg -c /etc/kafka/kafka.properties' >>configure
        echo >ensure
        exec ./run
    volumes: [data:/var/lib/kafka/data]
    healthcheck:
      test: nc -z localhost 9092
      start_period: 2m
  init:
    image: ottla
    depends_on:
      kafka: {condition: service_healthy}
    command:
      - bash
      - -ec
      - |
        cub kafka-ready -b kafka:29092 1 60
        kafka-topics --bootstrap-server kafka:29092 --create --if-not-exists --topic orders --partitions 1 --replication-factor 1
        kafka-console-producer --broker-list kafka:29092 -topic orders <<<confluent
volumes:
  data:
