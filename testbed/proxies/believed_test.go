//go:build slow

package proxies

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

// This file checks that a client cannot choose the host, path, method or address under which a node
// counts its request. Each proxy trusts balancerAddr as a load balancer. From that address the tests
// send what a balancer would: the client's own headers, with the client appended to X-Forwarded-For.

const (
	balancerAddr = "127.0.0.1"
	directAddr   = "127.0.0.2"    // a client that reaches the proxy without the balancer
	openClient   = "198.51.100.7" // a client of the balancer
	closedClient = "198.51.100.8" // a client of the balancer, all of whose requests are refused
)

const believingNode = `
cluster: {name: hosts, single: true, data_dir: %q}
node: {name: here}
gossip: {listen: %q, term: 3s, profile: local}
admin: {listen: "unix:%s"}
nodes: [{name: here, weight: 1}]
listeners:
  - name: edge
    listen: %s
    on_unknown: allow
    %s
`

// These two refuse the same requests. A proxy with quotas applies rules itself, and asks its node
// about key limits.
const (
	closedByRules = `    rules:
      - {match: {host: shop.example}, budget: empty}
      - {match: {host: Bücher.example.}, budget: empty}
      - {match: {path: "/closed*"}, budget: empty}
      - {match: {method: [DELETE]}, budget: empty}
      - {match: {network: [` + closedClient + `/32]}, budget: empty}
budgets: [{name: empty, limit: 0.001/s}]
`
	closedByKeys = `key_limits:
  - {name: site, per: {host: true}, limit: 9999/s, keys: {shop.example: blocked, Bücher.example.: blocked}}
  - {name: other, per: {client: true}, limit: blocked, match: [{path: "/closed*"}, {method: [DELETE]}, {network: [` + closedClient + `/32]}]}
`
)

// balancedProxy is a proxy that trusts a load balancer. It fails open where it can, so that a check
// that a client has made fail shows as an admission.
type balancedProxy struct {
	name, listener, limits string
	start                  func(r *stage) *rig.Process
	seesOnlyTheBalancer    bool
}

// The fields of the node's listener.
const (
	with403    = "check: {enabled: true, refusal_status: 403}\n    trusted_hops: 1"
	with429    = "check: {enabled: true, refusal_status: 429}\n    trusted_hops: 1"
	twoHops    = "check: {enabled: true, refusal_status: 429}\n    trusted_hops: 2"
	withQuotas = "quota: {enabled: true}"
)

func balancedProxies() []balancedProxy {
	all := []balancedProxy{
		{"caddy/guide", twoHops, closedByKeys, balancedCaddy("caddy", caddyGuide), false},
		{"caddy/snippet", twoHops, closedByKeys, balancedCaddy("caddy", caddySnippet), false},
		{"caddy current/guide", twoHops, closedByKeys, balancedCaddy(currentCaddy, caddyGuide), false},
		{"caddy current/snippet", twoHops, closedByKeys, balancedCaddy(currentCaddy, caddySnippet), false},
		{"traefik/guide", with429, closedByKeys, balancedTraefikGuide, true},
		{"traefik/snippet", with429, closedByKeys, balancedTraefikSnippet, true},
		{"traefik old/guide", with429, closedByKeys, balancedOldTraefik, true},
	}
	for _, current := range []bool{false, true} {
		add := func(name, form, listener, limits string, start func(*stage) *rig.Process) {
			all = append(all, balancedProxy{withRelease(name, current) + "/" + form, listener, limits, func(r *stage) *rig.Process {
				r.current = current
				return start(r)
			}, false})
		}
		add("nginx", "guide", with403, closedByKeys, balancedNginxGuide)
		add("nginx", "snippet", with403+"\n    refusal_page: true", closedByKeys, balancedNginxSnippet)
		add("nginx", "quotas", withQuotas, closedByRules, balancedNginxWithQuotas)
		add("nginx", "quotas and keys", withQuotas, closedByKeys, balancedNginxWithQuotas)
		add("haproxy", "guide", with429, closedByKeys, balancedHAProxyGuide)
		add("haproxy", "quotas", withQuotas, closedByRules, balancedHAProxyWithQuotas)
		add("haproxy", "quotas and keys", withQuotas, closedByKeys, balancedHAProxyWithQuotas)
	}
	return all
}

