"""Starts nodes with the environment, arguments, files and probes of the shipped deployments.

The kubelet's and Docker's parts are imitated here and in `sandbox`. OTTLA names the binary.
"""

import contextlib
import http.client
import os
import shutil
import signal
import ssl
import subprocess
import threading
from pathlib import Path

import shipped
from checks import Client, attempt, output_of, run_checks, wait_until
from sandbox import Container, Engine, enter_private_namespaces

SERVICE_LINKS = {
    "OTTLA_PORT": "tcp://10.96.1.1:9092",
    "OTTLA_SERVICE_HOST": "10.96.1.1",
    "KAFKA_PORT": "tcp://10.96.1.2:9092",
    "KAFKA_PORT_9092_TCP_PORT": "9092",
}


def http_status(host, port, path, scheme="HTTP"):
    connection = http.client.HTTPConnection(host, port, timeout=5)
    if scheme == "HTTPS":
        # The kubelet has no certificate, and verifies none.
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        connection = http.client.HTTPSConnection(host, port, timeout=5, context=context)
    with contextlib.closing(connection):
        try:
            connection.request("GET", path)
            return connection.getresponse().status
        except OSError:
            return None


@contextlib.contextmanager
def steady_writes(client):
    """One producer writes with acks=all throughout, and none of its records may fail."""
    command = client.command("produce", "orders", "-K", ":")
    producer = subprocess.Popen(command, stdin=subprocess.PIPE, text=True)
    done = threading.Event()

    def write():
        while not done.wait(0.02):
            value = str(len(client.acknowledged))
            print(f"{value}:{value}", file=producer.stdin, flush=True)
            client.acknowledged.append(value)

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield
    except BaseException:
        producer.kill()
        raise
    finally:
        done.set()
        writer.join()
    producer.communicate(timeout=180)
    assert producer.returncode == 0, "a write failed"


def docker_run(engine, environment, mounts=None):
    """`docker run -p 9092:9092`, with a volume for each one that the image declares."""
    volumes = {path: engine.volume("anonymous", path) for path in engine.image.volumes}
    container = Container(engine, "single", environment, volumes | (mounts or {}))
    container.wait_until_healthy(engine.image.health_check)
    return container


def image_runs_a_single_node_without_settings(root, cleanup):
    engine = Engine(root, cleanup)
    container = docker_run(engine, SERVICE_LINKS)
    container.publish_port("127.0.0.1", 9092, 9092)
    client = Client("127.0.0.1:9092")
    client.produce()
    assert http_status(container.address, 9644, "/metrics") == 200
    assert container.stop() == 0
    assert "WARN" not in container.log.read_text()
    docker_run(engine, {})
    client.expect_acknowledged()


def image_accepts_the_variables_of_kafkas_image(root, cleanup):
    engine = Engine(root, cleanup)
    environment = {
        "KAFKA_NODE_ID": "1",
        "KAFKA_PROCESS_ROLES": "broker,controller",
        "KAFKA_LISTENERS": "IN://:19092,OUT://:9092,CONTROLLER://:29093",
        "KAFKA_ADVERTISED_LISTENERS": "IN://single:19092,OUT://localhost:9092",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "IN:PLAINTEXT,OUT:PLAINTEXT,CONTROLLER:PLAINTEXT",
        "KAFKA_INTER_BROKER_LISTENER_NAME": "IN",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
        "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@single:29093",
        "KAFKA_LOG_DIRS": "/var/lib/kafka/data",
    }
    volume = engine.volume("kafka", "/var/lib/kafka/data")
    container = docker_run(engine, environment, {"/var/lib/kafka/data": volume})
    container.publish_port("127.0.0.1", 9092, 9092)
    client = Client("localhost:9092")
    client.produce()
    client.bootstrap = "single:19092"
    client.expect_acknowledged()
    assert (volume / "orders-0").is_dir()


def small_volume_takes_records_and_survives_being_full(root, cleanup):
    engine = Engine(root, cleanup)
    volume = engine.volume("anonymous", "/var/lib/ottla")
    engine.mount("-t", "tmpfs", "-o", "size=128m,uid=1000,gid=1000", "tmpfs", volume)
    container = docker_run(engine, {})
    container.publish_port("127.0.0.1", 9092, 9092)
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
    assert container.stop() == 0


