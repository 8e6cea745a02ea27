#!/bin/bash
# Probes the container's node, or the nodes of `ottla dev`, of which a fault may have stopped some.
# A container that only runs tools is healthy.

# A node may not have started yet, or have ended, so its settings and a command that starts it count too.
is_for_node() {
    local process
    local command='(ottla|entrypoint\.sh)( --[^ ]+( [^ ]+)?)* (start|dev)([^[:alnum:]-]|$)'
    command+='|kafka-server-start|/docker/(run|launch)|(^| |/kafka)/run\.sh'
    for process in /proc/[0-9]*; do
        # The container may see the processes of the host or the pod.
        [[ -e $process/root && ! $process/root -ef / ]] && continue
        [[ $(tr '\0' ' ' 2>/dev/null <"$process/cmdline") =~ $command ]] && return
    done

    env | grep -Eq '^(KAFKA|KAFKA_CFG|OTTLA)_((ADVERTISED_)?LISTENERS|PROCESS_ROLES)=' ||
        grep -Eqs '^ *(listeners|process\.roles) *=' /etc/kafka/{.,kraft,docker}/*.properties \
            {/mnt/shared,/opt/kafka,{,/opt}/bitnami/kafka}/config/{.,kraft}/server.properties
}

ottla probe ready && exit
for admin in $(grep -hsz '^ottla\.admin\.listener=' /proc/[0-9]*/cmdline | tr '\0' ' ') ${OTTLA_ADMIN_LISTENER-}; do
    # The address is this container's own, so the certificate of `dev --secure` needs no check.
    for scheme in http https; do
        curl --silent --fail --insecure --noproxy '*' --max-time 2 "$scheme://127.0.0.1:${admin##*:}/readyz" && exit
    done
done

is_for_node && exit 1
echo "this container runs no node, so it counts as healthy"
