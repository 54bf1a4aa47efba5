#!/usr/bin/env bash
# steps.sh TARGET...: makes the targets in turn, and says how long each took, and how much CPU.
# The argument suite/NAME runs that suite.
# It stops at the first that fails. They do not overlap, because several depend on timing and the machine may have only two cores.
#
# The argument beside:A,B starts a background lane that makes A and then B, which must not depend on timing. A lane gets
# only the CPU that the other steps leave idle, and its output comes last.
#
# With STEPS_RESUME=1, it continues after a failure. Unless there are uncommitted changes, it also records each pass with
# passed.sh, and leaves out the targets whose record holds.
set -uo pipefail
cd "$(dirname "$0")/.."
name=${STEPS_NAME:-ci}
make=("${MAKE:-make}" --no-print-directory)
lanes=() work=$(mktemp -d) failed=0
table=${STEPS_TABLE:-$work/table} # a lane adds its rows to the table of the whole run
[[ -z ${SINCE:-} ]] || git rev-parse --verify "$SINCE^{commit}" >/dev/null || exit 2
commit=$([[ -z ${STEPS_RESUME:-} ]] || scripts/passed.sh commit)
trap 'for lane in "${lanes[@]}"; do kill -- "-$lane" 2>/dev/null; done; rm -rf "$work"' EXIT

start_lane() {
    local idle=(nice -n 19) n=${#lanes[@]}
    if chrt --idle 0 true 2>/dev/null; then idle=(chrt --idle 0); fi
    set -m # a process group of its own, so that a failure elsewhere can end it
    # One thread for each lane, because the steps seldom leave more than a core idle. For the same reason it has no timeout.
    STEPS_NAME=beside STEPS_TABLE=$table GOMAXPROCS=1 TEST_JOBS=1 TEST_TIMEOUT=0 GOGC=400 "${idle[@]}" scripts/steps.sh "$@" >"$work/$n" 2>&1 </dev/null &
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

# conclude prints the table with the failures last, and exits.
conclude() {
    if [[ -n ${STEPS_TABLE:-} ]]; then exit $failed; fi
    LC_ALL=C sort -k1,1r -k2,2rn "$table"
    if [[ $failed -eq 0 ]]; then
        echo "$name: ok, $(grep -c '^ok' "$table") of $(wc -l <"$table") steps, $SECONDS s"
    else
        echo "$name: FAILED at $(awk '$1 == "FAILED" {print $NF}' "$table" | paste -sd ' ' -), after $SECONDS s"
    fi
    exit $failed
}

# row VERDICT SECONDS CPU TEXT adds a row to the table.
row() {
    printf '%-7s %5d s, %4d s of CPU  %s\n' "$@" >>"$table"
}

# passed_earlier NAME adds the row of a step whose record holds, and fails for any other step.
passed_earlier() {
    local on seconds cpu
    [[ -n $commit ]] && read -r on seconds cpu < <(scripts/passed.sh holds "$1") || return 1
    row ok "$seconds" "$cpu" "$1 (in an earlier run, on $on)"
}

# step NAME COMMAND...
step() {
    local start=$SECONDS verdict user system TIMEFORMAT='%0U %0S'
    if passed_earlier "$1"; then return; fi
    # In a subshell, or the CPU time of a lane that ends meanwhile would count.
    (time "${@:2}" 2>&3 3>&-) 3>&2 2>"$work/cpu"
    case $? in
    0) verdict=ok ;;
    77) verdict='not run' ;; # it needs input from outside the repository
    *) verdict=FAILED ;;
    esac
    read -r user system <"$work/cpu"
    row "$verdict" $((SECONDS - start)) $((user + system)) "$1"
    echo "$name: $1 took $((SECONDS - start)) s"
    if [[ $verdict == FAILED ]]; then
        failed=1
        if [[ -z ${STEPS_RESUME:-} ]]; then conclude; fi
    elif [[ $verdict == ok && -n $commit && $commit == "$(scripts/passed.sh commit)" ]]; then # nobody has edited meanwhile
        scripts/passed.sh record "$1" "$commit" $((SECONDS - start)) $((user + system))
    fi
}

for target in "$@"; do
    if [[ $target == beside:* ]]; then
        IFS=, read -ra targets <<<"${target#beside:}"
        start_lane "${targets[@]}"
    elif [[ $target == suite/* ]]; then
        step "$target" scripts/suite.sh "${target#suite/}"
    else
        step "$target" "${make[@]}" "$target"
    fi
done
waited=$SECONDS
await_lanes || failed=1
if [[ $SECONDS -gt $waited ]]; then echo "$name: waited $((SECONDS - waited)) s for what ran beside"; fi
conclude