func caddyGuide(r *stage, site string) string {
	return replaceOnce(r.t, caddyFile(r.t, r, patient), "example.com {", site)
}

func caddySnippet(r *stage, site string) string {
	text, added := r.snippet("caddy", "--fallback", "pass")
	return strings.ReplaceAll(text, "dial_timeout 1500ms", "dial_timeout 30s") + site + "\n" + added + "reverse_proxy " + r.origin.addr + "\n}\n"
}

func balancedCaddy(release string, file func(r *stage, site string) string) func(*stage) *rig.Process {
	return func(r *stage) *rig.Process {
		_, port, _ := strings.Cut(r.site, ":")
		text := file(r, "http://:"+port+" {\nbind 127.0.0.1")
		if release == currentCaddy {
			return r.runCaddy(release, "{\nadmin off\nauto_https off\nservers {\ntrusted_proxies static "+balancerAddr+"\n}\n}\n"+text)
		}
		// Caddy 2.6.2 has no such global option.
		return r.runCaddy(release, "{\nadmin off\nauto_https off\n}\n"+strings.ReplaceAll(text, "header_up -X-Original-URI", "header_up -X-Original-URI\ntrusted_proxies "+balancerAddr))
	}
}

func balancedTraefik(r *stage, release, static, dynamic string) *rig.Process {
	static += fmt.Sprintf("  web: {address: %q, forwardedHeaders: {trustedIPs: [%s/32]}}\nproviders:\n  file: {directory: %s/dynamic}\n", r.site, balancerAddr, r.dir)
	if err := os.Mkdir(r.dir+"/dynamic", 0o755); err != nil {
		r.t.Fatal(err)
	}
	r.write("dynamic/subak.yaml", dynamic)
	return launchTraefik(r.t, r, release, static)
}

func balancedTraefikGuide(r *stage) *rig.Process {
	r.listeners[traefikAddr] = fleet.FreeAddress(r.t)
	_, added := r.snippet("traefik")
	dynamic := replaceOnce(r.t, traefikFile(r.t, r, patient), "Host(`example.com`)", "PathPrefix(`/`)")
	return balancedTraefik(r, "traefik", replaceOnce(r.t, added, traefikAddr, r.listeners[traefikAddr]), dynamic)
}

func balancedTraefikSnippet(r *stage) *rig.Process {
	free := strings.NewReplacer(traefikAddr, fleet.FreeAddress(r.t),
		"  routers:\n", "  routers:\n    site: {rule: PathPrefix(`/`), entryPoints: [web], middlewares: [subak], service: site}\n",
		"  services:\n", "  services:\n    site: {loadBalancer: {servers: [{url: 'http://"+r.origin.addr+"'}]}}\n")
	text, added := r.snippet("traefik", "--fallback", "pass")
	return balancedTraefik(r, "traefik", free.Replace(added), patient.waits(r.t, free.Replace(text), "dialTimeout:"))
}

func balancedOldTraefik(r *stage) *rig.Process {
	return balancedTraefik(r, oldTraefik, "entryPoints:\n", r.addressed("traefik-old.yaml")+
		"  routers: {site: {rule: PathPrefix(`/`), middlewares: [unforged, subak], service: site}}\n"+
		"  services: {site: {loadBalancer: {servers: [{url: 'http://"+r.origin.addr+"'}]}}}\n")
}

const nginxTrustsBalancer = "set_real_ip_from " + balancerAddr + ";\nreal_ip_header X-Forwarded-For;\n"

func balancedNginxGuide(r *stage) *rig.Process {
	return runNginx(r, "", 1, nginxTrustsBalancer+nginxFile(r.t, r, patient))
}

