"""Installs and upgrades the chart with Helm. RELEASED_CHART is the latest release's chart."""

import os
import re
from contextlib import ExitStack
from pathlib import Path

import engine
import shipped
from checks import output_of, run_checks, steady_writes, wait_until
from engine import Container
from helm_release import DOMAIN
from pods import Release


def latest_release_upgrades_and_survives_empty_volumes(root, cleanup):
    release = Release(root, cleanup)
    release.apply({}, os.environ["RELEASED_CHART"])
    client = release.client()
    client.run("topic", "create", "orders", "--partitions=6")
    with steady_writes(client):
        release.apply({"config": {"log.segment.bytes": 1 << 29}})
        # Every volume is replaced, with no wait other than the probes and the hook.
        for name in sorted(release.pods):
            release.delete(name, kill=name == "ottla-0", lose_volume=True)
            release.settle()
    client.wait_until_healthy()
    client.expect_acknowledged()
    assert str(1 << 29) in client.run("config", "describe", "topic", "orders", "segment.bytes")
    for values, message in [
        ({"replicas": 5, "controllers": 5}, "fixed at the first start"),
        ({"clusterId": "other"}, "fixed at the first start"),
        ({"dedicatedControllers.enabled": True}, "fixed at the first start"),
        ({"persistence.disks": 2}, "must remain 1"),
        ({"security.enabled": True, "security.tlsSecret": "tls"}, "security.enabled cannot change"),
    ]:
        assert message in release.try_apply(values)


def typo_stops_only_the_first_pod(root, cleanup):
    release = Release(root, cleanup)
    release.apply({}, os.environ["RELEASED_CHART"])
    client = release.client(2)
    client.produce()
    for key, value in [("num.partitons", 6), ("ottla.registry.listener", "192.0.2.7:8081")]:
        assert not release.try_apply({"config": {key: value}})
        release.run_until(
            "the last pod fails",
            lambda: "ottla-2" in release.pods and not Container("ottla-2").is_running(),
        )
        for name in ["ottla-1", "ottla-0"]:
            release.delete(name, kill=True)
            release.start(name)
            release.run_until(f"{name} is ready", lambda name=name: release.passes(name))
        client.produce()
        assert not release.helm("upgrade", "--reset-values", "ottla", shipped.CHART)
        release.settle()
    client.expect_acknowledged()


def broker_is_removed_only_after_its_decommission(root, cleanup):
    release = Release(root, cleanup)
    release.apply({})
    release.apply({"replicas": 4})
    client = release.client()
    client.run("topic", "create", "orders", "--partitions=8")
    # Its description exceeds the 64 KiB that bash passes without a temporary file.
    client.run("topic", "create", "wide" * 60, "--partitions=240", "--replication-factor=1")
    client.produce()
    assert "decommissioned" in release.try_apply({"replicas": 3})
    assert "ottla cluster decommission 3" in Container("hook").log()
    assert "decommissioned" in release.helm("rollback", "ottla", "1")
    assert not release.helm("rollback", "ottla", "2")
    assert release.api.call("statefulsets/ottla")["spec"]["replicas"] == 4
    client.run("cluster", "decommission", "3", "--yes")
    release.apply({"replicas": 3})
    client.run("cluster", "decommission", "3", "--yes")
    client.wait_until_healthy()
    client.expect_acknowledged()


def stopped_broker_with_a_hidden_topic_is_not_removed(root: Path, cleanup: ExitStack) -> None:
    release = Release(root, cleanup)
    config = {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": True,
    }
    # The bootstrap needs a report from broker 1, which is no super user.
    release.apply({"replicas": 2, "controllers": 1})
    release.apply({"config": config})
    client = release.client(1)
    client.run("topic", "create", "hidden", "--replication-factor=2")
    client.run("acl", "add", "--deny=User:ANONYMOUS", "--operation=describe", "--topic=hidden")
    wait_until("the topic is hidden", lambda: "hidden" not in client.run("topic", "list"))

    Container("ottla-1").stop()
    assert "decommissioned" in release.try_apply({"replicas": 1})
    assert "broker 1 is down" in Container("hook").log()


