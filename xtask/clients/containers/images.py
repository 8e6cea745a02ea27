"""Runs the image alone, in the shipped compose files, and in one for each of Kafka's images."""

import os
import re
import shlex
import shutil
import sys
from contextlib import ExitStack
from pathlib import Path

import engine
import shipped
from checks import Client, attempt, http_status, output_of, run_checks, steady_writes, wait_until
from engine import Container, podman

HERE = Path(__file__).resolve().parent
PUBLISHED = "--publish=127.0.0.1:9092:9092"
NODES = ["ottla-1", "ottla-2", "ottla-3"]
COMPOSE_BOOTSTRAP = "127.0.0.1:19092,127.0.0.1:19093,127.0.0.1:19094"


class Compose:
    def __init__(self, root, cleanup, *files):
        cleanup.callback(engine.remove_all, root)
        program = ["env", f"SECRETS_DIR={root}/secrets", os.environ["COMPOSE"]]
        self.command = [*program, "--project-name=test", *(f"--file={file}" for file in files)]

    def up(self, *services):
        with engine.health_checks():
            output_of(
                *self.command,
                "up",
                "--detach",
                "--no-build",
                "--pull=never",
                "--no-recreate",
                *services,
            )
        engine.pin_bridges()

    def __getitem__(self, service):
        return Container(f"test-{service}-1")

    def recreate(self, service, lost_volume=None):
        self[service].shell("ottla probe can-stop --wait")
        self[service].stop()
        podman("rm", "--volumes", self[service].name)
        if lost_volume:
            podman("volume", "rm", f"test_{lost_volume}")
        self.up(service)
        self[service].wait_until_healthy()


def manuals_command_runs_a_node_with_a_console(root, cleanup):
    cleanup.callback(engine.remove_all, root)
    page = (shipped.REPOSITORY / "docs/start/containers.md").read_text().replace("\\\n", "")
    flags = shlex.split(re.search(r"^docker run -d --name ottla (.*) ottla$", page, re.M)[1])
    container = Container.run(
        "ottla", *flags, "--env=KAFKA_PORT=tcp://10.96.1.2:9092"
    ).wait_until_healthy()
    client = Client("127.0.0.1:9092")
    client.produce()
    assert http_status("127.0.0.1", 9644, "/api/records?topic=orders") == 200
    # podman's seccomp profile refuses cachestat.
    client.run("produce", "large", stdin="x" * 500_000 + "\n")
    client.run("consume", "large", "--from-beginning", "--exit")
    metrics = container.shell("curl --silent localhost:9644/metrics")
    assert re.search(r"^ottla_fetch_zero_copy_bytes_total [1-9]", metrics, re.M)
    container.stop()
    assert "WARN" not in container.log()
    # The data stays where it is when a volume of Kafka's images appears.
    container = Container.run("ottla", *flags, "--volume=other:/bitnami").wait_until_healthy()
    client.expect_acknowledged()
    container.stop()
    Container.run("ottla", *flags, "--workdir=/opt/kafka/bin").wait_until_healthy()
    client.expect_acknowledged()
    assert podman("run", "--rm", engine.IMAGE, "--version").startswith("ottla ")


def data_that_the_next_container_may_not_get_causes_a_warning(root, cleanup):
    cleanup.callback(engine.remove_all, root)
    kafka, named = "/var/lib/kafka/data", "--volume=data:/var/lib/ottla"
    for flags, warning in [
        ("", "/var/lib/ottla/data is on an anonymous volume"),
        ("--volume=other:/tmp", "on the volume at /tmp"),
        (f"-e KAFKA_LOG_DIRS={kafka}", f"{kafka} is on no volume"),
        (f"{named} -e KAFKA_LOG_DIRS=data,{kafka}", f"{kafka} is on no volume"),
        (f"{named} -e KAFKA_METADATA_LOG_DIR={kafka}", "set metadata.log.dir"),
        # Debian 12's runc ignores `mode`: the tmpfs belongs to root, with its mount point's mode.
        (f"--tmpfs={kafka}:mode=1777 --group-add=0", f"{kafka} is on a volume in memory"),
    ]:
        log = Container.run("node", *flags.split()).wait_until_healthy().log()
        assert warning in log and log.count("WARN") == 1, flags
        engine.remove_all(root)


