#!/usr/bin/env bash
# Runs the simulated fault campaigns of make sim. docs/internals/campaign.md explains its arguments, which
# arrive here as the variables CAMPAIGN, SEEDS, FROM, TIER and JOBS. ARGS becomes the arguments.
set -euo pipefail
cd "$(dirname "$0")/.."
GO=${GO:-go}

# Each campaign's number of seeds: by default, with TIER=full, and with TIER=ci.
campaigns='ledger 20000 36000 8000
timed            200   140   30
fetching        1000   120   20
takeover       20000 10000 2500
takeover-timed   200    40   10
mixed          20000  3000  750
keys           20000  2000  500
conserved       5000   500   40
nodes            500   100   25
sick             500   200   15'

fail() {
    echo "sim: $1" >&2
    exit 2
}

# seeds_of CAMPAIGN prints nothing for an unknown campaign.
seeds_of() {
    local name default full ci
    while read -r name default full ci; do
        [[ $name == "$1" ]] || continue
        case ${TIER:-} in
            full) echo "$full" ;;
            ci) echo "$ci" ;;
            *) echo "${SEEDS:-$default}" ;;
        esac
    done <<<"$campaigns"
}

simulate() {
    make --no-print-directory -s bin/sim
    bin/sim --first "$first" --seeds "$seeds" "$@"
}

test_key_limits() {
    local from=$first
    [[ -z ${TIER:-} ]] || from=101 # the package's own tests run the first hundred seeds
    scripts/check.sh "sim-$campaign" "$GO" test -count 1 -timeout 0 -v ./chaos/keylimits -first "$from" "$@"
}

test_whole_nodes() {
    "$GO" test -c -o bin/nodes.test ./chaos/nodes
    scripts/sim-nodes.sh bin/nodes.test "$first" "$seeds" "${JOBS:-$(nproc)}" "$@"
}

run() {
    case $campaign in
        ledger) simulate "$@" ;;
        timed | fetching | mixed) simulate --adversary "$campaign" "$@" ;;
        takeover) simulate --takeover "$@" ;;
        takeover-timed) simulate --adversary timed --takeover --faults 12 "$@" ;;
        keys) SUBAK_TIER=full test_key_limits -run 'NoFault|NoDistance' -seeds "$seeds" "$@" ;;
        conserved) test_key_limits -run NoNetwork -conserved-seeds "$seeds" "$@" ;;
        nodes) test_whole_nodes "$@" ;;
        sick) test_whole_nodes -test.run SickNodeIsNoWorse "$@" ;;
    esac
}

case ${TIER:-} in
    ci | full) first=1 ;;
    '') first=${FROM:-1} ;;
    *) fail "TIER must be ci or full" ;;
esac

all=$(cut -d ' ' -f 1 <<<"$campaigns" | paste -sd ' ' -)
chosen=${CAMPAIGN:-ledger}
[[ $chosen != all ]] || chosen=$all
for campaign in $chosen; do
    [[ -n $(seeds_of "$campaign") ]] || fail "CAMPAIGN must be all, or any of: $all"
done
for campaign in $chosen; do
    seeds=$(seeds_of "$campaign")
    run "$@"
done
