#!/usr/bin/env bash
# clients-test.sh VERSION [GO TEST FLAGS]: lints and type-checks the clients, installs their packages
# outside the checkout, and runs testbed/clients and the clients' guide with that installation.
# It then does the same with the clients and test suites of each release. The nodes are always today's.
set -Eeuo pipefail
cd "$(dirname "$0")/.."
PATH=$PWD/bin/client-tools/bin:$PWD/clients/node/node_modules/.bin:$PATH
version=$1 flags=("${@:2}") work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'echo "clients-test: FAILED, see the error above" >&2' ERR

biome check --error-on-warnings --indent-style space --line-width 120 clients/node/src testbed/clients/node testbed/sdks/*.mjs
ruff check --quiet --no-cache --config clients/ruff.toml clients/python testbed/clients/python scripts/*.py
ruff format --quiet --no-cache --diff --config clients/ruff.toml clients/python testbed/clients/python scripts/*.py
mypy --strict --cache-dir bin/mypy-cache clients/python/subak
mypy --strict --cache-dir bin/mypy-cache --ignore-missing-imports scripts/*.py # LiteLLM is not installed
FORMATS=clients DIST=$work/dist scripts/package.sh "$version" # runs tsc

# run_suites NAME PACKAGES SUITES GO_PACKAGE...: installs the clients from the directory PACKAGES beside a copy of the
# directory SUITES, and runs the Go tests with that installation.
run_suites() {
    local name=$1 packages=$2 suites=$3 dir=$work/$1
    # The guide's files are in a temporary directory, above which Node.js looks for node_modules.
    mkdir -p "$dir/tmp"
    cp -R "$suites"/{node,python,node_modules,package.json,package-lock.json} "$dir"
    (cd "$dir" && npm install --offline --no-audit --no-fund --loglevel error "$packages"/*.tgz)
    python3 -m venv --system-site-packages --without-pip "$dir/venv"
    "$dir/venv/bin/python3" -m pip install --quiet --no-index --disable-pip-version-check "$packages"/*.whl
    PATH=$dir/venv/bin:$PATH INSTALLED_CLIENTS=$dir TMPDIR=$dir/tmp scripts/check.sh "$name" "${GO:-go}" test -tags clients -count=1 -parallel 4 -v \
        -skip TestEveryExample "${flags[@]}" "${@:4}"
}

run_suites clients-test "$work/dist" testbed/clients ./testbed/clients ./docs

releases=$(scripts/released.sh)
while read -r released <&3; do
    commit=$(basename "$released" | cut -c1-7) src=$released/src
    [[ -d $src/clients ]] || continue # v0.4.0 is the first release with clients
    suites=$src/testbed/clients
    [[ -f $suites/node_modules/.package-lock.json ]] ||
        npm ci --prefix "$suites" --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel error
    mkdir "$work/dist-$commit"
    "$src/scripts/packaging/clients.sh" "$commit" "$work/dist-$commit"
    run_suites "clients-$commit" "$work/dist-$commit" "$suites" ./testbed/clients

    # Programs that were written for the release must also work with today's clients. While the suites
    # are unchanged, the first run has shown that.
    if ! diff -rq -x __pycache__ -x node_modules -x '*.go' "$suites" testbed/clients >/dev/null; then
        run_suites "programs-$commit" "$work/dist" "$suites" ./testbed/clients
    fi
done 3<<<"$releases"
