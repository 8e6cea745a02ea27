"""Nodes that format themselves restart with empty directories.

Each check is a row of the table "Empty volumes" in docs/containers.md. OTTLA names the binary.
"""

import os
import shutil
import signal
import socket
import subprocess
import time

from checks import Client, attempt, binary, output_of, run_checks, wait_until

CLUSTER_ID = "d2lwZWQtdm9sdW1lcy0wMQ"
# Longer than a newcomer rejects leaders, plus several election timeouts.
OBSERVED_SECONDS = 4
ACTIVE = "this node is the active controller"
BOOTSTRAPS = "bootstrapping the quorum"
REJOINED = "votes from now on"
WAITS_FOR_LEADER = "does not vote yet"
REFUSES = "refusing to bootstrap a new quorum"
FOREIGN = "belongs to an earlier quorum"


class Node:
    def __init__(self, root, node_id):
        self.id = node_id
        self.data = root / f"data-{node_id}"
        self.log = root / f"node-{node_id}.log"
        self.settings = {"node.id": node_id, "log.dirs": self.data}
        self.process = None
        # The port stays bound without listening, so that no other process takes it.
        self.reserved = [socket.socket(), socket.socket()]
        for reserved in self.reserved:
            reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            reserved.bind(("127.0.0.1", 0))
        self.broker, self.controller = (f"127.0.0.1:{s.getsockname()[1]}" for s in self.reserved)

    def flags(self, changes):
        return [f"--set={key}={value}" for key, value in (self.settings | changes).items()]

    def start(self, changes=None):
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                [binary(), "start", *self.flags(changes or {})],
                env={"CLUSTER_ID": CLUSTER_ID},
                stdout=log,
                stderr=log,
            )

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def wipe(self):
        self.kill()
        shutil.rmtree(self.data)

    def has_logged(self, text):
        return text in self.log.read_text()

    def wait_for_log(self, text):
        wait_until(f"node {self.id} logs {text!r}", lambda: self.has_logged(text))

    def segments(self):
        return {path: path.read_bytes() for path in self.data.glob("orders-*/*.log")}


def cluster(root, cleanup, voters=3, brokers=0, dedicated=False, awaited=True):
    """The nodes, voters first, and a client. `awaited` names the brokers to the controllers."""
    nodes = [Node(root, node_id) for node_id in range(1, voters + brokers + 1)]
    for node in nodes:
        cleanup.callback(node.kill)
        listeners = [f"PLAINTEXT://{node.broker}"] if node.id > voters or not dedicated else []
        listeners += [f"CONTROLLER://{node.controller}"] if node.id <= voters else []
        node.settings |= {
            "listeners": ",".join(listeners),
            "controller.quorum.voters": ",".join(f"{n.id}@{n.controller}" for n in nodes[:voters]),
            "initial.broker.registration.timeout.ms": 600_000,
            "ottla.log.dir.free.bytes.min": 0,
        }
        if awaited and brokers:
            ids = ",".join(str(broker.id) for broker in nodes[voters:])
            node.settings["ottla.quorum.bootstrap.brokers"] = ids
    serving = nodes[voters:] if dedicated else nodes
    return nodes, Client(",".join(node.broker for node in serving))


def running(root, cleanup, min_isr=2, **shape):
    """A started cluster with records in `orders`, which has a replica on every broker."""
    nodes, client = cluster(root, cleanup, **shape)
    serving = [node for node in nodes if node.broker in client.bootstrap.split(",")]
    for node in nodes:
        node.start()
    for node in serving:
        node.wait_for_log("broker is running")
    replicas = f"--replication-factor={len(serving)}"
    config = f"--config=min.insync.replicas={min_isr}"
    client.run("topic", "create", "orders", "--partitions=3", replicas, config)
    client.produce()
    client.wait_until_healthy()
    wait_until("a controller is active", lambda: any(node.has_logged(ACTIVE) for node in nodes))
    return nodes, client


def partitions(client):
    return client.json("topic", "describe", "orders")[0]["partitions"]


def expect_no_quorum(nodes):
    """None of these voters takes part in a quorum during several election timeouts."""
    time.sleep(OBSERVED_SECONDS)
    for node in nodes:
        assert node.process.poll() is None, f"node {node.id} has exited"
        for line in [ACTIVE, BOOTSTRAPS, REJOINED, "registered with the controller"]:
            assert not node.has_logged(line), f"node {node.id} has logged {line!r}"


def expect_needed_for_majority(client, other):
    other.kill()
    wait_until("a topic is created", lambda: client.succeeds("topic", "create", "after", "-r", "1"))
    client.produce()
    client.expect_acknowledged()


def each_voter_is_replaced_in_turn(root, cleanup):
    nodes, client = running(root, cleanup)
    for node in nodes:
        node.wipe()
        client.produce()
        node.start()
        node.wait_for_log(REJOINED)
        node.wait_for_log("broker is running")
        client.wait_until_healthy()
    expect_needed_for_majority(client, nodes[0])


