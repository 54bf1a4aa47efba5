#!/usr/bin/env bash
# install.sh BINARY: installs the binary, its manual pages and completions, the systemd
# unit, the proxies' Lua modules, the files for Prometheus and Grafana, and the example files
# under $DESTDIR$PREFIX.
# The packages contain the same tree.
set -euo pipefail
umask 022
here=$(dirname "$0")
binary=$1
prefix=${PREFIX-/usr/local}
to=${DESTDIR:-}$prefix

fail() { echo "install: FAILED, $*" >&2; exit 1; }
[[ $prefix/ == /* ]] || fail "PREFIX=$prefix is not an absolute path; write for example PREFIX=\$HOME/.local"
[[ -x $binary ]] || fail "$binary is missing; run make build first"
mkdir -p "$to"/{bin,lib/systemd/system} \
    "$to"/share/{subak,man/man1,doc/subak,bash-completion/completions,zsh/site-functions,fish/vendor_completions.d} 2>/dev/null &&
    [[ -w $to/bin ]] || fail "cannot write to $to; use sudo, or PREFIX=\$HOME/.local"

install -m 755 "$binary" "$to/bin/subak"
"$binary" man "$to/share/man/man1"
"$binary" completion bash >"$to/share/bash-completion/completions/subak"
"$binary" completion zsh >"$to/share/zsh/site-functions/_subak"
"$binary" completion fish >"$to/share/fish/vendor_completions.d/subak.fish"
for proxy in nginx haproxy; do
    "$binary" snippet $proxy --lua >"$to/share/subak/$proxy.lua"
done
install -m 644 "$here"/prometheus.yml "$here"/../../docker/chart/subak/files/{alerts.yml,dashboard.json} "$to/share/subak"
sed "s|=/usr/bin/subak|=\"$prefix/bin/subak\"|" "$here/subak.service" >"$to/lib/systemd/system/subak.service"
install -m 644 "$here"/subak.{yaml,env} "$here"/../../docs/operate/*.md "$to/share/doc/subak"
echo "install: ok, $to/bin/subak"