def compose_cluster_survives_restarts_and_an_empty_volume(root, cleanup):
    engine, services = Engine(root, cleanup), shipped.compose_services()

    def up(name):
        volumes = services[name]["volumes"]
        mounts = {it["target"]: engine.volume(it["source"], it["target"]) for it in volumes}
        return Container(engine, name, services[name]["environment"], mounts)

    def wait_until_healthy(name):
        containers[name].wait_until_healthy(services[name]["healthcheck"]["test"][1:])

    containers, published = {name: up(name) for name in services}, []
    for name, service in services.items():
        wait_until_healthy(name)
        for port in service["ports"]:
            containers[name].publish_port(port["host_ip"], int(port["published"]), port["target"])
        kafka, admin = (int(port["published"]) for port in service["ports"])
        published.append(f"127.0.0.1:{kafka}")
        assert http_status("127.0.0.1", admin, "/readyz") == 200
    client = Client(",".join(published))
    client.run("topic", "create", "orders", "--partitions=6")
    with steady_writes(client):
        for name, service in services.items():
            can_stop = [*engine.image.entrypoint, "probe", "can-stop", "--wait"]
            assert containers[name].execute(can_stop).returncode == 0
            assert containers[name].stop() == 0
            if name == "ottla-2":
                shutil.rmtree(root / service["volumes"][0]["source"])
            containers[name] = up(name)
            wait_until_healthy(name)
    client.wait_until_healthy()
    client.expect_acknowledged()
    client.bootstrap = "ottla-2:9092"
    client.expect_acknowledged()


def client_of_new_user(container, bootstrap, authority):
    """Creates the topic `orders` and a user for it, with commands in the container."""
    for command in [
        "topic create orders --partitions=6",
        "user set alice",
        "acl add --allow alice --operation read,write --topic orders",
    ]:
        done = container.execute(
            [*container.engine.image.entrypoint, *command.split()], "alice-password\n"
        )
        assert done.returncode == 0, done
    settings = container.engine.root / "alice.properties"
    settings.write_text(
        "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\n"
        "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required "
        'username="alice" password="alice-password";\n'
        f"ssl.truststore.type=PEM\nssl.truststore.location={authority}\n"
    )
    for address in bootstrap.split(","):
        single = Client(address, settings)
        wait_until("alice has access", lambda it=single: it.succeeds("topic", "describe", "orders"))
    client = Client(bootstrap, settings)
    assert not client.succeeds("topic", "delete", "orders")
    assert not Client(bootstrap).succeeds("topic", "list", "--timeout=0")
    return client


def expect_no_warning_about_settings(container):
    lines = [line for line in container.log.read_text().splitlines() if " WARN " in line]
    warnings = [line for line in lines if "OTTLA_" in line or "will refuse" in line]
    assert not warnings, warnings


def secure_compose_cluster_serves_a_user_across_restarts(root, cleanup):
    engine, secrets = Engine(root, cleanup), root / "secrets"
    hosts = ["ottla-1", "ottla-2", "ottla-3", "localhost", "127.0.0.1"]
    output_of(shipped.ISSUE_CERTIFICATE, secrets / "node.pem", "node", *hosts)
    (secrets / "node.pem").chmod(0o644)
    project = shipped.secure_compose(secrets)
    services = project["services"]

    def up(name):
        volumes = services[name]["volumes"]
        mounts = {it["target"]: engine.volume(it["source"], it["target"]) for it in volumes}
        for kind in ["secrets", "configs"]:
            for it in services[name][kind]:
                mounts[it["target"]] = Path(project[kind][it["source"]]["file"])
        return Container(engine, name, services[name]["environment"], mounts)

    def wait_until_healthy(name):
        containers[name].wait_until_healthy(services[name]["healthcheck"]["test"][1:])

    containers, published = {name: up(name) for name in services}, []
    for name, service in services.items():
        wait_until_healthy(name)
        kafka = service["ports"][0]
        containers[name].publish_port(kafka["host_ip"], int(kafka["published"]), kafka["target"])
        published.append(f"127.0.0.1:{kafka['published']}")
        assert http_status(name, 9644, "/readyz") != 200
    client = client_of_new_user(containers["ottla-1"], ",".join(published), secrets / "ca.crt")
    with steady_writes(client):
        for name in services:
            can_stop = [*engine.image.entrypoint, "probe", "can-stop", "--wait"]
            assert containers[name].execute(can_stop).returncode == 0
            assert containers[name].stop() == 0
            containers[name] = up(name)
            wait_until_healthy(name)
    client.expect_acknowledged()
    client.bootstrap = "ottla-2:9092"
    client.expect_acknowledged()
    expect_no_warning_about_settings(containers["ottla-1"])