def voter_is_wiped_again_while_it_rejoins(root, cleanup):
    nodes, client = running(root, cleanup)
    for line in [WAITS_FOR_LEADER, REJOINED, "broker is running"]:
        nodes[0].wipe()
        nodes[0].start()
        nodes[0].wait_for_log(line)
    nodes[0].wait_for_log(REJOINED)
    client.wait_until_healthy()
    expect_needed_for_majority(client, nodes[1])


def wiped_voter_does_not_elect_a_voter_that_lacks_entries(root, cleanup):
    (one, two, three), client = running(root, cleanup)
    three.kill()
    wait_until("a topic is created", lambda: client.succeeds("topic", "create", "late", "-r", "1"))
    one.kill()
    two.wipe()
    two.start()
    three.start()
    two.wait_for_log(WAITS_FOR_LEADER)
    expect_no_quorum([two, three])
    one.start()
    two.wait_for_log(REJOINED)
    client.wait_until_healthy()
    client.run("topic", "describe", "late")
    client.expect_acknowledged()


def two_wiped_voters(root, cleanup, leave, come_back):
    (*wiped, survivor), client = running(root, cleanup)
    segments = survivor.segments()
    leave(survivor)
    for node in wiped:
        node.wipe()
    for node in wiped:
        node.start()
    expect_no_quorum(wiped)
    come_back(survivor)
    for node in wiped:
        node.wait_for_log(WAITS_FOR_LEADER)
    expect_no_quorum(wiped)
    assert segments and survivor.segments() == segments
    return wiped, survivor, client


def two_wiped_voters_wait_beside_a_running_survivor(root, cleanup):
    two_wiped_voters(root, cleanup, lambda _: None, lambda _: None)


def two_wiped_voters_wait_for_a_silent_survivor(root, cleanup):
    def send(number):
        return lambda node: node.process.send_signal(number)

    two_wiped_voters(root, cleanup, send(signal.SIGSTOP), send(signal.SIGCONT))


def two_wiped_voters_wait_for_a_stopped_survivor_until_an_operator_restores_one(root, cleanup):
    (one, two), survivor, client = two_wiped_voters(root, cleanup, Node.kill, Node.start)
    known = (survivor.data / "quorum.properties").read_text().split("voters=")[1].split()[0]
    directories = [voter.split(":")[1] for voter in known.split(",")]
    voters = zip([one, two, survivor], directories, strict=True)
    initial = ",".join(f"{node.id}@{node.controller}:{directory}" for node, directory in voters)
    one.kill()
    two.kill()
    temporary = {
        "process.roles": "controller",
        "listeners": f"CONTROLLER://{one.controller}",
        "log.dirs": root / "temporary",
        "controller.quorum.voters": "",
        "controller.quorum.bootstrap.servers": f"{two.controller},{survivor.controller}",
    }
    flags = [f"--cluster-id={CLUSTER_ID}", f"--initial-controllers={initial}"]
    output_of(binary(), "format", *flags, *one.flags(temporary))
    one.start(temporary)
    survivor.wait_for_log("broker is running")
    wait_until("both are fenced", lambda: not any(it["isr"] for it in partitions(client)))
    two.start()
    two.wait_for_log(REJOINED)
    one.kill()
    one.start()
    one.wait_for_log("broker is running")
    two.wait_for_log("broker is running")
    client.wait_until_healthy()
    client.expect_acknowledged()


def all_controllers_wiped(root, cleanup, voters, awaited, brokers_run):
    nodes, client = running(
        root, cleanup, voters=voters, brokers=2, dedicated=True, awaited=awaited
    )
    controllers, brokers = nodes[:voters], nodes[voters:]
    for node in controllers + ([] if brokers_run else brokers):
        node.kill()
    for node in controllers:
        node.data.rename(f"{node.data}.saved")
    return controllers, brokers, client, [broker.segments() for broker in brokers]


def restore(controllers, brokers, client, segments):
    """The logs are unchanged, and are served again with the controllers' old directories."""
    assert all(segments) and [broker.segments() for broker in brokers] == segments
    for node in controllers:
        node.wipe()
    for node in controllers:
        os.rename(f"{node.data}.saved", node.data)
        node.start()
    for broker in brokers:
        if broker.process.poll() is not None:
            broker.start()
            broker.wait_for_log("broker is running")
    client.wait_until_healthy()
    client.produce()
    client.expect_acknowledged()


def awaited_brokers_prevent_a_second_quorum(root, cleanup, voters):
    state = controllers, brokers, _, _ = all_controllers_wiped(root, cleanup, voters, True, False)
    for node in controllers:
        node.start()
    controllers[0].wait_for_log("to report that it has no data")
    for node in brokers:
        node.start()
    for node in controllers:
        node.wait_for_log(REFUSES)
    expect_no_quorum(controllers)
    restore(*state)


def three_wiped_controllers_wait_for_their_stopped_brokers(root, cleanup):
    awaited_brokers_prevent_a_second_quorum(root, cleanup, voters=3)


def sole_wiped_controller_waits_for_its_stopped_brokers(root, cleanup):
    awaited_brokers_prevent_a_second_quorum(root, cleanup, voters=1)


