#!/bin/bash
# Probes the container's node, or the nodes of `ottla dev`, of which a fault may have stopped some.
ottla probe ready && exit
for admin in $(grep -hsz '^ottla\.admin\.listener=' /proc/[0-9]*/cmdline | tr '\0' ' ') ${OTTLA_ADMIN_LISTENER-}; do
    # The address is this container's own, so the certificate of `dev --secure` needs no check.
    for scheme in http https; do
        curl --silent --fail --insecure --noproxy '*' --max-time 2 "$scheme://127.0.0.1:${admin##*:}/readyz" && exit
    done
done
exit 1
