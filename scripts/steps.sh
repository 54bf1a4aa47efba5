#!/usr/bin/env bash
# steps.sh TARGET...: makes the targets in turn, and says how long each took, and how much CPU.
# It stops at the first that fails. They do not overlap, because several depend on timing and the machine may have only two cores.
#
# The argument beside:A,B starts a background lane that makes A and then B, which must not depend on timing. A lane gets
# only the CPU that the other steps leave idle, and its output comes last.
set -uo pipefail
cd "$(dirname "$0")/.."
name=${STEPS_NAME:-ci}
make=("${MAKE:-make}" --no-print-directory)
took=() lanes=() work=$(mktemp -d)
trap 'for lane in "${lanes[@]}"; do kill -- "-$lane" 2>/dev/null; done; rm -rf "$work"' EXIT

start_lane() {
    local idle=(nice -n 19) n=${#lanes[@]}
    if chrt --idle 0 true 2>/dev/null; then idle=(chrt --idle 0); fi
    set -m # a process group of its own, so that a failure elsewhere can end it
    # One thread for each lane, because the steps seldom leave more than a core idle.
    STEPS_NAME=beside GOMAXPROCS=1 GOGC=400 "${idle[@]}" scripts/steps.sh "$@" >"$work/$n" 2>&1 </dev/null &
    lanes[n]=$!
    set +m
}

await_lanes() {
    local n rc=0
    for n in "${!lanes[@]}"; do
        wait "${lanes[n]}" || rc=1
        unset 'lanes[n]'
        cat "$work/$n"
    done
    return $rc
}

# step NAME COMMAND...
step() {
    local start=$SECONDS rc user system TIMEFORMAT='%0U %0S'
    (time "${@:2}" 2>&3 3>&-) 3>&2 2>"$work/cpu" # in a subshell, or the CPU time of a lane that ends meanwhile would count
    rc=$?
    read -r user system <"$work/cpu"
    took+=("$(printf '%5d s, %4d s of CPU  %s' $((SECONDS - start)) $((user + system)) "$1")")
    if [[ $rc -ne 0 ]]; then
        printf '%s\n' "${took[@]}" "$name: FAILED at $1, after $SECONDS s"
        exit 1
    fi
    echo "$name: $1 took $((SECONDS - start)) s"
}

for target in "$@"; do
    if [[ $target == beside:* ]]; then
        IFS=, read -ra targets <<<"${target#beside:}"
        start_lane "${targets[@]}"
    else
        step "$target" "${make[@]}" "$target"
    fi
done
waited=$SECONDS
if ! await_lanes; then
    printf '%s\n' "${took[@]}" "$name: FAILED beside the steps, after $SECONDS s"
    exit 1
fi
if [[ $SECONDS -gt $waited ]]; then echo "$name: waited $((SECONDS - waited)) s for what ran beside"; fi
printf '%s\n' "${took[@]}" | sort -rn
echo "$name: ok, ${#took[@]} steps, $SECONDS s"
