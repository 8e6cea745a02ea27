"""Reads the shipped Dockerfile, compose file and chart. HELM and COMPOSE name the programs."""

import json
import os
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml
from checks import output_of

REPOSITORY = Path(__file__).resolve().parents[3]
DOCKERFILE = REPOSITORY / "xtask/deploy/Dockerfile"
COMPOSE_FILE = REPOSITORY / "xtask/deploy/compose.yaml"
SECURE_COMPOSE_FILE = REPOSITORY / "xtask/deploy/compose.secure.yaml"
ISSUE_CERTIFICATE = REPOSITORY / "xtask/deploy/issue-certificate.sh"
CHART = REPOSITORY / "xtask/deploy/helm/ottla"
NAMESPACE = "streaming"

Object = dict[str, Any]


@dataclass
class Image:
    """The configuration of the Dockerfile's last stage."""

    environment: dict[str, str]
    user: tuple[int, int]
    directory: str
    volumes: list[str]
    entrypoint: list[str]
    command: list[str]
    health_check: list[str]
    # The shell command of the build stage that creates the image's directories under /rootfs.
    staging: str


def image() -> Image:
    lines = DOCKERFILE.read_text().replace("\\\n", " ").splitlines()
    instructions = [line.split(None, 1) for line in lines if line and not line.startswith("#")]
    last = dict(instructions)
    user, group = last["USER"].split(":")
    return Image(
        environment=dict(text.split("=", 1) for name, text in instructions if name == "ENV"),
        user=(int(user), int(group)),
        directory=last["WORKDIR"],
        volumes=json.loads(last["VOLUME"]),
        entrypoint=json.loads(last["ENTRYPOINT"]),
        command=json.loads(last["CMD"]),
        health_check=json.loads(last["HEALTHCHECK"].split(" CMD ")[1]),
        staging=last["RUN"],
    )


def compose_services() -> dict[str, Object]:
    command = [os.environ["COMPOSE"], "--file", COMPOSE_FILE, "config", "--format=json"]
    return json.loads(output_of(*command))["services"]


def secure_compose(secrets: Path) -> Object:
    """The whole secure project, with its secrets in the directory `secrets`."""
    files = ["--file", COMPOSE_FILE, "--file", SECURE_COMPOSE_FILE]
    command = ["env", f"SECRETS_DIR={secrets}", os.environ["COMPOSE"], *files]
    return json.loads(output_of(*command, "config", "--format=json"))


def helm_template(values: Object, release: str = "ottla") -> list[str]:
    settings = [f"--set-json={key}={json.dumps(value)}" for key, value in values.items()]
    place = [release, str(CHART), f"--namespace={NAMESPACE}"]
    return [os.environ["HELM"], "template", *place, *settings]


def render(values: Object, release: str = "ottla") -> dict[str, Object]:
    """The chart's objects by `Kind/name`."""
    objects = filter(None, yaml.safe_load_all(output_of(*helm_template(values, release))))
    return {f"{found['kind']}/{found['metadata']['name']}": found for found in objects}


def expand(text: str, environment: dict[str, str]) -> str:
    """Replaces `$(NAME)`, as the kubelet does in a container's arguments."""
    return re.sub(r"\$\((\w+)\)", lambda found: environment[found[1]], text)
