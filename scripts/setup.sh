#!/bin/sh
# Installs what the tests need beyond Go.
#
#   As root on Debian (or a derivative): installs what is missing through apt.
#   With micromamba on the PATH: what Debian does not have comes from conda-forge, into
#   bin/tools, where the tests look and which `make clean` removes.
#   Second releases of Caddy and Traefik go to bin/current-caddy and bin/old-traefik.
#   Node.js, Python and the Python libraries for the clients go to bin/client-tools.
#   With apt: the current releases of nginx and HAProxy are unpacked into bin/current.
#   Anywhere else: prints what is missing and how a test behaves without it.
#
# Quiet, safe to run again, never prompts. Exit status 0 unless apt or npm failed.
# SETUP_SKIP="chromium qemu" leaves those out. SETUP_WITH="docker" adds the dependencies of
# that group, which are too large to install by default. SETUP_ONLY="clients" installs only that group.
set -eu
cd "$(dirname "$0")/.."
tools=bin/tools

# One line per dependency: NAME | COMMANDS, any of which shows that it is installed | SOURCE |
# its PACKAGES there | what needs it | GROUP, empty for always.
needs() {
	cat <<-'LIST'
		chromium|chromium chromium-browser google-chrome|Debian|chromium|the dashboard test|
		nginx|nginx /usr/sbin/nginx|Debian|nginx|the proxy and dashboard tests|
		nginx-lua|/usr/lib/nginx/modules/ngx_http_lua_module.so|Debian|libnginx-mod-http-lua|the proxy tests and make bench-peers|
		caddy|caddy|Debian|caddy|the proxy tests|
		haproxy|haproxy /usr/sbin/haproxy|Debian|haproxy|the proxy tests|
		current-proxies|bin/current/bin/haproxy|a newer Debian|haproxy nginx|the proxy tests|
		curl|curl|Debian|curl|the proxy tests|
		traefik|traefik|conda-forge|traefik=3.7.1|the proxy tests|
		current-caddy|bin/current-caddy/bin/caddy|conda-forge, apart|caddy=2.11.2|the proxy tests|
		old-traefik|bin/old-traefik/bin/traefik|conda-forge, apart|traefik=2.11.2|the proxy tests|
		grpcurl|grpcurl|conda-forge|grpcurl=1.9.3|the proxy tests|
		wrk|wrk|Debian|wrk|the load tool test and make bench-peers|
		h2load|h2load|Debian|nghttp2-client|make bench-peers|
		redis|redis-server|Debian|redis-server|make bench-peers and make suite NAME=clients|
		varnish|varnishd /usr/sbin/varnishd|Debian|varnish|the tests of recipes and make bench-peers|
		trafficserver|traffic_server|Debian|trafficserver|the tests of recipes and make bench-peers|
		apache|apache2 /usr/sbin/apache2|Debian|apache2-bin|the tests of recipes|
		wordpress|/usr/share/wordpress/wp-content/themes/twentytwentyone/index.php|Debian|php php-fpm php-mysql mariadb-server-core wordpress wordpress-theme-twentytwentyone|the tests of recipes|
		ip|ip /usr/sbin/ip|Debian|iproute2|the test of the UDP send buffer, and make suite NAME=machines|
		qemu|qemu-aarch64-static qemu-aarch64|Debian|qemu-user-static|running the arm64 golden-hash test|
		helm|helm|conda-forge|kubernetes-helm=4.2.0|make suite NAME=kube|kube
		kubernetes|kube-apiserver|conda-forge|kubernetes-server=1.34.3|make suite NAME=kube|kube
		etcd|etcd|conda-forge|etcd=3.4.16|make suite NAME=kube|kube
		node|npm|conda-forge|nodejs=26|make suite NAME=sdks|sdks
		client-tools|bin/client-tools/bin/mypy|conda-forge, apart|nodejs=26 python=3.11 pip flit-core=4.0.2 h11=0.16 limits=5.8.0 flask=3.1 flask-limiter=3.13 redis-py=7.4 mypy=2.3.0 ruff=0.16.9|make suite NAME=clients and make package|clients
		engine|dockerd|Debian|docker.io|make suite NAME=docker|docker
		compose|docker-compose|Debian|docker-compose|make suite NAME=docker|docker
		nft|nft|Debian|nftables|the suites docker and machines|docker
		prometheus|promtool|Debian|prometheus|checking the alerts in the suites alerts, docker and incidents|docker
		mmdebstrap|mmdebstrap|Debian|mmdebstrap|make suite NAME=package|package
		nspawn|systemd-nspawn|Debian|systemd-container|make suite NAME=package|package
	LIST
}

