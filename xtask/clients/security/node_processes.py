"""Node processes on loopback, each with a configuration file that can change between starts."""

import signal
import subprocess
from contextlib import ExitStack
from pathlib import Path

from balancing import reserve_address
from containers.checks import binary, output_of, wait_until

CLUSTER_ID = "c2VjdXJpdHktdGVzdC0wMQ"

Properties = dict[str, str]

# Settings that only suit a small, shared machine. None concerns security.
TEST_SETTINGS = {
    "ottla.log.dir.free.bytes.min": "0",
    "offsets.topic.num.partitions": "3",
    "group.initial.rebalance.delay.ms": "0",
}


def write_properties(file: Path, properties: Properties) -> Path:
    escaped = {key: value.replace("\\", "\\\\") for key, value in properties.items()}
    file.write_text("".join(f"{key}={value}\n" for key, value in escaped.items()))
    return file


class Nodes:
    def __init__(self, root: Path, cleanup: ExitStack) -> None:
        self.root, self.cleanup = root, cleanup
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        # The size of each log at its node's last start.
        self.log_starts: dict[int, int] = {}
        self.addresses: dict[tuple[int, str], str] = {}

    def address(self, node: int, name: str) -> str:
        """The address of a node's listener, which is reserved on first use."""
        if (node, name) not in self.addresses:
            self.addresses[node, name] = reserve_address(self.cleanup)
        return self.addresses[node, name]

    def config(self, node: int) -> Path:
        return self.root / f"node-{node}.properties"

    def log(self, node: int) -> Path:
        return self.root / f"node-{node}.log"

    def configure(self, node: int, properties: Properties) -> None:
        own = {"node.id": str(node), "log.dirs": f"{self.root}/data-{node}"}
        write_properties(self.config(node), properties | TEST_SETTINGS | own)

    def format(self, node: int, *options: str) -> None:
        config = ["--config", str(self.config(node))]
        output_of(binary(), "format", "--cluster-id", CLUSTER_ID, *config, *options)

    def start(self, node: int) -> None:
        command = [binary(), "start", "--strict", "--config", str(self.config(node))]
        with self.log(node).open("a") as output:
            self.log_starts[node] = output.tell()
            process = subprocess.Popen(command, env={}, stdout=output, stderr=output)
        self.processes[node] = process
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)

    def wait_until_running(self, node: int) -> None:
        def is_running() -> bool:
            assert self.processes[node].poll() is None, f"node {node} has exited"
            return b"broker is running" in self.log(node).read_bytes()[self.log_starts[node] :]

        wait_until(f"node {node} runs", is_running)

    def kill(self, node: int) -> None:
        self.processes[node].kill()
        self.processes[node].wait()

    def stop(self, node: int) -> None:
        self.processes[node].send_signal(signal.SIGTERM)
        assert self.processes[node].wait(120) == 0, f"node {node} did not stop cleanly"
