#!/bin/bash
# Runs any program, like Kafka's images, or else a command of ottla. It needs bash, because dash
# drops the variables with a dash in their name, such as those for SCRAM-SHA-256.
set -e

if [[ ${1-} == */* ]] || type -P -- "${1-}" >/dev/null; then
    exec "$@"
fi
if [[ ${1-} == start ]] && compgen -G '/docker-entrypoint-initdb.d/*.sh' >/dev/null; then
    echo "error: this image does not run the scripts in /docker-entrypoint-initdb.d; mount them elsewhere," \
        "and run them in an init container, or with the command: bash -c 'SCRIPT && exec ottla start'" >&2
    exit 2
fi
if [[ ${1-} == start && -n ${KAFKA_CREATE_TOPICS-} ]]; then
    echo "warning: KAFKA_CREATE_TOPICS has no effect; create the topics with kafka-topics in an init container" >&2
fi
exec ottla "$@"
