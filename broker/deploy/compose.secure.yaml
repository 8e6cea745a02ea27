# Adds TLS, logins and ACLs to compose.yaml. See docs/start/containers.md.
#
#   broker/deploy/issue-certificate.sh broker/deploy/secrets/node.pem node \
#     ottla-1 ottla-2 ottla-3 localhost 127.0.0.1
#   chmod 644 broker/deploy/secrets/node.pem     # for user 1000; the directory stays private
#   docker compose -f broker/deploy/compose.yaml -f broker/deploy/compose.secure.yaml up --detach --wait
#
# Clients keep their addresses, and log in with SCRAM-SHA-512 over TLS. The nodes use mutual TLS.

x-environment: &environment
  OTTLA_LISTENER_SECURITY_PROTOCOL_MAP: CLIENTS:SASL_SSL,HOST:SASL_SSL,INTERNAL:SSL,CONTROLLER:SSL
  OTTLA_ADMIN_SECURITY_PROTOCOL: SSL
  OTTLA_SSL_KEYSTORE_TYPE: PEM
  OTTLA_SSL_KEYSTORE_LOCATION: /run/secrets/node.pem
  OTTLA_SSL_TRUSTSTORE_TYPE: PEM
  OTTLA_SSL_TRUSTSTORE_LOCATION: /run/secrets/ca.crt
  OTTLA_LISTENER_NAME_INTERNAL_SSL_CLIENT_AUTH: required
  OTTLA_LISTENER_NAME_CONTROLLER_SSL_CLIENT_AUTH: required
  OTTLA_SASL_ENABLED_MECHANISMS: SCRAM-SHA-512
  OTTLA_AUTHORIZER_CLASS_NAME: org.apache.kafka.metadata.authorizer.StandardAuthorizer
  OTTLA_SUPER_USERS: User:CN=node
  # The health check and `docker compose exec NODE ottla ..` connect with the node's certificate.
  OTTLA_BOOTSTRAP: 127.0.0.1:9094
  OTTLA_COMMAND_CONFIG: /etc/ottla/client.properties

x-node: &node
  secrets: [node.pem, ca.crt]
  configs: [{source: client.properties, target: /etc/ottla/client.properties}]

services:
  ottla-1:
    <<: *node
    environment:
      <<: *environment
      OTTLA_LISTENERS: CLIENTS://:9092,CONTROLLER://:9093,INTERNAL://:9094,HOST://:19092
      OTTLA_ADVERTISED_LISTENERS: CLIENTS://ottla-1:9092,CONTROLLER://ottla-1:9093,INTERNAL://ottla-1:9094,HOST://127.0.0.1:19092

  ottla-2:
    <<: *node
    environment:
      <<: *environment
      OTTLA_LISTENERS: CLIENTS://:9092,CONTROLLER://:9093,INTERNAL://:9094,HOST://:19093
      OTTLA_ADVERTISED_LISTENERS: CLIENTS://ottla-2:9092,CONTROLLER://ottla-2:9093,INTERNAL://ottla-2:9094,HOST://127.0.0.1:19093

  ottla-3:
    <<: *node
    environment:
      <<: *environment
      OTTLA_LISTENERS: CLIENTS://:9092,CONTROLLER://:9093,INTERNAL://:9094,HOST://:19094
      OTTLA_ADVERTISED_LISTENERS: CLIENTS://ottla-3:9092,CONTROLLER://ottla-3:9093,INTERNAL://ottla-3:9094,HOST://127.0.0.1:19094

secrets:
  node.pem:
    file: ${SECRETS_DIR:-./secrets}/node.pem
  ca.crt:
    file: ${SECRETS_DIR:-./secrets}/ca.crt

configs:
  client.properties:
    file: ./compose.client.properties
