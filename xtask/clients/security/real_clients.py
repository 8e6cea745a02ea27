"""Real clients and Kafka's tools against a cluster whose every listener is secured.

OTTLA names the binary, KAFKA_CLASS_PATH has Kafka's tools, and CLIENTS is a JSON object with the
command line of each client's program. Arguments select the clients whose names contain one of them.

A program produces the words of VALUES to TOPIC, reads them as a member of GROUP, commits, and then
produces to FORBIDDEN. It prints `consumed VALUE` for each record, and `refused` if the last write
failed with TOPIC_AUTHORIZATION_FAILED. It trusts CA (or TRUSTSTORE), and connects to BOOTSTRAP:
with an empty MECHANISM by CERTIFICATE and KEY (or KEYSTORE), and otherwise as USERNAME with the
password or token in SECRET (or SECRET_FILE).
"""

import json
import os
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from confluent_kafka import KafkaError, Producer
from containers.checks import attempt, output_of, print_log_tails, wait_until
from secure_cluster import MECHANISMS, NODES, SecureCluster, password
from stores import KEY_PASSWORD, STORE_PASSWORD

CLIENTS: dict[str, list[str]] = json.loads(os.environ["CLIENTS"])
FORBIDDEN = "payroll"
VALUES = [f"value-{number}" for number in range(30)]
MUTUAL_TLS = ""

# kcat has no way to pass a signed token. Debian's links librdkafka 2.0.2, which repeats its own
# nonce in SCRAM's final message. Ottla refuses that, as Kafka does (CVE-2024-56128).
UNSUPPORTED = {("kcat", mechanism) for mechanism in MECHANISMS if mechanism != "PLAIN"}


def add_user(cluster: SecureCluster, user: str, mechanisms: list[str]) -> None:
    """Gives `user` SCRAM credentials, and the topics and groups that start with its name."""
    for mechanism in mechanisms:
        credential = f"{mechanism}=[iterations=4096,password={password(user, mechanism)}]"
        cluster.kafka_configs(f"--alter --user {user} --add-config {credential}")
    cluster.kafka_acls(f"--add {grant(user)}")


def grant(user: str) -> str:
    resources = f"--topic {user}. --group {user}. --resource-pattern-type prefixed"
    return f"--allow-principal User:{user} --producer --consumer {resources}"


def prepare_client(cluster: SecureCluster, client: str) -> None:
    if client == "java":
        cluster.stores.with_keytool(client, "java.p12", "PKCS12", STORE_PASSWORD)
    else:
        cluster.stores.with_openssl(client)
    add_user(cluster, client, ["SCRAM-SHA-256", "SCRAM-SHA-512"])


def client_works(cluster: SecureCluster, client: str, mechanism: str) -> None:
    stores, name = cluster.stores, f"{client}.{mechanism or 'mutual-tls'}".lower()
    cluster.create_topic(name)
    secret = stores.token(client) if mechanism == "OAUTHBEARER" else password(client, mechanism)
    Path(stores["secret"]).write_text(secret)
    variables = {
        "BOOTSTRAP": cluster.bootstrap("LOGIN" if mechanism else "MUTUAL"),
        "CA": stores["ca.crt"],
        "TRUSTSTORE": stores["trust.jks"],
        "STORE_PASSWORD": STORE_PASSWORD,
        "CERTIFICATE": stores[f"{client}.crt"],
        "KEY": stores[f"{client}.key"],
        "KEYSTORE": stores[f"{client}.p12"],
        "MECHANISM": mechanism,
        "USERNAME": client,
        "SECRET": secret,
        "SECRET_FILE": stores["secret"],
        "TOPIC": name,
        "GROUP": name,
        "FORBIDDEN": FORBIDDEN,
        "VALUES": " ".join(VALUES),
    }
    lines = output_of("env", *map("=".join, variables.items()), *CLIENTS[client]).splitlines()
    assert sorted(lines) == [*sorted(f"consumed {value}" for value in VALUES), "refused"], lines
    (group,) = cluster.admin.json("group", "describe", name)
    assert sum(it["offset"] or 0 for it in group["partitions"]) == len(VALUES), group
    assert cluster.admin.run("consume", FORBIDDEN, "--from-beginning", "--exit") == ""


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
    add_user(cluster, "alice", ["SCRAM-SHA-512"])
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
    add_user(cluster, "bob", ["SCRAM-SHA-512"])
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
    add_user(cluster, "carol", ["SCRAM-SHA-512"])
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


def no_listener_serves_a_client_without_credentials(cluster: SecureCluster) -> None:
    tls_only = ["-Xsecurity.protocol=SSL", f"-Xssl.ca.location={cluster.stores['ca.crt']}"]
    for listener in ["MUTUAL", "LOGIN", "INTERNAL", "CONTROLLER"]:
        for options in [[], tls_only]:
            address = cluster.nodes.address(1, listener)
            listed = attempt("kcat", "-L", "-m", "1", "-b", address, *options)
            assert listed.returncode != 0, (listener, listed)


def logs_have_the_denials_and_no_secret(cluster: SecureCluster) -> None:
    cluster.admin.wait_until_healthy()
    for node in NODES:
        cluster.nodes.stop(node)
    logs = "".join(cluster.nodes.log(node).read_text() for node in NODES)
    assert any("User:alice" in line and "alice.orders" in line for line in logs.splitlines())
    # Every password has this suffix, and every token this prefix.
    assert STORE_PASSWORD.endswith("-password") and KEY_PASSWORD.endswith("-password")
    assert "-password" not in logs and "eyJ" not in logs


def passes(name: str, check: Callable[[], None]) -> bool:
    started_at = time.monotonic()
    try:
        check()
    except Exception:
        print(f"{traceback.format_exc()}FAILED {name}", flush=True)
        return False
    print(f"ok {name} ({time.monotonic() - started_at:.1f} s)", flush=True)
    return True


def check_all(cluster: SecureCluster) -> list[str]:
    """Returns the names of the checks that failed."""
    cluster.create_topic(FORBIDDEN)
    checks: dict[str, Callable[[], None]] = {}
    for client in CLIENTS:
        if sys.argv[1:] and not any(word in client for word in sys.argv[1:]):
            continue
        prepare_client(cluster, client)
        for mechanism in [MUTUAL_TLS, *MECHANISMS]:
            if (client, mechanism) not in UNSUPPORTED:
                name = f"{client} with {mechanism or 'mutual TLS'}"
                checks[name] = partial(client_works, cluster, client, mechanism)
    for check in [
        kafka_acls_lists_denies_and_revokes,
        kafka_configs_describes_and_deletes_a_user,
        kafka_configs_sets_a_quota_that_throttles,
        no_listener_serves_a_client_without_credentials,
        logs_have_the_denials_and_no_secret,
    ]:
        checks[check.__name__] = partial(check, cluster)
    return [name for name, check in checks.items() if not passes(name, check)]


def main() -> None:
    with tempfile.TemporaryDirectory() as directory, ExitStack() as cleanup:
        try:
            failed = check_all(SecureCluster(Path(directory), cleanup, list(CLIENTS)))
            assert not failed, f"failed: {', '.join(failed)}"
        except Exception:
            print_log_tails(Path(directory))
            raise


if __name__ == "__main__":
    main()
