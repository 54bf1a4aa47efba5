#!/usr/bin/env bash
# Fails for a type of the product with too many methods. Such a type has several jobs: give one
# of them a type of its own. Moving methods to another file does not help.
set -euo pipefail
cd "$(dirname "$0")/.."
most=60
# Released types that only forward to the types behind them, and cannot lose a method.
fronts="allocator/ledger.Ledger"
git ls-files -z --cached --others --exclude-standard '*.go' ':!*_test.go' ':!chaos' ':!testbed' |
    xargs -0 grep -sHE '^func \(' |
    sed -E 's#^(([^:]*)/)?[^/:]*\.go:func \(([A-Za-z0-9_]+ )?\*?([A-Za-z0-9_]+).*#\2.\4#' | sort | uniq -c |
    awk -v most="$most" -v fronts=" $fronts " '
        $1 > most && !index(fronts, " " $2 " ") { print "methods: " $2 " has " $1 ", more than " most; failed = 1 }
        END { print failed ? "methods: FAILED" : "methods: ok"; exit failed }'
