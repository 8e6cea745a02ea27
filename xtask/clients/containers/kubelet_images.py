"""Writes the images that the kubelet's machine imports to the archive IMAGES.

They are Ottla's, that of RELEASED_VERSION from RELEASED_SOURCE and RELEASED_OTTLA, COREDNS, and a
pause image.
"""

import os
from pathlib import Path

import engine
import shipped
from engine import podman


def build_on_base(name: str, instructions: str, context: Path) -> str:
    """All images share one base layer, because an import is slow under emulation."""
    image, dockerfile = f"localhost/{name}:local", f"FROM {engine.BASE}\n{instructions}\n"
    flags = [*engine.BUILD_FLAGS.split(), f"--tag={image}", "--file=-"]
    podman("build", *flags, context, stdin=dockerfile)
    return image


released_binary, released_source = os.environ["RELEASED_OTTLA"], Path(os.environ["RELEASED_SOURCE"])
released_version = os.environ["RELEASED_VERSION"]
engine.start([released_binary])

# Each chart selects its image by its appVersion.
current = f"{engine.IMAGE}:{shipped.app_version()}"
podman("tag", engine.IMAGE, current)
dockerfile = released_source / "broker/deploy/Dockerfile"
engine.build_image(released_binary, released_source, dockerfile, [released_version])

programs = Path(os.environ["COREDNS"]).parent
dns = build_on_base("coredns", 'COPY coredns /\nENTRYPOINT ["/coredns"]', programs)
pause = build_on_base("pause", 'ENTRYPOINT ["sleep", "infinity"]', programs)

images = [current, f"{engine.IMAGE}:{released_version}", dns, pause]
podman("save", "--multi-image-archive", "--output", os.environ["IMAGES"], *images)
