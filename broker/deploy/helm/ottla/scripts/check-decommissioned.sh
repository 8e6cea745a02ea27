#!/bin/bash
# check-decommissioned.sh REPLICAS BOOTSTRAP NEXT_POD: fails if a broker that would be removed has replicas.
flags=(--bootstrap-server "$2")
if [[ -n ${CLIENT_PROPERTIES-} ]]; then
    exec 3< <(echo "$CLIENT_PROPERTIES")
    flags+=(--command-config /dev/fd/3)
fi
if ! described=$(kafka-topics "${flags[@]}" --describe); then
    # A rollback that removes no pod must work during an outage.
    getent hosts "$3" >/dev/null || exit 0
    echo "error: the cluster does not respond, so the brokers from $1 on may still have replicas" >&2
    exit 1
fi
status=0
for id in $(grep -oP '\tReplicas: \K[0-9,]+' <<<"$described" | tr , '\n' | sort -nu); do
    if ((id >= $1)); then
        echo "error: broker $id still has replicas; before you lower replicas to $1, run: ottla cluster decommission $id" >&2
        status=1
    fi
done
((status == 0)) || echo "If helm status shows pending-rollback, only another rollback, such as to the running revision, clears it." >&2
exit $status