def edited_scripts_take_effect_on_every_way_to_start(root, cleanup):
    cleanup.callback(engine.remove_all, root)
    confluent, apache, bitnami = (
        "/etc/confluent/docker",
        "/etc/kafka/docker",
        "/opt/bitnami/scripts",
    )
    export = "export KAFKA_NUM_PARTITIONS=4"
    append = "echo num.partitions=4 >>/etc/kafka/kafka.properties"
    start = "exec $COMPONENT-server-start /etc/kafka/kafka.properties --override num.partitions=4"
    template = f"dub template {confluent}/kafka.properties.template /etc/kafka/kafka.properties"
    for path, text, command in [
        (f"{confluent}/bash-config", export, ""),
        (f"{confluent}/bash-config", f"set -eu; {export}", f"{confluent}/run"),
        (f"{confluent}/configure", f"sleep 600 & {export}; {template}; exit", "ottla start"),
        (f"{confluent}/configure", f"trap true EXIT; exec 9>/tmp/lock; {export}", ""),
        (f"{confluent}/configure", export, f"sh {confluent}/run"),
        (f"{confluent}/ensure", append, "kafka-server-start /etc/kafka/kafka.properties"),
        (f"{confluent}/launch", start, ""),
        (f"{confluent}/run", f"{export}; exec {confluent}/launch", ""),
        (
            f"{apache}/configureDefaults",
            "export KAFKA_NUM_PARTITIONS=2",
            "start --set num.partitions=4",
        ),
        (f"{bitnami}/kafka-env.sh", export, ""),
        (f"{bitnami}/kafka/setup.sh", append, "/run.sh"),
        (f"{bitnami}/kafka/entrypoint.sh", f'{export}; exec "$@"', ""),
    ]:
        (root / "script").write_text(f"#!/bin/bash\n{text}\n")
        (root / "script").chmod(0o755)
        mount = f"--volume={root}/script:{path}"
        node = Container.run("node", mount, command=command.split()).wait_until_healthy()
        node.shell(
            "ottla topic create t; kafka-topics -b localhost:9092 --describe | grep 'Count: 4'"
        )
        assert "is edited" not in node.log(), path
        node.stop()

    own_start = ["bash", "-c", f"echo date >>{confluent}/ensure; exec ottla start"]
    node = Container.run("node", command=own_start).wait_until_healthy()
    assert f"{confluent}/ensure is edited" in node.log()

    for text, start in [
        ("exec true", f"{confluent}/run"),
        (f"{template}; true", f"{confluent}/configure && exec {confluent}/launch"),
    ]:
        command = ["bash", "-c", f"echo '{text}' >>{confluent}/configure; {start}"]
        node = Container.run("node", command=command).wait_until_healthy()
        assert "does not get the variables" in node.log(), text


def own_run_script_gets_the_edits_that_it_does_not_call(root: Path, cleanup: ExitStack) -> None:
    cleanup.callback(engine.remove_all, root)
    confluent, bitnami = "/etc/confluent/docker", "/opt/bitnami/scripts"
    run, run_sh = f"{confluent}/run", f"{bitnami}/kafka/run.sh"
    config, edit = f"{confluent}/bash-config", "export EDITS=${EDITS-}x"
    for own, text, edited, edited_text, command, expected in [
        (run, "# no bash-config", config, edit, "start", "x\n"),
        (run, f"{confluent}/configure", config, edit, run, "x\n"),
        (run, f". {config}", config, edit, "start", "x\n"),
        (run, "", config, "false; true", "start", None),
        ("/etc/kafka/docker/run", "", "/etc/kafka/docker/bash-config", edit, "start", "x\n"),
        (run_sh, "", f"{bitnami}/kafka-env.sh", edit, "start", "x\n"),
        (run_sh, "", f"{bitnami}/kafka/setup.sh", "echo -n set-up", "/run.sh", "set-up\n"),
        (run_sh, "", f"{bitnami}/kafka/setup.sh", "false", "start", None),
    ]:
        mounts = []
        for name, path, lines in [
            ("own", own, f"{text}\necho $EDITS"),
            ("edited", edited, edited_text),
        ]:
            (root / name).write_text(f"#!/bin/bash\n{lines}\n")
            (root / name).chmod(0o755)
            mounts.append(f"--volume={root}/{name}:{path}")

        done = attempt("podman", "run", "--rm", "--network=none", *mounts, engine.IMAGE, command)
        assert (done.returncode, done.stdout) == ((0, expected) if expected else (1, "")), done