class StatefulSet:
    """The pods of a rendered chart, handled as the kubelet would."""

    def __init__(self, engine, values):
        self.engine, self.pods = engine, {}
        # The entries of each Secret.
        self.secrets = {}
        self.apply(values)

    def apply(self, values):
        self.objects = shipped.render(values)
        self.spec = self.objects["StatefulSet/ottla"]["spec"]
        self.pod = self.spec["template"]["spec"]
        (self.container,) = self.pod["containers"]
        self.ordinals = range(self.spec["replicas"])

    def host(self, ordinal):
        return f"ottla-{ordinal}.{self.spec['serviceName']}.{shipped.NAMESPACE}.svc.cluster.local"

    def client(self):
        return Client(",".join(f"{self.host(ordinal)}:9092" for ordinal in self.ordinals))

    def claim(self, ordinal):
        return self.engine.root / f"data-ottla-{ordinal}"

    def create(self, ordinal):
        environment, security = {}, self.pod["securityContext"]
        for source in self.container["envFrom"]:
            environment |= self.objects[f"ConfigMap/{source['configMapRef']['name']}"]["data"]
        for variable in self.container["env"]:
            if "value" in variable:
                environment[variable["name"]] = shipped.expand(variable["value"], environment)
                continue
            assert variable["valueFrom"]["fieldRef"]["fieldPath"] == "metadata.name"
            environment[variable["name"]] = f"ottla-{ordinal}"
        # A new persistent volume belongs to root, and only fsGroup makes it writable.
        claim = self.claim(ordinal)
        (claim / "lost+found").mkdir(0o700, parents=True, exist_ok=True)
        os.chown(claim, 0, security["fsGroup"])
        claim.chmod(0o2775)
        volumes = {self.spec["volumeClaimTemplates"][0]["metadata"]["name"]: claim}
        for volume in self.pod["volumes"]:
            directory = volumes[volume["name"]] = self.engine.root / f"{volume['name']}-{ordinal}"
            directory.mkdir(exist_ok=True)
            if secret := volume.get("secret"):
                for item in secret["items"]:
                    file = directory / item["path"]
                    file.write_text(self.secrets[secret["secretName"]][item["key"]])
                    os.chown(file, 0, security["fsGroup"])
                    file.chmod(secret["defaultMode"])
                continue
            files = self.objects[f"ConfigMap/{volume['configMap']['name']}"]["data"]
            for name, text in files.items():
                (directory / name).write_text(text)
        self.pods[ordinal] = Container(
            self.engine,
            self.host(ordinal),
            environment,
            {it["mountPath"]: volumes[it["name"]] for it in self.container["volumeMounts"]},
            [shipped.expand(argument, environment) for argument in self.container["args"]],
            (security["runAsUser"], security["runAsGroup"]),
        )

    def passes(self, ordinal, probe):
        get = self.container[probe]["httpGet"]
        (port,) = (
            it["containerPort"] for it in self.container["ports"] if it["name"] == get["port"]
        )
        scheme = get.get("scheme", "HTTP")
        return http_status(self.pods[ordinal].address, port, get["path"], scheme) == 200

    def wait_for(self, ordinal, probe):
        wait_until(f"pod {ordinal} passes its {probe}", lambda: self.passes(ordinal, probe))

    def start(self):
        missing = [ordinal for ordinal in self.ordinals if ordinal not in self.pods]
        for ordinal in missing:
            self.create(ordinal)
        for ordinal in missing:
            self.wait_for(ordinal, "readinessProbe")

    def delete(self, ordinal):
        pod = self.pods.pop(ordinal)
        hook = pod.execute(self.container["lifecycle"]["preStop"]["exec"]["command"])
        assert hook.returncode == 0, hook
        assert pod.stop() == 0

    def kill_and_lose_volume(self, ordinal):
        self.pods.pop(ordinal).stop(signal.SIGKILL)
        shutil.rmtree(self.claim(ordinal))


