"""The nodes of a cluster, which its control URL kills and starts."""

import json
import os
from urllib.request import ProxyHandler, Request, build_opener


class Nodes:
    def __init__(self, control: str):
        self.control = control

    @staticmethod
    def given() -> "Nodes | None":
        """Those of the cluster that the checks run against, if it's one."""
        control = os.environ.get("CLUSTER_CONTROL")
        return None if control is None else Nodes(control)

    def call(self, method: str, route: str) -> dict:
        request = Request(f"{self.control}/{route}", method=method)
        with build_opener(ProxyHandler({})).open(request) as response:
            return json.load(response)

    def ids(self) -> list[int]:
        return [node["id"] for node in self.call("GET", "")["nodes"]]

    def kill(self, *nodes: int) -> None:
        for node in nodes:
            self.call("POST", f"nodes/{node}/kill")

    def until_back(self) -> None:
        """Starts the killed nodes, and waits until all replicas are in sync."""
        self.call("POST", "heal")
