#!/bin/bash
# Runs any program, like Kafka's images, or else a command of ottla. A node starts through the
# start scripts of Kafka's images if a user has edited them. It needs bash, because dash drops the
# variables with a dash in their name, such as those for SCRAM-SHA-256.
set -e
here=/usr/local/lib/ottla

# The directory with the start scripts of one of Kafka's images, if the user has edited any.
edited_directory() {
    local script directory found=
    while read -r script; do
        [[ -f $script && $(<"$script") != "$(<"$here/originals$script")" ]] || continue
        directory=${script%/*}
        directory=${directory%/kafka}
        if [[ -n $found && $found != "$directory" ]]; then
            echo "error: start scripts are edited in both $found and $directory; edit only those of one image" >&2
            exit 2
        fi
        found=$directory
    done <"$here/scripts.txt"
    echo "$found"
}

# omits SCRIPT FILE: whether the file exists, and the script names it at most in a comment.
omits() {
    [[ -f $2 ]] && ! grep -qs "^[^#]*${2##*/}" "$1"
}

# Runs a program. A user's own `run` need not call these scripts: cp-kafka's `configure` sources
# bash-config too, and Bitnami's entry point runs kafka-env.sh and setup.sh.
# shellcheck disable=SC1090,SC1091
exec_program() {
    local bitnami=/opt/bitnami/scripts
    case $1 in
    /etc/kafka/docker/run | /etc/confluent/docker/run)
        if omits "$1" "${1%/*}/bash-config"; then
            . "${1%/*}/bash-config"
        fi
        ;;
    /run.sh | "$bitnami/kafka/run.sh")
        if omits "$1" $bitnami/kafka/setup.sh; then
            . $bitnami/kafka-env.sh
            $bitnami/kafka/setup.sh
        elif omits "$1" $bitnami/kafka-env.sh; then
            . $bitnami/kafka-env.sh
        fi
        ;;
    esac
    exec "$@"
}

# IMAGE_SCRIPTS lists the scripts that have run. The node warns about any other that is edited.
run_edited_scripts() {
    [[ -z ${IMAGE_SCRIPTS-} ]] || return 0
    IMAGE_SCRIPTS=$(edited_directory)
    [[ -n $IMAGE_SCRIPTS ]] || return 0

    export IMAGE_SCRIPTS IMAGE_COMMAND="${*@Q}"
    if [[ $IMAGE_SCRIPTS == /opt/bitnami/scripts ]]; then
        exec "$IMAGE_SCRIPTS"/kafka/{entrypoint,run}.sh
    fi
    exec_program "$IMAGE_SCRIPTS/run"
}

start_node() {
    run_edited_scripts "$@"

    if compgen -G '/docker-entrypoint-initdb.d/*.sh' >/dev/null; then
        echo "error: this image does not run the scripts in /docker-entrypoint-initdb.d; mount them elsewhere," \
            "and run them in an init container, or with the command: bash -c 'SCRIPT && exec ottla start'" >&2
        exit 2
    fi
    if [[ -n ${KAFKA_CREATE_TOPICS-} ]]; then
        echo "warning: KAFKA_CREATE_TOPICS has no effect; create the topics with kafka-topics in an init container" >&2
    fi

    # Bitnami's image passes this file to Kafka without a setting.
    for jaas in {,/opt}/bitnami/kafka/config/kafka_jaas.conf; do
        if [[ -f $jaas && ${KAFKA_OPTS-} != *java.security.auth.login.config* ]]; then
            export KAFKA_OPTS="${KAFKA_OPTS-} -Djava.security.auth.login.config=$jaas"
        fi
    done
    exec "$@"
}

case ${1-} in
start)
    start_node ottla "$@"
    ;;
# The last step of the start scripts: the command that they were run for, or else the default.
--launch)
    export IMAGE_SCRIPTS="${IMAGE_SCRIPTS-} $2"
    eval "start_node ${IMAGE_COMMAND:-ottla start}"
    ;;
# A user's replacement of such a script does not list itself.
/etc/kafka/docker/run | /etc/confluent/docker/run)
    export IMAGE_SCRIPTS="${IMAGE_SCRIPTS-} ${1%/*}"
    ;;
/run.sh | /opt/bitnami/scripts/kafka/run.sh)
    run_edited_scripts ottla start
    ;;
ottla | */ottla)
    [[ ${2-} != start ]] || run_edited_scripts "$@"
    ;;
kafka-server-start* | */kafka-server-start*)
    run_edited_scripts "$@"
    ;;
esac

if [[ ${1-} == */* ]] || type -P -- "${1-}" >/dev/null; then
    exec_program "$@"
fi
exec ottla "$@"
