#!/usr/bin/env bash
# Compares the Go API with that of each released commit, or of the commit RELEASE, and checks that
# compat/ is current. With -write, generates compat/ again.
set -euo pipefail
cd "$(dirname "$0")/.."
releases=$(scripts/released.sh "${RELEASE:-}")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
while read -r released; do
    commit=$(basename "$released") old=$released/src flags=()
    # apidiff identifies types by import path, so both sides need the same module path.
    if grep -qx 'module subak' "$old/go.mod"; then
        module=$(go list -m) old=$work/$commit flags=(-compat "$@")
        cp -R "$released/src" "$old"
        go -C "$old" mod edit -module "$module"
        find "$old" -name '*.go' -exec sed -i.orig "s|\"subak/|\"$module/|" {} +
    fi
    printf '%s: ' "${commit:0:7}"
    go -C internal/tools run ./apicheck ${flags[@]+"${flags[@]}"} "$old" "$PWD"
done <<<"$releases"
CGO_ENABLED=0 go -C compat build -trimpath ./...
