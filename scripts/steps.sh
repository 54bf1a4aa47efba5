#!/usr/bin/env bash
# steps.sh TARGET...: makes the targets in turn, and says how long each took. It stops at the
# first that fails. They do not overlap, because several measure time on two cores.
set -uo pipefail
cd "$(dirname "$0")/.."
took=()
for step in "$@"; do
    start=$SECONDS
    "${MAKE:-make}" --no-print-directory "$step"
    rc=$?
    took+=("$(printf '%5d s  %s' $((SECONDS - start)) "$step")")
    if [[ $rc -ne 0 ]]; then
        printf '%s\n' "${took[@]}" "ci: FAILED at $step, after $SECONDS s"
        exit 1
    fi
    echo "ci: $step took $((SECONDS - start)) s"
done
printf '%s\n' "${took[@]}" | sort -rn
echo "ci: ok, $# steps, $SECONDS s"
