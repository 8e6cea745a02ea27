#!/bin/bash
# Creates the users, directories and commands of the images apache/kafka, cp-kafka and Bitnami's.
set -euo pipefail
here=$(dirname "$0")
chmod -R a+rX "$here"
chmod 755 "$here"/*.sh

echo 'appuser:x:1000:' >>/etc/group
printf '%s:x:%s::/home/appuser:/bin/bash\n' appuser 1000:1000 bitnami 1001:0 >>/etc/passwd

link() {
    local target=$1 path
    for path in "${@:2}"; do
        mkdir -p "$(dirname "$path")"
        ln -s "$target" "$path"
    done
}
for bin in /usr/bin /opt/kafka/bin /opt/bitnami/kafka/bin; do
    while read -r name; do
        link /usr/local/bin/ottla "$bin/$name"{,.sh}
    done <"$here/commands.txt"
    link /usr/local/bin/ottla "$bin"/kafka-server-start{,.sh}
done
link "$here/cub.sh" /usr/bin/{cub,ub}
link "$here/entrypoint.sh" /opt/bitnami/scripts/kafka/entrypoint.sh /entrypoint.sh /__cacert_entrypoint.sh

# Users' scripts edit these files, so each is a file of its own. The node reads its variables and
# formats its directories itself, which leaves nothing to configure or to ensure.
script() {
    local line=$1 path
    for path in "${@:2}"; do
        printf '#!/bin/bash\n%s\n' "$line" | install -D /dev/stdin "$path"
    done
}
for scripts in /etc/{kafka,confluent}/docker; do
    script '' "$scripts"/{bash-config,configure,configureDefaults,ensure}
    script "$scripts/configure && $scripts/ensure && exec $scripts/launch" "$scripts/run"
done
script '' /opt/bitnami/scripts/kafka/setup.sh
script "exec $here/entrypoint.sh start" /etc/{kafka,confluent}/docker/launch /opt/bitnami/scripts/kafka/run.sh /run.sh
for file in /etc/kafka/{kafka,server,kraft/server}.properties /opt/{kafka/config{,/kraft},bitnami/kafka/config}/server.properties; do
    echo '# The node reads any keys in this file. Its variables override them.' | install -D -m 644 /dev/stdin "$file"
done

# A new volume takes the owner of its mount point. Group 0 serves Bitnami's user and OpenShift's.
writable=(/var/lib/{ottla,kafka} /bitnami /tmp/{kafka-logs,kraft-combined-logs} /etc/{kafka,confluent}
    /opt/{kafka,bitnami/kafka}/config /mnt/shared/config /home/appuser /var/log/kafka)
mkdir -p "${writable[@]}" /var/lib/kafka/data /bitnami/kafka/{data,config} /etc/kafka/secrets
chown -R 1000:0 "${writable[@]}"
chmod -R g=u "${writable[@]}"
