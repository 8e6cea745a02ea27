"""Kafka's tools manage a `SecureCluster`, and clients observe the effect."""

import os
import ssl
from functools import partial
from pathlib import Path

from confluent_kafka import KafkaError, KafkaException, Producer
from containers.checks import WAIT_MAX_SECONDS, Client, attempt, wait_until
from secure_cluster import (
    FORBIDDEN,
    LISTENERS,
    NODES,
    SCRAM_MODULE,
    SecureCluster,
    grant,
    scram_login,
)


def write_error(settings: dict[str, str], topic: str) -> str:
    """The name of the error of one write, which is empty if it was acknowledged."""
    results = []

    def on_error(error: KafkaError) -> None:
        if error.code() == KafkaError._AUTHENTICATION:
            results.append(error)

    producer = Producer(settings | {"error_cb": on_error, "log_level": 0})
    producer.produce(topic, "one", on_delivery=lambda error, _: results.append(error))
    wait_until("the write has a result", lambda: producer.poll(0) >= 0 and results)
    return results[0].name() if results[0] else ""


def kafka_acls_lists_denies_and_revokes(cluster: SecureCluster) -> None:
    cluster.add_user("alice")
    cluster.create_topic("alice.orders")
    write = partial(write_error, cluster.librdkafka_settings("alice"), "alice.orders")
    assert write() == ""
    listed = cluster.kafka_acls("--list --principal User:alice")
    assert "resourceType=GROUP, name=alice., patternType=PREFIXED" in listed, listed
    assert "principal=User:alice, host=*, operation=WRITE, permissionType=ALLOW" in listed, listed

    deny = (
        "--deny-principal User:alice --deny-host 127.0.0.1 --operation Write --topic alice.orders"
    )
    cluster.kafka_acls(f"--add {deny}")
    cluster.create_topic("after-deny")
    assert write() == "TOPIC_AUTHORIZATION_FAILED"
    cluster.kafka_acls(f"--remove --force {deny}")
    cluster.create_topic("after-removal")
    assert write() == ""
    cluster.kafka_acls(f"--remove --force {grant('alice')}")
    cluster.create_topic("after-revocation")
    assert write() == "TOPIC_AUTHORIZATION_FAILED"
    assert "operation=" not in cluster.kafka_acls("--list --principal User:alice")


def kafka_configs_describes_and_deletes_a_user(cluster: SecureCluster) -> None:
    cluster.add_user("bob")
    cluster.create_topic("bob.orders")
    settings = cluster.librdkafka_settings("bob")
    assert write_error(settings, "bob.orders") == ""
    assert "SCRAM-SHA-512=iterations=4096" in cluster.kafka_configs("--describe --user bob")
    assert write_error(settings | {"sasl.password": "wrong"}, "bob.orders") == "_AUTHENTICATION"

    cluster.kafka_configs("--alter --user bob --delete-config SCRAM-SHA-512")
    cluster.create_topic("after-deletion")
    assert write_error(settings, "bob.orders") == "_AUTHENTICATION"
    assert "'bob'" not in cluster.kafka_configs("--describe --entity-type users")


