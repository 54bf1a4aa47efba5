#!/usr/bin/env bash
# Checks the imports against scripts/layers.txt.
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go}
module=$("$go" list -m)
{
    "$go" list -f 'imports {{.ImportPath}} {{join .Imports " "}}' ./...
    "$go" list -f 'tests {{.ImportPath}} {{join .TestImports " "}} {{join .XTestImports " "}}' ./internal/... ./chaos/...
    "$go" list -f 'reaches {{.ImportPath}} {{join .Deps " "}}' ./...
} | awk -v module="$module" '
    function ours(path) { return path == module ? "." : index(path, module "/") == 1 ? substr(path, length(module) + 2) : "" }
    # folder returns the longest prefix of path that scripts/layers.txt names.
    function folder(path) { while (!(path in layer) && sub(/\/[^\/]*$/, "", path)); return path in layer ? path : "" }
    function fail(text) { print "layers: " text; failed = 1 }
    # within reports whether path is the package in pattern, or lies below a pattern that ends in "/...".
    function within(path, pattern) { return sub(/\.\.\.$/, "", pattern) ? index(path "/", pattern) == 1 : path == pattern }
    function banned(path, what) { return what == "modules" ? ours(path) == "" && path ~ /^[^\/]*\./ : within(ours(path), what "/...") }
    NR == FNR && $1 == "without" {
        for (i = 3; i <= NF; i++) { subject[++bans] = $i; ban[bans] = substr($2, 1, length($2) - 1) }
        next
    }
    NR == FNR {
        for (i = 1; i <= NF && $1 != "#"; i++) {
            if (sub(/^!/, "", $i)) unshipped[$i] = 1
            layer[$i] = FNR
        }
        next
    }
    (from = folder(ours($2))) == "" { fail("add the folder of " ours($2) " to scripts/layers.txt"); next }
    $1 == "reaches" {
        for (b = 1; b <= bans; b++) {
            if (!within(ours($2), subject[b])) continue
            used[b] = 1
            for (i = 3; i <= NF; i++) if (banned($i, ban[b])) fail(ours($2) " may not depend on " $i ", not even indirectly")
        }
        if (ours($2) != "cmd/subak") next
    }
    {
        for (i = 3; i <= NF; i++) {
            if ((to = folder(ours($i))) == "") continue
            if ($1 == "imports" && to != from && layer[to] >= layer[from]) fail(ours($2) " may not import " ours($i))
            if (from ~ /^internal/ && to ~ /^(chaos|testbed)/ || from ~ /^chaos/ && to ~ /^testbed/) fail("neither " ours($2) " nor its tests may import " ours($i))
            if ($1 == "reaches" && to in unshipped) fail("the binary may not link " ours($i))
        }
    }
    END {
        for (b = 1; b <= bans; b++) if (!(b in used)) fail("there is no package " subject[b])
        print failed ? "layers: FAILED, see scripts/layers.txt" : "layers: ok"
        exit failed
    }
' scripts/layers.txt -
