"""A KDC on loopback for two realms, and nodes on which every listener needs a ticket."""

import os
import socket
import subprocess

from checks import Client, attempt, binary, output_of, wait_until

MODULE = "com.sun.security.auth.module.Krb5LoginModule"
SERVICE = "kafka/localhost"
RULES = "RULE:[1:$1@$0](Partner@CORP)s/@.*///L,DEFAULT"


class Site:
    """The default realm HOME trusts CORP. With a `domain`, the library appends it to host names."""

    def __init__(self, root, cleanup, ticket_seconds=3600, domain=""):
        self.root, self.cleanup = root, cleanup
        address = f"127.0.0.1:{self.port()}"
        realms = "".join(
            f"{realm} = {{\nkdc = {address}\nkdc_listen = {address}\nkdc_tcp_listen = {address}\n"
            f"database_name = {root}/{realm}\nkey_stash_file = {root}/{realm}.stash\n"
            f"max_life = {ticket_seconds}s\n}}\n"
            for realm in ["HOME", "CORP"]
        )
        lookups = ["dns_lookup_kdc", "dns_lookup_realm", "dns_canonicalize_hostname", "rdns"]
        self.config = root / "krb5.conf"
        self.config.write_text(
            f'[libdefaults]\ndefault_realm = HOME\nqualify_shortname = "{domain}"\n'
            + "".join(f"{it} = false\n" for it in lookups)
            + f"clockskew = {ticket_seconds // 3}\n[domain_realm]\nlocalhost = HOME\n.test = HOME\n"
            + f"[logging]\ndefault = FILE:{root}/kdc.log\n[realms]\n{realms}"
        )
        os.environ.update(
            KRB5_CONFIG=str(self.config),
            KRB5_KDC_PROFILE=str(self.config),
            KRB5CCNAME=f"{root}/tickets",
        )
        for realm in ["HOME", "CORP"]:
            output_of("kdb5_util", "-r", realm, "create", "-s", "-P", "master")
            output_of("kadmin.local", "-r", realm, "addprinc", "-pw", "trust", "krbtgt/HOME@CORP")
        for name in [SERVICE, "other/localhost", "alice", "alice@CORP", "Partner@CORP"]:
            self.admin(name, "addprinc", "-randkey")
            self.admin(name, "ktadd", "-k", self.keytab(name))
        self.kdc = self.spawn("krb5kdc", "krb5kdc", "-n", "-r", "HOME", "-r", "CORP")
        kinit = ["kinit", "-k", "-t", self.keytab("alice"), "alice"]
        wait_until("the KDC responds", lambda: attempt(*kinit).returncode == 0)

    def admin(self, name, *command):
        output_of("kadmin.local", "-r", name.partition("@")[2] or "HOME", *command, name)

    def keytab(self, name):
        """All services share one file."""
        return self.root / f"{name.split('/')[-1]}.keytab"

    def port(self):
        """The socket keeps other programs away, and still lets a server bind the port."""
        reservation = self.cleanup.enter_context(socket.socket())
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        return reservation.getsockname()[1]

    def spawn(self, name, *command):
        with (self.root / f"{name}.log").open("a") as log:
            process = subprocess.Popen(command, stdout=log, stderr=log)
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)
        return process

    def jaas(self, name):
        options = f'useKeyTab=true storeKey=true keyTab="{self.keytab(name)}" principal="{name}"'
        return f"{MODULE} required {options};"

    def properties(self, name, service="kafka"):
        file = self.keytab(name).with_suffix(f".{service}.properties")
        login = f"sasl.kerberos.service.name={service}\nsasl.jaas.config={self.jaas(name)}"
        file.write_text(f"security.protocol=SASL_PLAINTEXT\n{login}\n")
        return file


class Cluster:
    """As with Kafka, KAFKA_OPTS names both files, and GSSAPI is the default mechanism."""

    def __init__(self, site, count, *settings, name="node", principal=SERVICE):
        self.site, self.name = site, name
        self.ports = [(site.port(), site.port()) for _ in range(count)]
        (site.root / "jaas.conf").write_text(f"KafkaServer {{ {site.jaas(principal)} }};")
        voters = ",".join(f"{at}@localhost:{port}" for at, (_, port) in enumerate(self.ports))
        self.settings = [
            f"controller.quorum.voters={voters}",
            f"default.replication.factor={count}",
            "offsets.topic.num.partitions=1",
            "listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
            "inter.broker.listener.name=CLIENTS",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:kafka;User:alice;User:partner",
            f"sasl.kerberos.principal.to.local.rules={RULES}",
            *settings,
        ]
        self.nodes = [self.start(at) for at in range(count)]
        self.bootstrap = ",".join(f"localhost:{port}" for port, _ in self.ports)
        self.client = self.client_of("alice")
        self.client.wait_until_healthy()

    def start(self, at):
        root, name = self.site.root, f"{self.name}-{at}"
        options = f"-Djava.security.krb5.conf={self.site.config}"
        options += f" -Djava.security.auth.login.config={root}/jaas.conf"
        variables = ["KRB5_CONFIG=/dev/null", f"KAFKA_OPTS={options}", f"CLUSTER_ID={self.name}"]
        listeners = "listeners=CLIENTS://localhost:{},CONTROLLER://localhost:{}".format(
            *self.ports[at]
        )
        sets = [
            f"--set={it}"
            for it in [f"node.id={at}", f"log.dirs={root}/{name}", listeners, *self.settings]
        ]
        return self.site.spawn(name, "env", *variables, binary(), "start", *sets)

    def restart(self, at):
        self.nodes[at].terminate()
        assert self.nodes[at].wait(60) == 0
        self.nodes[at] = self.start(at)
        self.client.wait_until_healthy()

    def client_of(self, name, service="kafka"):
        return Client(self.bootstrap, self.site.properties(name, service))

    def expect_log(self, text):
        log = self.site.root / f"{self.name}-0.log"
        wait_until(f"the log says {text}", lambda: text in log.read_text())
