"""Real clients and Kafka's tools against a cluster whose every listener is secured.

OTTLA names the binary, KAFKA_CLASS_PATH has Kafka's tools, and CLIENTS is a JSON object with the
command line of each client's program. A second run, with --after-kill, follows a kill of all nodes.

A program produces the words of VALUES to TOPIC, reads them as a member of GROUP, commits, and then
produces to FORBIDDEN. It prints `consumed VALUE` for each record, and `refused` if the last write
failed with TOPIC_AUTHORIZATION_FAILED. It trusts CA (or TRUSTSTORE), and connects to BOOTSTRAP:
with an empty MECHANISM by CERTIFICATE and KEY (or KEYSTORE), and otherwise as USERNAME with the
password or token in SECRET (or SECRET_FILE).
"""

import json
import os
import sys
import time
import traceback
from collections.abc import Callable
from functools import partial
from pathlib import Path

from cluster_checks import CHECKS, CHECKS_AFTER_A_KILL_OF_ALL_NODES
from containers.checks import output_of
from secure_cluster import FORBIDDEN, MECHANISMS, SecureCluster, password
from stores import STORE_PASSWORD

CLIENTS: dict[str, list[str]] = json.loads(os.environ["CLIENTS"])
VALUES = [f"value-{number}" for number in range(30)]
MUTUAL_TLS = ""

# kcat has no way to pass a signed token. Debian's links librdkafka 2.0.2, which repeats its own
# nonce in SCRAM's final message. Ottla refuses that, as Kafka does (CVE-2024-56128).
UNSUPPORTED = {("kcat", mechanism) for mechanism in MECHANISMS if mechanism != "PLAIN"}


def prepare_client(cluster: SecureCluster, client: str) -> None:
    if client == "java":
        cluster.stores.with_keytool(client, "java.p12", "PKCS12", STORE_PASSWORD)
    else:
        cluster.stores.with_openssl(client)
    cluster.add_user(client, ("SCRAM-SHA-256", "SCRAM-SHA-512"))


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


def passes(name: str, check: Callable[[], None]) -> bool:
    started_at = time.monotonic()
    try:
        check()
    except Exception:
        print(f"{traceback.format_exc()}FAILED {name}", flush=True)
        return False
    print(f"ok {name} ({time.monotonic() - started_at:.1f} s)", flush=True)
    return True


def client_checks(cluster: SecureCluster) -> dict[str, Callable[[], None]]:
    cluster.create_topic(FORBIDDEN)
    checks: dict[str, Callable[[], None]] = {}
    for client in CLIENTS:
        prepare_client(cluster, client)
        for mechanism in [MUTUAL_TLS, *MECHANISMS]:
            if (client, mechanism) not in UNSUPPORTED:
                name = f"{client} with {mechanism or 'mutual TLS'}"
                checks[name] = partial(client_works, cluster, client, mechanism)
    return checks


def main() -> None:
    cluster, is_after_kill = SecureCluster(), sys.argv[1:] == ["--after-kill"]
    checks = {} if is_after_kill else client_checks(cluster)
    for check in CHECKS_AFTER_A_KILL_OF_ALL_NODES if is_after_kill else CHECKS:
        checks[check.__name__] = partial(check, cluster)
    failed = [name for name, check in checks.items() if not passes(name, check)]
    sys.exit(f"failed: {', '.join(failed)}" if failed else 0)


if __name__ == "__main__":
    main()
