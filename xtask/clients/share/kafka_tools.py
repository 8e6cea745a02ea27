"""Runs the tools of Apache Kafka, and parses the tables that they print."""

import re
import subprocess

from harness import eventually

JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]

CLASSES = {
    "configs": "ConfigCommand",
    "console-share-consumer": "consumer.ConsoleShareConsumer",
    "groups": "GroupsCommand",
    "share-groups": "consumer.group.ShareGroupCommand",
    "streams-groups": "streams.StreamsGroupCommand",
}


class Tool:
    """`kafka-NAME.sh`, pointed at one cluster."""

    def __init__(self, name: str, bootstrap: str, class_path: str) -> None:
        self.name = name
        self.command = [*JAVA, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", class_path]
        self.command += [f"org.apache.kafka.tools.{CLASSES[name]}", "--bootstrap-server", bootstrap]

    def _run(self, arguments: str) -> subprocess.CompletedProcess[str]:
        command = [*self.command, *arguments.split()]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        print(f"$ kafka-{self.name}.sh {arguments}\n{done.stdout}{done.stderr}", end="", flush=True)
        return done

    def run(self, arguments: str) -> str:
        done = self._run(arguments)
        done.check_returncode()
        return done.stdout

    def says(self, arguments: str, text: str) -> None:
        """Asserts a message. The exit code is no guide, because most refusals end with 0."""
        done = self._run(arguments)
        assert text in done.stdout + done.stderr, f"no {text!r} in the output"

    def table(self, arguments: str, *columns: str) -> list[list[str]]:
        """The given columns of the tool's tables, with the rows sorted."""
        rows, header = [], []
        for line in self.run(arguments).splitlines():
            # "COORDINATOR (ID)" and its values are one cell each.
            cells = re.sub(r" +\(", "(", line).split()
            if set(columns) <= set(cells):
                header = cells
            elif not cells:
                header = []
            elif header:
                rows.append([cells[header.index(column)] for column in columns])
        return sorted(rows)

    def await_table(self, arguments: str, columns: list[str], rows: list[list[str]]) -> None:
        eventually(lambda: self.table(arguments, *columns) == rows, f"{columns} are {rows}")
