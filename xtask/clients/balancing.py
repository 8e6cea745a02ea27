"""Follows the runbooks of docs/balancing.md on real processes, under a producer with acks=all.

OTTLA names the binary. Arguments select the checks whose names contain one of them.
"""

import json
import signal
import socket
import subprocess
import threading
from collections import Counter
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from containers.checks import Client, attempt, binary, output_of, run_checks, wait_until

CLUSTER_ID = "YmFsYW5jaW5nLXRlc3QtMQ"
CONTROLLER_ID = 100
PARTITIONS = 12
RECORD_INTERVAL_SECONDS = 0.002
# A load that a failed check leaves behind ends by itself.
RECORDS_MAX = 200_000
PADDING = "x" * 500


def reserve_address(cleanup: ExitStack) -> str:
    """The port stays bound without listening, so that no other process takes it."""
    reserved = cleanup.enter_context(socket.socket())
    reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reserved.bind(("127.0.0.1", 0))
    return f"127.0.0.1:{reserved.getsockname()[1]}"


class Cluster:
    """A dedicated controller and brokers 1 to 3, one in each of `racks`."""

    def __init__(self, root: Path, cleanup: ExitStack, racks: str = "", *settings: str) -> None:
        self.root, self.cleanup = root, cleanup
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        controller = reserve_address(cleanup)
        self.settings = [
            f"controller.quorum.voters={CONTROLLER_ID}@{controller}",
            "controller.listener.names=CONTROLLER",
            "default.replication.factor=3",
            "min.insync.replicas=2",
            "broker.heartbeat.interval.ms=500",
            "ottla.log.dir.free.bytes.min=0",
            *settings,
        ]
        listener = f"listeners=CONTROLLER://{controller}"
        self.add_node(CONTROLLER_ID, "process.roles=controller", listener)
        addresses = [self.add_broker(node, racks[node - 1 : node]) for node in (1, 2, 3)]
        self.client = Client(",".join(addresses))

    def add_node(self, node: int, *settings: str) -> None:
        config = self.root / f"{node}.properties"
        own = [f"node.id={node}", f"log.dirs={self.root}/data-{node}", *settings]
        config.write_text("\n".join(self.settings + own) + "\n")
        output_of(binary(), "format", "--cluster-id", CLUSTER_ID, "--config", config)
        self.start(node)

    def add_broker(self, node: int, rack: str = "", *settings: str) -> str:
        address = reserve_address(self.cleanup)
        own = ["process.roles=broker", f"listeners=PLAINTEXT://{address}", *settings]
        self.add_node(node, *own, *([f"broker.rack={rack}"] if rack else []))
        return address

    def start(self, node: int) -> None:
        log = self.root / f"node-{node}.log"
        with log.open("w") as output:
            command = [binary(), "start", "--config", str(self.root / f"{node}.properties")]
            self.processes[node] = subprocess.Popen(command, env={}, stdout=output, stderr=output)
        self.cleanup.callback(self.stop, node, signal.SIGKILL)
        if node != CONTROLLER_ID:
            wait_until(f"broker {node} runs", lambda: "broker is running" in log.read_text())

    def stop(self, node: int, how: signal.Signals = signal.SIGTERM) -> None:
        self.processes[node].send_signal(how)
        self.processes[node].wait()

    def status(self) -> Any:
        return self.client.json("cluster", "status")

    def partitions(self) -> Any:
        return self.client.json("topic", "describe", "orders")[0]["partitions"]

    def replicas(self) -> Counter[int]:
        return Counter(node for partition in self.partitions() for node in partition["replicas"])

    def leaders(self) -> Counter[int]:
        return Counter(partition["leader"] for partition in self.partitions())

    def logs_on(self, node: int) -> int:
        return len(list((self.root / f"data-{node}").glob("orders-*")))

    def wait_for_balancer(self, state: str, reason: str = "") -> None:
        def has_state() -> bool:
            balancer = self.status()["balancer"]
            return bool(balancer["state"] == state and reason in (balancer["reason"] or ""))

        wait_until(f"the balancer is {state}", has_state)

    def expect_refusal(self, reason: str, *arguments: str) -> None:
        before = self.replicas()
        refused = attempt(*self.client.command("cluster", *arguments, "--yes"))
        assert refused.returncode == 1 and reason in refused.stderr, refused
        assert self.replicas() == before
        assert self.status()["balancer"]["cordoned_brokers"] == []


