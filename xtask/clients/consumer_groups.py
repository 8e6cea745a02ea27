"""What a consumer group is put through: members come, go and crash while records flow, and so do nodes.

Each member is a process of its own, so that it can end without a word. It reads a topic with its
client's defaults but for short sessions, or with nothing set at all. It prints `PARTITION OFFSET` for
every record, and leaves its group once its input ends. The checks are written once, here; `Adapter`
says what a client does for them.
"""

import os
import select
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from typing import Protocol

import workload
from nodes import Nodes
from workload import Record, Refused, eventually, passed, refused

PARTITIONS = 6

# A member that crashed is missed after so long: the shortest session that brokers allow.
SESSION_TIMEOUT_MS = 6000
# How soon members hear of a rebalance. With the default the checks would mostly wait.
HEARTBEAT_INTERVAL_MS = 500

# Whether nothing is set, neither here nor on the nodes.
AT_DEFAULTS = "AT_DEFAULTS" in os.environ

# Longer than any client's session by default.
READ_WITHIN_S = 120

# Kafka's error code for a group that can't be deleted, since it has members.
NON_EMPTY_GROUP = 68


class Adapter(workload.Adapter, Protocol):
    """What a client library does beyond reading and writing. Every method blocks."""

    # Whether its administrator can delete groups.
    deletes_groups: bool
    # What its members speak, as `group.protocol` has it: `classic`, and maybe `consumer` (KIP-848).
    protocols: tuple[str, ...]

    def member(self, group: str, topic: str, protocol: str) -> list[str]:
        """The command that starts a member of a group, with the settings of `session`. In the
        consumer protocol they are the node's."""

    def groups(self) -> set[str]: ...

    def describe_group(self, group: str) -> tuple[str, int]:
        """A group's state, and how many members it has."""

    def committed(self, group: str, topic: str) -> dict[int, int]:
        """The offsets that a group has committed, by partition."""

    def delete_group(self, group: str) -> None: ...


def session(timeout: str, interval: str) -> dict[str, int]:
    """What is set of a session, by the client's names: how long it lasts, and how often it's renewed."""
    return {} if AT_DEFAULTS else {timeout: SESSION_TIMEOUT_MS, interval: HEARTBEAT_INTERVAL_MS}


def main(
    connect: Callable[[str], Adapter], be_member: Callable[[str, str, str, str], None]
) -> None:
    """A client in Python, as a program: it takes part in all checks, or is a member of a group."""
    given = workload.arguments()
    if given.member:
        be_member(given.bootstrap, *given.member)
    else:
        run_all(connect(given.bootstrap), given.data_dir)


def run_all(client: Adapter, data_dir: str | None) -> None:
    """Every check of a client, or those of groups alone where there is no directory to look into."""
    if data_dir is not None:
        workload.run(client, data_dir)
    run(client)
    client.close()


def is_told_to_leave() -> bool:
    """Whether a member's input has ended. For members in Python."""
    return bool(select.select([sys.stdin], [], [], 0)[0])


class Member:
    """A running member, and what it has read."""

    def __init__(self, command: list[str]):
        self.read: list[tuple[int, int]] = []
        self.process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        self.listener = threading.Thread(target=self.listen, daemon=True)
        self.listener.start()

    def listen(self) -> None:
        for line in self.process.stdout:
            # The last line of one that was killed may be half a line.
            if line.endswith("\n"):
                partition, offset = line.split()
                self.read.append((int(partition), int(offset)))

    def leave(self) -> None:
        self.process.stdin.close()
        assert self.process.wait(timeout=30) == 0, "a member failed"
        self.listener.join()

    def crash(self) -> None:
        self.process.kill()
        self.process.wait()
        self.listener.join()


def run(client: Adapter) -> None:
    """Puts one client's groups through every check."""
    nodes = Nodes.given()
    for protocol in client.protocols:
        check = Checks(client, protocol)
        try:
            check.members_share_the_partitions()
            check.whoever_goes_is_replaced()
            check.the_next_members_go_on_where_the_last_ones_were()
            if nodes is not None:
                check.any_node_may_crash(nodes)
                check.all_nodes_may_crash(nodes)
            check.groups_are_administered()
        finally:
            for member in check.members:
                member.process.kill()


