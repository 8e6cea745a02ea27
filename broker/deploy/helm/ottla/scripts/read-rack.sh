#!/bin/bash
# read-rack.sh NODE LABEL: writes the value of a machine's label to /run/rack/rack.
set -eo pipefail
host=$KUBERNETES_SERVICE_HOST
[[ $host != *:* ]] || host="[$host]"
curl --silent --show-error --fail --max-time 30 --cacert /run/api/ca.crt \
    --header @<(echo "Authorization: Bearer $(</run/api/token)") \
    "https://$host:$KUBERNETES_SERVICE_PORT/api/v1/nodes/$1?pretty=true" |
    sed -n '/^    "labels": {/,/}/p' | awk -F '"' -v label="$2" '$2 == label { printf "%s", $4 }' >/run/rack/rack
if [[ ! -s /run/rack/rack ]]; then
    echo "error: the machine $1 has no label $2; label it, or change racks.nodeLabel" >&2
    exit 1
fi
