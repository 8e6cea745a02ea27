"""Checks what Kafka's `DumpLogSegments` reads from the files that `scenario.py` leaves behind.

On every replica, the markers must match the outcomes that the records' values name, the
`.txnindex` must match the markers, and `__transaction_state` must hold each marker's decision.
"""

import argparse
import json
import re
import subprocess
from collections import defaultdict
from itertools import pairwise
from pathlib import Path

from harness import assert_equal, passed

# The values of `transactionStatus` in `__transaction_state`.
PREPARE = {2: "COMMIT", 3: "ABORT"}
COMPLETE = {4: "COMMIT", 5: "ABORT"}

INDEX_FIELDS = ("producerId", "firstOffset", "lastOffset", "lastStableOffset")


def dump(class_path, files, *options):
    """The lines that describe the entries of `files`, by partition directory."""
    assert files, "no file to dump"
    command = ["java", "-cp", class_path, "kafka.tools.DumpLogSegments", *options]
    command += ["--files", ",".join(map(str, sorted(files)))]
    output = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
    lines = defaultdict(list)
    for line in output.splitlines():
        if line.startswith("Dumping "):
            directory = Path(line.removeprefix("Dumping ")).parent
        elif not line.startswith("Log starting offset: "):
            assert line.startswith(("baseOffset: ", "| ", "version: ")), f"{directory}: {line}"
            lines[directory].append(line)
    return lines


def fields(line):
    return dict(re.findall(r"(\w+): (\S+)", line))


def records(lines):
    """The fields of each record, together with those of its batch."""
    for line in lines:
        if line.startswith("baseOffset: "):
            batch = fields(line)
            assert_equal(batch["isvalid"], "true")
        else:
            yield batch | fields(line)


def marker_decision(record):
    return int(record["producerId"]), int(record["producerEpoch"]), record["endTxnMarker"]


def check_state_log(lines):
    """Returns the coordinator's decisions, each `(producer id, epoch, outcome)`."""
    histories = defaultdict(list)
    for record in records(lines):
        transactional_id = json.loads(record["key"])["data"]["transactionalId"]
        histories[transactional_id].append(json.loads(record["payload"])["data"])
    decisions = set()
    for history in histories.values():
        for state, following in pairwise(history):
            if outcome := PREPARE.get(state["transactionStatus"]):
                assert_equal(COMPLETE.get(following["transactionStatus"]), outcome)
                assert state["transactionPartitions"], f"no partitions in {state}"
                decisions.add((state["producerId"], state["producerEpoch"], outcome))
    return decisions


def check_markers(lines, decisions):
    """Returns the entries that the partition's `.txnindex` must have."""
    transactions, aborted = defaultdict(list), []
    for record in records(lines):
        assert_equal(record["isTransactional"], "true")
        producer_id, offset = int(record["producerId"]), int(record["offset"])
        if record["isControl"] == "false":
            transactions[producer_id].append((offset, record["payload"]))
            continue
        assert marker_decision(record) in decisions, f"no coordinator decided on {record}"
        ended = transactions.pop(producer_id, None)
        if ended is None:
            # The coordinator has sent the marker again.
            continue
        intended = {value.split("-")[0].upper() for _, value in ended}
        assert_equal({record["endTxnMarker"]}, intended)
        if record["endTxnMarker"] == "ABORT":
            first_offsets = [still_open[0][0] for still_open in transactions.values()]
            last_stable_offset = min(first_offsets, default=offset + 1)
            aborted.append((producer_id, ended[0][0], offset, last_stable_offset))
    assert not transactions, f"transactions without a marker: {transactions}"
    return aborted


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("data", type=Path, help="the parent of the nodes' log directories")
    parser.add_argument("class_path", help="Kafka's jars")
    arguments = parser.parse_args()

    def dump_all(pattern, *options):
        return dump(arguments.class_path, list(arguments.data.glob(f"*/{pattern}")), *options)

    state_logs = dump_all("__transaction_state-*/*.log", "--transaction-log-decoder")
    decisions = set().union(*map(check_state_log, state_logs.values()))
    passed(f"__transaction_state: {len(decisions)} decisions")

    logs = dump_all("*-output-*/*.log", "--print-data-log")
    expected = {directory: check_markers(lines, decisions) for directory, lines in logs.items()}
    passed(f"markers in {len(logs)} replicas")

    indexes = dump_all("*-output-*/*.txnindex")
    for directory, aborted in expected.items():
        entries = [fields(line) for line in indexes[directory]]
        assert_equal([tuple(int(e[name]) for name in INDEX_FIELDS) for e in entries], aborted)
    passed(f".txnindex: {sum(map(len, expected.values()))} entries")

    offset_logs = dump_all("__consumer_offsets-*/*.log", "--offsets-decoder").values()
    markers = {
        marker_decision(r) for log in offset_logs for r in records(log) if "endTxnMarker" in r
    }
    assert_equal({outcome for _, _, outcome in markers}, {"COMMIT", "ABORT"})
    assert_equal(markers - decisions, set())
    passed("markers in __consumer_offsets")


if __name__ == "__main__":
    main()
