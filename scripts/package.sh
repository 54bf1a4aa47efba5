#!/usr/bin/env bash
# package.sh VERSION: writes packages, tarballs, images, clients, SBOMs and checksums to bin/dist.
# The same commit, tags and Go version give the same bytes.
#
#   PLATFORMS  OS/ARCH pairs; default linux and darwin on amd64 and arm64
#   FORMATS    default "clients tar sbom deb rpm image"; the last three exist only for linux
#   DIST       another output directory
#   BINARY     packs this binary for this machine instead of building one
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022
repo=$PWD
go=${GO:-go}
dist=${DIST:-bin/dist}
formats=${FORMATS:-clients tar sbom deb rpm image}

fail() { echo "package: FAILED, $*" >&2; exit 1; }

# package_version spells VERSION so that dpkg and rpm sort it correctly: a release
# candidate before its release, and a later commit after it.
package_version() {
    local v=${VERSION#v}
    if [[ ! $v =~ ^[0-9]+\.[0-9]+\.[0-9]+ ]]; then
        v=0.0.0+$SOURCE_DATE_EPOCH.$VERSION
    fi
    sed -E 's/-([0-9]+-g[0-9a-f]+|dirty)/+\1/; s/^([0-9.]+)-/\1~/; s/-/./g' <<<"$v"
}

# build OS/ARCH prints the path of the binary. The flags are those of make build, so both
# use one build cache.
build() {
    local binary=${BINARY:-$work/$1/subak}
    [[ -e $binary ]] || GOOS=${1%/*} GOARCH=${1#*/} \
        "$go" build -trimpath -ldflags "-s -w -X main.version=$VERSION" -o "$binary" ./cmd/subak || return
    echo "$binary"
}

# licenses OS/ARCH prints our licence and those of all linked modules, most of which
# require that a binary comes with their text.
licenses() {
    cat LICENSE
    {
        echo "go $("$go" env GOVERSION) $("$go" env GOROOT)"
        GOOS=${1%/*} GOARCH=${1#*/} "$go" list -deps \
            -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}' ./cmd/subak | sort -u
    } | while read -r module version dir; do
        printf '\n==== %s %s ====\n\n' "$module" "$version"
        find "$dir/" -maxdepth 1 -type f \( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' \) |
            sort | while read -r file; do cat "$file"; done
    done
}

# tarball NAME writes the staged tree, with a unit for /usr/local.
tarball() {
    cp -R usr "$1"
    if [[ $1 == *_linux_* ]]; then
        sed 's|/usr/bin/|/usr/local/bin/|' usr/lib/systemd/system/subak.service >"$1/lib/systemd/system/subak.service"
    else
        rm -r "${1:?}/lib"
    fi
    "$tar" -c --format=gnu --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner "$1" | gzip -n
}

# pack OS ARCH writes every format of the staged tree.
pack() (
    cd "$work"
    export GOARCH=$2
    name=subak_${PACKAGE_VERSION}_$1_$2
    for format in $formats; do
        case $1/$format in
        */tar) tarball "$name" >"out/$name.tar.gz" ;;
        */sbom) "$repo/bin/pack" sbom usr/bin/subak >"out/$name.cdx.json" ;;
        linux/deb | linux/rpm) "$repo/bin/pack" "$format" packaging/nfpm.yaml >"out/subak_${PACKAGE_VERSION}_$2.$format" ;;
        linux/image) "$repo/bin/pack" image usr >"out/$name.image.tar" ;;
        esac
    done
)

# finish adds the checksums, and moves all files to the output directory.
finish() {
    (cd "$work/out" && sha256sum subak[_-]* >SHA256SUMS)
    if [[ -z ${DIST:-} ]]; then
        rm -f bin/dist/* # so that a wildcard finds one version
    fi
    mv "$work"/out/* "$dist"
    echo "package: ok, $(wc -l <"$dist/SHA256SUMS") files of $PACKAGE_VERSION in $dist, $SECONDS s"
}

VERSION=${1:-}
[[ $VERSION =~ ^[0-9A-Za-z][0-9A-Za-z.-]*$ ]] || fail "'$VERSION' is not a version; write for example VERSION=v0.2.0"
for format in $formats; do
    [[ $format =~ ^(clients|tar|sbom|deb|rpm|image)$ ]] || fail "unknown format $format; choose from clients, tar, sbom, deb, rpm and image"
done
tar=$(command -v gtar || command -v tar)
[[ $("$tar" --version) == *GNU* ]] && command -v sha256sum >/dev/null || fail "install GNU tar and coreutils"
REVISION=$(git rev-parse HEAD 2>/dev/null) || fail "this is not a git checkout; clone the repository, or use make install"
: "${SOURCE_DATE_EPOCH:=$(git log -1 --format=%ct)}" "${MAINTAINER:=$(git log -1 --format='%an <%ae>')}"
PACKAGE_VERSION=$(package_version)
export VERSION REVISION SOURCE_DATE_EPOCH MAINTAINER PACKAGE_VERSION
export TZ=UTC LC_ALL=C CGO_ENABLED=0 GOAMD64=v1 GOARM64=v8.0 GOFLAGS=-trimpath GOWORK=off
unset GOOS GOARCH

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'fail "see the error above"' ERR
mkdir -p "$work"/{out,packaging} "$dist"

if [[ $formats == *clients* ]]; then
    echo "package: the clients"
    scripts/packaging/clients.sh "$VERSION" "$work/out"
fi
if [[ $formats == clients ]]; then
    finish
    exit
fi

echo "package: building the packer and the manual"
"$go" build -C scripts/packaging/pack -buildvcs=false -ldflags '-s -w' -o "$repo/bin/pack" .
native=$(build "$("$go" env GOOS)/$("$go" env GOARCH)")
DESTDIR=$work PREFIX=/usr scripts/packaging/install.sh "$native" >/dev/null
gzip -9n "$work"/usr/share/man/man1/*
gzip -9n <CHANGELOG.md >"$work/usr/share/doc/subak/changelog.gz"
# Copies, because the modes in a checkout depend on its umask.
install -m 644 scripts/packaging/{*.*,lintian-overrides} "$work/packaging"

for platform in ${PLATFORMS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64}; do
    echo "package: $platform"
    binary=$(build "$platform")
    install -m 755 "$binary" "$work/usr/bin/subak"
    licenses "$platform" >"$work/usr/share/doc/subak/copyright"
    pack "${platform%/*}" "${platform#*/}"
done

finish
