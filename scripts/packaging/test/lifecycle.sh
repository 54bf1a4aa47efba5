#!/usr/bin/env bash
# Tests the package as an operator uses it, from install to purge. scripts/package-test.sh
# runs this inside its container.
set -eEu
cd /test
config=/etc/subak/subak.yaml
dropins=/etc/systemd/system/subak.service.d
trap 'echo "line $LINENO failed: $BASH_COMMAND"; cat out; journalctl -u subak -n 30 -o cat' ERR

step() { echo "package-test: $*"; }
quietly() { "$@" >out 2>&1; }
fails() { ! quietly "$@"; }
property() { systemctl show --value -p "$1" subak; }
journal() { journalctl -o cat -t subak --since "@$since"; }

# prints PATTERN COMMAND...
prints() {
    quietly "${@:2}" || true
    grep -qE -- "$1" out
}

eventually() {
    local deadline=$((SECONDS + 60))
    until "$@"; do
        ((SECONDS < deadline)) || return 1
        sleep 0.1
    done
}

# refuses PATTERN: the start fails with that advice, and systemd does not try again.
refuses() {
    since=$EPOCHREALTIME
    fails systemctl start subak
    eventually prints "$1" journal
    journal | tail -n 1 | sed 's|^|    |' | grep -E "$1"
    [[ $(property SubState) == failed && $(property ExecMainStatus) == 78 ]]
}

# An address for gossip to discover. The container has no link to the outside.
ip link add lan type veth peer name switch
ip address add 10.0.0.1/24 dev lan
ip link set lan up
ip link set switch up
mkdir -p $dropins

step "install"
(cd new && sha256sum --quiet -c SHA256SUMS)
quietly dpkg -i new/*.deb
[[ $(property ActiveState) == inactive && $(property UnitFileState) == disabled ]]
[[ $(stat -c '%U:%G %a' /etc/subak) == "root:subak 750" ]]
quietly ls /usr/share/{subak/{nginx.lua,haproxy.lua,alerts.yml,dashboard.json,prometheus.yml},man/man1/subak-run.1.gz,bash-completion/completions/subak,zsh/vendor-completions/_subak}
[[ -s /usr/share/subak/nginx.lua && -s /usr/share/subak/haproxy.lua ]]
quietly systemd-analyze verify --man=no subak.service
[[ ! -s out ]]
quietly systemd-analyze security --offline=yes --threshold=20 subak.service
tar -xzOf new/*_linux_*.tar.gz --wildcards '*/bin/subak' | cmp - /usr/bin/subak
grep -q "$(sha256sum </usr/bin/subak | cut -c1-64)" new/*.cdx.json
tar -xOf new/*.image.tar --wildcards '*.tar.gz' | tar -xzO usr/bin/subak | cmp - /usr/bin/subak

step "an unedited file"
refuses 'only comments.*uncomment'
sed -i 's/^#//' $config
quietly subak config check $config

step "the quick start"
subak config example --short >$config
quietly systemctl enable --now subak
eventually prints '^HTTP/1.1 502' curl -si 127.0.0.1:8080 # admitted; there is no backend
sed -i 's|500/s|2/s|' $config
systemctl reload subak
eventually prints '^HTTP/1.1 429' curl -si '127.0.0.1:8080/[1-20]'
quietly dpkg --purge subak

step "the previous release, in a cluster on port 80"
quietly dpkg -i old/*.deb
systemctl daemon-reload
cat >$config <<YAML
cluster: {name: edge, data_dir: /var/lib/subak}
gossip: {seeds: ["10.0.0.1:7946", "10.0.0.1:7948"], key_file: /etc/subak/gossip.keys}
nodes: [{name: ams}, {name: fra}]
budgets:
  - {name: api, limit: 10/s, classes: [{name: high, reserve: 80%}, {name: low, reserve: 20%}]}
listeners:
  - name: web
    listen: 0.0.0.0:80
    trusted_peers: [10.0.0.0/8]
    default: {budget: api, class: high}
YAML
echo SUBAK_NODE=ams >>/etc/subak/subak.env
subak keygen >/etc/subak/gossip.keys
sed 's/:80$/:81/' $config >fra.yaml
subak run -c fra.yaml --node fra --bootstrap --gossip-listen 10.0.0.1:7948 --admin-listen 127.0.0.1:7949 \
    --cluster-data-dir fra >fra.log 2>&1 &
peer=$!
systemctl set-environment SUBAK_CLUSTER_STATE=new
quietly systemctl enable --now subak
systemctl unset-environment SUBAK_CLUSTER_STATE
eventually quietly subak status
# This limit is only in the state, not in the file.
sed 's|10/s|14/s|' $config >change.yaml
eventually quietly subak apply -f change.yaml --wait

step "upgrade keeps the configuration and the state"
sha256sum /etc/subak/* >sums
kill -STOP $peer # otherwise the node could get the limit from its peer
quietly dpkg -i new/*.deb
eventually prints '"limit": 14,' subak status --json
kill -CONT $peer
pid=$(property MainPID)
[[ /proc/$pid/exe -ef /usr/bin/subak && $(stat -c %U "/proc/$pid") == subak && $(property UnitFileState) == enabled ]]
sha256sum --quiet -c sums

step "the sandboxed node gossips, admits and refuses"
eventually quietly subak status
eventually prints '^20[04]$' curl -so /dev/null -w '%{http_code}\n' 127.0.0.1/v1/check
eventually prints '^HTTP/1.1 403' curl -si '127.0.0.1/v1/check?[1-100]'
prints '^process_start_time_seconds' curl -s 127.0.0.1:7947/metrics
prints '^CapEff:\s0+400$' cat "/proc/$pid/status"
prints '^500000$' cat "/proc/$pid/timerslack_ns"

step "reload"
sed -i 's|10/s|fast|' $config
fails systemctl reload subak
sed -i 's|fast|18/s|; s|name: edge|name: other|' $config # valid, but the cluster refuses it
fails systemctl reload subak
prints 'cluster.name' property StatusText
sed -i 's|name: other|name: edge|' $config
systemctl reload subak
eventually prints '"limit": 18,' subak status --json --admin 127.0.0.1:7949
[[ $(property MainPID) == "$pid" ]]
systemctl stop subak
[[ $(property Result) == success ]]

step "a missing key"
mv /etc/subak/gossip.keys .
refuses 'gossip.key_file: .*subak keygen'
mv gossip.keys /etc/subak

step "a port in use"
sed -i 's/:80$/:81/' $config
refuses 'listen.*already in use.*another port'
sed -i 's/:81$/:80/' $config

step "state of another owner"
chown root /var/lib/subak/*
refuses 'cluster.data_dir: .*chown'
chown -R subak: /var/lib/subak

step "restart after a crash"
systemctl start subak
kill -KILL "$(property MainPID)"
eventually prints '^1$' property NRestarts
eventually quietly subak health --live

step "remove and purge"
quietly dpkg --remove subak
[[ $(property MainPID) == 0 && ! -e /usr/bin/subak && -s $config && -n $(ls /var/lib/subak) ]]
quietly dpkg --purge subak
[[ ! -e $config && ! -e /var/lib/subak && -z $(find /etc/systemd -name subak.service) ]]
kill -KILL $peer
touch passed
