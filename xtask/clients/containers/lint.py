"""Lints the Dockerfile, the compose file and the chart, and checks what the chart renders."""

import json
import os
import re
import sys
from contextlib import ExitStack
from pathlib import Path

import kubernetes_validate
import shipped
import yaml
from checks import attempt, output_of, run_checks
from shipped import render

# The oldest version that the chart allows, and a recent one.
KUBERNETES_VERSIONS = ["1.25", "1.37"]

SECURE = {"security": {"enabled": True, "tlsSecret": "ottla-tls", "superUsers": ["User:admin"]}}

EVERY_OPTION = {
    "replicas": 7,
    "controllers": 5,
    "clusterId": "12345",
    "image": {"repository": "registry.example.com/ottla", "tag": "1.0"},
    "imagePullSecrets": [{"name": "registry"}],
    "config": {"log.retention.bytes": 10**12, "log.cleaner.min.cleanable.ratio": 0.25},
    "env": [{"name": "OTTLA_LOG_FORMAT", "value": "json"}],
    "persistence": {"size": "1Ti", "storageClass": "fast", "disks": 2},
    "racks": {"enabled": True},
    "registry": {"enabled": True},
    "external": {"enabled": True, "host": "k{id}.example.com", "allowPlaintext": True},
    "antiAffinity": "preferred",
    "nodeSelector": {"disk": "ssd"},
    "tolerations": [{"key": "dedicated", "operator": "Exists"}],
    "topologySpreadConstraints": [
        {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}
    ],
    "priorityClassName": "high",
    "podAnnotations": {"team": "data"},
    "podLabels": {"team": "data", "app.kubernetes.io/name": "other"},
    "backup": {
        "enabled": True,
        "url": "s3://bucket/prod",
        "storeOptions": {"region": "eu-west-1"},
        "extraArgs": ["--throttle=10MiB"],
        "envFrom": [{"secretRef": {"name": "bucket"}}],
        "serviceAccountName": "backup",
        "keySecret": "backup-key",
        "clientConfigSecret": "backup-login",
    },
    "podMonitor": {"enabled": True, "loginSecret": "metrics", "labels": {"release": "prometheus"}},
}


def dockerfile_passes_hadolint(_root, _cleanup):
    output_of(Path(sys.executable).with_name("hadolint"), shipped.DOCKERFILE)


def compose_file_is_valid_and_builds_the_dockerfile(_root, _cleanup):
    services = shipped.compose_services()
    (build,) = (service["build"] for service in services.values() if "build" in service)
    assert Path(build["context"], build["dockerfile"]) == shipped.DOCKERFILE
    assert len({service["image"] for service in services.values()}) == 1


def chart_passes_helm_lint_and_has_the_workspace_version(_root, _cleanup):
    output_of(os.environ["HELM"], "lint", "--strict", shipped.CHART)
    version = re.search(r'^version = "(.*)"', (shipped.REPOSITORY / "Cargo.toml").read_text(), re.M)
    assert yaml.safe_load((shipped.CHART / "Chart.yaml").read_text())["appVersion"] == version[1]


def chart_matches_the_kubernetes_schemas(_root, _cleanup):
    for values in [
        {},
        EVERY_OPTION,
        EVERY_OPTION | SECURE | {"dedicatedControllers": {"enabled": True}},
    ]:
        objects = render(values)
        # The PodMonitor is a custom resource, whose schema is not part of Kubernetes.
        assert (objects.pop("PodMonitor/ottla", None) is not None) == bool(values)
        labels = objects["StatefulSet/ottla"]["spec"]["template"]["metadata"]["labels"]
        for name, found in objects.items():
            for version in KUBERNETES_VERSIONS:
                kubernetes_validate.validate(found, version, strict=True)
            selector = found.get("spec", {}).get("selector", {})
            assert (
                name.endswith(("-ext", "-controller"))
                or selector.get("matchLabels", selector).items() <= labels.items()
            )


def pods_start_together_and_resolve_before_they_are_ready(_root, _cleanup):
    objects = render({})
    spec = objects["StatefulSet/ottla"]["spec"]
    assert spec["podManagementPolicy"] == "Parallel"
    headless = objects[f"Service/{spec['serviceName']}"]["spec"]
    assert headless["clusterIP"] == "None" and headless["publishNotReadyAddresses"]


def grace_period_covers_the_hook_and_the_shutdown(_root, _cleanup):
    values = {"safeStopTimeoutSeconds": 100, "config": {"ottla.controlled.shutdown.max.ms": 2e6}}
    pod = render(values)["StatefulSet/ottla"]["spec"]["template"]["spec"]
    assert pod["containers"][0]["lifecycle"]["preStop"]["exec"]["command"][-1] == "100s"
    assert pod["terminationGracePeriodSeconds"] == 100 + 2000 + 60


