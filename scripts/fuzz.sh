#!/usr/bin/env bash
# fuzz.sh TIME: run every fuzz target of the module for TIME (5s or 20000x) each.
#
# `go test -fuzz` counts the branches of every library too, and reads all those counters after each
# input, which takes ten times as long as most of our parsers. So only our own code gets counters.
set -euo pipefail
time=${1:-20000x}
module=$(go list -m)
corpus=$(go env GOCACHE)/fuzz/$module
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
n=0 built=

fail() {
    cat "$work/log"
    echo "fuzz: FAILED at $name in $dir"
    exit 1
}

while read -r dir name; do
    echo "fuzz $dir $name"
    if [[ $dir != "$built" ]]; then
        go test -c -vet=off -tags slow -gcflags="$module/...=-d=libfuzzer" -ldflags='-s -w' -o "$work/test" "./$dir" >"$work/log" 2>&1 || fail
        built=$dir
    fi
    # Minimizing an input that merely adds coverage can take a minute, so that is bounded too.
    (cd "$dir" && "$work/test" -test.run '^$' -test.fuzz "^$name\$" -test.fuzztime "$time" \
        -test.fuzzminimizetime 500x -test.fuzzcachedir "$corpus/$dir") >"$work/log" 2>&1 </dev/null || fail
    # Without counters the fuzzer still runs, but without coverage guidance, and does not print this text.
    grep 'new interesting' "$work/log" | tail -n 1 || fail
    n=$((n + 1))
done < <(git grep -oE '^func Fuzz[A-Za-z0-9_]+' -- '*_test.go' | sed -E 's|/[^/]*:func | |' | sort)
echo "fuzz: ok, $n targets, $time each"
