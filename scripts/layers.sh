#!/usr/bin/env bash
# Checks the imports against scripts/layers.txt.
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go}
module=$("$go" list -m)
{
    "$go" list -f 'imports {{.ImportPath}} {{join .Imports " "}}' ./...
    "$go" list -f 'tests {{.ImportPath}} {{join .TestImports " "}} {{join .XTestImports " "}}' ./internal/... ./chaos/...
    "$go" list -f 'links {{.ImportPath}} {{join .Deps " "}}' ./cmd/subak
} | awk -v module="$module" '
    function ours(path) { return path == module ? "." : index(path, module "/") == 1 ? substr(path, length(module) + 2) : "" }
    function fail(text) { print "layers: " text; failed = 1 }
    NR == FNR {
        for (i = 1; i <= NF && $1 != "#"; i++) {
            if (sub(/^!/, "", $i)) unshipped[$i] = 1
            layer[$i] = FNR
        }
        next
    }
    !((from = ours($2)) in layer) { fail("add " from " to scripts/layers.txt"); next }
    {
        for (i = 3; i <= NF; i++) {
            if (!((to = ours($i)) in layer)) continue
            if ($1 == "imports" && layer[to] >= layer[from]) fail(from " may not import " to)
            if (from ~ /^internal/ && to ~ /^(chaos|testbed)/ || from ~ /^chaos/ && to ~ /^testbed/) fail("neither " from " nor its tests may import " to)
            if ($1 == "links" && (to in unshipped || to ~ /^(chaos|testbed)/)) fail("the binary may not link " to)
        }
    }
    END { print failed ? "layers: FAILED, see scripts/layers.txt" : "layers: ok"; exit failed }
' scripts/layers.txt -
