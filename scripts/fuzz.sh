#!/usr/bin/env bash
# fuzz.sh TIME: run every fuzz target of the module for TIME (5s or 20000x) each. It continues after a failure.
#
# `go test -fuzz` counts the branches of every library too, and reads all those counters after each
# input, which takes ten times as long as most of our parsers. So only our own code gets counters.
set -euo pipefail
time=${1:-20000x}
module=$(go list -m)
corpus=$(go env GOCACHE)/fuzz/$module
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
n=0 built= failed=()

# fuzz DIRECTORY NAME leaves its output in the log.
fuzz() {
    if [[ $1 != "$built" ]]; then
        built=
        go test -c -vet=off -tags slow -gcflags="$module/...=-d=libfuzzer" -ldflags='-s -w' -o "$work/test" "./$1" >"$work/log" 2>&1 || return
        built=$1
    fi
    # Minimizing an input that merely adds coverage can take a minute, so that is bounded too.
    (cd "$1" && "$work/test" -test.run '^$' -test.fuzz "^$2\$" -test.fuzztime "$time" \
        -test.fuzzminimizetime 500x -test.fuzzcachedir "$corpus/$1") >"$work/log" 2>&1 </dev/null || return
    # Without counters the fuzzer still runs, but without coverage guidance, and does not print this text.
    grep 'new interesting' "$work/log" | tail -n 1
}

while read -r dir name; do
    echo "fuzz $dir $name"
    if ! fuzz "$dir" "$name"; then
        cat "$work/log"
        failed+=("$dir/$name")
    fi
    n=$((n + 1))
done < <(git grep -oE '^func Fuzz[A-Za-z0-9_]+' -- '*_test.go' | sed -E 's|/[^/]*:func | |' | sort)
if ((${#failed[@]} > 0)); then
    echo "fuzz: FAILED at ${failed[*]}"
    exit 1
fi
echo "fuzz: ok, $n targets, $time each"
