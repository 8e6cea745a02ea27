"""Follows the procedures of docs/security.md on real processes, with that page's own code blocks.

OTTLA names the binary. Arguments select the checks whose names contain one of them.
"""

import re
import shlex
import textwrap
import threading
from contextlib import ExitStack
from pathlib import Path

from confluent_kafka import KafkaError, Message, Producer
from containers.checks import Client, attempt, binary, output_of, run_checks, wait_until
from node_processes import Nodes, Properties, write_properties

REPOSITORY = Path(__file__).resolve().parents[3]
ISSUE_CERTIFICATE = REPOSITORY / "xtask/deploy/issue-certificate.sh"
VOTERS = [1, 2, 3]
BROKER_ONLY = 4
PASSWORD = "PASSWORD"

RECORD_INTERVAL_SECONDS = 0.01
# A load that a failed check leaves behind ends by itself.
RECORDS_MAX = 100_000

PLAINTEXT_CLUSTER = {
    "process.roles": "broker,controller",
    "listeners": "PLAINTEXT://kafka-1:9092,CONTROLLER://kafka-1:9093",
    "controller.listener.names": "CONTROLLER",
    "controller.quorum.voters": "1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093",
    "default.replication.factor": "3",
    "min.insync.replicas": "2",
    "ottla.admin.listener": "0.0.0.0:9644",
}


def blocks(heading: str, language: str) -> list[str]:
    page = (REPOSITORY / "docs/security.md").read_text()
    section = page.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return list(map(textwrap.dedent, re.findall(rf"```{language}\n(.*?) *```", section, re.S)))


def properties_blocks(heading: str) -> list[Properties]:
    lines = (filter(None, block.splitlines()) for block in blocks(heading, "properties"))
    return [dict(line.split("=", 1) for line in block) for block in lines]


class Site:
    """The machines of the page, as loopback ports and one directory."""

    def __init__(self, root: Path, cleanup: ExitStack, has_voter_list: bool = True) -> None:
        self.root, self.nodes, self.has_voter_list = root, Nodes(root, cleanup), has_voter_list
        self.shell(blocks("A new cluster", "sh")[0])
        _, admin, self.application = properties_blocks("A new cluster")
        self.admin_file = self.client_file("admin", admin)

    def local(self, text: str) -> str:
        return re.sub(r"kafka-(\d):(\d+)", lambda it: self.nodes.address(int(it[1]), it[2]), text)

    def shell(self, script: str) -> None:
        script = self.local(script).replace("/usr/share/ottla", str(ISSUE_CERTIFICATE.parent))
        start = f'cd {shlex.quote(str(self.root))}; ottla() {{ "$OTTLA" "$@"; }}'
        output_of("sh", "-ec", f"{start}; PASSWORD={PASSWORD}\n{script}")

    def client_file(self, name: str, properties: Properties) -> Path:
        absolute = {key: it.replace("tls/", f"{self.root}/tls/") for key, it in properties.items()}
        return write_properties(self.root / f"{name}.properties", absolute)

    def client(self, port: int, settings: Path | None = None) -> Client:
        return Client(self.local(",".join(f"kafka-{node}:{port}" for node in VOTERS)), settings)

    def configure(self, node: int, of_first_node: Properties) -> None:
        own = dict(of_first_node)
        listeners = own["listeners"].replace("kafka-1", f"kafka-{node}").split(",")
        if node == BROKER_ONLY:
            own["process.roles"] = "broker"
            listeners = [it for it in listeners if not it.startswith("CONTROLLER")]
        own["listeners"] = ",".join(listeners)
        own["ottla.admin.listener"] = f"kafka-{node}:9644"
        if not self.has_voter_list:
            voters = own.pop("controller.quorum.voters")
            own["controller.quorum.bootstrap.servers"] = re.sub(r"\d@", "", voters)
        for key, value in own.items():
            path = value.replace("node.pem", f"kafka-{node}.pem")
            own[key] = self.local(path.replace("/etc/ottla/", f"{self.root}/"))
        self.nodes.configure(node, own)

    def start(self, nodes: list[int], properties: Properties) -> None:
        voters = [
            f"{n}@kafka-{n}:9093:{output_of(binary(), 'random-uuid').strip()}" for n in VOTERS
        ]
        initial = f"--initial-controllers={self.local(','.join(voters))}"
        for node in nodes:
            self.configure(node, properties)
            self.nodes.format(
                node, *([] if self.has_voter_list or node not in VOTERS else [initial])
            )
            self.nodes.start(node)
        for node in nodes:
            self.probe(node, "ready", properties)

    def probe(self, node: int, name: str, properties: Properties) -> None:
        admin = ["--admin", self.nodes.address(node, "9644"), "--wait", "--timeout=120"]
        has_tls = "ottla.admin.security.protocol" in properties
        tls = ["--command-config", self.admin_file] if has_tls else []
        self.nodes.wait_until_running(node)
        output_of(binary(), "probe", name, *admin, *tls)

    def rolling_restart(self, before: Properties, changes: Properties) -> Properties:
        for node in list(self.nodes.processes):
            self.probe(node, "can-stop", before)
            self.nodes.stop(node)
            self.configure(node, before | changes)
            self.nodes.start(node)
            self.probe(node, "ready", before | changes)
        return before | changes


