#!/usr/bin/env bash
# suite.sh NAME runs one suite. suite.sh describes all, --names prints their names, and --tags their build tags.
#
# Suites are found, so that none can be left out of make ci-full: each build tag of a test file is a suite, and so is
# each function suite_NAME in suites.sh. A tag without a function runs as `tagged` does.
#
# RUN=regexp selects tests, and FLAGS has more flags for them. TIER=ci runs the part of a suite that make ci has.
set -euo pipefail
cd "$(dirname "$0")/.."
name=${1:-} go=${GO:-go} tier=${TIER:-full} run=${RUN:-}
read -ra flags <<<"${FLAGS:-}"
# A suite that calls make must not pass these on.
unset NAME TIER RUN FLAGS MAKEFLAGS

make() { command make --no-print-directory "$@"; }

test_names() {
    local file
    git ls-files --cached --others --exclude-standard '*_test.go' ':!testbed/peers' ':!internal/tools' |
        while read -r file; do [[ ! -e $file ]] || echo "$file"; done |
        "$go" run internal/tools/testnames/{main,index}.go "$@"
}

# go_test ARGUMENT...: make lint runs vet.
go_test() {
    scripts/check.sh "$name" "$go" test -vet=off -timeout "${TEST_TIMEOUT:-90m}" "$@" ${run:+-run "$run"} ${flags[@]+"${flags[@]}"}
}

# tagged [FLAG...] runs the tests in the files that have the suite's tag, one package at a time. They may use
# the helpers of slow tests.
tagged() {
    local found tests packages
    found=$(test_names "$name")
    read -r tests packages <<<"$found"
    # shellcheck disable=SC2086
    SUBAK_TIER=$tier go_test -tags "${name//-/,},slow" -count 1 -v -p 1 -run "$tests" $packages "$@"
}

# slice REGEXP selects the tests that make ci runs.
slice() {
    if [[ $tier == ci ]]; then run=${run:-$1}; fi
}

# setup [GROUPS] installs the programs that tests need.
setup() {
    SETUP_WITH=${1:-} scripts/setup.sh
}

# needs VARIABLE...: for input that the repository does not have. steps.sh reports status 77 as "not run".
needs() {
    local variable
    for variable in "$@"; do
        if [[ -z ${!variable:-} ]]; then
            echo "$name: not run, because it needs $*; make suite describes that"
            exit 77
        fi
    done
}

# shellcheck source=scripts/suites.sh
source scripts/suites.sh

names=$({ test_names && compgen -A function suite_ | sed 's/^suite_//'; } | sort -u)
if [[ $name == --names ]]; then
    echo "$names"
elif [[ $name == --tags ]]; then
    test_names | tr - '\n' | sort -u
elif [[ -z $name ]]; then
    echo "make suite NAME=name [RUN=regexp] [FLAGS='flags of the tests'] [TIER=ci]"
    echo "Each suite has its time and the commit of its last pass in make ci-full. OVERDUE means none since the last release."
    for name in $names; do
        printf '  %-15s %-18s  %s\n' "$name" "$(scripts/passed.sh describe "suite/$name")" "$(sed -n "s/^suite_$name() { ## //p" scripts/suites.sh)"
    done
elif ! grep -qxF -- "$name" <<<"$names"; then
    echo "there is no suite \"$name\"; make suite lists them" >&2
    exit 2
elif [[ $tier != ci && $tier != full ]]; then
    echo "TIER must be ci or full" >&2
    exit 2
elif declare -F "suite_$name" >/dev/null; then
    "suite_$name"
else
    tagged
fi
