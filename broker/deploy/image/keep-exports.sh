#!/bin/bash
# Sourced by the start scripts. Kafka's images write their configuration inside `configure`, so the
# variables of that script apply. Here the node reads them, so they must outlive the script.

# list_exports SCRIPT DESCRIPTOR: runs a script with its output on that descriptor, and prints its
# last environment. A process that it leaves behind holds the pipe open, so an empty entry ends the list.
list_exports() {
    local list status=0
    exec {list}>&1

    # The trap covers `exit`. The second listing covers a script that replaces the trap.
    local print="/usr/bin/env -0 >&$list"
    bash -c "trap '$print' EXIT; . \"\$0\"; set -- \$?; $print; exit \$1" "$1" >&"$2" || status=$?
    printf '\0'
    return $status
}

# Runs a script in a shell of its own, and takes over the environment with which it ends.
keep_exports() {
    # A script in another language cannot be sourced.
    local interpreter=
    read -r interpreter <"$1" || true
    if [[ $interpreter == '#!'* && ! $interpreter =~ [/\ ](ba|da|a)?sh($|[[:space:]]) ]]; then
        "$1" || exit
        return
    fi

    local output variable variables=()
    exec {output}>&1
    while IFS= read -r -d '' variable && [[ -n $variable ]]; do
        variables+=("$variable")
    done < <(list_exports "$1" "$output")
    wait $! || exit
    exec {output}>&-

    if ((${#variables[@]} == 0)); then
        echo "warning: the node does not get the variables that $1 exports, because it ends with exec, or with exit" \
            "under its own EXIT trap; export them in bash-config" >&2
        return
    fi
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
