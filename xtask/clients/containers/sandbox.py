"""Runs the binary as a container would, without a container engine.

Each node is PID 1 of its own PID, mount and network namespaces, and runs as the image's user. Its
root is read-only, and holds only the binary, its libraries and the Dockerfile's directories. A
bridge connects the nodes, and a hosts file replaces DNS.
"""

import contextlib
import itertools
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterable
from pathlib import Path

import shipped
from checks import attempt, binary, output_of, wait_until

# The libraries of the distroless `cc` image that a binary may need.
BASE_LIBRARIES = re.compile(r"(ld-linux.*|lib(c|m|dl|rt|pthread|gcc_s|stdc\+\+))\.so\.\d")
SUBNET = "10.96.0"
ADDRESSES = (f"{SUBNET}.{host}" for host in itertools.count(2))


def enter_private_namespaces() -> None:
    """Restarts this program without access to the machine's network. Its end ends every node."""
    if os.getpid() != 1:
        flags = ["--mount", "--net", "--pid", "--fork", "--mount-proc", "--kill-child"]
        os.execvp("unshare", ["unshare", *flags, sys.executable, *sys.argv])
    Path("/run/netns").mkdir(exist_ok=True)
    output_of("mount", "-t", "tmpfs", "tmpfs", "/run/netns")
    ip("link set lo up", "link add bridge0 up type bridge", f"addr add {SUBNET}.1/24 dev bridge0")


def ip(*commands: str) -> None:
    for command in commands:
        output_of("ip", *command.split())


class Engine:
    """The image's files and the network of one check."""

    def __init__(self, root: Path, cleanup: contextlib.ExitStack) -> None:
        self.root, self.cleanup = root, cleanup
        self.image = shipped.image()
        self.files = root / "image"
        self.names: dict[str, str] = {"localhost": "127.0.0.1"}
        self.hosts = root / "hosts"
        self.publish_name("localhost", "127.0.0.1")
        self.mount("--bind", self.hosts, "/etc/hosts")
        staging = self.image.staging.replace("/rootfs", str(self.files))
        subprocess.run(["sh", "-ec", staging], cwd=shipped.REPOSITORY, check=True)
        libraries = re.findall(r"(/\S+) \(0x", output_of("ldd", binary()))
        for library in map(Path, libraries):
            assert BASE_LIBRARIES.fullmatch(library.name), f"the base image lacks {library}"
            shutil.copy(library, self.place(str(library)))
        shutil.copy(binary(), self.place(self.image.entrypoint[0]))
        self.place("/etc/nsswitch.conf").write_text("hosts: files\n")
        for file in ["/etc/hosts", "/dev/null", "/dev/urandom"]:
            self.place(file).touch()
        (self.files / "proc").mkdir()

    def place(self, path: str) -> Path:
        file = self.files / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        return file

    def mount(self, *arguments: str | Path) -> None:
        output_of("mount", *arguments)
        self.cleanup.callback(output_of, "umount", "--lazy", arguments[-1])

    def publish_name(self, name: str, address: str | None) -> None:
        """Adds, changes or removes a name. The file is overwritten in place, with one write."""
        self.names[name] = address or ""
        text = "".join(f"{address} {name}\n" for name, address in self.names.items() if address)
        with self.hosts.open("r+" if self.hosts.exists() else "w") as file:
            file.write(text.ljust(4000) + "\n")

    def volume(self, name: str, target: str) -> Path:
        """A named volume. As in Docker, a new one has the owner of its mount point in the image."""
        volume = self.root / name
        if not volume.exists():
            volume.mkdir()
            owner = self.place(target).stat()
            os.chown(volume, owner.st_uid, owner.st_gid)
        return volume


