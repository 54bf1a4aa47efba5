#!/usr/bin/env bash
# package-test.sh VERSION: boots a clean Debian root in a container without a network and
# runs packaging/test/lifecycle.sh in it, with this tree's package and the last release's.
# Nothing is installed on this machine. The root is cached in bin/package-root.
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022
go=${GO:-go}
debian=bin/package-root

fail() { echo "package-test: FAILED, $*" >&2; exit 1; }

bootstrap() {
    [[ ! -d $debian ]] || return 0
    mmdebstrap --variant=essential --include=systemd,passwd,curl,iproute2 --dpkgopt=force-unsafe-io \
        --aptopt='Acquire::Retries "5"' bookworm "$work/debian" ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"}
    mv "$work/debian" "$debian.new.$$"
    mv "$debian.new.$$" "$debian"
}

packages() {
    local released
    PLATFORMS=linux/$("$go" env GOHOSTARCH)
    export PLATFORMS
    DIST=$work/new scripts/package.sh "$1"
    (umask 077 && TZ=Asia/Tokyo DIST=$work/again scripts/package.sh "$1" >/dev/null)
    diff "$work"/{new,again}/SHA256SUMS || fail "two builds of this tree differ"

    released=$(scripts/released.sh)
    BINARY=$released/subak FORMATS=deb DIST=$work/old scripts/package.sh v0.0.0-previous >/dev/null
}

# boot runs the container until the test powers it off.
boot() (
    options=(--quiet --boot --register=no --private-network --link-journal=no --console=pipe --machine="subak-test-$$")
    if [[ ! -d /run/systemd/system ]]; then # no service manager is running to give the container a control group
        options+=(--keep-unit)
        for group in $(cgroups); do
            mkdir "$group"
            echo "$BASHPID" >"$group/cgroup.procs"
        done
    fi
    exec timeout --kill-after=20 600 systemd-nspawn "${options[@]}" --directory="$work/root" -- --unit=lifecycle.service
)

cgroups() {
    awk -v name="subak-test-$$" '$3 == "cgroup2" || $4 ~ /name=systemd/ {print $2 "/" name}' /proc/mounts | grep ^/sys/fs/cgroup
}

clean() {
    jobs -pr | xargs -r kill || true
    wait
    for group in $(cgroups); do
        find "$group" -depth -type d -exec rmdir {} + 2>/dev/null || true
    done
    rm -rf --one-file-system "$work"
}

[[ $(uname) == Linux && $EUID == 0 ]] || fail "it boots a container; run it as root on Linux"
for tool in mmdebstrap systemd-nspawn; do
    command -v $tool >/dev/null || fail "$tool is missing; run SETUP_WITH=package make setup"
done
work=$(mktemp -d)
chmod 755 "$work" # apt downloads as its own user
trap clean EXIT
mkdir -p bin

bootstrap >"$work/bootstrap.log" 2>&1 &
packages "$1"
wait $! || { cat "$work/bootstrap.log"; fail "cannot make a Debian root; check the network, or set DEBIAN_MIRROR"; }

cp -a "$debian/." "$work/root"
mkdir "$work/root/test"
cp -R "$work"/{new,old} scripts/packaging/test/lifecycle.sh "$work/root/test"
cp scripts/packaging/test/lifecycle.service "$work/root/etc/systemd/system"
touch "$work/root/test/log"
boot </dev/null >"$work/boot.log" 2>&1 &
tail -n +1 -f --pid=$! "$work/root/test/log"
[[ -e $work/root/test/passed ]] || { cat "$work/boot.log"; fail "see the last step above"; }
echo "package-test: ok, $(grep -c '^package-test: ' "$work/root/test/log") steps under systemd, $SECONDS s"
