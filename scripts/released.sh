#!/usr/bin/env bash
# released.sh unpacks and builds the last commit in .ci/released, once.
# It prints the directory that contains the source (src) and the binary (subak).
set -euo pipefail
cd "$(dirname "$0")/.."
commit=$(tail -n 1 .ci/released)
dir=$PWD/bin/released/$commit

if [[ ! -x $dir/subak ]]; then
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
    CGO_ENABLED=0 GOGC=400 go -C "$dir/src" build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=${commit:0:7}" -o ../subak ./cmd/subak
fi
echo "$dir"
