#!/usr/bin/env bash
# boot_debian.sh DIRECTORY PACKAGE: boots a minimal Debian without a network, and runs package.sh in
# it. DIRECTORY keeps the system between runs, and the container's changes are discarded. Needs root.
set -euo pipefail
root=$1
package=$(realpath "$2")
scripts=$(realpath "$(dirname "$0")")

if [[ ! -d $root ]]; then
    # The package needs the C library of the machine that built it.
    # shellcheck source=/dev/null
    suite=$(source /etc/os-release && echo "$VERSION_CODENAME")
    rm -rf "$root.partial"
    debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,sudo,adduser "$suite" "$root.partial"
    mv "$root.partial" "$root"
fi

copy=$(mktemp -d)
cgroups=()
clean_up() {
    rm -rf --one-file-system "$copy"
    for cgroup in "${cgroups[@]}"; do find "$cgroup" -depth -type d -delete; done
}
trap clean_up EXIT
cp -a "$root" "$copy/ottla-test"
echo ottla-test >"$copy/ottla-test/etc/hostname"
echo "127.0.0.1 localhost ottla-test" >"$copy/ottla-test/etc/hosts"

# On a host without systemd, the container needs a cgroup from this script.
host=()
if [[ ! -d /run/systemd/system ]]; then
    host=(--register=no --keep-unit)
    for hierarchy in /sys/fs/cgroup{,/unified,/systemd}; do
        [[ -f $hierarchy/cgroup.procs ]] || continue
        name=
        [[ $hierarchy != */systemd ]] || name=name=systemd
        cgroups+=("$hierarchy$(sed -n "s/^[0-9]*:$name://p" /proc/self/cgroup)/ottla-test-$$")
        mkdir "${cgroups[-1]}"
    done
fi

(
    for cgroup in "${cgroups[@]}"; do echo "$BASHPID" >"$cgroup/cgroup.procs"; done
    exec systemd-nspawn --quiet "${host[@]}" --directory="$copy/ottla-test" \
        --private-network --link-journal=no --console=read-only \
        --bind-ro="$package:/mnt/ottla.deb" --bind-ro="$scripts:/mnt/scripts" \
        --boot -- systemd.show_status=no systemd.run='"/usr/bin/timeout 600 bash /mnt/scripts/package.sh"'
) || true
cat "$copy/ottla-test/var/log/package-test.log"
[[ -e $copy/ottla-test/var/log/package-test.passed ]]
