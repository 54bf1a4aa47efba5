#!/usr/bin/env bash
# clients.sh VERSION DIR: writes the clients' npm tarball, wheel and source distribution to DIR, an
# absolute path. scripts/package.sh calls it, with the environment that makes the files reproducible.
set -euo pipefail
cd "$(dirname "$0")/../.."
PATH=$PWD/bin/client-tools/bin:$PATH

if ! command -v npm >/dev/null || ! python3 -c 'import flit_core' 2>/dev/null; then
    echo "the clients need npm, and Python with flit_core; run SETUP_ONLY=clients make setup, or leave clients out of FORMATS" >&2
    exit 1
fi
[[ -d clients/node/node_modules ]] || npm ci --prefix clients/node --ignore-scripts --no-audit --no-fund --loglevel error

# npm and Python agree on a release, a numbered pre-release, and free text after a plus sign.
[[ $1 =~ ^(v?([0-9]+\.[0-9]+\.[0-9]+(-(alpha|beta|rc)\.?[0-9]+)?))?[-.]?(.*)$ ]]
version=${BASH_REMATCH[2]:-0.0.0}${BASH_REMATCH[5]:++${BASH_REMATCH[5]//-/.}}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$work"/{node,python/subak}

# Copies, because the modes in a checkout depend on its umask.
install -m 644 LICENSE clients/node/README.md "$work/node"
sed "s/\"0.0.0\"/\"$version\"/" clients/node/package.json >"$work/node/package.json"
clients/node/node_modules/.bin/tsc --project clients/node --outDir "$work/node/dist"
(cd "$work/node" && npm pack --offline --loglevel error --pack-destination "$2" >/dev/null)

install -m 644 LICENSE clients/python/README.md "$work/python"
install -m 644 clients/python/subak/{*.py,py.typed} "$work/python/subak"
sed "s/\"0.0.0\"/\"$version\"/" clients/python/pyproject.toml >"$work/python/pyproject.toml"
cd "$work/python"
python3 -c 'import sys, flit_core.buildapi as flit; flit.build_wheel(sys.argv[1]); flit.build_sdist(sys.argv[1])' "$2"
