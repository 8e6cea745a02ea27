# Three nodes that are both brokers and controllers. See docs/start/containers.md.
#
#   docker compose -f broker/deploy/compose.yaml up --detach --wait
#
#   from the host:            127.0.0.1:19092,127.0.0.1:19093,127.0.0.1:19094
#   from another container:   ottla-1:9092,ottla-2:9092,ottla-3:9092
#   consoles and metrics:     http://127.0.0.1:19644, 19645 and 19646

name: ottla

x-environment: &environment
  # A node with an empty volume formats it with this id. `ottla random-uuid` prints another.
  OTTLA_CLUSTER_ID: ${OTTLA_CLUSTER_ID:-b3R0bGEtY29tcG9zZS0wMQ}
  OTTLA_PROCESS_ROLES: broker,controller
  # The initial voters. Editing this list later changes no voter: see docs/operate/controllers.md.
  OTTLA_CONTROLLER_QUORUM_VOTERS: 1@ottla-1:9093,2@ottla-2:9093,3@ottla-3:9093
  OTTLA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  OTTLA_INTER_BROKER_LISTENER_NAME: INTERNAL
  OTTLA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
  OTTLA_ADMIN_LISTENER: 0.0.0.0:9644
  # A browser on the host is no loopback client of a container. The ports are published only on loopback.
  OTTLA_CONSOLE_RECORDS_ACCESS: all
  OTTLA_LOG_DIRS: /var/lib/ottla/data
  # The controller evens out the brokers, and fills new ones.
  OTTLA_BALANCER_ENABLE: "true"
  # A broker that gave up waiting for the quorum would stop one of its voters.
  OTTLA_INITIAL_BROKER_REGISTRATION_TIMEOUT_MS: "2147483647"

x-node: &node
  image: ottla:compose
  # The first node builds the image for all three.
  pull_policy: never
  restart: unless-stopped
  # Longer than a controlled shutdown, which may take 30 s.
  stop_grace_period: 60s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  healthcheck:
    test: [CMD, /usr/local/bin/ottla, probe, ready]
    interval: 5s
    timeout: 15s
    start_period: 5m

services:
  ottla-1:
    <<: *node
    pull_policy: build
    build:
      context: ../..
      dockerfile: broker/deploy/Dockerfile
      args:
        OTTLA_COMMIT: ${OTTLA_COMMIT:-}
    environment:
      <<: *environment
      OTTLA_NODE_ID: "1"
      OTTLA_LISTENERS: INTERNAL://:9092,CONTROLLER://:9093,HOST://:19092
      OTTLA_ADVERTISED_LISTENERS: INTERNAL://ottla-1:9092,HOST://127.0.0.1:19092
    ports: ["127.0.0.1:19092:19092", "127.0.0.1:19644:9644"]
    volumes: ["data-1:/var/lib/ottla"]

  ottla-2:
    <<: *node
    environment:
      <<: *environment
      OTTLA_NODE_ID: "2"
      OTTLA_LISTENERS: INTERNAL://:9092,CONTROLLER://:9093,HOST://:19093
      OTTLA_ADVERTISED_LISTENERS: INTERNAL://ottla-2:9092,HOST://127.0.0.1:19093
    ports: ["127.0.0.1:19093:19093", "127.0.0.1:19645:9644"]
    volumes: ["data-2:/var/lib/ottla"]

  ottla-3:
    <<: *node
    environment:
      <<: *environment
      OTTLA_NODE_ID: "3"
      OTTLA_LISTENERS: INTERNAL://:9092,CONTROLLER://:9093,HOST://:19094
      OTTLA_ADVERTISED_LISTENERS: INTERNAL://ottla-3:9092,HOST://127.0.0.1:19094
    ports: ["127.0.0.1:19094:19094", "127.0.0.1:19646:9644"]
    volumes: ["data-3:/var/lib/ottla"]

volumes:
  data-1:
  data-2:
  data-3:
