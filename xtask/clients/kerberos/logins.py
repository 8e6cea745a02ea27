"""Kerberos logins of real clients, nodes and mirrors. OTTLA and CLASSPATH name the programs."""

import socket
import struct
import sysconfig
import time

from checks import Client, attempt, output_of, run_checks, steady_writes, wait_until
from realms import SERVICE, Cluster, Site

# Only Debian's interpreter has the module gssapi.
PYTHON = ["env", f"PYTHONPATH={sysconfig.get_path('purelib')}", "/usr/bin/python3", "-Bc"]
KAFKA_PYTHON = """import sys, kafka
login = {"security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": "GSSAPI"}
kafka.KafkaProducer(bootstrap_servers=sys.argv[1], **login).send("orders", b"python").get(60)"""
TICKET = """import gssapi
name = gssapi.Name("kafka@localhost", gssapi.NameType.hostbased_service)
print(gssapi.SecurityContext(name=name, usage="initiate").step().hex())"""


def java_kcat_and_kafka_python_log_in(root, cleanup):
    site = Site(root, cleanup)
    cluster = Cluster(site, 1)
    java = [
        "java",
        f"-Djava.security.krb5.conf={site.config}",
        "org.apache.kafka.tools.ConsoleProducer",
    ]
    flags = [f"--bootstrap-server={cluster.bootstrap}", "--topic=orders", *cluster.client.options]
    output_of(*java, *flags, stdin="java\n")
    # These use the ticket cache.
    cached = root / "librdkafka.properties"
    cached.write_text("security.protocol=SASL_PLAINTEXT\nsasl.kerberos.min.time.before.relogin=0\n")
    output_of("kcat", "-F", cached, "-b", cluster.bootstrap, "-P", "-t", "orders", stdin="kcat\n")
    output_of(*PYTHON, KAFKA_PYTHON, cluster.bootstrap)
    consumed = Client(cluster.bootstrap, cached).run(
        "consume", "orders", "--from-beginning", "--exit"
    )
    assert consumed.split() == ["java", "kcat", "python"]


def foreign_realm_needs_a_rule_and_other_services_are_refused(root, cleanup):
    cluster = Cluster(Site(root, cleanup), 1)
    cluster.client_of("Partner@CORP").produce()
    for client in [cluster.client_of("alice@CORP"), cluster.client_of("alice", "other")]:
        refused = attempt(*client.command("topic", "list"))
        assert "invalid credentials with SASL mechanism GSSAPI" in refused.stderr, refused
    cluster.expect_log("no rule of sasl.kerberos.principal.to.local.rules")


def advertised_host_wins_over_its_canonical_name(root, cleanup):
    site = Site(root, cleanup, domain="test")
    # The nodes lack this key, so they would refuse its tickets.
    site.admin(f"{SERVICE}.test", "addprinc", "-randkey")
    Cluster(site, 3).client.produce()


def canonical_name_is_used_if_the_advertised_host_has_no_principal(root, cleanup):
    site, canonical = Site(root, cleanup, domain="test"), f"{SERVICE}.test"
    site.admin(SERVICE, "delprinc", "-force")
    site.admin(canonical, "addprinc", "-randkey")
    site.admin(canonical, "ktadd", "-k", site.keytab(canonical))
    cluster = Cluster(site, 3, principal=canonical)
    cluster.client.produce()

    refused = attempt(*cluster.client_of("alice", "absent").command("topic", "list"))
    for name in ["absent/localhost@HOME", "absent/localhost.test@HOME"]:
        assert f"Server {name} not found" in refused.stderr, refused


def key_is_accepted_under_another_version_but_only_for_its_service(root, cleanup):
    site = Site(root, cleanup)
    for name in [SERVICE, "other/localhost"]:
        site.admin(name, "modprinc", "-kvno", "7")
    cluster = Cluster(site, 1)
    cluster.client.produce()

    refused = attempt(*cluster.client_of("alice", "other").command("topic", "list"))
    assert "invalid credentials with SASL mechanism GSSAPI" in refused.stderr, refused


def responses_to(cluster, *frames):
    """The error code of each response, or None if the node closes the connection."""
    with socket.create_connection(("localhost", cluster.ports[0][0]), 60) as connection:
        for frame in frames:
            connection.sendall(struct.pack(">i", len(frame)) + frame)
            size = int.from_bytes(connection.recv(4, socket.MSG_WAITALL), "big")
            yield (
                struct.unpack_from(">ih", connection.recv(size, socket.MSG_WAITALL))[1]
                if size
                else None
            )