class Load:
    """One producer that writes numbered records to `orders` until `finish`."""

    def __init__(self, cluster: Cluster) -> None:
        self.client = cluster.client
        self.client.run("topic", "create", "orders", f"--partitions={PARTITIONS}")
        self.acknowledgements = cluster.root / "acknowledgements.json"
        command = self.client.command("produce", "orders", "--acks=all", "-K", ":", "-o", "json")
        with self.acknowledgements.open("w") as output:
            self.producer = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=output)
        cluster.cleanup.callback(self.producer.kill)
        self.sent = 0
        self.done = threading.Event()
        cluster.cleanup.callback(self.done.set)
        self.feeder = threading.Thread(target=self.feed, daemon=True)
        self.feeder.start()
        self.wait_for_progress()

    def feed(self) -> None:
        assert self.producer.stdin
        with self.producer.stdin as stdin:
            while self.sent < RECORDS_MAX and not self.done.wait(RECORD_INTERVAL_SECONDS):
                stdin.write(f"{self.sent}:{self.sent}-{PADDING}\n".encode())
                stdin.flush()
                self.sent += 1

    def acknowledged(self) -> int:
        return self.acknowledgements.read_text().count("\n")

    def wait_for_progress(self) -> None:
        expected = self.acknowledged() + 500
        wait_until("more writes are acknowledged", lambda: self.acknowledged() >= expected)

    def finish(self) -> None:
        """Asserts that every record was acknowledged, and is in the topic once."""
        self.wait_for_progress()
        self.done.set()
        self.feeder.join()
        assert self.producer.wait() == 0
        assert self.acknowledged() == self.sent
        values = self.client.run("consume", "orders", "--from-beginning", "--exit").split()
        numbers = sorted(int(value.partition("-")[0]) for value in values)
        assert numbers == list(range(self.sent)), (len(numbers), self.sent)


def broker_is_added_and_another_removed(root: Path, cleanup: ExitStack) -> None:
    cluster = Cluster(root, cleanup)
    client, load = cluster.client, Load(cluster)
    cluster.expect_refusal("too few brokers", "decommission", "1")
    cluster.add_broker(4)

    slow = client.command("cluster", "rebalance", "--yes", "--throttle=1kB", "--concurrency=2")
    interrupted = subprocess.Popen(slow, stdout=subprocess.DEVNULL)
    cleanup.callback(interrupted.kill)
    wait_until("moves are in progress", lambda: cluster.replicas()[4] > 0)
    interrupted.send_signal(signal.SIGINT)
    assert interrupted.wait() == 130
    client.run("cluster", "rebalance", "--yes", "--throttle=none")
    assert cluster.replicas() == {1: 9, 2: 9, 3: 9, 4: 9}
    assert cluster.leaders() == {1: 3, 2: 3, 3: 3, 4: 3}
    assert client.json("cluster", "rebalance", "--dry-run")["moves"] == []

    decommission = ["cluster", "decommission", "1", "--yes", "--throttle=10MB"]
    assert client.json(*decommission)["outcome"] == "empty"
    wait_until("broker 1 has deleted its logs", lambda: cluster.logs_on(1) == 0)
    cluster.stop(1)
    assert client.json(*decommission)["outcome"] == "unregistered"
    assert cluster.replicas() == {2: 12, 3: 12, 4: 12}
    client.wait_until_healthy()
    load.finish()


def dead_broker_is_replaced_by_another_id(root: Path, cleanup: ExitStack) -> None:
    cluster = Cluster(root, cleanup, "abc")
    client, load = cluster.client, Load(cluster)
    cluster.stop(3, signal.SIGKILL)
    cluster.add_broker(4, "a")
    cluster.expect_refusal("too few racks", "decommission", "3")
    cluster.add_broker(5, "c", f"ottla.log.dir.free.bytes.min={10**18}")
    cluster.expect_refusal("full targets", "decommission", "3")
    cluster.add_broker(6, "c")
    assert client.json("cluster", "decommission", "3", "--yes")["outcome"] == "unregistered"
    client.run("cluster", "rebalance", "--yes")
    assert cluster.replicas() == {1: 6, 4: 6, 2: 12, 6: 12}

    cluster.stop(4, signal.SIGKILL)
    client.run("cluster", "unregister", "4")
    assert client.json("cluster", "decommission", "4", "--yes")["outcome"] == "unregistered"
    assert cluster.replicas() == {1: 12, 2: 12, 6: 12}
    load.finish()


def balancer_fills_pauses_and_repairs(root: Path, cleanup: ExitStack) -> None:
    timers = ["ottla.balancer.settle.ms=1000", "ottla.balancer.broker.gone.ms=3000"]
    cluster = Cluster(root, cleanup, "abc", *timers)
    client, load = cluster.client, Load(cluster)
    client.run("config", "set", "cluster", "ottla.balancer.enable=true")
    for node, rack in [(4, "a"), (5, "b"), (6, "c")]:
        cluster.add_broker(node, rack)
    nodes = range(1, 7)
    wait_until("replicas are even", lambda: cluster.replicas() == dict.fromkeys(nodes, 6))
    wait_until("leaders are even", lambda: cluster.leaders() == dict.fromkeys(nodes, 2))
    cluster.wait_for_balancer("idle")

    cluster.stop(3, signal.SIGKILL)
    cluster.stop(6, signal.SIGKILL)
    cluster.wait_for_balancer("paused", 'rack "c" is down')
    load.wait_for_progress()
    cluster.start(6)
    expected = {1: 6, 2: 6, 4: 6, 5: 6, 6: 12}
    wait_until("broker 3's replicas are rebuilt", lambda: cluster.replicas() == expected)
    cluster.wait_for_balancer("idle")
    assert cluster.status()["under_replicated_partitions"] == 0, json.dumps(cluster.status())
    load.finish()


if __name__ == "__main__":
    run_checks(
        [
            broker_is_added_and_another_removed,
            dead_broker_is_replaced_by_another_id,
            balancer_fills_pauses_and_repairs,
        ]
    )
