"""Measures failure detection on three real nodes, each in a network namespace of its own.

    sudo unshare -n python3 xtask/bench/failure_detection.py target/release/ottla pause

It needs `ip` and `nsenter`, and `cc` for the fault `slow-disk`. Producers write 50 records a second
with acks=all to three partitions, one led by each broker. The broker's append times show when each
partition accepted writes again. The settings are the defaults, except that leadership returns to
the preferred replica within 2 s, for the next round.
"""

import argparse
import contextlib
import itertools
import json
import os
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

NODES = [1, 2, 3]
CLUSTER_ID = "MkU3OEVBNTcwNTJENDM2Qg"

# Makes each sync take a hundred times as long, while the file $SLOW_DISK_FLAG exists.
SLOW_SYNCS = """
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
static int sync_slowly(long call, int fd) {
    struct timespec from, to;
    clock_gettime(CLOCK_MONOTONIC, &from);
    int result = syscall(call, fd);
    clock_gettime(CLOCK_MONOTONIC, &to);
    long micros = (to.tv_sec - from.tv_sec) * 1000000 + (to.tv_nsec - from.tv_nsec) / 1000;
    if (result == 0 && access(getenv("SLOW_DISK_FLAG"), F_OK) == 0) usleep(99 * micros);
    return result;
}
int fsync(int fd) { return sync_slowly(SYS_fsync, fd); }
int fdatasync(int fd) { return sync_slowly(SYS_fdatasync, fd); }
"""


def run(*command: object) -> str:
    words = [str(word) for word in command]
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout


def address(node: int) -> str:
    return f"10.77.0.{node}"


class Cluster:
    """Three combined nodes on a bridge in this process's network namespace."""

    def __init__(self, ottla: str, root: Path, cleanup: contextlib.ExitStack) -> None:
        self.ottla, self.root, self.cleanup = ottla, root, cleanup
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        self.bootstrap = ",".join(f"{address(node)}:9092" for node in NODES)

    def spawn(self, command: list[str], log: str, **options: Any) -> subprocess.Popen[bytes]:
        with (self.root / log).open("w") as output:
            process = subprocess.Popen(command, stdout=output, stderr=output, **options)
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)
        return process

    def start(self, preload: Path | None) -> None:
        run("ip", "link", "add", "bridge0", "up", "type", "bridge")
        run("ip", "address", "add", f"{address(100)}/24", "dev", "bridge0")
        for node in NODES:
            config = self.configure(node)
            environment = os.environ | {"SLOW_DISK_FLAG": str(self.root / f"slow{node}")}
            environment |= {"LD_PRELOAD": str(preload)} if preload else {}
            command = [*self.create_namespace(node), self.ottla, "start", "-c", str(config)]
            self.nodes[node] = self.spawn(command, f"node{node}.log", env=environment)
        while sum(event["event"] == "broker-unfenced" for event in self.events()) < len(NODES):
            time.sleep(0.2)

    def create_namespace(self, node: int) -> list[str]:
        """Returns the prefix of a command that runs in the node's namespace."""
        holder = self.spawn(["unshare", "-n", "sleep", "1d"], "namespaces.log").pid
        while os.readlink(f"/proc/{holder}/ns/net") == os.readlink("/proc/self/ns/net"):
            time.sleep(0.01)
        run("ip", "link", "add", f"port{node}", "type", "veth", "peer", "eth0", "netns", holder)
        run("ip", "link", "set", f"port{node}", "master", "bridge0", "up")
        inside = ["nsenter", "-n", "-t", str(holder)]
        run(*inside, "ip", "address", "add", f"{address(node)}/24", "dev", "eth0")
        for device in ["lo", "eth0"]:
            run(*inside, "ip", "link", "set", device, "up")
        return inside

    def configure(self, node: int) -> Path:
        settings = {
            "node.id": node,
            "process.roles": "broker,controller",
            "listeners": f"PLAINTEXT://{address(node)}:9092,CONTROLLER://{address(node)}:9093",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{n}@{address(n)}:9093" for n in NODES),
            "log.dirs": self.root / f"data{node}",
            "min.insync.replicas": 2,
            "log.message.timestamp.type": "LogAppendTime",
            "leader.imbalance.check.interval.seconds": 2,
        }
        path = self.root / f"node{node}.properties"
        path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        run(self.ottla, "format", "-t", CLUSTER_ID, "-c", path)
        return path

    def command(self, *words: str) -> str:
        return run(self.ottla, *words, "-b", self.bootstrap, "--timeout", 60)

    def events(self) -> list[dict[str, Any]]:
        return json.loads(self.command("cluster", "events", "--limit", "1000", "-o", "json"))

    def active_controller(self) -> int:
        changes = [event for event in self.events() if event["event"] == "controller-changed"]
        return int(changes[-1]["broker"])

    @contextlib.contextmanager
    def fault(self, kind: str, node: int) -> Iterator[None]:
        with contextlib.ExitStack() as undo:
            if kind == "pause":
                self.nodes[node].send_signal(signal.SIGSTOP)
                undo.callback(self.nodes[node].send_signal, signal.SIGCONT)
            elif kind == "black-hole":
                run("ip", "link", "set", f"port{node}", "nomaster")
                undo.callback(run, "ip", "link", "set", f"port{node}", "master", "bridge0")
            elif kind == "slow-disk":
                (self.root / f"slow{node}").touch()
                undo.callback((self.root / f"slow{node}").unlink)
            yield


