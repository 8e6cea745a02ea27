"""Runs the chart under a kubelet, and breaks it under `ottla verify`.

RELEASED_CHART is the chart of RELEASED_VERSION. `kubelet_node.py` describes the cluster.
"""

import os
from contextlib import AbstractContextManager, ExitStack
from datetime import datetime, timezone
from pathlib import Path

import checks
import kubelet_node as node
import shipped
from checks import Client, run_checks, wait_until
from helm_release import DOMAIN, HelmRelease
from kubelet_node import kubectl, try_kubectl
from verify import Verify, under_verify

# Under emulation a rolling restart takes minutes, and each poll takes CPU time from it.
checks.WAIT_MAX_SECONDS = 600
checks.POLL_SECONDS = 2

PODS = ["ottla-0", "ottla-1", "ottla-2"]
SERVICE = f"ottla.{shipped.NAMESPACE}.svc.cluster.local"

# These suit one emulated CPU. The chart's probes and its hook keep their defaults.
VALUES = {
    # All pods share the only node.
    "antiAffinity": "preferred",
    "config": {
        "controller.quorum.election.timeout.ms": 2000,
        "broker.session.timeout.ms": 18000,
        "replica.fetch.wait.max.ms": 2000,
        "offsets.topic.num.partitions": 3,
        "transaction.state.log.num.partitions": 3,
    },
}
LOAD = ["--workload=assign,transactions", "--rate=3", "--concurrency=1"]

client = Client(f"{SERVICE}:9092")


def install(chart: str | Path = shipped.CHART) -> None:
    error = release.helm("install", "ottla", chart, "--wait", "--timeout=10m", values=VALUES)
    assert not error, error
    wait_until_healed()


def uninstall() -> None:
    """Follows the manual, also in ending the wait of the last pods, which cannot stop safely."""
    assert not release.helm("uninstall", "ottla", "--ignore-not-found")

    def stop_pods() -> bool:
        pods = node.pods()
        for name, pod in pods.items():
            if "deletionTimestamp" in pod["metadata"]:
                try_kubectl("exec", name, "--", "bash", "-c", "kill 1")
        return not pods

    wait_until("the pods are gone", stop_pods)
    kubectl("delete", "persistentvolumeclaims", "--all")
    kubectl("delete", "configmap", "ottla-quorum", "--ignore-not-found")


def wait_until_healed() -> None:
    """No container may have exited, or failed its liveness probe, on the way."""

    def are_pods_ready() -> bool:
        pods = node.pods()
        return sorted(pods) == PODS and all(map(node.is_ready, pods.values()))

    wait_until("all pods are ready", are_pods_ready)
    client.wait_until_healthy()

    for name, pod in node.pods().items():
        (container,) = pod["status"]["containerStatuses"]
        assert container["restartCount"] == 0, (name, container["lastState"])


def current_release_under_verify(root: Path, cleanup: ExitStack) -> AbstractContextManager[Verify]:
    """The checks of the current chart share one installation."""
    cleanup.callback(node.save_logs, root)
    if not release.api.exists("statefulsets/ottla"):
        install()
    return under_verify(client, root, *LOAD)


def addresses(names: list[str]) -> set[str]:
    return {node.pods()[name]["status"]["podIP"] for name in names}


def deleted_pods_return_at_new_addresses(root: Path, cleanup: ExitStack) -> None:
    with current_release_under_verify(root, cleanup) as verify:
        # The manual's first command in a pod.
        assert f"ottla-2.{DOMAIN}" in kubectl("exec", "ottla-0", "--", "ottla", "cluster", "status")

        for names, flags in [(["ottla-0"], []), (["ottla-1"], ["--now"]), (PODS, ["--now"])]:
            former = addresses(names)
            with verify.fault("delete", " ".join(names + flags)):
                kubectl("delete", "pods", *names, *flags)
                wait_until_healed()
            assert not former & addresses(names)


def writes_go_on_without_dns(root: Path, cleanup: ExitStack) -> None:
    def has_failed_lookup(name: str, since: str) -> bool:
        log = try_kubectl("logs", name, f"--since-time={since}").stdout
        return "cannot resolve a host name" in log

    names = [SERVICE, *(f"{name}.{DOMAIN}" for name in PODS)]
    with current_release_under_verify(root, cleanup) as verify, verify.fault("dns", "stopped"):
        since = datetime.now(timezone.utc).isoformat()
        with node.dns_stopped(root, names):
            wait_until("lookups fail", lambda: all(has_failed_lookup(name, since) for name in PODS))
            verify.expect_writes()
            assert all(map(node.is_ready, node.pods().values()))

            # Its successor finds no peer, and must wait for the DNS without a restart.
            kubectl("delete", "pod", "ottla-2")
            wait_until("the new pod's lookups fail", lambda: has_failed_lookup("ottla-2", since))
            verify.expect_writes()
            assert not node.is_ready(node.pods()["ottla-2"])

        wait_until_healed()


def drain_evicts_one_pod_at_a_time(root: Path, cleanup: ExitStack) -> None:
    with current_release_under_verify(root, cleanup) as verify, verify.fault("drain", node.NODE):
        cleanup.callback(kubectl, "uncordon", node.NODE)
        original = {pod["metadata"]["uid"] for pod in node.pods().values()}

        def remaining() -> list[str]:
            return [name for name, pod in node.pods().items() if pod["metadata"]["uid"] in original]

        # The evicted pod has no other node to go to, so the budget stays used up.
        selector = "--pod-selector=app.kubernetes.io/name=ottla"
        drain = try_kubectl("drain", node.NODE, selector, "--timeout=20s")
        assert drain.returncode == 1 and "disruption budget" in drain.stderr, drain
        wait_until("one pod is gone", lambda: len(remaining()) == 2)
        verify.expect_writes()
        assert not any(map(node.evict, remaining()))

        # Each further eviction comes as soon as the budget allows it.
        kubectl("uncordon", node.NODE)
        for name in remaining():
            wait_until(f"the budget lets {name} go", lambda name=name: node.evict(name))
            others = [pod for other, pod in node.pods().items() if other != name]
            assert len(others) == 2 and all(map(node.is_ready, others))
        wait_until_healed()
        assert not remaining()


def latest_release_upgrades(root: Path, cleanup: ExitStack) -> None:
    cleanup.callback(node.save_logs, root)
    uninstall()
    install(os.environ["RELEASED_CHART"])
    printed = kubectl("exec", "ottla-0", "--", "ottla", "--version")
    assert printed.split()[1] == os.environ["RELEASED_VERSION"], printed

    with under_verify(client, root, *LOAD) as verify:
        with verify.fault("upgrade", "the chart and the image"):
            release.apply({})
            wait_until_healed()
        assert client.run("cluster", "status").count(shipped.app_version()) >= len(PODS)

        with verify.fault("upgrade", "the feature levels"):
            client.run("cluster", "upgrade")
            wait_until_healed()


with ExitStack() as control_plane:
    release = HelmRelease(node.start(control_plane))
    run_checks(
        [
            deleted_pods_return_at_new_addresses,
            writes_go_on_without_dns,
            drain_evicts_one_pod_at_a_time,
            latest_release_upgrades,
        ]
    )