def rollback_during_an_outage_removes_no_pod(root, cleanup):
    release = Release(root, cleanup)
    short_wait = {"name": "CLIENT_PROPERTIES", "value": "default.api.timeout.ms=2000"}
    release.apply({"replicas": 1, "controllers": 1, "env": [short_wait]})
    # The new pod stays Pending, and so has no DNS record.
    assert not release.try_apply({"replicas": 2})
    Container("ottla-0").stop()
    assert "decommissioned" in release.helm("rollback", "ottla", "1")
    assert "does not respond" in Container("hook").log()
    assert not release.helm("rollback", "ottla", "2")


def emptied_controllers_do_not_start_a_second_cluster(root, cleanup):
    release = Release(root, cleanup)
    release.apply({"replicas": 4})
    names = sorted(release.pods)
    for name in reversed(names):
        release.delete(name, kill=True, lose_volume=name != "ottla-3")
    for name in names:
        release.start(name)
    for name in names[:3]:
        wait_until("it refuses", lambda name=name: "refusing to bootstrap" in Container(name).log())
    # A pod that waits for the quorum must neither be restarted, nor get clients.
    for name in names:
        assert release.passes(name, "startupProbe") and release.passes(name, "livenessProbe")
        assert not release.passes(name)
    Container("ottla-0").stop()


def security_values(release):
    store, authority = release.root / "tls/node.pem", release.root / "tls/ca.crt"
    output_of(shipped.ISSUE_CERTIFICATE, store, "node", f"*.{DOMAIN}", "*.outside.test")
    entries = {"tls-combined.pem": store.read_text(), "ca.crt": authority.read_text()}
    release.api.call("secrets", {"metadata": {"name": "tls"}, "stringData": entries})
    return {"security": {"enabled": True, "tlsSecret": "tls"}}


def secure_release_takes_over_the_volume_of_a_single_pod(root, cleanup):
    release, values = Release(root, cleanup), {"replicas": 1, "controllers": 1}
    release.apply(
        values
        | {
            "external": {
                "enabled": True,
                "type": "NodePort",
                "host": "outside.test",
                "allowPlaintext": True,
            }
        }
    )
    assert release.api.call("services/ottla-0-ext")["spec"]["ports"][0]["nodePort"] == 30092
    release.client(1).produce()
    assert not release.helm("uninstall", "ottla")
    release.run_until("the pod is gone", lambda: not release.pods)
    release.api.call("configmaps/ottla-quorum", method="DELETE")
    release.apply(values | security_values(release))
    assert (
        len(Container("ottla-0").shell("ottla consume orders --from-beginning --exit").split())
        == 100
    )


def release_with_every_feature_serves_outside_clients(root, cleanup):
    release = Release(root, cleanup)
    values = {
        f"{it}.enabled": True for it in ["dedicatedControllers", "external", "racks", "registry"]
    }
    values |= {
        "external.host": "ottla-{id}.outside.test",
        "persistence.disks": 2,
        "extraVolumes": [{"name": "extra", "configMap": {"name": "kube-root-ca.crt"}}],
        "extraVolumeMounts": [{"name": "extra", "mountPath": "/extra"}],
    }
    release.apply(values | security_values(release))
    assert len(release.pods) == 6
    first, client = Container("ottla-0"), release.shell.client("ottla-0.outside.test:9095")
    first.add_user(client, root / "tls/ca.crt")
    with steady_writes(client):
        release.apply({"config": {"log.segment.bytes": 1 << 29}})
    client.expect_acknowledged()
    brokers = first.shell("test -f /extra/ca.crt; kafka-cluster list-endpoints -b $OTTLA_BOOTSTRAP")
    assert re.findall(r"zone-(.)", brokers) == ["a", "b", "c"], brokers
    assert all(list(root.glob(f"{disk}-ottla-0/data/orders-*")) for disk in ["data", "data-1"])
    curl = f"curl --silent --cacert {root}/tls/ca.crt --user alice:alice-password"
    assert release.shell.shell(f"{curl} https://ottla-1.{DOMAIN}:8081/subjects") == "[]"
    assert release.try_apply({"replicas": 2}) and "broker 2 still has" in Container("hook").log()
    first.expect_no_warning_about_settings()


engine.start()
run_checks(
    [
        latest_release_upgrades_and_survives_empty_volumes,
        typo_stops_only_the_first_pod,
        broker_is_removed_only_after_its_decommission,
        stopped_broker_with_a_hidden_topic_is_not_removed,
        rollback_during_an_outage_removes_no_pod,
        emptied_controllers_do_not_start_a_second_cluster,
        secure_release_takes_over_the_volume_of_a_single_pod,
        release_with_every_feature_serves_outside_clients,
    ]
)