def start_producer(cluster: Cluster, client: str, options: argparse.Namespace) -> None:
    """Starts a producer on a new topic that has the client's name."""
    cluster.command("topic", "create", client, "--replica-assignment", "1:2:3,2:3:1,3:1:2")
    servers = cluster.bootstrap
    if client == "ottla":
        command = [cluster.ottla, "produce", client, "-b", servers, "-K", ":"]
    elif client == "librdkafka":
        command = ["kcat", "-P", "-t", client, "-b", servers, "-K", ":"]
        command += [word for setting in options.librdkafka for word in ["-X", setting]]
    else:
        command = ["java", "-cp", f"{options.kafka_jars}/*"]
        command += ["org.apache.kafka.tools.ProducerPerformance", "--topic", client]
        command += ["--num-records", "100000", "--record-size", "100", "--throughput", "50"]
        command += ["--producer-props", f"bootstrap.servers={servers}", "batch.size=200"]
        command += options.java
    producer = cluster.spawn(command, f"{client}.log", stdin=subprocess.PIPE, bufsize=0)

    def feed() -> None:
        with contextlib.suppress(BrokenPipeError):
            for number in itertools.count():
                # kcat reads its input in blocks of 1 KiB.
                producer.stdin.write(f"{number}:{'.' * 1024}\n".encode())
                time.sleep(0.02)

    if client != "java":
        threading.Thread(target=feed, daemon=True).start()


def resumed_after(cluster: Cluster, topic: str, partition: int, since: float) -> str:
    """The time from `since` to the end of the longest later gap between appends."""
    until = time.time()
    printed = cluster.command(
        "consume", topic, "-p", str(partition), "--from-beginning", "-e", "-f", "%T\\n"
    )
    times = [int(line) / 1000 for line in printed.split()]
    times = [since, *(at for at in times if since < at < until), until]
    start, end = max(itertools.pairwise(times), key=lambda gap: gap[1] - gap[0])
    # A client that allows many requests in flight keeps appending while it waits for acks.
    if end - start < 1:
        return "no gap"
    return "never" if end == times[-1] else f"{end - since:.2f} s"


def measure(cluster: Cluster, options: argparse.Namespace, is_controller: bool) -> None:
    active = cluster.active_controller()
    victim = active if is_controller else active % 3 + 1
    since = time.time()
    with cluster.fault(options.fault, victim):
        time.sleep(options.seconds)
    time.sleep(options.recovery_seconds)
    events = [event for event in cluster.events() if event["timestamp"] / 1000 > since]
    moves = [event for event in events if event["event"] == "leader-changed"]
    if options.fault == "none":
        print(f"{len(moves)} leader changes; all events: {[event['event'] for event in events]}")
        return
    own = [event for event in moves if event["previous_leader"] == victim]
    moved = f"after {own[0]['timestamp'] / 1000 - since:.2f} s" if own else "never"
    role = "active controller" if is_controller else "broker"
    print(f"{options.fault} of {role} {victim}: leadership moved {moved}", flush=True)
    for client in options.clients if options.fault != "slow-disk" else []:
        led, followed = (resumed_after(cluster, client, p, since) for p in [victim - 1, victim % 3])
        print(f"  {client} resumed where it led: {led}; where it followed: {followed}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ottla", help="the binary")
    parser.add_argument("fault", choices=["pause", "black-hole", "slow-disk", "none"])
    parser.add_argument("--rounds", type=int, default=6, help="every second hits the controller")
    parser.add_argument("--seconds", type=float, default=6, help="the length of a fault")
    parser.add_argument("--recovery-seconds", type=float, default=12)
    parser.add_argument(
        "--clients", nargs="+", default=["ottla"], choices=["ottla", "java", "librdkafka"]
    )
    parser.add_argument("--kafka-jars", help="the directory of Apache Kafka's jars, for java")
    parser.add_argument("--java", nargs="*", default=[], metavar="KEY=VALUE")
    parser.add_argument("--librdkafka", nargs="*", default=[], metavar="KEY=VALUE")
    options = parser.parse_args()
    if any(json.loads(run("ip", "-json", "link", "show", "up"))):
        parser.error("run this in a new network namespace, with `unshare -n`")
    with contextlib.ExitStack() as cleanup:
        root = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        preload = root / "slow_syncs.so" if options.fault == "slow-disk" else None
        if preload:
            (root / "slow_syncs.c").write_text(SLOW_SYNCS)
            run("cc", "-shared", "-fPIC", "-o", preload, root / "slow_syncs.c")
        cluster = Cluster(os.path.abspath(options.ottla), root, cleanup)
        cluster.start(preload)
        for client in options.clients:
            start_producer(cluster, client, options)
        time.sleep(12)
        for number in range(options.rounds):
            measure(cluster, options, is_controller=number % 2 == 1)


if __name__ == "__main__":
    main()
