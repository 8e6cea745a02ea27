#!/bin/bash
# Sourced by the start scripts. Kafka's images write their configuration inside `configure`, so the
# variables of that script apply. Here the node reads them, so they must outlive the script.

# Runs a script in a shell of its own, and takes over the environment with which it ends.
keep_exports() {
    local output variable variables=()
    exec {output}>&1
    # A process that the script leaves behind holds the pipe open, so an empty entry ends the list.
    while IFS= read -r -d '' variable && [[ -n $variable ]]; do
        variables+=("$variable")
    done < <(exec bash -c 'trap "{ /usr/bin/env -0; printf \\\\0; } >&9" EXIT; . "$0"' "$1" 9>&1 >&"$output")
    wait $! || exit
    exec {output}>&-

    # A script that ends with `exec` lists nothing.
    ((${#variables[@]})) || return 0
    local shells_own='^(_|PWD|OLDPWD|SHLVL|SHELLOPTS|BASHOPTS)='
    for variable in $(compgen -e); do
        [[ $variable= =~ $shells_own ]] || export -n "${variable?}"
    done
    for variable in "${variables[@]}"; do
        # Bash cannot assign a name with a dash, but passes on the inherited ones.
        if [[ $variable =~ ^[A-Za-z_][A-Za-z0-9_]*= && ! $variable =~ $shells_own ]]; then
            export "${variable?}"
        fi
    done
}