class Load:
    """An idempotent librdkafka producer with acks=all that writes numbered records to `orders`."""

    def __init__(self, cleanup: ExitStack, name: str, settings: Properties) -> None:
        self.name, self.sent, self.acknowledged = name, 0, 0
        self.errors: list[KafkaError] = []
        self.producer = Producer(settings | {"enable.idempotence": "true", "log_level": "0"})
        self.done = threading.Event()
        self.thread = threading.Thread(target=self.write, daemon=True)
        self.thread.start()
        cleanup.callback(self.done.set)
        self.wait_for_progress()

    def write(self) -> None:
        while self.sent < RECORDS_MAX and not self.done.wait(RECORD_INTERVAL_SECONDS):
            value = f"{self.name}-{self.sent}"
            self.producer.produce("orders", value, value, on_delivery=self.count)
            self.sent += 1
            self.producer.poll(0)

    def count(self, error: KafkaError | None, _: Message) -> None:
        if error:
            self.errors.append(error)
        else:
            self.acknowledged += 1

    def wait_for_progress(self) -> None:
        expected = self.sent + 50
        wait_until("more is acknowledged", lambda: self.errors or self.acknowledged >= expected)
        assert not self.errors, self.errors[:3]

    def finish(self) -> list[str]:
        """Returns the values, which have all been acknowledged."""
        self.done.set()
        self.thread.join()
        assert self.producer.flush(120) == 0 and self.acknowledged == self.sent, self.errors[:3]
        del self.producer
        return [f"{self.name}-{number}" for number in range(self.sent)]


def expect_denial(client: Client, *arguments: str) -> None:
    denied = attempt(*client.command(*arguments), stdin="denied\n")
    assert denied.returncode == 1 and "authoriz" in denied.stderr.lower(), denied


def new_cluster_serves_its_user(root: Path, cleanup: ExitStack) -> None:
    site = Site(root, cleanup)
    site.start(VOTERS, properties_blocks("A new cluster")[0])
    site.shell(blocks("A new cluster", "sh")[1])
    alice = site.client(9092, site.client_file("alice", site.application))
    for address in alice.bootstrap.split(","):
        single = Client(address, root / "alice.properties")
        wait_until("alice has access", lambda it=single: it.succeeds("topic", "describe", "orders"))
    alice.produce()
    read = alice.run("consume", "orders", "--group=billing", "--from-beginning", "-n", "100")
    assert sorted(read.split(), key=int) == alice.acknowledged
    expect_denial(alice, "produce", "payroll")
    expect_denial(alice, "topic", "create", "payroll")


def secure_running_cluster(site: Site, cleanup: ExitStack) -> None:
    heading, tls = "Securing a running cluster", site.root / "tls"
    open_tls, move_nodes, close_plaintext, turn_acls_on, close_rest = properties_blocks(heading)
    output_of(ISSUE_CERTIFICATE, tls / "kafka-4.pem", "node", "kafka-4", "127.0.0.1")
    for name in ["shop", "stranger"]:
        output_of(ISSUE_CERTIFICATE, tls / f"{name}.pem", name)
    plaintext, admin = site.client(9092), site.client(9094, site.admin_file)
    site.start([*VOTERS, BROKER_ONLY], PLAINTEXT_CLUSTER)
    plaintext.run("topic", "create", "orders", "--partitions=8")
    load = Load(cleanup, "plaintext", {"bootstrap.servers": plaintext.bootstrap})

    current = PLAINTEXT_CLUSTER
    for changes in [open_tls, move_nodes]:
        current = site.rolling_restart(current, changes)
        load.wait_for_progress()
    ports = [site.nodes.address(node, "9095") for node in VOTERS]
    wait_until(
        "the quorum shows the new ports",
        lambda: all(port in admin.run("cluster", "quorum") for port in ports),
    )
    settings = {"bootstrap.servers": admin.bootstrap, "security.protocol": "SSL"}
    settings |= dict.fromkeys(["ssl.certificate.location", "ssl.key.location"], f"{tls}/shop.pem")
    earlier, load = load, Load(cleanup, "tls", settings | {"ssl.ca.location": f"{tls}/ca.crt"})
    values = earlier.finish()

    for changes in [close_plaintext, turn_acls_on]:
        current = site.rolling_restart(current, changes)
        load.wait_for_progress()
    assert not plaintext.succeeds("topic", "list", "--timeout=0")
    stranger_file = site.root / "stranger.properties"
    stranger_file.write_text(site.admin_file.read_text().replace("admin.pem", "stranger.pem"))
    stranger = site.client(9094, stranger_file)
    stranger.run("topic", "create", "without-acl")
    site.shell(blocks(heading, "sh")[0])
    load.wait_for_progress()
    site.rolling_restart(current, close_rest)
    load.wait_for_progress()
    expect_denial(stranger, "produce", "orders")
    expect_denial(stranger, "produce", "without-acl")

    values += load.finish()
    admin.wait_until_healthy()
    found = admin.run("consume", "orders", "--from-beginning", "--exit").split()
    assert sorted(found) == sorted(values), (len(found), len(values))


def running_cluster_with_listed_voters_is_secured(root: Path, cleanup: ExitStack) -> None:
    secure_running_cluster(Site(root, cleanup), cleanup)


def running_cluster_with_bootstrap_servers_is_secured(root: Path, cleanup: ExitStack) -> None:
    secure_running_cluster(Site(root, cleanup, has_voter_list=False), cleanup)


if __name__ == "__main__":
    run_checks(
        [
            new_cluster_serves_its_user,
            running_cluster_with_listed_voters_is_secured,
            running_cluster_with_bootstrap_servers_is_secured,
        ]
    )
