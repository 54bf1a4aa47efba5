#!/bin/sh
# Installs what the tests need beyond Go.
#
#   As root on Debian (or a derivative): installs what is missing through apt.
#   With micromamba on the PATH: what Debian does not have comes from conda-forge, into
#   bin/tools, where the tests look and which `make clean` removes.
#   Second releases of Caddy and Traefik go to bin/current-caddy and bin/old-traefik.
#   With apt: the current releases of nginx and HAProxy are unpacked into bin/current.
#   Anywhere else: prints what is missing and how a test behaves without it.
#
# Quiet, safe to run again, never asks. Exit status 0 unless apt or npm failed.
# SETUP_SKIP="chromium qemu" leaves those out. SETUP_WITH="docker" adds the needs of
# that group, which are too large for every machine.
set -eu
cd "$(dirname "$0")/.."
tools=bin/tools

# One line per need: NAME | COMMANDS, any of which means it is there | SOURCE |
# its PACKAGES there | what needs it | GROUP, empty for always.
needs() {
	cat <<-'LIST'
		chromium|chromium chromium-browser google-chrome|Debian|chromium|the dashboard test|
		nginx|nginx /usr/sbin/nginx|Debian|nginx|the doors and dashboard tests|
		nginx-lua|/usr/lib/nginx/modules/ngx_http_lua_module.so|Debian|libnginx-mod-http-lua|the doors test and make bench-peers|
		caddy|caddy|Debian|caddy|the doors test|
		haproxy|haproxy /usr/sbin/haproxy|Debian|haproxy|the doors test|
		current-proxies|bin/current/bin/haproxy|a newer Debian|haproxy nginx|the doors test|
		curl|curl|Debian|curl|the doors test|
		traefik|traefik|conda-forge|traefik=3.7.1|the doors test|
		current-caddy|bin/current-caddy/bin/caddy|conda-forge, apart|caddy=2.11.2|the doors test|
		old-traefik|bin/old-traefik/bin/traefik|conda-forge, apart|traefik=2.11.2|the doors test|
		grpcurl|grpcurl|conda-forge|grpcurl=1.9.3|the doors test|
		wrk|wrk|Debian|wrk|the load tool test and make bench-peers|
		redis|redis-server|Debian|redis-server|make bench-peers|
		qemu|qemu-aarch64-static qemu-aarch64|Debian|qemu-user-static|running the arm64 golden-hash test|
		helm|helm|conda-forge|kubernetes-helm=4.2.0|make chart-test|kube
		kubernetes|kube-apiserver|conda-forge|kubernetes-server=1.34.3|make chart-test|kube
		etcd|etcd|conda-forge|etcd=3.4.16|make chart-test|kube
		node|npm|conda-forge|nodejs=22|make sdk-test|sdks
		engine|dockerd|Debian|docker.io|make docker-smoke|docker
		compose|docker-compose|Debian|docker-compose|make docker-smoke|docker
		nft|nft|Debian|nftables|make docker-smoke|docker
		prometheus|promtool|Debian|prometheus|checking the alerts and the dashboard in make docker-smoke|docker
		mmdebstrap|mmdebstrap|Debian|mmdebstrap|make package-test|package
		nspawn|systemd-nspawn|Debian|systemd-container|make package-test|package
	LIST
}

# present COMMANDS: is one of them on the path, among the project's own, or a file?
present() {
	for command in $1; do
		if command -v "$command" >/dev/null 2>&1 || [ -x "$tools/bin/$command" ] || [ -f "$command" ]; then
			return 0
		fi
	done
	return 1
}

# skipped NAME: did the caller ask to leave it out?
skipped() {
	case " ${SETUP_SKIP:-} " in
	*" $1 "*) return 0 ;;
	esac
	return 1
}

# wanted GROUP: is it of every machine, or did the caller ask for it?
wanted() {
	case " ${SETUP_WITH:-} " in
	*" $1 "*) return 0 ;;
	esac
	[ -z "$1" ]
}

can_install() {
	[ "$(id -u)" -eq 0 ] && [ -e /etc/debian_version ] && command -v apt-get >/dev/null 2>&1
}

# quietly COMMAND...: shows the output only when the command fails.
quietly() {
	log=$(mktemp)
	status=0
	"$@" >"$log" 2>&1 </dev/null || status=$?
	if [ "$status" -ne 0 ]; then
		echo "setup: failed ($status): $*" >&2
		cat "$log" >&2
	fi
	rm -f "$log"
	return "$status"
}

