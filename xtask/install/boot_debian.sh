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
trap 'rm -rf --one-file-system "$copy"' EXIT
cp -a "$root" "$copy/ottla-test"

# Without systemd on the host, there is no service to register the container with.
host=()
[[ -d /run/systemd/system ]] || host=(--register=no --keep-unit)

systemd-nspawn --quiet "${host[@]}" --directory="$copy/ottla-test" --private-network --console=pipe \
    --link-journal=no --bind-ro="$package:/mnt/ottla.deb" --bind-ro="$scripts:/mnt/scripts" --boot -- \
    systemd.run='"/bin/bash /mnt/scripts/package.sh"' || true
cat "$copy/ottla-test/var/log/package-test.log"
[[ -e $copy/ottla-test/var/log/package-test.passed ]]