def kafka_configs_sets_a_quota_that_throttles(cluster: SecureCluster) -> None:
    cluster.add_user("carol")
    cluster.kafka_configs("--alter --user carol --add-config producer_byte_rate=20000")
    cluster.create_topic("carol.orders")
    assert "producer_byte_rate=20000" in cluster.kafka_configs("--describe --user carol")

    throttles, errors = [], []
    settings = cluster.librdkafka_settings("carol") | {"throttle_cb": throttles.append}
    producer = Producer(settings)
    # One record above the budget of the whole window of 11 s.
    record = os.urandom(250_000)
    producer.produce("carol.orders", record, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(120) == 0 and errors == [None], errors

    def is_throttled() -> bool:
        producer.poll(0)
        return any(event.throttle_time > 0 for event in throttles)

    wait_until("the producer is throttled", is_throttled)
    cluster.kafka_configs("--alter --user carol --delete-config producer_byte_rate")
    cluster.create_topic("after-quota")
    assert "producer_byte_rate" not in cluster.kafka_configs("--describe --user carol")


def kafka_configs_replaces_a_certificate(cluster: SecureCluster) -> None:
    stores, address = cluster.stores, cluster.address(3, "LOGIN")
    host, port = address.split(":")
    earlier = ssl.get_server_certificate((host, int(port)))
    stores.with_openssl("node-3", "renewed")
    renewed = Path(stores["renewed.crt"]).read_text()
    assert earlier != renewed
    key = "listener.name.login.ssl.keystore.location"
    cluster.kafka_configs(f"--alter --broker 3 --add-config {key}={stores['renewed.pem']}")
    wait_until(
        "the new certificate is served",
        lambda: ssl.get_server_certificate((host, int(port))) == renewed,
    )
    described = cluster.kafka_configs("--describe --all --broker 3")
    assert "ssl.key.password=null sensitive=true" in described, described
    assert "-password" not in described


def delegation_token_acts_as_its_owner(cluster: SecureCluster) -> None:
    cluster.add_user("dave")
    owner = cluster.client_file("dave", scram_login("dave"))
    created = cluster.tool("DelegationTokenCommand", "--create --max-life-time-period -1", owner)
    token_id, hmac = created.splitlines()[-1].split()[:2]
    cluster.create_topic("dave.orders")
    login = f'{SCRAM_MODULE} username="{token_id}" password="{hmac}" tokenauth="true";'
    token = cluster.client_file("token", login)
    assert cluster.tool("TopicCommand", "--list", token).split() == ["dave.orders"]

    cluster.tool("DelegationTokenCommand", f"--expire --expiry-time-period -1 --hmac {hmac}", owner)
    cluster.create_topic("after-expiry")
    assert not Client(cluster.admin.bootstrap, token).succeeds("topic", "list")


def transaction_needs_its_acl(cluster: SecureCluster) -> None:
    """The brokers verify the transaction and write its markers over their own secured listener."""
    cluster.add_user("erin")
    cluster.admin.run("acl", "add", "--allow=erin", "--operation=write", "--transactional-id=erin")
    cluster.create_topic("erin.orders")
    settings = cluster.librdkafka_settings("erin") | {"log_level": 0}
    producer = Producer(settings | {"transactional.id": "erin"})
    producer.init_transactions(WAIT_MAX_SECONDS)
    for value, end in [("lost", producer.abort_transaction), ("kept", producer.commit_transaction)]:
        producer.begin_transaction()
        for partition in range(3):
            producer.produce("erin.orders", value, partition=partition)
        assert producer.flush(WAIT_MAX_SECONDS) == 0
        end(WAIT_MAX_SECONDS)
    read = "consume erin.orders --from-beginning --read-committed -n 3"
    assert cluster.admin.run(*read.split()).split() == ["kept"] * 3

    try:
        Producer(settings | {"transactional.id": "other"}).init_transactions(WAIT_MAX_SECONDS)
    except KafkaException as error:
        assert error.args[0].code() == KafkaError.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, error
    else:
        raise AssertionError("a transactional id without an ACL was accepted")


def librdkafka_reauthenticates_without_a_failed_write(cluster: SecureCluster) -> None:
    def reauthentications() -> float:
        name = "kafka_server_socket_server_metrics_successful_reauthentication"
        lines = [line for node in NODES for line in cluster.metrics(node).splitlines()]
        return sum(float(line.split()[-1]) for line in lines if line.startswith(name))

    cluster.create_topic("sessions")
    errors = []
    bootstrap = {"bootstrap.servers": cluster.bootstrap("SESSIONS")}
    producer = Producer(cluster.librdkafka_settings("admin") | bootstrap)

    def writes_and_has_reauthenticated() -> bool:
        producer.produce("sessions", "one", on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(WAIT_MAX_SECONDS) == 0 and not any(errors), errors
        return reauthentications() >= 2 * len(NODES)

    wait_until("the producer has re-authenticated", writes_and_has_reauthenticated)


def new_user_has_only_its_rights(cluster: SecureCluster) -> None:
    cluster.add_user("frank")
    cluster.create_topic("frank.orders")
    rights_still_hold(cluster)


def rights_still_hold(cluster: SecureCluster) -> None:
    write = partial(write_error, cluster.librdkafka_settings("frank"))
    assert write("frank.orders") == ""
    assert write(FORBIDDEN) == "TOPIC_AUTHORIZATION_FAILED"


def no_listener_serves_a_client_without_credentials(cluster: SecureCluster) -> None:
    tls_only = ["-Xsecurity.protocol=SSL", f"-Xssl.ca.location={cluster.stores['ca.crt']}"]
    for listener in LISTENERS:
        for options in [[], tls_only]:
            address = cluster.address(1, listener)
            listed = attempt("kcat", "-L", "-m", "1", "-b", address, *options)
            assert listed.returncode != 0, (listener, listed)
    assert not any(FORBIDDEN in cluster.metrics(node) for node in NODES)


def replicas_are_in_sync(cluster: SecureCluster) -> None:
    cluster.admin.wait_until_healthy()


CHECKS = [
    kafka_acls_lists_denies_and_revokes,
    kafka_configs_describes_and_deletes_a_user,
    kafka_configs_sets_a_quota_that_throttles,
    kafka_configs_replaces_a_certificate,
    delegation_token_acts_as_its_owner,
    transaction_needs_its_acl,
    librdkafka_reauthenticates_without_a_failed_write,
    new_user_has_only_its_rights,
]

CHECKS_AFTER_A_KILL_OF_ALL_NODES = [
    rights_still_hold,
    no_listener_serves_a_client_without_credentials,
    replicas_are_in_sync,
]
