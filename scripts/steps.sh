#!/usr/bin/env bash
# steps.sh TARGET...: makes the targets in turn, and says how long each took. It stops at the
# first that fails. They do not overlap, because several measure time on two cores.
#
# The word "beside" starts the targets of $BESIDE, which must not depend on time. They get only
# the CPU that the other steps leave idle, and their output comes last.
set -uo pipefail
cd "$(dirname "$0")/.."
make=("${MAKE:-make}" --no-print-directory)
took=() lane='' log=$(mktemp)
trap '[[ -z $lane ]] || kill -- "-$lane" 2>/dev/null; rm -f "$log"' EXIT

start_lane() {
    local idle=(nice -n 19)
    if chrt --idle 0 true 2>/dev/null; then idle=(chrt --idle 0); fi
    set -m # a process group of its own, so that a failure elsewhere can end it
    # shellcheck disable=SC2086 # a list of targets
    "${idle[@]}" "${make[@]}" $BESIDE >"$log" 2>&1 </dev/null &
    lane=$!
    set +m
}

await_lane() {
    wait "$lane"
    local rc=$?
    lane=''
    cat "$log"
    return $rc
}

# step NAME COMMAND...
step() {
    local start=$SECONDS rc
    "${@:2}"
    rc=$?
    took+=("$(printf '%5d s  %s' $((SECONDS - start)) "$1")")
    if [[ $rc -ne 0 ]]; then
        printf '%s\n' "${took[@]}" "ci: FAILED at $1, after $SECONDS s"
        exit 1
    fi
    echo "ci: $1 took $((SECONDS - start)) s"
}

for target in "$@"; do
    if [[ $target == beside ]]; then start_lane; else step "$target" "${make[@]}" "$target"; fi
done
if [[ -n $lane ]]; then step "the rest of $BESIDE" await_lane; fi
printf '%s\n' "${took[@]}" | sort -rn
echo "ci: ok, ${#took[@]} steps, $SECONDS s"