# present COMMANDS: succeeds if one of them is on the PATH, among the project's tools, or a file.
present() {
	for command in $1; do
		if command -v "$command" >/dev/null 2>&1 || [ -x "$tools/bin/$command" ] || [ -f "$command" ]; then
			return 0
		fi
	done
	return 1
}

# skipped NAME: succeeds if SETUP_SKIP lists the dependency.
skipped() {
	case " ${SETUP_SKIP:-} " in
	*" $1 "*) return 0 ;;
	esac
	return 1
}

# wanted GROUP: succeeds if the group is listed in SETUP_ONLY. Without SETUP_ONLY, it succeeds if the
# group is empty or listed in SETUP_WITH.
wanted() {
	case " ${SETUP_ONLY:-${SETUP_WITH:-}} " in
	*" $1 "*) return 0 ;;
	esac
	[ -z "$1${SETUP_ONLY:-}" ]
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

# missing SOURCE: prints the source's lines of needs() that are neither installed nor skipped.
missing() {
	needs | while IFS='|' read -r name commands source packages reason group; do
		if [ "$source" = "$1" ] && wanted "$group" && ! skipped "$name" && ! present "$commands"; then
			echo "$name|$source|$packages|$reason"
		fi
	done
}

# tell LINES: reports the missing dependency on each line of missing().
tell() {
	echo "$1" | while IFS='|' read -r name source packages reason; do
		echo "setup: missing $name ($source: $packages), needed for $reason; that test is skipped without it"
	done
}

# packages LINES: prints the packages of all lines on one line.
packages() {
	echo "$1" | cut -d'|' -f3 | paste -sd ' ' -
}

# from_forge LINES: installs from conda-forge. A failure is only reported, since other tests can still run.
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

# from_forge_apart LINES: installs each into bin/NAME, where it shadows no other release of its program.
from_forge_apart() {
	if ! command -v micromamba >/dev/null 2>&1; then
		tell "$1"
		return 0
	fi
	echo "$1" | while IFS='|' read -r name source package reason; do
		echo "setup: installing $package into bin/$name" >&2
		rm -rf "bin/${name:?}"
		# shellcheck disable=SC2086
		quietly micromamba create -y -p "$PWD/bin/$name" --override-channels -c conda-forge $package ||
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
	# Only tests may start the installed daemons, which would otherwise take ports 80 and 443.
	# policy-rc.d stops packages from starting them, and runlevel 1 stops init scripts that
	# ignore policy-rc.d. The daemons are also disabled for the next boot.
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

# from_newer_debian LINES: unpacks packages of a newer Debian. A failure is only reported.
from_newer_debian() {
	if [ ! -e /etc/debian_version ]; then
		tell "$1"
		return 0
	fi
	echo "setup: unpacking a newer $(packages "$1") into bin/current" >&2
	quietly scripts/current-proxies.sh || tell "$1"
}

# from_npm DIR: installs the packages of a lock file, unless npm's own record shows that they are installed.
from_npm() {
	if present npm && [ -z "$(find "$1/node_modules/.package-lock.json" -newer "$1/package-lock.json" 2>/dev/null)" ]; then
		echo "setup: installing $1/node_modules" >&2
		quietly npm ci --prefix "$1" --ignore-scripts --no-audit --no-fund
	fi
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
PATH="$PWD/$tools/bin:$PATH:$PWD/bin/client-tools/bin"
if wanted sdks; then
	from_npm testbed/sdks
fi
if wanted clients; then
	from_npm clients/node
	from_npm testbed/clients
fi