def replayed_damaged_and_bare_tickets_are_refused(root, cleanup):
    cluster = Cluster(Site(root, cleanup), 1)
    ticket = bytes.fromhex(output_of(*PYTHON, TICKET))
    handshake = struct.pack(">hhihh", 17, 1, 0, -1, 6) + b"GSSAPI"
    for token, code in [(ticket, 0), (ticket, None), (ticket[:-9], 58), (b"", 58)]:
        request = struct.pack(">hhihi", 36, 1, 0, -1, len(token)) + token
        assert list(responses_to(cluster, handshake, request)) == [0, code]
    cluster.expect_log("replay")
    assert list(responses_to(cluster, ticket)) == [None]
    cluster.expect_log("without SaslHandshake")


def nodes_survive_a_rotated_keytab_and_a_stopped_kdc(root, cleanup):
    site = Site(root, cleanup)
    cluster = Cluster(site, 3, "connections.max.reauth.ms=2000")
    cluster.client.produce()
    # Without the old key, every ticket that the nodes hold is invalid.
    site.admin(SERVICE, "ktadd", "-k", root / "new.keytab")
    (root / "new.keytab").replace(site.keytab(SERVICE))
    cluster.restart(0)
    cluster.client.produce()
    with steady_writes(cluster.client):
        count = len(cluster.client.acknowledged)
        wait_until(
            "the producer has a ticket",
            lambda: (
                len(cluster.client.run("consume", "orders", "--from-beginning", "--exit").split())
                > count
            ),
        )
        site.kdc.kill()
        # Each session ends several times.
        time.sleep(6)
    refused = attempt(*cluster.client.command("topic", "list", "--timeout=0"))
    assert "Cannot contact any KDC" in refused.stderr, refused


def nodes_and_commands_outlive_their_tickets(root, cleanup):
    cluster = Cluster(Site(root, cleanup, ticket_seconds=9), 3, "connections.max.reauth.ms=2000")
    with steady_writes(cluster.client):
        time.sleep(25)
        cluster.restart(1)
    cluster.client.expect_acknowledged()


def mirror_uses_only_an_allowed_keytab(root, cleanup):
    site = Site(root, cleanup)
    source = Cluster(site, 1)
    target = Cluster(
        site, 1, f"ottla.mirror.kerberos.keytabs={site.keytab('alice')}", name="target"
    ).client
    source.client.produce()

    def create(name, principal):
        flags = [f"--source={source.bootstrap}", f"--source-config={site.properties(principal)}"]
        return attempt(*target.command("mirror", "create", name, *flags, "--topics=orders"))

    created = create("own", SERVICE).stderr
    wait_until(
        "it is refused",
        lambda: "kerberos.keytabs" in created + attempt(*target.command("mirror", "status")).stdout,
    )
    assert create("allowed", "alice").returncode == 0
    consume = target.command("consume", "orders", "--from-beginning", "--exit")
    wait_until(
        "it has copied", lambda: attempt(*consume).stdout.split() == source.client.acknowledged
    )


def keytab_without_the_principal_stops_the_start(root, cleanup):
    site = Site(root, cleanup)
    cluster = Cluster(site, 1)
    cluster.nodes[0].kill()
    cluster.nodes[0].wait()
    site.keytab("alice").replace(site.keytab(SERVICE))
    assert cluster.start(0).wait(60) == 2
    cluster.expect_log("No key table entry found for kafka/localhost@HOME")


run_checks(
    [
        java_kcat_and_kafka_python_log_in,
        foreign_realm_needs_a_rule_and_other_services_are_refused,
        advertised_host_wins_over_its_canonical_name,
        canonical_name_is_used_if_the_advertised_host_has_no_principal,
        key_is_accepted_under_another_version_but_only_for_its_service,
        replayed_damaged_and_bare_tickets_are_refused,
        nodes_survive_a_rotated_keytab_and_a_stopped_kdc,
        nodes_and_commands_outlive_their_tickets,
        mirror_uses_only_an_allowed_keytab,
        keytab_without_the_principal_stops_the_start,
    ]
)
