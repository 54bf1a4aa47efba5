#!/usr/bin/env bash
# passed.sh keeps .ci/passed, which says on which commit each step of make ci-full has last passed, and how long it took.
#
#   passed.sh commit                    prints the commit that is checked out, unless there are uncommitted changes
#   passed.sh record STEP COMMIT TIME CPU   records a pass, with its seconds
#   passed.sh holds STEP                prints the record if it is for the present sources, or for a commit since $SINCE
#   passed.sh describe STEP             prints the step's time and its last pass, for a list
set -euo pipefail
cd "$(dirname "$0")/.."
file=.ci/passed step=${2:-}
sources=(. ":!$file")

# last_pass sets commit, seconds and cpu. It fails if the step has no record, or if this clone lacks that commit.
last_pass() {
    read -r _ commit seconds cpu < <(flock --shared "$file" awk -v step="$step" '$1 == step' "$file") && git cat-file -e "$commit^{commit}" 2>/dev/null
}

case ${1:-} in
commit)
    [[ -n $(git status --porcelain -- "${sources[@]}") ]] || git rev-parse --short=8 HEAD
    ;;
record)
    exec 9<"$file" && flock 9 # the lanes of steps.sh record at any time
    rows=$(awk -v step="$step" '!/^#/ && $1 != step' "$file" && printf '%-22s %s %6d %6d\n' "${@:2}")
    printf '%s\n' "# Written by make ci-full: a step, the commit on which it last passed, its seconds, and its seconds of CPU." \
        "$(LC_ALL=C sort <<<"$rows")" >"$file"
    ;;
holds)
    last_pass
    git diff --quiet "$commit" -- "${sources[@]}" ||
        { [[ -n ${SINCE:-} ]] && git merge-base --is-ancestor "$SINCE" "$commit" && git merge-base --is-ancestor "$commit" HEAD; } || exit 1
    echo "$commit $seconds $cpu"
    ;;
describe)
    if ! last_pass; then
        printf '%7s  %s\n' '' 'NO RECORD'
    elif git merge-base --is-ancestor "$(tail -n 1 .ci/released)" "$commit"; then
        printf '%3d min  %s\n' $(((seconds + 59) / 60)) "$commit"
    else
        printf '%3d min  %s\n' $(((seconds + 59) / 60)) 'OVERDUE'
    fi
    ;;
*)
    echo "passed.sh: the commands are commit, record, holds and describe" >&2
    exit 2
    ;;
esac
