"""The protocol between the transaction checks and the adapter of a client library.

An adapter is a program whose last argument is the bootstrap address. It responds to each line of
JSON with one line: `{"ok": RESULT}`, `{"fenced": TEXT}` for PRODUCER_FENCED and
INVALID_PRODUCER_EPOCH, or `{"error": TEXT}`. It exits when its input ends.

A request has an `op` and the name of a `client`, which is a producer, a consumer or both:

open          With a `transactional_id`, initializes a producer. Then, with a `group`, subscribes
              to `topic` at the level `isolation`, from the group's offsets or else from the start.
begin         Begins a transaction.
send          Sends `records`, each `[partition, value]`, to `topic`, and waits for the responses.
send_offsets  Adds the `offsets` in `topic`, each `[partition, offset]`, to the transaction.
commit        Commits the transaction.
abort         Aborts the transaction.
poll          Waits briefly, and returns the new records, each `[partition, offset, value]`.
close         Closes the producer, and leaves the group.
"""

import json
import subprocess
import sys
import traceback


class FencedError(Exception):
    """The broker refused the producer's epoch."""


class Adapter:
    """A running adapter."""

    def __init__(self, command):
        self.process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )

    def call(self, op, client, **arguments):
        request = json.dumps({"op": op, "client": client, **arguments})
        print(request, file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        assert line, f"the adapter exited with {self.process.wait()} during {request}"
        response = json.loads(line)
        if "fenced" in response:
            raise FencedError(response["fenced"])
        assert "error" not in response, f"{request}: {response['error']}"
        return response["ok"]

    def stop(self):
        self.process.stdin.close()
        status = self.process.wait()
        assert status == 0, f"the adapter exited with {status}"


def serve(client_class, is_fenced):
    """Runs the adapter of a Python library. `client_class` has a method for each `op`."""
    clients = {}
    for line in sys.stdin:
        arguments = json.loads(line)
        op, name = arguments.pop("op"), arguments.pop("client")
        if op == "open":
            clients[name] = client_class(sys.argv[-1])
        try:
            response = {"ok": getattr(clients[name], op)(**arguments)}
        except Exception as error:
            response = {"fenced" if is_fenced(error) else "error": traceback.format_exc()}
        print(json.dumps(response), flush=True)
