#!/usr/bin/env bash
# The RUSTC_WRAPPER of `cargo xtask pgo`: adds OTTLA_PGO_FLAG to the crates that the binary links.
#
# Cargo does not see the flag, unlike one in RUSTFLAGS or a profile. Both builds therefore get the
# same symbol names, which the profile refers to, and share build scripts, macros and C libraries.
set -eu

# Build scripts and procedural macros are compiled without --target.
if [[ " $* " != *" --target "* ]]; then
    exec "$@"
fi

command=()
for argument; do
    # LLVM places its counters before LTO, so the instrumented build can omit that step.
    if [[ $OTTLA_PGO_FLAG == -Cprofile-generate=* ]]; then
        case $argument in
        lto=fat | linker-plugin-lto) argument=lto=off ;;
        esac
    fi
    command+=("$argument")
done
exec "${command[@]}" "$OTTLA_PGO_FLAG"
