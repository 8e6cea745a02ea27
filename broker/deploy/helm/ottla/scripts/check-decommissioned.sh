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

# Refuses if one of these brokers, which have replicas, would be removed.
refuse_removed() {
    local id errors=()
    for id in $1; do
        ((id < replicas)) ||
            errors+=("broker $id still has replicas; before you lower replicas to $replicas, run: ottla cluster decommission $id")
    done
    ((${#errors[@]} == 0)) || refuse "${errors[@]}"
}

removes_no_pod() {
    [[ ${INSTALLED_REPLICAS-} =~ ^[1-9][0-9]*$ ]] && ((INSTALLED_REPLICAS <= replicas))
}

query() {
    "$@" --bootstrap-server "$bootstrap" ${CLIENT_PROPERTIES:+--command-config /dev/fd/3} \
        3< <(echo "${CLIENT_PROPERTIES-}")
}

if ! described=$(query kafka-topics --describe); then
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

refuse_removed "$brokers"
removes_no_pod && exit 0

# ACLs hide a topic from kafka-topics without an error, but not from a broker's list of its replicas.
log_dirs=$(query ottla cluster log-dirs --output json) && [[ $log_dirs == *'"broker":'* ]] ||
    refuse "cannot read the replicas of every live broker from ottla cluster log-dirs"

# brokers_with KEY VALUE: prints the brokers that have a log directory with this field.
brokers_with() {
    echo "$log_dirs" | awk -v key="\"$1\":" -v value="$2" '
        $1 == "\"broker\":" { id = $2 + 0 }
        $1 == key && $2 == value { printf " %d ", id }
    '
}
unread="cannot read the output of ottla cluster log-dirs"
brokers=$(brokers_with replicas '[') || refuse "$unread"
listed=$(brokers_with log_dirs '[') || refuse "$unread"
failed=$(brokers_with state '"failed",') || refuse "$unread"
refuse_removed "$brokers"

# A broker that is down lists no replicas, and neither does a failed log directory.
if [[ ${INSTALLED_REPLICAS-} =~ ^[1-9][0-9]*$ ]]; then
    gap=
    for ((id = replicas; id < INSTALLED_REPLICAS; id++)); do
        [[ $listed == *" $id "* && $failed != *" $id "* ]] || gap="broker $id is down or has a failed log directory"
    done
    [[ -n $gap ]] || exit 0
else
    gap="the current number of brokers is unknown"
fi

# The topics' descriptions are then the only evidence, so none may be hidden.
rights=$(query ottla acl why --cluster --operation describe --output json) &&
    [[ $rights =~ \"reason\":\ \"(NoAuthorizer|SuperUser)\" ]] ||
    refuse "$gap, and ACLs may hide topics from this check, so the brokers from $replicas on may still have replicas" \
        "start those brokers; or decommission them as a super user, and pass --no-hooks to helm"
