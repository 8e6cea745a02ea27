#!/usr/bin/env bash
# pid_1.sh BINARY: runs a node as a container engine would: as PID 1, and as a user without a passwd
# entry, a home or a writable working directory. Needs root, and a network namespace of its own.
# shellcheck source=xtask/install/checks.sh
source "$(dirname "$0")/checks.sh"

ip link set lo up
work=$(mktemp -d)
parent=
trap '[[ -z $parent ]] || kill -KILL "$parent"; rm -rf "$work"' EXIT
chmod 755 "$work"
install "$1" "$work/ottla"
install -d -o 54321 -g 54321 "$work/volume"
cd "$work"

# start ARGUMENTS..: sets `parent` to the process outside the namespace.
start() {
    unshare --pid --kill-child --mount-proc \
        setpriv --reuid=54321 --regid=54321 --clear-groups --pdeathsig=keep \
        env -i CLUSTER_ID=test ./ottla start --set ottla.log.dir.free.bytes.min=0 "$@" >log 2>&1 &
    parent=$!
}

# finish CODE: waits for the node's exit.
finish() {
    local code=0
    wait "$parent" || code=$?
    parent=
    cat log
    expect "$code" "$1"
}

node() { pgrep --parent "$parent"; }
has_no_children() { ! pgrep --parent "$(node)"; }

echo "== an unwritable data directory is named in the error"
start
finish 1
contains "$(<log)" "data: Permission denied"

echo "== a node serves, reaps orphans, ignores SIGHUP and stops on SIGTERM"
start --set log.dirs=volume/single
eventually grep -q "Ottla is ready" log
contains "$(grep NSpid "/proc/$(node)/status")" $'\t1'
echo hello | ./ottla produce greetings
nsenter --target "$(node)" --pid sh -c 'for _ in 1 2 3 4 5; do sleep 0.2 & done'
eventually has_no_children
kill -HUP "$(node)"
eventually grep -q "SIGHUP ignored" log
expect "$(./ottla consume greetings --from-beginning --exit)" hello
kill -TERM "$(node)"
finish 0
contains "$(<log)" "node stopped"

for signal in TERM INT; do
    echo "== SIG$signal stops a node that waits for its quorum"
    : >log
    start --set log.dirs=volume/member --set process.roles=broker --set listeners=PLAINTEXT://127.0.0.1:9092 \
        --set controller.quorum.voters=2@127.0.0.1:9093
    eventually grep -q "starting" log
    kill "-$signal" "$(node)"
    finish 0
    contains "$(<log)" "stopped before the node was up"
done
