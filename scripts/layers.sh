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
    # folder returns the longest prefix of path that scripts/layers.txt names.
    function folder(path) { while (!(path in layer) && sub(/\/[^\/]*$/, "", path)); return path in layer ? path : "" }
    function fail(text) { print "layers: " text; failed = 1 }
    NR == FNR {
        for (i = 1; i <= NF && $1 != "#"; i++) {
            if (sub(/^!/, "", $i)) unshipped[$i] = 1
            layer[$i] = FNR
        }
        next
    }
    (from = folder(ours($2))) == "" { fail("add the folder of " ours($2) " to scripts/layers.txt"); next }
    {
        for (i = 3; i <= NF; i++) {
            if ((to = folder(ours($i))) == "") continue
            if ($1 == "imports" && to != from && layer[to] >= layer[from]) fail(ours($2) " may not import " ours($i))
            if (from ~ /^internal/ && to ~ /^(chaos|testbed)/ || from ~ /^chaos/ && to ~ /^testbed/) fail("neither " ours($2) " nor its tests may import " ours($i))
            if ($1 == "links" && to in unshipped) fail("the binary may not link " ours($i))
        }
    }
    END { print failed ? "layers: FAILED, see scripts/layers.txt" : "layers: ok"; exit failed }
' scripts/layers.txt -