def container_for_tools_is_healthy_and_has_confluents_helpers(root, cleanup):
    cleanup.callback(engine.remove_all, root)
    for flags, script in [
        ([], "sleep 600; /etc/confluent/docker/run"),
        (["--env=KAFKA_PROCESS_ROLES=broker"], "sleep 600"),
    ]:
        Container.run("later", *flags, command=["bash", "-c", script])
        assert attempt("podman", "healthcheck", "run", "later").returncode == 1

    mapped = "--env=KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:29092"
    listeners = "--env=KAFKA_LISTENERS=PLAINTEXT://:9092"
    node = Container.run("node", mapped, listeners).wait_until_healthy()
    wait_until("the log names the mapping", lambda: "ports 29092:9092" in node.log())
    assert "will fail" not in node.log()

    registry = "--env=OTTLA_REGISTRY_LISTENER=0.0.0.0:8081"
    host = Container.run("node", registry).wait_until_healthy().address()
    tools = Container.run("tools", command=["sleep", "600"]).wait_until_healthy()
    for line, code in [
        (f"cub sr-ready {host} 8081 30", 0),
        (f"cub zk-ready {host}:1,{host}:9092/kafka 30", 0),
        (f"cub zk-ready {host}:1 1", 1),
        (f"dub wait {host} 9092 30", 0),
        (f"ub http-ready http://{host}:9644/readyz 30", 0),
        ("ub path /etc/kafka writable", 0),
        ("dub path /usr writable", 1),
        ("dub ensure COMPONENT", 0),
        ("dub ensure CLUSTER_ID", 1),
        ("dub template /etc/passwd /tmp/out", 1),
        ("test $(cub listeners A://a:1,B://b:2) = A://0.0.0.0:1,B://0.0.0.0:2", 0),
        ("cub kafka-ready -z zoo:2181 1 1", 2),
        ("keytool -list 2>&1 | grep eclipse-temurin", 0),
    ]:
        assert attempt("podman", "exec", tools.name, "bash", "-c", line).returncode == code, line


def dev_cluster_is_healthy_and_reachable(root, cleanup):
    cleanup.callback(engine.remove_all, root)
    for flags in [[], ["--faults"]]:
        ports = ["--publish=127.0.0.1:9092-9094:9092-9094", "--publish=127.0.0.1:13092:13092"]
        container = Container.run("dev", *ports, command=["dev", *flags]).wait_until_healthy()
        client = Client("127.0.0.1:9092")
        client.wait_until_healthy()
        client.produce()
        client.expect_acknowledged()
        assert http_status("127.0.0.1", 13092, "/subjects") == 200
        container.stop()


def unusable_definitions_stop_with_their_remedy(root, cleanup):
    cleanup.callback(engine.remove_all, root)
    root.chmod(0o755)
    (root / "init.sh").touch()
    (root / "kafka/__cluster_metadata-0").mkdir(parents=True)
    for flags, remedy in [
        (f"--volume={root}:/var/lib/kafka/data", "chown -R 1000:1000"),
        (f"--volume={root}:/docker-entrypoint-initdb.d", "init container"),
        (f"--volume={root}/kafka:/var/lib/kafka/data", "ottla import"),
        (
            f"--volume={root}/init.sh:/etc/confluent/docker/kafka.properties.template",
            "remove the file",
        ),
        (
            " ".join(
                f"--volume={root}/init.sh:/etc/{it}/docker/bash-config"
                for it in ["kafka", "confluent"]
            ),
            "only those of one image",
        ),
        ("--volume=a:/bitnami --volume=b:/var/lib/kafka", "KAFKA_LOG_DIRS"),
        ("-e KAFKA_BROKER_ID=2 -e KAFKA_ZOOKEEPER_CONNECT=zoo:2181", "QUORUM_VOTERS"),
    ]:
        container = Container.run("refused", *flags.split())
        assert container.exit_code() != 0 and remedy in container.log()


def small_volume_takes_records_and_survives_being_full(root, cleanup):
    volume = root / "volume"
    volume.mkdir()
    output_of("mount", "-t", "tmpfs", "-o", "size=128m,uid=1000,gid=1000", "tmpfs", volume)
    cleanup.callback(output_of, "umount", volume)
    cleanup.callback(engine.remove_all, root)
    container = Container.run(
        "small", PUBLISHED, f"--volume={volume}:/var/lib/ottla"
    ).wait_until_healthy()
    client = Client("127.0.0.1:9092")
    client.produce()
    fill = client.command("produce", "filler", "--timeout=3")
    assert attempt(*fill, stdin=("x" * 99_999 + "\n") * 1300).returncode == 1
    free = shutil.disk_usage(volume).free
    assert 24 << 20 < free < 33 << 20, free

    # Only the last quarter of the reserve is left, for the flushes and compactions of the
    # controller's store that 12 MB of compressible metadata cause.
    (volume / "other").write_bytes(bytes(free - (8 << 20)))
    for _ in range(400):
        padding = os.urandom(500).hex() * 30
        client.run("config", "set", "broker", "1", f"padding={padding}")
    assert list(volume.glob("data/controller/*.sst"))
    (volume / "other").unlink()
    client.run("topic", "delete", "filler")
    client.produce()
    client.expect_acknowledged()
    container.stop()


