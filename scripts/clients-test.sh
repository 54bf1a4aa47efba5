#!/usr/bin/env bash
# clients-test.sh VERSION [GO TEST FLAGS]: lints and type-checks the clients, installs their packages
# outside the checkout, and runs testbed/clients and the clients' guide with that installation.
# It also installs them from a git URL, and limits an application with each.
# It then repeats the first part with the clients and test suites of the last release.
# The nodes are always today's.
set -Eeuo pipefail
cd "$(dirname "$0")/.."
PATH=$PWD/bin/client-tools/bin:$PWD/clients/node/node_modules/.bin:$PATH
version=$1 flags=("${@:2}") work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'echo "clients-test: FAILED, see the error above" >&2' ERR

biome check --error-on-warnings --indent-style space --line-width 120 clients/node/src testbed/clients/node testbed/sdks/*.mjs
biome lint --error-on-warnings internal/admin/web/ui/*.js internal/edge/page/*.js
ruff check --quiet --no-cache --config clients/ruff.toml clients/python testbed/clients/python scripts/*.py
ruff format --quiet --no-cache --diff --config clients/ruff.toml clients/python testbed/clients/python scripts/*.py
mypy --strict --cache-dir bin/mypy-cache clients/python/subak
mypy --strict --cache-dir bin/mypy-cache --ignore-missing-imports scripts/*.py # LiteLLM is not installed
FORMATS=clients DIST=$work/dist scripts/package.sh "$version" # runs tsc

# run_suites NAME SOURCE SUITES GO_TEST_ARGUMENT...: installs the clients from SOURCE, a directory of packages or a git
# URL, beside a copy of the directory SUITES, and runs the Go tests with that installation.
run_suites() {
    local name=$1 source=$2 suites=$3 dir=$work/$1
    local npm=(--offline "$source"/*.tgz) pip=("$source"/*.whl)
    if [[ $source == git+* ]]; then
        npm=(--prefer-offline "$source") pip=(--no-build-isolation "$source#subdirectory=clients/python")
    fi
    # The guide's files are in a temporary directory, above which Node.js looks for node_modules.
    mkdir -p "$dir/tmp"
    cp -R "$suites"/{node,python,node_modules,package.json,package-lock.json} "$dir"
    (cd "$dir" && npm install --no-audit --no-fund --loglevel error "${npm[@]}")
    python3 -m venv --system-site-packages --without-pip "$dir/venv"
    "$dir/venv/bin/python3" -m pip install --quiet --no-index --disable-pip-version-check "${pip[@]}"
    PATH=$dir/venv/bin:$PATH INSTALLED_CLIENTS=$dir TMPDIR=$dir/tmp scripts/check.sh "$name" "${GO:-go}" test -tags clients -count=1 -parallel 4 -v \
        -skip TestEveryExample "${flags[@]}" "${@:4}"
}

run_suites clients-test "$work/dist" testbed/clients ./testbed/clients ./testbed/manual
[[ -z ${FULL:-} ]] || exit 0 # make suite NAME=clients-burst needs no other installation

# npm reads the root's package.json for a git URL, so it must describe the same package.
fields='{name, version, license, engines, files, main, exports, dependencies, peerDependencies, peerDependenciesMeta}'
describe="const $fields = require(process.argv[1]); JSON.stringify($fields, null, 1).replaceAll('clients/node/', '')"
diff <(node -p "$describe" ./package.json) <(node -p "$describe" ./clients/node/package.json)

# A repository of its own also has the changes that are not committed yet.
repository=(git --git-dir "$work/subak.git" --work-tree . -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false)
git init --quiet --bare "$work/subak.git"
"${repository[@]}" add package.json .gitignore clients
"${repository[@]}" commit --quiet --no-verify --message "the clients"
run_suites clients-git "git+file://$work/subak.git" testbed/clients -run TestCurrentApplications ./testbed/clients

commit=$(tail -n 1 .ci/released | cut -c1-7) src=$(scripts/released.sh)/src
if git diff --quiet "$commit" -- clients testbed/clients scripts/packaging/clients.sh ':!*.go'; then
    echo "clients-$commit: its clients and test programs are today's, which have passed"
    exit 0
fi
suites=$src/testbed/clients
[[ -f $suites/node_modules/.package-lock.json ]] ||
    npm ci --prefix "$suites" --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel error
mkdir "$work/dist-$commit"
"$src/scripts/packaging/clients.sh" "$commit" "$work/dist-$commit"
run_suites "clients-$commit" "$work/dist-$commit" "$suites" -skip TestCurrent ./testbed/clients

# Programs that were written for the release must also work with today's clients. While its files
# are unchanged, the first run has shown that. The suites "load" and "slow" belong to tests that this run leaves out.
unused=(-x __pycache__ -x node_modules -x '*.go' -x load.test.mjs -x test_load.py -x slow.test.mjs -x test_slow.py)
if grep -qv '^Only in testbed/clients' < <(LC_ALL=C diff -rq "${unused[@]}" "$suites" testbed/clients || true); then
    run_suites "programs-$commit" "$work/dist" "$suites" -skip TestCurrent ./testbed/clients
fi