def numbers_are_rendered_as_written(_root, _cleanup):
    (files,) = (it["data"] for name, it in render(EVERY_OPTION).items() if "-config-" in name)
    text = files["ottla-6.properties"]
    expected = {"log.retention.bytes=1000000000000", "log.cleaner.min.cleanable.ratio=0.25"}
    assert expected | {"node.id=6", "process.roles=broker"} <= set(text.splitlines())


def only_a_change_of_the_configuration_restarts_pods(_root, _cleanup):
    def template(values):
        return render(values)["StatefulSet/ottla"]["spec"]["template"]

    assert template({}) == template({"replicas": 5})
    assert template({}) != template({"config": {"num.partitions": 6}})


def cluster_id_is_stable_and_differs_between_releases(_root, _cleanup):
    def cluster_id(release, values):
        quorum = render(values, release)[f"ConfigMap/{release}-quorum"]
        assert quorum["immutable"]
        return quorum["data"]["OTTLA_CLUSTER_ID"]

    # A change of this value would keep a replaced pod of an installed release from rejoining.
    assert cluster_id("ottla", {"replicas": 5}) == "4f608da1a1f5b9217155cA"
    assert cluster_id("ottla-b", {}) != cluster_id("ottla", {})


def backup_job_prunes_after_a_backup_and_is_no_node(_root: Path, _cleanup: ExitStack) -> None:
    def pod(values: shipped.Object) -> shipped.Object:
        return render(values)["CronJob/ottla-backup"]["spec"]["jobTemplate"]["spec"]["template"]

    assert "CronJob/ottla-backup" not in render({})
    secure = pod(EVERY_OPTION | SECURE)
    (create,), (prune,) = secure["spec"]["initContainers"], secure["spec"]["containers"]
    store = [
        "s3://bucket/prod",
        "--store-option=region=eu-west-1",
        "--key-file=/etc/ottla-backup-key/key",
    ]
    assert create["args"][:5] == ["backup", "create", *store]
    assert create["args"][-1] == "--throttle=10MiB"
    assert prune["args"] == ["backup", "prune", *store, "--keep=30d"]
    assert "node.pem" not in json.dumps(secure)
    selector = render(EVERY_OPTION)["Service/ottla"]["spec"]["selector"]
    assert not selector.items() <= secure["metadata"]["labels"].items()

    keeping = pod({"backup": {"enabled": True, "url": "s3://bucket/prod", "keep": ""}})["spec"]
    assert "initContainers" not in keeping and keeping["containers"][0]["name"] == "create"


def invalid_values_are_refused(_root, _cleanup):
    table = [
        ({"replicas": 2}, "controllers (3) exceeds replicas (2)"),
        ({"controllers": 2}, "controllers"),
        ({"external": {"enabled": True, "host": "k{id}"}}, "external.allowPlaintext"),
        (SECURE | {"external": {"enabled": True}}, "needs external.host"),
        (SECURE | {"external": {"enabled": True, "host": "kafka"}}, "needs {id}"),
        ({"backup": {"enabled": True}}, "needs backup.url"),
        (SECURE | {"backup": {"enabled": True, "url": "s3://b"}}, "backup.clientConfigSecret"),
        ({"replica": 5}, "replica"),
        ({"config": {"node.id": 1}}, "config must not set node.id"),
        ({"config": {"num.partitions": "1\nnode.id=1"}}, "num.partitions"),
        ({"security": {"enabled": True}}, "needs security.tlsSecret"),
        ({"security": {"superUsers": ["admin"]}}, "superUsers"),
        (SECURE | {"config": {"authorizer.class.name": ""}}, "must not set authorizer.class.name"),
    ]
    for values, message in table:
        refused = attempt(*shipped.helm_template(values))
        assert refused.returncode != 0 and message in refused.stderr, refused


def run_script(root, name, programs, *arguments, variables=()):
    """Runs a script of the chart with mock programs. It can write no file."""
    for program, text in programs.items():
        (root / program).write_text(f"#!/bin/bash\n{text}\n")
        (root / program).chmod(0o755)
    script = f"trap '' XFSZ; ulimit -f 0\n{(shipped.CHART / 'scripts' / name).read_text()}"
    common = [f"PATH={root}:{os.environ['PATH']}", "KUBERNETES_SERVICE_HOST=127.0.0.1"]
    return attempt("env", *common, *variables, "bash", "-c", script, name, *arguments)


