#!/usr/bin/env bash
# test-repeat.sh TIMES JOBS PACKAGE...: finds tests that fail at random. It compiles the tests of each package once,
# and runs them TIMES times in shuffled order, in JOBS processes at once. RUN=regexp selects some tests,
# and TAGS has build tags.
# Each run is a process of its own, so that a panic ends only that run. The output of a run that fails, which names
# its -test.shuffle, stays in a new folder in bin/failed.
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go} out=bin/failed/test-repeat-$(date +%Y%m%d-%H%M%S)-$$ times=${1:-} jobs=${2:-}

fail() { echo "test-repeat: FAILED, $*"; exit 1; }

# run_once DIRECTORY LOG
run_once() {
    if (cd "$1" && "$work/test" -test.shuffle on -test.timeout 10m -test.paniconexit0 -test.run "${RUN:-}") >"$2" 2>&1 </dev/null; then
        rm "$2"
    fi
}

# failed_tests LOG prints each top-level test that failed in a run.
failed_tests() {
    sed -nE 's/^--- FAIL: ([^ ]+).*/\1/p' "$1" | sort -u | grep . || echo "(no test is named: a crash, a timeout or TestMain)"
}

# repeat PACKAGE DIRECTORY
repeat() {
    local logs=$out/$1 began=$SECONDS run log failed=0
    "$go" test -c -vet=off -tags "${TAGS:-}" -ldflags '-s -w' -o "$work/test" "$1" || fail "the tests of $1 do not compile"
    mkdir -p "$logs"
    for ((run = 1; run <= times; run++)); do
        if (($(jobs -rp | wc -l) >= jobs)); then wait -n; fi
        run_once "$2" "$logs/$run.log" &
    done
    wait
    for log in "$logs"/*.log; do
        [[ -f $log ]] || continue
        failed=$((failed + 1))
        failed_tests "$log" | sed "s|^|$1 |" >>"$work/failures"
    done
    printf '%4d of %d runs failed, %4d s  %s\n' "$failed" "$times" $((SECONDS - began)) "$1"
}

[[ $times =~ ^[1-9][0-9]*$ && $jobs =~ ^[1-9][0-9]*$ ]] || fail "TIMES and JOBS must be positive numbers"
module=$("$go" list -m)
packages=$("$go" list -tags "${TAGS:-}" -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} {{.Dir}}{{end}}' "${@:3}")
[[ -n $packages ]] || fail "no tests in ${*:3}"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

while read -r package dir <&3; do
    repeat ".${package#"$module"}" "$dir"
done 3<<<"$packages"

if [[ -s $work/failures ]]; then
    sort "$work/failures" | uniq -c | sort -rn | sed -E "s/^ *([0-9]+)/failed in \1 of $times runs:/"
    fail "the output of those runs is in $out"
fi
rm -rf "$out"
echo "test-repeat: ok, $(wc -l <<<"$packages") packages, $times runs each, $SECONDS s"
