#!/usr/bin/env bash
# steps.sh TARGET...: makes the targets in turn, and says how long each took, and how much CPU.
# The argument suite/NAME runs that suite.
# It stops at the first that fails. They do not overlap, because several depend on timing and the machine may have only two cores.
#
# The argument beside:A,B starts a background lane that makes A and then B, which must not depend on timing. A lane gets
# only the CPU that the other steps leave idle, and its output comes last.
#
# With STEPS_PASSED=DIR, it continues after a failure, and records in DIR what has passed. A later run on the same commit,
# without uncommitted changes, leaves those targets out. With SINCE=commit, so does a run on any later commit.
set -uo pipefail
cd "$(dirname "$0")/.."
name=${STEPS_NAME:-ci}
make=("${MAKE:-make}" --no-print-directory)
lanes=() work=$(mktemp -d) failed=0
table=${STEPS_TABLE:-$work/table} # a lane adds its rows to the table of the whole run
passed='' trusted=''
variant=${CI:+-ci}${TIER:+-$TIER} # in CI a skipped test fails
if [[ -n ${STEPS_PASSED:-} && -z $(git status --porcelain) ]]; then
    passed=$STEPS_PASSED/$(git rev-parse HEAD)$variant
    trusted=$(git rev-list HEAD --not "${SINCE:-HEAD}^@") || exit 2
    mkdir -p "$passed"
fi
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

# earlier_pass FILE prints the row of a step that has passed on this commit, or on one since SINCE.
earlier_pass() {
    local commit record
    for commit in $trusted; do
        record=$STEPS_PASSED/$commit$variant/$1
        if [[ -s $record ]]; then
            echo "$(cat "$record") (in an earlier run, on ${commit:0:8})"
            return
        fi
    done
    return 1
}

# step NAME COMMAND...
step() {
    local start=$SECONDS verdict row user system TIMEFORMAT='%0U %0S' record=$passed/${1//\//-}
    if earlier_pass "${record##*/}" >>"$table"; then return; fi
    # In a subshell, or the CPU time of a lane that ends meanwhile would count.
    (time "${@:2}" 2>&3 3>&-) 3>&2 2>"$work/cpu"
    case $? in
    0) verdict=ok ;;
    77) verdict='not run' ;; # it needs input from outside the repository
    *) verdict=FAILED ;;
    esac
    read -r user system <"$work/cpu"
    row=$(printf '%-7s %5d s, %4d s of CPU  %s' "$verdict" $((SECONDS - start)) $((user + system)) "$1")
    echo "$row" >>"$table"
    echo "$name: $1 took $((SECONDS - start)) s"
    if [[ $verdict == FAILED ]]; then
        failed=1
        if [[ -z ${STEPS_PASSED:-} ]]; then conclude; fi
    elif [[ $verdict == ok && -n $passed ]]; then
        echo "$row" >"$record"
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