class Container:
    """A running node. It has a new address, like a replaced pod."""

    def __init__(
        self,
        engine: Engine,
        name: str,
        environment: dict[str, str],
        mounts: dict[str, Path],
        arguments: list[str] | None = None,
        user: tuple[int, int] | None = None,
    ) -> None:
        self.engine, self.name, self.address = engine, name, next(ADDRESSES)
        self.environment = engine.image.environment | environment
        uid, gid = user or engine.image.user
        self.user = [f"--setuid={uid}", f"--setgid={gid}"]
        self.network = f"net{self.address.rsplit('.', 1)[1]}"
        self.log = engine.root / f"{name.split('.', 1)[0]}.log"
        self.connect()
        root = self.mount_root(mounts)
        isolate = ["--pid", "--fork", "--mount-proc", f"--root={root}"]
        command = [
            *[shutil.which("nsenter"), f"--net=/run/netns/{self.network}"],
            *[shutil.which("unshare"), *isolate, f"--wd={engine.image.directory}", *self.user],
            *engine.image.entrypoint,
            *(arguments or engine.image.command),
        ]
        with self.log.open("a") as log:
            self.parent = subprocess.Popen(command, env=self.environment, stdout=log, stderr=log)
        children = Path(f"/proc/{self.parent.pid}/task/{self.parent.pid}/children")
        wait_until("the container starts", children.read_text)
        self.pid = int(children.read_text())
        engine.cleanup.callback(self.stop, signal.SIGKILL)
        executable = Path(f"/proc/{self.pid}/comm")
        wait_until("the entry point runs", lambda: executable.read_text() == "ottla\n")

    def connect(self) -> None:
        network = self.network
        ip(
            f"netns add {network}",
            f"link add {network} up master bridge0 type veth peer name eth0 netns {network}",
            f"-n {network} addr add {self.address}/24 dev eth0",
            f"-n {network} link set eth0 up",
            f"-n {network} link set lo up",
        )
        self.engine.publish_name(self.name, self.address)

    def mount_root(self, mounts: dict[str, Path]) -> Path:
        engine, root = self.engine, self.engine.root / self.network
        root.mkdir()
        for target, source in mounts.items():
            if source.is_dir():
                engine.place(target).mkdir(exist_ok=True)
            else:
                engine.place(target).touch()
        engine.mount("--bind", "--read-only", engine.files, root)
        devices = {device: Path(device) for device in ["/dev/null", "/dev/urandom"]}
        for target, source in (mounts | devices | {"/etc/hosts": engine.hosts}).items():
            output_of("mount", "--bind", source, f"{root}{target}")
        return root

    def execute(self, command: Iterable[str], stdin: str = "") -> subprocess.CompletedProcess[str]:
        """Runs a command in the container, like `docker exec`."""
        variables = [f"{name}={value}" for name, value in self.environment.items()]
        enter = [f"--target={self.pid}", "--net", "--pid", "--mount", "--root", "--wd", *self.user]
        return attempt(
            "env", "-i", *variables, shutil.which("nsenter"), *enter, *command, stdin=stdin
        )

    def wait_until_healthy(self, health_check: list[str]) -> None:
        def is_healthy() -> bool:
            assert self.parent.poll() is None, f"{self.name} has exited"
            return self.execute(health_check).returncode == 0

        wait_until(f"{self.name} is healthy", is_healthy)

    def stop(self, number: int = signal.SIGTERM, grace_seconds: float = 60) -> int:
        """Signals PID 1, and returns its exit code. Its address and its name then disappear."""
        if self.parent.poll() is None:
            os.kill(self.pid, number)
            self.parent.wait(grace_seconds)
            ip(f"link delete {self.network}", f"netns delete {self.network}")
            self.engine.publish_name(self.name, None)
        return self.parent.returncode

    def publish_port(self, host: str, port: int, target: int) -> None:
        """Forwards a port of the host to the container's current address, like docker-proxy."""
        listener = socket.create_server((host, port))
        self.engine.cleanup.callback(listener.close)
        self.engine.cleanup.callback(listener.shutdown, socket.SHUT_RDWR)
        arguments = (listener, self.engine.names, self.name, target)
        threading.Thread(target=forward, args=arguments, daemon=True).start()


def forward(listener: socket.socket, names: dict[str, str], name: str, port: int) -> None:
    with contextlib.suppress(OSError):
        while True:
            outer, _ = listener.accept()
            try:
                if not names[name]:
                    raise ConnectionRefusedError
                inner = socket.create_connection((names[name], port), timeout=1)
            except OSError:
                outer.close()
                continue
            inner.settimeout(None)
            for pair in [(outer, inner), (inner, outer)]:
                threading.Thread(target=copy, args=pair, daemon=True).start()


def copy(source: socket.socket, sink: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 16):
            sink.sendall(data)
    with contextlib.suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)
