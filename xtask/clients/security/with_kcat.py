"""The security check of kcat. `real_clients.py` describes the variables and the output."""

import subprocess
import sys
from os import environ

TIMEOUT_SECONDS = 120


def kcat(*arguments: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    settings = {"ssl.ca.location": environ["CA"]}
    if environ["MECHANISM"]:
        settings |= {
            "security.protocol": "SASL_SSL",
            "sasl.mechanism": environ["MECHANISM"],
            "sasl.username": environ["USERNAME"],
            "sasl.password": environ["SECRET"],
        }
    else:
        settings |= {
            "security.protocol": "SSL",
            "ssl.certificate.location": environ["CERTIFICATE"],
            "ssl.key.location": environ["KEY"],
        }
    options = [f"-X{key}={value}" for key, value in settings.items()]
    command = ["kcat", "-b", environ["BOOTSTRAP"], "-m", "30", *options, *arguments]
    done = subprocess.run(
        command, input=stdin, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False
    )
    print(done.stderr, file=sys.stderr)
    return done


def main() -> None:
    topic, values = environ["TOPIC"], environ["VALUES"].split()
    lines = "".join(f"{value}:{value}\n" for value in values)
    kcat("-P", "-t", topic, "-K:", stdin=lines).check_returncode()

    until = [f"-c{len(values)}", "-Xauto.offset.reset=earliest", "-f", "consumed %s\n"]
    consumed = kcat("-G", environ["GROUP"], *until, topic)
    consumed.check_returncode()
    print(consumed.stdout, end="")

    refused = kcat("-P", "-t", environ["FORBIDDEN"], stdin="forbidden\n")
    if refused.returncode != 0 and "Topic authorization failed" in refused.stderr:
        print("refused")


main()
