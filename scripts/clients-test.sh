#!/usr/bin/env bash
# clients-test.sh VERSION [GO TEST FLAGS]: lints and type-checks the clients, installs their packages
# outside the checkout, and runs testbed/clients and the clients' guide with that installation.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$PWD/bin/client-tools/bin:$PWD/clients/node/node_modules/.bin:$PATH
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'echo "clients-test: FAILED, see the error above" >&2' ERR

biome check --error-on-warnings --indent-style space --line-width 120 clients/node/src testbed/clients/node testbed/sdks/*.mjs
ruff check --quiet --no-cache --config clients/ruff.toml clients/python testbed/clients/python scripts/*.py
ruff format --quiet --no-cache --diff --config clients/ruff.toml clients/python testbed/clients/python scripts/*.py
mypy --strict --cache-dir bin/mypy-cache clients/python/subak
mypy --strict --cache-dir bin/mypy-cache --ignore-missing-imports scripts/*.py # LiteLLM is not installed
FORMATS=clients DIST=$work/dist scripts/package.sh "$1" # runs tsc

cp -R testbed/clients/{node,python,node_modules,package.json,package-lock.json} "$work"
(cd "$work" && npm install --offline --no-audit --no-fund --loglevel error ./dist/*.tgz)
python3 -m venv --system-site-packages --without-pip "$work/venv"
PATH=$work/venv/bin:$PATH
python3 -m pip install --quiet --no-index --disable-pip-version-check "$work"/dist/*.whl

# The guide's files are in a temporary directory, above which Node.js looks for node_modules.
mkdir "$work/tmp"
INSTALLED_CLIENTS=$work TMPDIR=$work/tmp scripts/check.sh clients-test "${GO:-go}" test -tags clients -count=1 -parallel 4 -v \
    -skip TestEveryExample "${@:2}" ./testbed/clients ./docs