func balancedNginxSnippet(r *stage) *rig.Process {
	text, _ := r.snippet("nginx")
	server, _ := r.snippet("nginx", "--server", "--fallback", "pass")
	server = strings.ReplaceAll(server, " 100ms;", " 30s;")
	return runNginx(r, "", 1, fmt.Sprintf("%s%sserver { listen %s;\n%slocation @site { proxy_pass http://%s; } }", nginxTrustsBalancer, text, r.site, server, r.origin.addr))
}

func balancedNginxWithQuotas(r *stage) *rig.Process {
	text, _ := r.snippet("nginx", "--module", r.module("nginx"))
	d := r.quotaProxy("nginx")
	d.startNginx(1, text+nginxTrustsBalancer)
	return d.process
}

const haproxyTrustsBalancer = "http-request set-src req.hdr_ip(x-forwarded-for,-1) if { src " + balancerAddr + " }\n    "

func balancedHAProxyGuide(r *stage) *rig.Process {
	text := replaceOnce(r.t, haproxyFile(r.t, r, patient), "http-request lua.subak", haproxyTrustsBalancer+"http-request lua.subak")
	return r.startProxy(r.program("haproxy"), "-db", "-f", r.write("haproxy.cfg", text))
}

func balancedHAProxyWithQuotas(r *stage) *rig.Process {
	file := r.write("haproxy.cfg", fmt.Sprintf(haproxySite, 1, r.dir, r.site, haproxyTrustsBalancer+"# subak", r.origin.addr))
	r.snippet("haproxy", "--module", r.module("haproxy"), "--into", file)
	return r.startProxy(r.program("haproxy"), "-db", "-f", file)
}

// sendRaw sends the lines of a request's head unchanged, directly or as the balancer would for
// client. It returns the status.
func (r *stage) sendRaw(client string, lines ...string) int {
	r.t.Helper()
	from, head := client, strings.Join(lines, "\r\n")
	if client != directAddr {
		from = balancerAddr
		head += "\r\nX-Forwarded-For: " + client
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	c, err := dialer.Dial("tcp", r.site)
	if err != nil {
		r.t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprint(c, head, "\r\n\r\n")
	res, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		r.t.Fatalf("%q: %v", lines, err)
	}
	defer res.Body.Close()
	return res.StatusCode
}

func (r *stage) wantRaw(want int, client string, lines ...string) {
	r.t.Helper()
	if got := r.sendRaw(client, lines...); got != want {
		r.t.Errorf("%q from %s: got %d, want %d", lines, client, got, want)
	}
}

func TestAClientCannotChooseHowItsRequestIsCounted(t *testing.T) {
	t.Parallel()
	for _, p := range balancedProxies() {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			r := prepareStage(t)
			r.waits = true
			gossip := r.listeners[nginxListener]
			r.listeners[nginxListener] = r.listeners[proxyListener]
			r.write("subak.yaml", fmt.Sprintf(believingNode, r.dir+"/data", gossip, r.dir+"/admin.sock", r.listeners[proxyListener], p.listener)+p.limits)
			r.launchReady()
			r.until(p.start(r), "its first decisions", func() bool {
				return r.sendRaw(directAddr, "GET /closed HTTP/1.1", "Host: open.example") == http.StatusTooManyRequests &&
					r.sendRaw(directAddr, "GET / HTTP/1.1", "Host: open.example") == http.StatusOK
			})
			for _, client := range []string{directAddr, openClient} {
				r.checkForgedHeaders(client)
				r.checkHosts(client, p)
				r.checkTwoHosts(client, p)
			}
			if !p.seesOnlyTheBalancer {
				r.wantRaw(http.StatusTooManyRequests, closedClient, "GET / HTTP/1.1", "Host: open.example", "X-Forwarded-For: "+openClient)
			}
		})
	}
}

