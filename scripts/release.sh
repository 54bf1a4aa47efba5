#!/usr/bin/env bash
# release.sh VERSION: tests the tagged commit and writes its release to bin/release/VERSION.
# It publishes nothing.
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022
PATH=$PWD/bin/tools/bin:$PATH
version=${1:-}

fail() { echo "release: FAILED, $*" >&2; exit 1; }

check_tree() {
    local changed tagged
    changed=$(git status --porcelain --untracked-files=normal | sed -n '1s/^...//p')
    [[ -z $changed ]] || fail "the tree has uncommitted changes ($changed); commit or remove them"
    tagged=$(git rev-parse -q --verify "refs/tags/$version^{commit}") || fail "there is no tag $version; run git tag -a $version"
    [[ $tagged == "$(git rev-parse HEAD)" ]] || fail "the tag $version is on another commit; run git checkout $version"
}

# chart repacks what helm writes, which contains the current time.
chart() {
    helm package docker/chart/subak --version "${version#v}" --app-version "$version" --destination "$work" >/dev/null
    "$tar" -xzmf "$work"/subak-*.tgz -C "$work"
    (cd "$work" && find subak -type f | LC_ALL=C sort |
        "$tar" -c --format=gnu --mtime="@$date" --mode=644 --owner=0 --group=0 --numeric-owner -T -) | gzip -n
}

[[ $version =~ ^v[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.]+)?$ ]] || fail "'$version' is not a release version; run for example make release VERSION=v0.2.0"
notes=$(awk -v version="$version" '/^## /{inside = $2 == version; next} inside' CHANGELOG.md | sed '/[^[:space:]]/,$!d')
[[ -n $notes ]] || fail "CHANGELOG.md has no text under '## $version'; write that section and commit it"
check_tree
date=$(git log -1 --format=%ct)
tar=$(command -v gtar || command -v tar)

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'fail "see the error above; nothing was written"' ERR
unset PLATFORMS FORMATS BINARY DIST
SETUP_WITH=kube make --no-print-directory setup
command -v helm >/dev/null || fail "helm is missing; install it, or put micromamba on the PATH"
make --no-print-directory ci-full
check_tree # the record of passes must be part of the tag, and somebody may have edited a file meanwhile

DIST=$work/out scripts/package.sh "$version"
chart >"$work/out/subak-${version#v}.tgz"
printf '# Subak %s\n\n%s\n' "$version" "$notes" >"$work/out/NOTES.md"
(cd "$work/out" && sha256sum "subak-${version#v}.tgz" NOTES.md >>SHA256SUMS)

out=bin/release/$version
mkdir -p bin/release
rm -rf "$out"
mv "$work/out" "$out"
echo "release: ok, $(wc -l <"$out/SHA256SUMS") files in $out"
