"""Three nodes with ACLs, whose every listener is secured, configured with Kafka's keys.

| listener | protocol | used by |
|---|---|---|
| MUTUAL | SSL with client certificates | clients |
| LOGIN | SASL_SSL with all four mechanisms | clients and Kafka's tools |
| SESSIONS | SASL_SSL with SCRAM-SHA-512 and short sessions | clients that re-authenticate |
| INTERNAL | SASL_SSL with SCRAM-SHA-512, from `format --add-scram` | brokers |
| CONTROLLER | SSL with client certificates | the quorum |
| the admin port | HTTPS | metrics |

The key stores are JKS and PKCS12 from keytool, and encrypted PEM from openssl.
"""

import os
import ssl
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from urllib.request import HTTPSHandler, ProxyHandler, build_opener

from containers.checks import Client, output_of, wait_until
from node_processes import Nodes, Properties, write_properties
from stores import AUDIENCE, ISSUER, KEY_PASSWORD, STORE_PASSWORD, Stores

NODES = [1, 2, 3]
PROTOCOLS = {
    "MUTUAL": "SSL",
    "LOGIN": "SASL_SSL",
    "SESSIONS": "SASL_SSL",
    "INTERNAL": "SASL_SSL",
    "CONTROLLER": "SSL",
}
MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]

# A topic on which only the super users have rights.
FORBIDDEN = "payroll"

MODULES = "org.apache.kafka.common.security"
PLAIN_MODULE = f"{MODULES}.plain.PlainLoginModule required"
SCRAM_MODULE = f"{MODULES}.scram.ScramLoginModule required"


def password(user: str, mechanism: str) -> str:
    """Differs by mechanism, so that a login proves which credential was checked."""
    return f"{user}-{mechanism.lower()}-password"


def scram_login(user: str) -> str:
    return f'{SCRAM_MODULE} username="{user}" password="{password(user, "SCRAM-SHA-512")}";'


def grant(user: str) -> str:
    """The options of kafka-acls.sh for the topics and groups that start with the user's name."""
    resources = f"--topic {user}. --group {user}. --resource-pattern-type prefixed"
    return f"--allow-principal User:{user} --producer --consumer {resources}"


