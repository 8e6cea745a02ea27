# shellcheck shell=bash
# Assertions for the scripts in this directory.

set -euo pipefail

fail() {
    echo "FAILED: $*" >&2
    exit 1
}

# expect ACTUAL EXPECTED
expect() { [[ "$1" == "$2" ]] || fail "line ${BASH_LINENO[0]}: got '$1', expected '$2'"; }

# contains TEXT PART
contains() { [[ "$1" == *"$2"* ]] || fail "line ${BASH_LINENO[0]}: no '$2' in '$1'"; }

# eventually COMMAND..: repeats the command until it succeeds.
eventually() {
    local deadline=$((SECONDS + 90))
    until "$@" >/dev/null 2>&1; do
        ((SECONDS < deadline)) || fail "line ${BASH_LINENO[0]}: timed out waiting for: $*"
        sleep 0.1
    done
}