# missing SOURCE: its lines of needs() that are neither present nor left out.
missing() {
	needs | while IFS='|' read -r name commands source packages reason group; do
		if [ "$source" = "$1" ] && wanted "$group" && ! skipped "$name" && ! present "$commands"; then
			echo "$name|$source|$packages|$reason"
		fi
	done
}

# tell LINES: says of each line of missing() what is not there.
tell() {
	echo "$1" | while IFS='|' read -r name source packages reason; do
		echo "setup: missing $name ($source: $packages), needed for $reason; that test is skipped without it"
	done
}

# packages LINES: those of all lines, in one.
packages() {
	echo "$1" | cut -d'|' -f3 | paste -sd ' ' -
}

# from_forge LINES: a failure is told and no more, as the rest can be tested without.
from_forge() {
	if ! command -v micromamba >/dev/null 2>&1; then
		tell "$1"
		echo "setup: with micromamba on the PATH this script installs from conda-forge: https://mamba.readthedocs.io"
		return 0
	fi
	# An interrupted or incomplete installation is replaced.
	rm -rf "$tools"
	set -- "$(missing conda-forge)"
	packages=$(packages "$1")
	echo "setup: installing $packages into $tools" >&2
	# The list is split into words on purpose.
	# shellcheck disable=SC2086
	quietly micromamba create -y -p "$tools" --override-channels -c conda-forge $packages || tell "$1"
}

# from_forge_apart LINES: each goes to bin/NAME, where it hides no other release of its program.
from_forge_apart() {
	if ! command -v micromamba >/dev/null 2>&1; then
		tell "$1"
		return 0
	fi
	echo "$1" | while IFS='|' read -r name source package reason; do
		echo "setup: installing $package into bin/$name" >&2
		rm -rf "bin/${name:?}"
		quietly micromamba create -y -p "$PWD/bin/$name" --override-channels -c conda-forge "$package" ||
			tell "$name|$source|$package|$reason"
	done
}

# from_debian LINES: exits when apt fails.
from_debian() {
	if ! can_install; then
		tell "$1"
		return 0
	fi
	packages=$(packages "$1")
	echo "setup: installing $packages" >&2
	# A daemon among them is for a test to start, not for the machine, whose ports 80
	# and 443 it would take. policy-rc.d says so to every way in which a package starts
	# one, runlevel 1 to init scripts that do not ask it; and none comes up at the next boot.
	policy=/usr/sbin/policy-rc.d
	if [ ! -e "$policy" ]; then
		trap 'rm -f "$policy"' EXIT
		trap 'exit 1' HUP INT TERM
		printf '#!/bin/sh\nexit 101\n' >"$policy"
		chmod 755 "$policy"
	fi
	export DEBIAN_FRONTEND=noninteractive RUNLEVEL=1
	quietly apt-get update -qq
	# shellcheck disable=SC2086
	quietly apt-get install -y -qq --no-install-recommends $packages
	if command -v systemctl >/dev/null 2>&1; then
		for package in $packages; do
			if [ -e "/lib/systemd/system/$package.service" ]; then
				systemctl disable "$package.service" >/dev/null 2>&1 ||
					echo "setup: $package may come up at the next boot: it could not be disabled" >&2
			fi
		done
	fi
}

# from_newer_debian LINES: a failure is told and no more.
from_newer_debian() {
	if [ ! -e /etc/debian_version ]; then
		tell "$1"
		return 0
	fi
	echo "setup: unpacking a newer $(packages "$1") into bin/current" >&2
	quietly scripts/current-proxies.sh || tell "$1"
}

lacking=$(missing conda-forge)
if [ -n "$lacking" ]; then
	from_forge "$lacking"
fi
lacking=$(missing "conda-forge, apart")
if [ -n "$lacking" ]; then
	from_forge_apart "$lacking"
fi
lacking=$(missing Debian)
if [ -n "$lacking" ]; then
	from_debian "$lacking"
fi
# Last, because it finds the mirror in the lists that apt has just read.
lacking=$(missing "a newer Debian")
if [ -n "$lacking" ]; then
	from_newer_debian "$lacking"
fi
# The SDKs of the lock file, unless those are installed already. npm notes what it has installed.
sdks=testbed/sdks
if wanted sdks && present npm && [ -z "$(find "$sdks/node_modules/.package-lock.json" -newer "$sdks/package-lock.json" 2>/dev/null)" ]; then
	echo "setup: installing the SDKs of OpenAI and Anthropic into $sdks/node_modules" >&2
	PATH="$PWD/$tools/bin:$PATH"
	quietly npm ci --prefix "$sdks" --ignore-scripts --no-audit --no-fund
fi
