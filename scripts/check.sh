#!/usr/bin/env bash
# check.sh NAME COMMAND...: run a `go test` command, show its output, and close
# with one line: the verdict, how many packages and the time. In CI a skipped
# test is a failure: every dependency of a test must be installed by scripts/setup.sh.
# The output goes to a new file in bin/failed, which only a run that passes removes. So an interrupted run leaves it too.
set -uo pipefail
name=$1
shift
logs=$(cd "$(dirname "$0")/.." && pwd)/bin/failed
mkdir -p "$logs" && log=$(mktemp "$logs/${name//\//-}-$(date +%Y%m%d-%H%M%S)-XXXXXX") || exit 1
start=$SECONDS

fail() {
    echo "$name: FAILED, $1; the whole output is in $log"
    exit 1
}

if [[ ${CI:-} == true && $name != bench* ]]; then
    set -- "$1" "$2" -v "${@:3}"
    "$@" >"$log" 2>&1
    rc=$?
    grep -vE '^\s*(=== |--- PASS)' "$log" | grep -vE '^(PASS|\s+.*\[rapid\] OK)' || true
else
    "$@" 2>&1 | tee "$log"
    rc=${PIPESTATUS[0]}
fi
ok=$(grep -c '^ok ' "$log")
bad=$(grep -c '^FAIL\s' "$log")
skips=$(grep -cE '^\s*--- SKIP' "$log")
if [[ $rc -ne 0 ]]; then
    # Repeat the failures last, because a CI system may show only the end of the output. With -v, a
    # test's messages come before its verdict, and otherwise after it.
    echo "$name: the failures, in short:"
    grep -vE '^\s*(=== |--- PASS|-test\.shuffle)|^(ok |PASS$|FAIL$)' "$log" |
        grep -E "$([[ $2 == test && $3 == -v ]] && echo -B3 || echo -A3)" --no-group-separator '^\s*--- FAIL|^panic: ' | cut -c1-300 | head -14
    grep '^FAIL\s' "$log" | head -4
    fail "$bad packages failed, $ok ok, $((SECONDS - start)) s"
fi
if [[ ${CI:-} == true && $skips -ne 0 ]]; then
    grep -E '^\s*--- SKIP' "$log"
    fail "$skips tests skipped in CI"
fi
if [[ $name != bench* ]] && ! grep '^ok ' "$log" | grep -v 'no tests to run' >/dev/null; then
    fail "no test ran"
fi
rm -f "$log"
echo "$name: ok, $ok packages, $((SECONDS - start)) s"
