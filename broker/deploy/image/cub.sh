#!/bin/bash
# `cub`, `dub` and `ub` of Confluent's images: the checks and waits of start scripts and init containers.

usage() {
    echo "error: $1; this image has:" >&2
    printf "  ${0##*/} %s\n" >&2 \
        'kafka-ready -b HOST:PORT [-c FILE] BROKERS SECONDS' \
        'zk-ready HOST:PORT SECONDS' \
        '{sr,kr,connect,ksql-server,control-center}-ready HOST PORT SECONDS [--secure] [--ignore-cert] [--username NAME --password TEXT]' \
        'wait HOST PORT SECONDS' 'http-ready URL SECONDS' \
        'path PATH {exists,readable,writable,executable}' 'path-wait PATH SECONDS' \
        'ensure VARIABLE' 'ensure-atleast-one VARIABLE...' 'listeners ADVERTISED_LISTENERS'
    exit 2
}

fail() {
    echo "error: $*" >&2
    exit 1
}

expect_arguments() {
    ((${#arguments[@]} == $1)) || usage "$action takes $1 arguments, not ${#arguments[@]}"
}

# retry SECONDS COMMAND...: repeats the command until it passes. It gets the remaining seconds in `left`.
retry() {
    [[ $1 =~ ^[0-9]+(\.[0-9]*)?$ ]] || usage "$1 is not a number of seconds"
    local deadline=$((SECONDS + 10#${1%.*}))
    while left=$((deadline > SECONDS ? deadline - SECONDS : 1)) && ! "${@:2}"; do
        ((SECONDS < deadline)) || return 1
        sleep 1
    done
}

has_brokers() {
    found=$(timeout "$left" kafka-broker-api-versions "${kafka_flags[@]}" | grep -c -- '-> (')
    ((found >= 10#$1))
}

# Whether any HOST:PORT of a list accepts connections.
accepts_connections() {
    local address
    for address in ${1//,/ }; do
        # shellcheck disable=SC2016
        timeout "$((left < 5 ? left : 5))" bash -c ': <"/dev/tcp/$0/$1"' "${address%:*}" "${address##*:}" 2>/dev/null && return
    done
    return 1
}

responds() {
    response=$(curl --silent --show-error --fail --location --max-time "$left" --output /dev/null "${curl_flags[@]}" --url "$1" 2>&1)
}

wait_for_url() {
    retry "$2" responds "$1" || fail "$1 is not ready after $2 s: $response"
}

action=${1-} arguments=() kafka_flags=() curl_flags=() scheme=http
while shift && (($#)); do
    [[ $1 != --*=* ]] || set -- "${1%%=*}" "${1#*=}" "${@:2}"
    case ${1//_/-} in
    -b | --bootstrap-broker-list | --bootstrap-servers) bootstrap=${2-} && shift ;;
    -c | --config) config=${2-} && shift ;;
    # The file of --config has the protocol too.
    -s | --security-protocol | --security) shift ;;
    -z | --zookeeper-connect) zookeeper=${2-} && shift ;;
    --secure) scheme=https ;;
    --ignore-cert) curl_flags+=(--insecure) ;;
    --username) user=${2-} && shift ;;
    --password) password=${2-} && shift ;;
    -*) usage "unsupported argument $1" ;;
    *) arguments+=("$1") ;;
    esac
done
[[ -z ${user-} ]] || curl_flags+=(--user "$user:${password-}")
set -- "${arguments[@]}"

case $action in
kafka-ready)
    expect_arguments 2
    [[ $1 =~ ^[0-9]+$ ]] || usage "$1 is not a number of brokers"
    if [[ -n ${config-} ]]; then
        kafka_flags+=(--command-config "$config")
        bootstrap=${bootstrap:-$(sed -n 's/^ *bootstrap\.servers *= *//p' "$config" | tail -n 1)}
    fi
    [[ -n ${bootstrap-} ]] || usage "name a broker with -b${zookeeper:+, since Ottla does not register in ZooKeeper}"
    kafka_flags+=(--bootstrap-server "$bootstrap")
    retry "$2" has_brokers "$1" || fail "expected $1 brokers, but found $found within $2 s"
    ;;
zk-ready)
    expect_arguments 2
    retry "$2" accepts_connections "${1%%/*}" ||
        fail "no ZooKeeper accepts connections at $1 after $2 s; Ottla needs none, so you can remove this check"
    ;;
sr-ready | kr-ready | connect-ready | ksql-server-ready | control-center-ready)
    expect_arguments 3
    declare -A paths=([sr-ready]=config [kr-ready]=topics [ksql-server-ready]=info)
    wait_for_url "$scheme://$1:$2/${paths[$action]-}" "$3"
    ;;
http-ready)
    expect_arguments 2
    wait_for_url "$1" "$2"
    ;;
wait)
    expect_arguments 3
    retry "$3" accepts_connections "$1:$2" || fail "$1:$2 accepts no connections after $3 s"
    ;;
path)
    expect_arguments 2
    declare -A tests=([exists]=-e [existence]=-e [readable]=-r [writable]=-w [executable]=-x)
    [[ -n $2 && -n ${tests[$2]-} ]] || usage "unsupported check $2"
    test "${tests[$2]}" "$1" || fail "$1 fails the check '$2' for the user $(id -u)"
    ;;
path-wait)
    expect_arguments 2
    retry "$2" test -e "$1" || fail "$1 does not exist after $2 s"
    ;;
ensure | ensure-atleast-one)
    [[ $action != ensure ]] || expect_arguments 1
    for name; do
        [[ -z $(printenv "$name") ]] || exit 0
    done
    fail "set the variable ${*:2}${2:+ or }${1-}"
    ;;
listeners)
    expect_arguments 1
    echo "$1" | sed -E 's#://[^,]*:([0-9]+)#://0.0.0.0:\1#g'
    ;;
# A copy of Confluent's `configure` renders the templates of that image, which are absent here. The
# node reads its variables itself.
template | render-template | render-properties)
    [[ ${1-} == /etc/confluent/docker/* && ! -e $1 ]] ||
        fail "this image cannot render ${1-a template}; mount the finished file, or write it with the shell"

    # The image's `run` keeps the exports of `configure`. A user's own runs it as a program, and loses them.
    caller=$(tr '\0' ' ' <"/proc/$PPID/cmdline")
    if [[ $1 == */kafka[.-]properties* && $caller =~ ^[^\ ]+\ ([^\ ]*configure)\ $ ]]; then
        echo "warning: the node does not get the variables that ${BASH_REMATCH[1]} exports; source that script" \
            "instead of running it, or export them in bash-config" >&2
    fi
    ;;
*) usage "unsupported command $action" ;;
esac