// describing returns the headers with which some proxy describes a request.
func describing(method, host, path, client string) []string {
	return []string{
		"X-Forwarded-Host: " + host, "X-Original-Host: " + host, "X-Forwarded-Server: " + host, "X-Subak-Host: " + host,
		"X-Forwarded-Uri: " + path, "X-Original-URI: " + path, "X-Original-Url: " + path, "X-Forwarded-Prefix: " + path,
		"X-Forwarded-Method: " + method, "X-Original-Method: " + method,
		"X-Forwarded-For: " + client, "X-Real-Ip: " + client, "Forwarded: for=" + client + ";host=" + host,
		"Connection: X-Forwarded-Host", "Connection: X-Forwarded-Uri", "Connection: X-Forwarded-Method", "Connection: X-Original-URI",
	}
}

func (r *stage) checkForgedHeaders(client string) {
	harmless := describing("GET", "open.example", "/", openClient)
	for _, forged := range append(harmless, strings.Join(harmless, "\r\n")) {
		r.wantRaw(http.StatusTooManyRequests, client, "GET / HTTP/1.1", "Host: shop.example", forged)
		r.wantRaw(http.StatusTooManyRequests, client, "GET /closed HTTP/1.1", "Host: open.example", forged)
		r.wantRaw(http.StatusTooManyRequests, client, "DELETE / HTTP/1.1", "Host: open.example", forged)
	}
	others := describing("DELETE", "shop.example", "/closed", closedClient)
	for _, forged := range append(others, strings.Join(others, "\r\n")) {
		r.wantRaw(http.StatusOK, client, "GET / HTTP/1.1", "Host: open.example", forged)
	}
}

func (r *stage) checkHosts(client string, p balancedProxy) {
	for _, host := range []string{"SHOP.example", "shop.example.", "shop.example:", "shop.example.:0080", "xn--bcher-kva.example"} {
		r.wantRaw(http.StatusTooManyRequests, client, "GET / HTTP/1.1", "Host: "+host)
	}
	for _, host := range []string{"Open.example.:8080", "a_b", "192.0.2.1:80", "[2001:DB8:0::1]:80"} {
		r.wantRaw(http.StatusOK, client, "GET / HTTP/1.1", "Host: "+host)
	}
	for _, host := range []string{
		"shop.example..", "shop.example..:80", "shop..example", ".shop.example", "shop.example:x", "shop.example:80:80", "shop.example:99999",
		"shop.example:8.0", "shop%2eexample", "shop.example,a", "a, shop.example", "a@shop.example", "shop.example/", "shop.example x",
		"shop.example\tx", "shop.example\\", "shop.example;", "bücher.example", "[shop.example]", "[::1", "*.example",
	} {
		want := http.StatusBadRequest
		if strings.HasPrefix(p.listener, with403) && strings.ContainsAny(host, "@\\ü") {
			want = http.StatusInternalServerError // the check is no valid HTTP, and auth_request cannot pass on a 400
		}
		r.wantRaw(want, client, "GET / HTTP/1.1", "Host: "+host)
	}
}

// checkTwoHosts checks requests that name a host twice. nginx can give both to the origin, whereas
// some proxies replace the Host header with the host of the target.
func (r *stage) checkTwoHosts(client string, p balancedProxy) {
	replacesHost := strings.HasPrefix(p.name, "caddy") || strings.HasPrefix(p.name, "traefik")
	for _, lines := range [][]string{
		{"GET http://shop.example/ HTTP/1.1", "Host: open.example"},
		{"GET http://shop.example../ HTTP/1.1", "Host: shop.example.."},
		{"GET x:http://shop.example/ HTTP/1.1", "Host: open.example"},
		{"GET http://open.example/ HTTP/1.1", "Host: shop.example"},
		{"GET / HTTP/1.1", "Host: open.example", "Host: shop.example"},
	} {
		replaced := replacesHost && strings.Contains(lines[0], "open.example")
		if got := r.sendRaw(client, lines...); got < http.StatusBadRequest && !replaced {
			r.t.Errorf("%q from %s: got %d, want a refusal", lines, client, got)
		}
	}
}