def chart_cluster_survives_an_upgrade_and_empty_volumes(root, cleanup):
    pods = StatefulSet(Engine(root, cleanup), {})
    # The kubelet must neither restart a pod that waits for the quorum, nor send it clients.
    pods.create(0)
    pods.wait_for(0, "startupProbe")
    assert pods.passes(0, "livenessProbe") and not pods.passes(0, "readinessProbe")
    pods.start()
    pods.wait_for(0, "readinessProbe")
    client = pods.client()
    client.run("topic", "create", "orders", "--partitions=6")
    with steady_writes(client):
        pods.apply({"replicas": 4, "config": {"log.segment.bytes": 1 << 29}})
        pods.start()
        # Every volume is replaced, with no wait other than the probes and the hook.
        for ordinal in reversed(pods.ordinals):
            pods.delete(ordinal)
            shutil.rmtree(pods.claim(ordinal))
            pods.start()
        client.wait_until_healthy()
        pods.kill_and_lose_volume(1)
        pods.start()
    client.wait_until_healthy()
    client.expect_acknowledged()
    assert str(1 << 29) in client.run("config", "describe", "topic", "orders", "segment.bytes")


def chart_controllers_do_not_start_a_second_cluster(root, cleanup):
    pods = StatefulSet(Engine(root, cleanup), {"replicas": 4})
    pods.start()
    pods.pods.pop(3).stop(signal.SIGKILL)
    for ordinal in range(3):
        pods.kill_and_lose_volume(ordinal)
    for ordinal in pods.ordinals:
        pods.create(ordinal)
    for ordinal in range(3):
        log = pods.pods[ordinal].log
        wait_until("it refuses", lambda log=log: "refusing to bootstrap" in log.read_text())
    for ordinal in pods.ordinals:
        assert pods.passes(ordinal, "livenessProbe") and not pods.passes(ordinal, "readinessProbe")
    assert pods.pods[0].stop() == 0


def chart_runs_a_single_pod(root, cleanup):
    pods = StatefulSet(Engine(root, cleanup), {"replicas": 1, "controllers": 1})
    pods.start()
    client = pods.client()
    client.produce()
    pods.delete(0)
    pods.start()
    client.expect_acknowledged()


def secure_chart_takes_over_volumes_and_survives_an_upgrade(root, cleanup):
    pods = StatefulSet(Engine(root, cleanup), {"replicas": 4})
    pods.start()
    pods.client().run("topic", "create", "earlier")
    for ordinal in reversed(pods.ordinals):
        assert pods.pods.pop(ordinal).stop() == 0

    store, authority = root / "tls/node.pem", root / "tls/ca.crt"
    domain = f"{shipped.NAMESPACE}.svc.cluster.local"
    hosts = [f"*.ottla-headless.{domain}", f"ottla.{domain}"]
    output_of(shipped.ISSUE_CERTIFICATE, store, "node", *hosts)
    pods.secrets["tls"] = {"tls-combined.pem": store.read_text(), "ca.crt": authority.read_text()}
    values = {"replicas": 4, "security": {"enabled": True, "tlsSecret": "tls"}}
    pods.apply(values)
    pods.start()
    assert pods.passes(0, "startupProbe") and pods.passes(0, "livenessProbe")
    assert (
        "earlier" in pods.pods[3].execute([*pods.engine.image.entrypoint, "topic", "list"]).stdout
    )
    client = client_of_new_user(pods.pods[0], pods.client().bootstrap, authority)
    with steady_writes(client):
        pods.apply(values | {"config": {"log.segment.bytes": 1 << 29}})
        for ordinal in reversed(pods.ordinals):
            pods.delete(ordinal)
            if ordinal == 1:
                shutil.rmtree(pods.claim(ordinal))
            pods.start()
    client.expect_acknowledged()
    expect_no_warning_about_settings(pods.pods[0])


enter_private_namespaces()
run_checks(
    [
        image_runs_a_single_node_without_settings,
        image_accepts_the_variables_of_kafkas_image,
        small_volume_takes_records_and_survives_being_full,
        compose_cluster_survives_restarts_and_an_empty_volume,
        chart_cluster_survives_an_upgrade_and_empty_volumes,
        chart_controllers_do_not_start_a_second_cluster,
        chart_runs_a_single_pod,
        secure_compose_cluster_serves_a_user_across_restarts,
        secure_chart_takes_over_volumes_and_survives_an_upgrade,
    ]
)