def running_brokers_prevent_a_second_quorum_without_being_awaited(root, cleanup):
    state = controllers, _, client, _ = all_controllers_wiped(root, cleanup, 3, False, True)
    controllers[0].start()
    expect_no_quorum(controllers[:1])
    for node in controllers[1:]:
        node.start()
    controllers[0].wait_for_log(REFUSES)
    expect_no_quorum(controllers)
    client.expect_acknowledged()
    restore(*state)


def brokers_refuse_a_second_quorum(root, cleanup, voters, brokers_run):
    state = all_controllers_wiped(root, cleanup, voters, False, brokers_run)
    controllers, brokers, _, _ = state
    for node in controllers:
        node.start()
    if not brokers_run:
        controllers[0].wait_for_log(BOOTSTRAPS)
        for node in brokers:
            node.start()
    for node in brokers:
        node.wait_for_log(FOREIGN)
        assert node.process.wait(60) == 1
    restore(*state)


def restarted_brokers_refuse_a_second_quorum(root, cleanup):
    brokers_refuse_a_second_quorum(root, cleanup, voters=3, brokers_run=False)


def running_brokers_refuse_a_second_sole_controller(root, cleanup):
    brokers_refuse_a_second_quorum(root, cleanup, voters=1, brokers_run=True)


def own_logs_prevent_a_second_quorum_after_the_metadata_disks_are_lost(root, cleanup):
    nodes, _ = cluster(root, cleanup)
    for node in nodes:
        node.start({"metadata.log.dir": f"{node.data}.first"})
    for node in nodes:
        node.wait_for_log("broker is running")
    for node in nodes:
        node.kill()
    for node in nodes:
        node.start({"metadata.log.dir": f"{node.data}.second"})
    for node in nodes:
        node.wait_for_log(REFUSES)
    expect_no_quorum(nodes)


def emptied_brokers_allow_a_new_cluster(root, cleanup):
    controllers, brokers, client, _ = all_controllers_wiped(root, cleanup, 3, True, True)
    for node in controllers:
        node.start()
    controllers[0].wait_for_log(REFUSES)
    for node in brokers:
        node.wipe()
        node.start()
    for node in brokers:
        node.wait_for_log("broker is running")
    assert attempt(*client.command("topic", "describe", "orders")).returncode == 3


def voter_is_wiped_during_the_first_bootstrap(root, cleanup):
    (one, two, three), client = cluster(root, cleanup)
    # Node 2 pins the voters, while the others wait for a broker that never starts.
    for node in (one, three):
        node.start({"ottla.quorum.bootstrap.brokers": 9})
    two.start()
    two.wait_for_log("to discover all other voters")
    one.wipe()
    three.kill()
    one.start()
    three.start()
    one.wait_for_log(REJOINED)
    for node in (one, two, three):
        node.wait_for_log("broker is running")
    client.run("topic", "create", "orders", "--replication-factor=3")
    expect_needed_for_majority(client, two)


def last_isr_member_is_wiped(root, cleanup, min_isr):
    nodes, client = running(root, cleanup, min_isr, voters=1, brokers=3, dedicated=True)
    _, *others, last = nodes
    for count, node in enumerate(others, 1):
        node.kill()
        wait_until(
            "the ISR shrinks",
            lambda size=3 - count: all(len(it["isr"]) == size for it in partitions(client)),
        )
    last.wipe()
    # The empty broker returns first, and must not lead.
    last.start()
    last.wait_for_log("broker is running")
    assert not any(partition["leader"] == last.id for partition in partitions(client))
    for node in others:
        node.start()
    for node in others:
        node.wait_for_log("broker is running")
    client.wait_until_healthy()
    client.expect_acknowledged()


def last_isr_member_is_wiped_with_min_isr_1(root, cleanup):
    last_isr_member_is_wiped(root, cleanup, 1)


def last_isr_member_is_wiped_with_min_isr_2(root, cleanup):
    last_isr_member_is_wiped(root, cleanup, 2)


run_checks(
    [
        each_voter_is_replaced_in_turn,
        voter_is_wiped_again_while_it_rejoins,
        voter_is_wiped_during_the_first_bootstrap,
        wiped_voter_does_not_elect_a_voter_that_lacks_entries,
        two_wiped_voters_wait_beside_a_running_survivor,
        two_wiped_voters_wait_for_a_silent_survivor,
        two_wiped_voters_wait_for_a_stopped_survivor_until_an_operator_restores_one,
        three_wiped_controllers_wait_for_their_stopped_brokers,
        sole_wiped_controller_waits_for_its_stopped_brokers,
        running_brokers_prevent_a_second_quorum_without_being_awaited,
        restarted_brokers_refuse_a_second_quorum,
        running_brokers_refuse_a_second_sole_controller,
        own_logs_prevent_a_second_quorum_after_the_metadata_disks_are_lost,
        emptied_brokers_allow_a_new_cluster,
        last_isr_member_is_wiped_with_min_isr_1,
        last_isr_member_is_wiped_with_min_isr_2,
    ]
)
