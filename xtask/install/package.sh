#!/usr/bin/env bash
# The life of the Debian package under systemd, from installation to purge. It installs packages and
# deletes data, so only boot_debian.sh may run it, in a container that is then discarded.
# shellcheck source=xtask/install/checks.sh
source "$(dirname "$0")/checks.sh"

[[ -f /mnt/ottla.deb && $(</proc/sys/kernel/hostname) == ottla-test ]] || fail "run boot_debian.sh"
exec >/var/log/package-test.log 2>&1
trap '(($? == 0)) || journalctl --no-pager --lines=50 --unit="ottla*"' EXIT

# property NAME [UNIT]
property() { systemctl show --value --property="$1" "${2:-ottla}"; }
has_state() { [[ $(property SubState "${2:-ottla}") == "$1" ]]; }
greetings() { ottla consume greetings --from-beginning --exit; }

echo "== the first installation starts a single node"
dpkg --install /mnt/ottla.deb
expect "$(property SubState) $(systemctl is-enabled ottla)" "running enabled"
contains "$(property StatusText)" "serving as node 1"
expect "$(systemd-analyze verify ottla.service --man=no 2>&1)" ""
echo hello | ottla produce greetings
expect "$(ottla consume greetings --group readers --from-beginning --max-messages 1)" hello
ottla probe ready --wait
pid=$(property MainPID)
expect "$(stat --format=%U "/proc/$pid")" ottla
expect "$(stat --format='%U:%G %a' /etc/ottla/server.properties)" "root:ottla 640"

echo "== neither SIGHUP nor an upgrade restarts the node"
systemctl kill --signal=HUP ottla
echo "num.partitions=2" >>/etc/ottla/server.properties
contains "$(dpkg --install /mnt/ottla.deb)" "was not restarted"
expect "$(tail -n 1 /etc/ottla/server.properties)" "num.partitions=2"
expect "$(greetings) $(property MainPID)" "hello $pid"

echo "== a killed node is restarted, and a stop is clean"
kill -KILL "$pid"
eventually has_state auto-restart
eventually has_state running
expect "$(greetings)" hello
systemctl stop ottla
expect "$(property Result) $(property ExecMainStatus)" "success 0"

echo "== an invalid configuration is not retried"
echo "num.partitions=many" >>/etc/ottla/server.properties
systemctl start ottla && fail "the node started"
expect "$(property SubState) $(property ExecMainStatus)" "failed 2"
contains "$(property StatusText)" num.partitions

echo "== a purge keeps the data"
dpkg --purge ottla
[[ ! -e /etc/ottla && ! -L /etc/systemd/system/multi-user.target.wants/ottla.service ]] || fail "files remain"
dpkg --install /mnt/ottla.deb
systemctl start ottla
expect "$(greetings)" hello

echo "== neither a start nor an installation formats a wiped disk"
dpkg --purge ottla
rm -r /var/lib/ottla
contains "$(dpkg --install /mnt/ottla.deb)" "neither formatted nor started"
systemctl start ottla && fail "the node started"
contains "$(journalctl --unit=ottla)" "is not formatted"
systemctl stop ottla

echo "== a node waits for its quorum"
# Three copies of the unit stand for three machines. Node N has the address 127.0.0.N.
cluster_id=$(ottla random-uuid)
for id in 1 2 3; do
    sed -e "s/^node.id=1/node.id=$id/; /^advertised/s/kafka-1/kafka-$id/g; s/kafka-/127.0.0./g" \
        -e "s|//:|//127.0.0.$id:|g; s/0\.0\.0\.0/127.0.0.$id/; s|^log.dirs=.*|&-$id|" \
        /usr/share/ottla/cluster.properties >"/etc/ottla/$id.properties"
    sed "s/server.properties/$id.properties/; s/127.0.0.1/127.0.0.$id/" \
        /usr/lib/systemd/system/ottla.service >"/etc/systemd/system/ottla-$id.service"
    sudo -u ottla ottla format --strict --cluster-id="$cluster_id" --config "/etc/ottla/$id.properties"
done
systemctl daemon-reload
systemctl start --no-block ottla-1
is_waiting() { [[ $(property StatusText ottla-1) == starting* ]]; }
eventually is_waiting
expect "$(property ActiveState ottla-1)" activating
systemctl start ottla-2 ottla-3 ottla-1

echo "== a rolling restart under load fails no write"
export OTTLA_BOOTSTRAP=127.0.0.1:9092,127.0.0.2:9092,127.0.0.3:9092
ottla topic create orders --partitions 6
numbers() {
    local count=0
    until [[ -e /run/restarted ]] || ((count == 50000)); do
        echo $((++count))
        sleep 0.01
    done
    echo "$count" >/run/count
}
numbers | ottla produce orders &
producer=$!
for id in 1 2 3; do systemctl restart "ottla-$id"; done
touch /run/restarted
wait "$producer"
expect "$(ottla consume orders --from-beginning --exit | sort -n)" "$(seq "$(</run/count)")"
eventually ottla cluster status --check

echo "== a second stop waits until the first node is back"
systemctl stop ottla-1
systemctl stop --no-block ottla-2
eventually has_state stop ottla-2
echo more | ottla produce orders
expect "$(property SubState ottla-2)" stop
systemctl start ottla-1
eventually has_state dead ottla-2

echo "== the whole cluster can stop"
sed -i "s/STOP_WAIT=120s/STOP_WAIT=2s/" /etc/systemd/system/ottla-?.service
systemctl daemon-reload
for id in 1 3; do
    systemctl stop "ottla-$id"
    expect "$(property Result "ottla-$id")" success
done

touch /var/log/package-test.passed
