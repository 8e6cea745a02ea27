#!/bin/bash
# `cub kafka-ready` of Confluent's images: waits until enough brokers respond.

usage() {
    echo "error: $1; this image has only: ${0##*/} kafka-ready -b HOST:PORT [-c FILE] BROKERS SECONDS" >&2
    exit 2
}

[[ ${1-} == kafka-ready ]] || usage "unsupported command ${1-}"
flags=() numbers=()
while shift && (($#)); do
    case $1 in
    -b | --bootstrap_broker_list | --bootstrap-servers) flags+=(--bootstrap-server "${2-}") && shift ;;
    -c | --config) flags+=(--command-config "${2-}") && shift ;;
    '' | *[!0-9]*) usage "unsupported argument $1" ;;
    *) numbers+=($((10#$1))) ;;
    esac
done
((${#numbers[@]} == 2 && ${#flags[@]})) || usage "an argument is missing"

while ((left = numbers[1] - SECONDS, left > 0)); do
    found=$(timeout "$left" kafka-broker-api-versions "${flags[@]}" | grep -c -- '-> (')
    ((found >= numbers[0])) && exit
    sleep 1
done
echo "error: expected ${numbers[0]} brokers, but found ${found:-0} within ${numbers[1]} s" >&2
exit 1
