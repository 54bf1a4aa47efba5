#!/usr/bin/env bash
# released.sh [COMMIT]: unpacks and builds each commit in .ci/released, or the one that begins with COMMIT, once.
# Prints a line for each, oldest first: the directory that contains its source (src) and its binary (subak).
set -euo pipefail
cd "$(dirname "$0")/.."

build() {
    local commit=$1 dir=$2 main=./cmd/subak
    if [[ ${CI:-} == true && $(git rev-parse --is-shallow-repository) == true ]]; then
        git fetch --quiet --unshallow >&2 || true # many CI services clone without history
    fi
    if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
        echo "this clone lacks the released commit ${commit:0:7} (.ci/released): run git fetch --unshallow, or clone with history" >&2
        exit 1
    fi
    echo "building the released commit ${commit:0:7}" >&2
    mkdir -p "$dir/src"
    git archive "$commit" | tar -x -C "$dir/src"
    [[ -d $dir/src/$main ]] || main=./cmd/node # v0.1.0
    CGO_ENABLED=0 GOGC=400 go -C "$dir/src" build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=${commit:0:7}" -o ../subak $main
}

commits=$(grep "^${1:-}" .ci/released) || { echo "$1 is not a released commit (.ci/released)" >&2 && exit 1; }
for commit in $commits; do
    dir=$PWD/bin/released/$commit
    [[ -x $dir/subak ]] || build "$commit" "$dir"
    echo "$dir"
done