class SecureCluster:
    def __init__(self, root: Path, cleanup: ExitStack, plain_users: list[str]) -> None:
        self.nodes, self.stores = Nodes(root, cleanup), Stores(root / "stores")
        self.stores.with_keytool("node-1", "node-1.jks", "JKS", KEY_PASSWORD)
        self.stores.with_keytool("node-2", "node-2.p12", "PKCS12", STORE_PASSWORD)
        self.stores.with_openssl("node-3")
        bootstrap_users = [
            f"--add-scram=SCRAM-SHA-512=[name={user},password={password(user, 'SCRAM-SHA-512')}]"
            for user in ["broker", "admin"]
        ]
        for node in NODES:
            own = self.listeners(node) | self.tls(node)
            self.nodes.configure(node, own | self.sasl(plain_users) | self.acls())
            self.nodes.format(node, *bootstrap_users)
        self.start()
        self.admin_file = self.client_file("admin", scram_login("admin"))
        self.admin = Client(self.bootstrap("LOGIN"), self.admin_file)

    def start(self) -> None:
        for node in NODES:
            self.nodes.start(node)
        for node in NODES:
            self.nodes.wait_until_running(node)

    def client_file(self, name: str, jaas_entry: str) -> Path:
        """Kafka's tools and Ottla's commands read the same file."""
        settings = {
            "security.protocol": "SASL_SSL",
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.jaas.config": jaas_entry,
            "ssl.truststore.location": self.stores["trust.jks"],
            "ssl.truststore.password": STORE_PASSWORD,
        }
        return write_properties(self.nodes.root / f"{name}.properties", settings)

    def bootstrap(self, listener: str) -> str:
        return ",".join(self.nodes.address(node, listener) for node in NODES)

    def listeners(self, node: int) -> Properties:
        address = self.nodes.address
        return {
            "process.roles": "broker,controller",
            "listeners": ",".join(f"{name}://{address(node, name)}" for name in PROTOCOLS),
            "listener.security.protocol.map": ",".join(map(":".join, PROTOCOLS.items())),
            "inter.broker.listener.name": "INTERNAL",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{n}@{address(n, 'CONTROLLER')}" for n in NODES),
            "ottla.admin.listener": address(node, "ADMIN"),
            "ottla.admin.security.protocol": "SSL",
            "default.replication.factor": "3",
            "transaction.state.log.num.partitions": "3",
            "min.insync.replicas": "2",
            "num.partitions": "3",
        }

    def tls(self, node: int) -> Properties:
        kind, key_store, trust_store = {
            1: ("JKS", "node-1.jks", "trust.jks"),
            2: ("PKCS12", "node-2.p12", "trust.p12"),
            3: ("PEM", "node-3.pem", "ca.crt"),
        }[node]
        properties = {
            "ssl.keystore.type": kind,
            "ssl.keystore.location": self.stores[key_store],
            "ssl.key.password": STORE_PASSWORD if kind == "PKCS12" else KEY_PASSWORD,
            "ssl.truststore.type": kind,
            "ssl.truststore.location": self.stores[trust_store],
            "ssl.client.auth": "required",
            "ssl.principal.mapping.rules": "RULE:^CN=([^,]+),O=Example$/$1/,DEFAULT",
        }
        if kind != "PEM":
            properties["ssl.keystore.password"] = STORE_PASSWORD
            properties["ssl.truststore.password"] = STORE_PASSWORD
        return properties

    def sasl(self, plain_users: list[str]) -> Properties:
        users = " ".join(f'user_{user}="{password(user, "PLAIN")}"' for user in plain_users)
        login, oauth = "listener.name.login", f"{MODULES}.oauthbearer.OAuthBearer"
        return {
            "sasl.enabled.mechanisms": "SCRAM-SHA-512",
            "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512",
            "listener.name.internal.scram-sha-512.sasl.jaas.config": scram_login("broker"),
            "listener.name.sessions.scram-sha-512.sasl.jaas.config": f"{SCRAM_MODULE};",
            "listener.name.sessions.scram-sha-512.connections.max.reauth.ms": "2000",
            "delegation.token.secret.key": "token-key-password",
            f"{login}.sasl.enabled.mechanisms": ",".join(MECHANISMS),
            f"{login}.plain.sasl.jaas.config": f"{PLAIN_MODULE} {users};",
            f"{login}.scram-sha-256.sasl.jaas.config": f"{SCRAM_MODULE};",
            f"{login}.scram-sha-512.sasl.jaas.config": f"{SCRAM_MODULE};",
            f"{login}.oauthbearer.sasl.jaas.config": f"{oauth}LoginModule required;",
            f"{login}.oauthbearer.sasl.server.callback.handler.class": (
                f"{oauth}ValidatorCallbackHandler"
            ),
            "sasl.oauthbearer.jwks.endpoint.url": f"file:{self.stores['jwks.json']}",
            "sasl.oauthbearer.expected.issuer": ISSUER,
            "sasl.oauthbearer.expected.audience": AUDIENCE,
        }

    def acls(self) -> Properties:
        super_users = ["admin", "broker", *(f"node-{node}" for node in NODES)]
        return {
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": ";".join(f"User:{user}" for user in super_users),
        }

    def kafka_acls(self, line: str) -> str:
        return self.tool("AclCommand", line)

    def kafka_configs(self, line: str) -> str:
        return self.tool("ConfigCommand", line)

    def add_user(self, user: str, mechanisms: tuple[str, ...] = ("SCRAM-SHA-512",)) -> None:
        for mechanism in mechanisms:
            credential = f"{mechanism}=[iterations=4096,password={password(user, mechanism)}]"
            self.kafka_configs(f"--alter --user {user} --add-config {credential}")
        self.kafka_acls(f"--add {grant(user)}")

    def metrics(self, node: int) -> str:
        """The metrics that need no login."""
        context = ssl.create_default_context(cafile=self.stores["ca.crt"])
        opener = build_opener(ProxyHandler({}), HTTPSHandler(context=context))
        with opener.open(f"https://{self.nodes.address(node, 'ADMIN')}/metrics") as response:
            return response.read().decode()

    def tool(self, name: str, line: str, settings: Path | None = None) -> str:
        java = ["java", "-XX:TieredStopAtLevel=1", "-cp", os.environ["KAFKA_CLASS_PATH"]]
        java += ["-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", f"org.apache.kafka.tools.{name}"]
        connect = ["--bootstrap-server", self.admin.bootstrap]
        connect += ["--command-config", settings or self.admin_file]
        return output_of(*java, *connect, *line.split())

    def librdkafka_settings(self, user: str) -> Properties:
        return {
            "bootstrap.servers": self.bootstrap("LOGIN"),
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": self.stores["ca.crt"],
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": user,
            "sasl.password": password(user, "SCRAM-SHA-512"),
        }

    def create_topic(self, topic: str) -> None:
        """Returns when every broker knows the topic, and so every earlier change of metadata."""
        self.admin.run("topic", "create", topic)
        for node in NODES:
            client = Client(self.nodes.address(node, "LOGIN"), self.admin_file)
            is_known = partial(client.succeeds, "topic", "describe", topic)
            wait_until(f"node {node} has {topic}", is_known)