def check_before_scaling_down_passes_only_on_evidence(root, _cleanup):
    def topic(replicas, count=2000, listed=2000):
        header = f"Topic: t\\tTopicId: x\\tPartitionCount: {count}\\tReplicationFactor: 2"
        partition = f"\\tTopic: t\\tPartition: %s\\tLeader: 0\\tReplicas: {replicas}\\tIsr: 0"
        return f"printf '{header}\\n'; printf '{partition}\\n' $(seq {listed})"

    def printed(value: object) -> str:
        return f"echo '{json.dumps(value, indent=2)}'"

    def log_dirs(broker: int = 3, state: str = "online", replicas: int = 0) -> str:
        directories = [
            {"state": "online", "replicas": []},
            {"state": state, "replicas": [{"partition": "t-0"}] * replicas},
        ]
        return printed([{"broker": broker, "log_dirs": directories}])

    def rights(reason: str) -> str:
        return printed([{"allowed": True, "reason": reason}])

    def check(described, listed, installed, error, explained="exit 1"):
        ottla = f"case $1 in cluster) {listed};; acl) {explained};; esac"
        programs = {"kafka-topics": described, "ottla": ottla}
        arguments = ["3", "ottla-0:9092,ottla-1:9092"]
        variables = [] if installed is None else [f"INSTALLED_REPLICAS={installed}"]
        done = run_script(
            root, "check-decommissioned.sh", programs, *arguments, variables=variables
        )
        assert done.returncode == (1 if error else 0) and (error or "") in done.stderr, done

    for described, installed, error in [
        (topic("0,2"), 4, None),
        ("exit 0", 4, None),
        (topic("0,3"), 4, "broker 3 still has replicas"),
        (topic("10,0"), 11, "broker 10 still has replicas"),
        (topic("0,2", listed=1999), 4, "cannot read the replicas"),
        ("echo another format", 4, "cannot read the replicas"),
        ("exit 1", 2, None),
        ("exit 1", 3, None),
        ("exit 1", 4, "does not respond"),
        ("exit 1", "", "does not respond"),
        ("exit 1", None, "does not respond"),
    ]:
        check(described, log_dirs(), installed, error)

    # ACLs hide every topic.
    for listed, installed, error in [
        (log_dirs(replicas=1), 4, "broker 3 still has replicas"),
        (f"{log_dirs()}; exit 1", 4, "every live broker"),
        ("echo another format", 4, "every live broker"),
        ("exit 1", 3, None),
    ]:
        check("exit 0", listed, installed, error)

    # A removed broker does not list all its replicas, so no topic may be hidden.
    for listed, installed, error in [
        (log_dirs(broker=0), 4, "broker 3 is down"),
        (log_dirs(broker=13), 4, "broker 3 is down"),
        (log_dirs(), 5, "broker 4 is down"),
        (log_dirs(state="failed"), 4, "failed log directory"),
        (log_dirs(), None, "number of brokers is unknown"),
    ]:
        for explained in [rights("AllowAcl"), f"{rights('SuperUser')}; exit 1", "exit 0"]:
            check("exit 0", listed, installed, error, explained)
        for explained in [rights("NoAuthorizer"), rights("SuperUser")]:
            check("exit 0", listed, installed, None, explained)


def rack_that_cannot_be_written_stops_the_pod(root, _cleanup):
    labels = """printf '    "labels": {\\n      "zone": "a"\\n    }\\n'"""
    done = run_script(root, "read-rack.sh", {"curl": labels}, "machine", "zone")
    assert done.returncode != 0 and "/run/rack/rack" in done.stderr, done

    pod = render(EVERY_OPTION)["StatefulSet/ottla"]["spec"]["template"]["spec"]
    (root / "ottla").symlink_to("/bin/true")
    done = attempt("env", f"PATH={root}:{os.environ['PATH']}", *pod["containers"][0]["command"])
    assert done.returncode != 0 and "/run/rack/rack" in done.stderr, done


run_checks(
    [
        dockerfile_passes_hadolint,
        compose_file_is_valid_and_builds_the_dockerfile,
        chart_passes_helm_lint_and_has_the_workspace_version,
        chart_matches_the_kubernetes_schemas,
        pods_start_together_and_resolve_before_they_are_ready,
        grace_period_covers_the_hook_and_the_shutdown,
        numbers_are_rendered_as_written,
        only_a_change_of_the_configuration_restarts_pods,
        cluster_id_is_stable_and_differs_between_releases,
        backup_job_prunes_after_a_backup_and_is_no_node,
        invalid_values_are_refused,
        check_before_scaling_down_passes_only_on_evidence,
        rack_that_cannot_be_written_stops_the_pod,
    ]
)