def files_for_kafkas_images_keep_their_records_through_down(root, cleanup):
    for name in ["apache", "confluent", "bitnami"]:
        project = Compose(root, cleanup, HERE / f"conventions/{name}.yaml")
        for runs in [1, 2]:
            project.up()
            assert project["init"].exit_code() == 0
            consumed = project["kafka"].shell("ottla consume orders --from-beginning --exit")
            assert consumed == f"{name}\n" * runs, consumed
            output_of(*project.command, "down", "--timeout=60")
        podman("volume", "prune", "--force")


def console_of_a_node_with_logins_needs_one(root, cleanup):
    project = Compose(root, cleanup, HERE / "conventions/apache.yaml")
    project.up("kafka")
    node = project["kafka"].wait_until_healthy()
    assert http_status(node.address(), 9644, "/api/topics") == 403
    assert "names of topics and groups" in node.log()
    node.shell("curl --fail --silent http://localhost:9644/api/topics")


def compose_cluster_survives_restarts_and_an_empty_volume(root, cleanup):
    project = Compose(root, cleanup, shipped.COMPOSE_FILE)
    project.up()
    for index, name in enumerate(NODES):
        project[name].wait_until_healthy()
        assert http_status("127.0.0.1", 19644 + index, "/readyz") == 200
    client = Client(COMPOSE_BOOTSTRAP)
    client.run("topic", "create", "orders", "--partitions=6")
    with steady_writes(client):
        for name in NODES:
            project.recreate(name, "data-2" if name == "ottla-2" else None)
    client.wait_until_healthy()
    client.expect_acknowledged()
    report = project["ottla-1"].shell("ottla doctor")
    # These depend on the machine.
    assert not re.search(r"^WARNING +(?! |fsync|free-space|file-system)", report, re.M), report


def secure_compose_cluster_survives_a_renewed_certificate(root, cleanup):
    issue = [
        shipped.ISSUE_CERTIFICATE,
        root / "secrets/node.pem",
        "node",
        *NODES,
        "localhost",
        "127.0.0.1",
    ]
    output_of(*issue)
    (root / "secrets/node.pem").chmod(0o644)
    project = Compose(root, cleanup, shipped.COMPOSE_FILE, shipped.SECURE_COMPOSE_FILE)
    project.up()
    for name in NODES:
        project[name].wait_until_healthy()
    assert http_status("127.0.0.1", 19644, "/readyz") != 200
    client = Client(COMPOSE_BOOTSTRAP)
    project["ottla-1"].add_user(client, root / "secrets/ca.crt")
    output_of(*issue)
    with steady_writes(client):
        for name in NODES:
            project.recreate(name)
    client.expect_acknowledged()
    project["ottla-1"].expect_no_warning_about_settings()


def stock_testcontainers_modules_start_the_image(root, cleanup):
    """Each program starts a variant of its module, and passes the address to a command."""
    cleanup.callback(engine.remove_all, root)
    cleanup.enter_context(engine.health_checks())
    settings = (
        "RYUK_DISABLED=true CHECKS_DISABLE=true HOST_OVERRIDE=127.0.0.1 CONNECTION_MODE=docker_host"
    )
    variables = [f"TESTCONTAINERS_{it}" for it in settings.split()]
    check = 'echo through | "$OTTLA" produce t -b "$0"'
    check += ' && "$OTTLA" consume t -b "$0" --from-beginning --exit'
    java = ["java", "-Dapi.version=1.41", "-cp", os.environ["JARS"], HERE / "modules/WithJava.java"]
    python = [sys.executable, HERE / "modules/with_python.py"]
    for program in [
        [*java, "apache"],
        [*java, "confluent"],
        [*python, "kraft"],
        [*python, "zookeeper"],
        ["node", HERE / "modules/with_node.js"],
    ]:
        assert "through\n" in output_of("env", *variables, *program, check)


engine.start()
run_checks(
    [
        manuals_command_runs_a_node_with_a_console,
        data_that_the_next_container_may_not_get_causes_a_warning,
        edited_scripts_take_effect_on_every_way_to_start,
        own_run_script_gets_the_edits_that_it_does_not_call,
        container_for_tools_is_healthy_and_has_confluents_helpers,
        dev_cluster_is_healthy_and_reachable,
        unusable_definitions_stop_with_their_remedy,
        small_volume_takes_records_and_survives_being_full,
        files_for_kafkas_images_keep_their_records_through_down,
        console_of_a_node_with_logins_needs_one,
        compose_cluster_survives_restarts_and_an_empty_volume,
        secure_compose_cluster_survives_a_renewed_certificate,
        stock_testcontainers_modules_start_the_image,
    ]
)
