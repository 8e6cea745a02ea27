"""An administrator's access to the three nodes that `node.properties` describes.

ADDRESSES is a JSON object with each node's listeners by name, and STORES the directory of the keys.
"""

import json
import os
import ssl
from functools import partial
from pathlib import Path
from urllib.request import HTTPSHandler, ProxyHandler, build_opener

from containers.checks import Client, output_of, wait_until
from stores import STORE_PASSWORD, Stores

NODES = [1, 2, 3]
LISTENERS = ["MUTUAL", "LOGIN", "SESSIONS", "INTERNAL", "CONTROLLER"]
MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]

# A topic on which only the super users have rights.
FORBIDDEN = "payroll"

SCRAM_MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule required"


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
    def __init__(self) -> None:
        self.stores = Stores(Path(os.environ["STORES"]))
        self.addresses: dict[str, dict[str, str]] = json.loads(os.environ["ADDRESSES"])
        self.admin_file = self.client_file("admin", scram_login("admin"))
        self.admin = Client(self.bootstrap("LOGIN"), self.admin_file)

    def address(self, node: int, listener: str) -> str:
        return self.addresses[str(node)][listener]

    def client_file(self, name: str, jaas_entry: str) -> Path:
        """Kafka's tools and Ottla's commands read the same file."""
        settings = {
            "security.protocol": "SASL_SSL",
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.jaas.config": jaas_entry,
            "ssl.truststore.location": self.stores["trust.jks"],
            "ssl.truststore.password": STORE_PASSWORD,
        }
        file = self.stores.directory / f"{name}.properties"
        file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        return file

    def bootstrap(self, listener: str) -> str:
        return ",".join(self.address(node, listener) for node in NODES)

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
        with opener.open(f"https://{self.address(node, 'ADMIN')}/metrics") as response:
            return response.read().decode()

    def tool(self, name: str, line: str, settings: Path | None = None) -> str:
        java = ["java", "-XX:TieredStopAtLevel=1", "-cp", os.environ["KAFKA_CLASS_PATH"]]
        java += ["-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", f"org.apache.kafka.tools.{name}"]
        connect = ["--bootstrap-server", self.admin.bootstrap]
        connect += ["--command-config", settings or self.admin_file]
        return output_of(*java, *connect, *line.split())

    def librdkafka_settings(self, user: str) -> dict[str, str]:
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
            client = Client(self.address(node, "LOGIN"), self.admin_file)
            is_known = partial(client.succeeds, "topic", "describe", topic)
            wait_until(f"node {node} has {topic}", is_known)
