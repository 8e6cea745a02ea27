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
link "$here/cub.sh" /usr/bin/{cub,dub,ub}
link "$here/keytool.sh" /usr/local/bin/keytool
link "$here/entrypoint.sh" /__cacert_entrypoint.sh

# script PATH LINE...: users edit or replace these files, so each is a file of its own. The entry
# point and the node compare it with its original.
script() {
    printf '%s\n' '#!/bin/bash' "${@:2}" | install -D /dev/stdin "$1"
    install -D -m 644 "$1" "$here/originals$1"
    echo "$1" >>"$here/scripts.txt"
}
# The node reads its variables and formats its directories itself, which leaves nothing to
# configure or to ensure. As in Kafka's images, an added line that fails stops the start.
for scripts in /etc/{kafka,confluent}/docker; do
    script "$scripts/bash-config"
    script "$scripts/configureDefaults"
    script "$scripts/configure" 'set -e'
    script "$scripts/ensure" 'set -e'
    script "$scripts/launch" "exec $here/entrypoint.sh --launch $scripts/launch"
    # In cp-kafka, `sh` is bash.
    script "$scripts/run" "[ -n \"\${BASH_VERSION-}\" ] || exec bash $scripts/run \"\$@\"" 'set -e' \
        "export IMAGE_SCRIPTS=\"\${IMAGE_SCRIPTS-} $scripts\"" \
        ". $scripts/bash-config" \
        'for variable; do [[ $variable != *=* ]] || export "$variable"; done' \
        ". $scripts/configureDefaults" \
        ". $here/keep-exports.sh" \
        "keep_exports $scripts/configure" \
        "$scripts/ensure || exit" \
        "exec $scripts/launch"
done
scripts=/opt/bitnami/scripts
script $scripts/kafka-env.sh
script $scripts/kafka/setup.sh 'set -e'
script $scripts/kafka/entrypoint.sh "exec $here/entrypoint.sh \"\$@\""
script $scripts/kafka/run.sh 'set -e' \
    "export IMAGE_SCRIPTS=\"\${IMAGE_SCRIPTS-} $scripts/kafka-env.sh $scripts/kafka/setup.sh\"" \
    ". $scripts/kafka-env.sh" \
    "$scripts/kafka/setup.sh || exit" \
    "exec $here/entrypoint.sh --launch $scripts/kafka/run.sh"
link $scripts/kafka/entrypoint.sh /entrypoint.sh
link $scripts/kafka/run.sh /run.sh

for file in /etc/kafka/{kafka,server,kraft/server}.properties /opt/{kafka/config{,/kraft},bitnami/kafka/config}/server.properties; do
    echo '# The node reads any keys in this file. Its variables override them.' | install -D -m 644 /dev/stdin "$file"
done

# A new volume takes the owner of its mount point. Group 0 serves Bitnami's user and OpenShift's.
writable=(/var/lib/{ottla,kafka} /bitnami /tmp/{kafka-logs,kraft-combined-logs} /etc/{kafka,confluent}
    /opt/{kafka,bitnami/kafka}/config /mnt/shared/config /home/appuser /var/log/kafka)
mkdir -p "${writable[@]}" /var/lib/kafka/data /bitnami/kafka/{data,config} /etc/kafka/secrets
chown -R 1000:0 "${writable[@]}"
chmod -R g=u "${writable[@]}"
