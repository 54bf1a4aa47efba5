#!/bin/sh
# Unpacks nginx and HAProxy of a newer Debian into bin/current, with the libraries that they
# need. testbed/proxies runs them as well as the machine's own. Nothing is installed, and no root is
# needed. The packages come from the Debian mirror that apt uses here, or from DEBIAN_MIRROR.
set -eu
cd "$(dirname "$0")/.."
suite=trixie
target=$PWD/bin/current

# Without its package lists, as in a fresh container, apt cannot tell which source is Debian's.
# shellcheck disable=SC2016
sources() { apt-get indextargets --format '$(REPO_URI)' "$@"; }
mirror=${DEBIAN_MIRROR:-$({ sources 'Label: Debian' && sources --no-release-info | grep '/debian/$'; } | head -n 1)}
if [ -z "$mirror" ]; then
	echo "apt knows no Debian mirror: set DEBIAN_MIRROR" >&2
	exit 1
fi
mkdir -p bin
work=$(mktemp -d "$target.XXXXXX")
trap 'rm -rf "$work"' EXIT
mkdir -p "$work/lists/partial" "$work/debs" "$work/new/bin"
chmod 755 "$work/new"
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" >"$work/sources.list"

apt() {
	apt-get -qq -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::Lists="$work/lists" \
		-o Dir::State::Status=/dev/null -o Dir::Cache="$work" -o Acquire::Languages=none -o Acquire::Retries=5 \
		-o Acquire::GzipIndexes=false -o APT::Sandbox::User="$(id -un)" "$@"
}
apt update --error-on=any
set -- haproxy nginx libnginx-mod-http-lua
needed=$(apt install --simulate --no-install-recommends "$@" | awk '$1 == "Inst" && $2 ~ /^(lib|lua-|zlib)/ {print $2}')
# The list is split into words on purpose.
# shellcheck disable=SC2086
(cd "$work/debs" && apt download "$@" $needed)
for deb in "$work"/debs/*.deb; do
	dpkg-deb --extract "$deb" "$work/new/root"
done

# Each program starts through the newer C library's loader. HAProxy reloads by running argv[0].
libraries=$(cd "$work/new" && dirname root/usr/lib/*/libc.so.6)
loader=$(cd "$work/new" && echo "$libraries"/ld-linux*)
for name in haproxy nginx; do
	cat >"$work/new/bin/$name" <<-SCRIPT
		#!/bin/sh
		here=\$(dirname "\$0")/..
		exec "\$here/$loader" --argv0 "\$0" --library-path "\$here/$libraries" "\$here/root/usr/sbin/$name" "\$@"
	SCRIPT
	chmod 755 "$work/new/bin/$name"
done
rm -rf "$target"
mv "$work/new" "$target"