class Checks:
    def __init__(self, client: Adapter, protocol: str):
        self.client = client
        self.protocol = protocol
        self.group = f"{client.name}.{protocol}"
        self.topic = f"{client.name}.{protocol}.shared"
        # How many records each partition has.
        self.end = 0
        self.members: list[Member] = []
        # What was read by those that are gone.
        self.read_before: set[tuple[int, int]] = set()

    def members_share_the_partitions(self) -> None:
        self.client.create_topic(self.topic, PARTITIONS, {})
        there = lambda: self.client.topics().get(self.topic) == PARTITIONS  # noqa: E731
        eventually(there, f"{self.topic} is there")
        self.produce(50)
        for size in (1, 3, 5):
            self.join(size - len(self.members))
            self.produce(20)
            self.everything_is_read()
            idle = [i for i, one in enumerate(self.members) if self.end - 1 not in offsets(one)]
            assert not idle, f"of {size} members these read nothing of the end: {idle}"
            self.passed(f"a group of {size} reads everything, each member its part")

    def whoever_goes_is_replaced(self) -> None:
        leaving = self.members.pop(0)
        self.produce(50)
        leaving.leave()
        self.read_before |= set(leaving.read)
        self.produce(50)
        self.everything_is_read()
        self.passed("a member that leaves is replaced, and nothing is skipped")

        crashing = self.members.pop(0)
        self.produce(50)
        crashing.crash()
        self.read_before |= set(crashing.read)
        self.produce(50)
        self.everything_is_read()
        self.passed("a member that crashes is replaced, and nothing is skipped")

    def the_next_members_go_on_where_the_last_ones_were(self) -> None:
        self.all_leave()
        self.everything_is_committed()
        self.passed("what was read is committed when the members leave")

        self.the_next_read_what_is_new(2)
        self.passed("the next members go on behind what was committed")

    def the_next_read_what_is_new(self, count: int) -> None:
        before = self.end
        self.produce(20)
        self.join(count)
        self.everything_is_read()
        again = [read for member in self.members for read in member.read if read[1] < before]
        assert not again, f"read again although it was committed: {again[:5]}"

    def any_node_may_crash(self, nodes: Nodes) -> None:
        """One of them coordinates the group."""
        for node in nodes.ids():
            self.produce(20)
            nodes.kill(node)
            self.produce(20)
            self.everything_is_read()
            nodes.until_back()
        self.passed("whichever node crashes, nothing is skipped")

    def all_nodes_may_crash(self, nodes: Nodes) -> None:
        # A commit that failed with a node may be sent again, even after a later one. So one more round of
        # commits comes first, while all nodes are there.
        self.produce(20)
        self.everything_is_read()
        eventually(self.is_committed, "the members have committed everything")
        self.all_leave()
        self.everything_is_committed()
        nodes.kill(*nodes.ids())
        nodes.until_back()
        self.the_next_read_what_is_new(3)
        self.passed("what was committed is there after all nodes have crashed")

    def groups_are_administered(self) -> None:
        assert self.group in self.client.groups()
        if self.client.deletes_groups:
            refused(NON_EMPTY_GROUP, lambda: self.client.delete_group(self.group))
        self.all_leave()
        assert self.client.describe_group(self.group) == ("Empty", 0)
        if self.client.deletes_groups:
            self.client.delete_group(self.group)
            assert self.group not in self.client.groups()
            self.passed("groups are listed, described, kept while they have members, and deleted")
        else:
            self.passed("groups are listed and described")

    def passed(self, check: str) -> None:
        protocol = "" if self.protocol == "classic" else f" ({self.protocol} protocol)"
        passed(f"{check}{protocol}{', with nothing set' if AT_DEFAULTS else ''}")

    def join(self, count: int) -> None:
        """Starts more members, and waits until all have their part."""
        command = self.client.member(self.group, self.topic, self.protocol)
        self.members += [Member(command) for _ in range(count)]
        stable = ("Stable", len(self.members))
        eventually(lambda: self.state() == stable, f"the group is {stable}", 60)

    def state(self) -> tuple[str, int]:
        try:
            return self.client.describe_group(self.group)
        except Refused:
            return "Dead", 0  # Nobody has joined yet.

    def is_committed(self) -> bool:
        """Whether everything is."""
        committed = self.client.committed(self.group, self.topic)
        return committed == dict.fromkeys(range(PARTITIONS), self.end)

    def everything_is_committed(self) -> None:
        committed = self.client.committed(self.group, self.topic)
        assert committed == dict.fromkeys(range(PARTITIONS), self.end), (committed, self.end)

    def all_leave(self) -> None:
        for member in self.members:
            member.leave()
            self.read_before |= set(member.read)
        self.members = []

    def produce(self, count: int) -> None:
        """Appends so many records to each partition."""
        now = workload.now_ms()
        records = [
            Record(None, b"%d" % i, (), now, partition)
            for i in range(count)
            for partition in range(PARTITIONS)
        ]
        self.client.produce(self.topic, records, "none", workload.IDEMPOTENT)
        self.end += count

    def everything_is_read(self) -> None:
        """At least once, by whoever it was."""
        wanted = {(partition, i) for partition in range(PARTITIONS) for i in range(self.end)}
        deadline = time.monotonic() + READ_WITHIN_S
        while missing := wanted.difference(self.read_before, *(one.read for one in self.members)):
            assert time.monotonic() < deadline, f"{len(missing)} not read: {sorted(missing)[:5]}"
            time.sleep(0.05)


def offsets(member: Member) -> set[int]:
    return {offset for _, offset in member.read}
