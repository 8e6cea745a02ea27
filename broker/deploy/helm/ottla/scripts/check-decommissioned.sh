#!/bin/bash
# check-decommissioned.sh REPLICAS BOOTSTRAP: passes only on evidence that no broker that would be
# removed has replicas. INSTALLED_REPLICAS is the current number of brokers' pods, if that is known.
# Nothing is writable here, so it uses no here-string.
set -uo pipefail
replicas=$1 bootstrap=$2

refuse() {
    printf 'error: %s\n' "$@" >&2
    echo "If helm status shows pending-rollback, only another rollback, such as to the running revision, clears it." >&2
    exit 1
}

removes_no_pod() {
    [[ ${INSTALLED_REPLICAS-} =~ ^[1-9][0-9]*$ ]] && ((INSTALLED_REPLICAS <= replicas))
}

flags=(--bootstrap-server "$bootstrap")
if [[ -n ${CLIENT_PROPERTIES-} ]]; then
    exec 3< <(echo "$CLIENT_PROPERTIES")
    flags+=(--command-config /dev/fd/3)
fi
if ! described=$(kafka-topics "${flags[@]}" --describe); then
    # A rollback that removes no pod must work during an outage.
    removes_no_pod && exit 0
    refuse "the cluster does not respond, so the brokers from $replicas on may still have replicas"
fi

# Prints the brokers that have replicas. It fails unless it has read those of every partition.
brokers=$(echo "$described" | awk -F '\t' '
    {
        is_read = 0
        for (field = 1; field <= NF; field++) {
            if ($field ~ /^PartitionCount: [0-9]+$/) { expected += substr($field, 17); is_read = 1 }
            if ($field ~ /^Replicas: [0-9]+(,[0-9]+)*$/) {
                partitions++; is_read = 1
                for (count = split(substr($field, 11), ids, ","); count; count--) brokers[ids[count]]
            }
        }
        if (NF && !is_read) unread++
    }
    END { for (id in brokers) print id; exit (unread || partitions != expected) }
') || refuse "cannot read the replicas of every partition from kafka-topics --describe"

errors=()
for id in $brokers; do
    ((id < replicas)) ||
        errors+=("broker $id still has replicas; before you lower replicas to $replicas, run: ottla cluster decommission $id")
done
((${#errors[@]} == 0)) || refuse "${errors[@]}"
