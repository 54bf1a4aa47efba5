//go:build slow

package proxies

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/operator"
)

// This file follows the node's advice about whom to trust. Visitors pass a CDN with four addresses, and then a
// private load balancer. The tests send what that balancer would, on connections that it reuses.

const (
	ownBalancer = "127.0.0.2"
	ownCDN      = "203.0.113.0/24"
	stranger    = "127.0.0.3" // reaches the frontend directly
	eachClient  = 5           // requests that the limit admits
)

const advisedNode = `
cluster: {name: shop, single: true}
node: {name: here}
nodes: [{name: here}]
gossip: {listen: %q, profile: local}
admin: {listen: "unix:%s/admin.sock"}
key_limits: [{name: each, per: {client: true}, limit: 5/hour%s}]
listeners:
  - name: web
    listen: %s
    %s
`

// trust is what an operator has changed after reading some advice.
type trust struct {
	listener []string // fields of the node's listener
	proxy    string   // lines of nginx or HAProxy
	networks []string // for Caddy or Traefik
}

// follow turns the words of some advice into settings. It adds nothing that they do not say.
func follow(advice string) (s trust) {
	networks := []string{ownBalancer + "/32"}
	if strings.Contains(advice, "NETWORK") || strings.Contains(advice, "must append to X-Forwarded-For") {
		networks = append(networks, ownCDN)
	}
	find := func(pattern string) []string { return regexp.MustCompile(pattern).FindAllString(advice, -1) }
	for _, line := range find(`set_real_ip_from [\w./]+|real_ip_(header|recursive) [\w-]+`) {
		for _, network := range networks {
			s.proxy += strings.Replace(line, "NETWORK", network, 1) + ";\n"
			if !strings.Contains(line, "NETWORK") {
				break
			}
		}
	}
	for _, line := range find(`http-request set-src .*? }`) {
		line = strings.Replace(line, "NETWORKS", strings.Join(networks, " "), 1) + "\n"
		s.proxy += line
		if strings.Contains(advice, "with -2 for a second") {
			s.proxy += strings.Replace(line, "-1", "-2", 1)
		}
	}
	if find(`trusted_proxies|trustedIPs`) != nil {
		s.networks = networks
	}
	s.listener = find(`trusted_hops: (auto|\d)|client_header: [A-Z][\w-]+`)
	if find(`(in|to|add) trusted_peers|list here`) != nil {
		if strings.Contains(advice, "'s own address") {
			networks = append(slices.Clone(networks), "127.0.0.1/32")
		}
		s.listener = append(s.listener, "trusted_peers: ["+strings.Join(networks, ", ")+"]")
	}
	return s
}

// advisedFrontend is a frontend with the files of subak snippet.
type advisedFrontend struct {
	name, listener string
	start          func(r *stage, s trust) *rig.Process // nil for the node's own proxy
}

const toOrigin = "backends: [{url: 'http://" + originAddr + "'}]"

func advisedFrontends() []advisedFrontend {
	all := []advisedFrontend{
		{"subak", toOrigin, nil},
		{"nginx", withQuotas, advisedNginx},
		{"haproxy", withQuotas, advisedHAProxy},
		{"traefik", with429, advisedTraefik},
		{"cache", toOrigin + "\n    behind_cache: true", advisedCache},
	}
	if !tier.Full() {
		return all
	}
	current := func(start func(*stage, trust) *rig.Process) func(*stage, trust) *rig.Process {
		return func(r *stage, s trust) *rig.Process {
			r.current = true
			return start(r, s)
		}
	}
	return append(all,
		advisedFrontend{"nginx without Lua", with403, advisedNginxWithoutLua},
		advisedFrontend{"nginx current", withQuotas, current(advisedNginx)},
		advisedFrontend{"haproxy current", withQuotas, current(advisedHAProxy)},
		advisedFrontend{"caddy", with429, advisedCaddy},
		advisedFrontend{"caddy current", with429, current(advisedCaddy)},
	)
}

func advisedNginx(r *stage, s trust) *rig.Process {
	text, _ := r.snippet("nginx", "--module", r.module("nginx"))
	d := r.quotaProxy("nginx")
	d.startNginx(1, text+s.proxy)
	return d.process
}

func advisedNginxWithoutLua(r *stage, s trust) *rig.Process {
	text, _ := r.snippet("nginx")
	server, _ := r.snippet("nginx", "--server", "--fallback", "refuse")
	server = strings.ReplaceAll(server, " 100ms;", " 30s;")
	return runNginx(r, "", 1, fmt.Sprintf("%s%sserver { listen %s;\n%slocation @site { proxy_pass http://%s; } }", s.proxy, text, r.site, server, r.origin.addr))
}

func advisedHAProxy(r *stage, s trust) *rig.Process {
	file := r.write("haproxy.cfg", fmt.Sprintf(haproxySite, 1, r.dir, r.site, s.proxy+"# subak", r.origin.addr))
	r.snippet("haproxy", "--module", r.module("haproxy"), "--into", file)
	return r.startProxy(r.program("haproxy"), "-db", "-f", file)
}

func advisedCaddy(r *stage, s trust) *rig.Process {
	text, _ := r.snippet("caddy", "--fallback", "refuse")
	release, global, networks := "caddy", "", strings.Join(s.networks, " ")
	if r.current {
		release = currentCaddy
	}
	if networks != "" && r.current {
		global = "servers {\ntrusted_proxies static " + networks + "\n}\n"
	} else if networks != "" {
		text = strings.ReplaceAll(text, "header_up -X-Original-URI", "header_up -X-Original-URI\ntrusted_proxies "+networks)
	}
	return r.runCaddy(release, fmt.Sprintf("{\nadmin off\nauto_https off\n%s}\nimport %s\nhttp://%s {\n%sreverse_proxy %s\n}\n",
		global, r.writeCaddySnippet(text), r.site, operator.LinesToAdd(text), r.origin.addr))
}

func advisedTraefik(r *stage, s trust) *rig.Process {
	if err := os.RemoveAll(r.dir + "/dynamic"); err != nil {
		r.t.Fatal(err)
	}
	text, added := r.snippet("traefik", "--fallback", "refuse")
	return traefikBehind(r.t, r, patient.waits(r.t, text, "dialTimeout:"), added, strings.Join(s.networks, ", "))
}

// advisedCache has the lines of the guide that describe the visitor. The origin stands for its second listener.
func advisedCache(r *stage, s trust) *rig.Process {
	return runNginx(r, "", 1, fmt.Sprintf(`%sserver { listen %s; location / { proxy_pass http://%s;
proxy_set_header Subak-Client $proxy_add_x_forwarded_for; proxy_set_header Subak-Host $host; } }`, s.proxy, r.site, r.listeners[proxyListener]))
}

// advisedSite is a running frontend, with clients at the balancer's and the stranger's address.
type advisedSite struct {
	*stage
	frontend advisedFrontend
	proxy    *rig.Process
	clients  map[string]*http.Client
	visitors atomic.Int64

	limitFields string // further fields of the key limit
}

func startAdvised(t *testing.T, f advisedFrontend, s trust) *advisedSite {
	a := &advisedSite{stage: prepareStage(t), frontend: f, clients: map[string]*http.Client{}}
	a.waits = true
	if f.start == nil {
		a.site = a.listeners[proxyListener]
	}
	for _, from := range []string{ownBalancer, stranger} {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
		a.clients[from] = &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext}}
	}
	t.Cleanup(a.closeConnections)
	a.writeListener(s.listener)
	a.launchReady()
	a.restartProxy(s)
	return a
}

func (a *advisedSite) closeConnections() {
	for _, c := range a.clients {
		c.CloseIdleConnections()
	}
}

func (a *advisedSite) writeListener(fields []string) {
	own := strings.Replace(a.frontend.listener, originAddr, a.origin.addr, 1)
	if strings.Contains(strings.Join(fields, ""), "trusted_hops") {
		own, _, _ = strings.Cut(own, "\n    trusted_hops")
	}
	listener := strings.Join(append([]string{own}, fields...), "\n    ")
	a.write("subak.yaml", fmt.Sprintf(advisedNode, a.listeners[nginxListener], a.dir, a.limitFields, a.listeners[proxyListener], listener))
}

// apply keeps the node running, so that its alarms must end by themselves.
func (a *advisedSite) apply(s trust) {
	reloads := func() float64 { return a.metric("budget_config_reloads_total") }
	before := reloads()
	a.writeListener(s.listener)
	if err := a.node.Signal(syscall.SIGHUP); err != nil {
		a.t.Fatal(err)
	}
	a.until(a.node, "the reload", func() bool { return reloads() > before })
	if a.metric("budget_config_last_reload_successful") != 1 {
		a.t.Fatalf("the node rejects %q", s.listener)
	}
	a.restartProxy(s)
}

func (a *advisedSite) restartProxy(s trust) {
	a.closeConnections()
	if a.frontend.start == nil {
		return
	}
	if a.proxy != nil {
		fleet.KillGroup(a.proxy)
		a.until(a.node, "the proxy's end", func() bool { return !a.machine.Listens(a.site) })
	}
	a.proxy = a.frontend.start(a.stage, s)
	a.until(a.proxy, "a limit", func() bool { return send(a.t, "GET", a.url("/"), "").StatusCode != http.StatusOK })
}

// served sends requests whose headers have # replaced by a new visitor's number, and % by one of the CDN's. It returns
// how many have passed.
func (a *advisedSite) served(requests int, from string, header ...string) (passed int) {
	for range requests {
		n := a.visitors.Add(1)
		numbers := strings.NewReplacer("#", fmt.Sprintf("198.18.%d.%d", n/250%250, n%250), "%", fmt.Sprint("203.0.113.", 1+n%4))
		res, err := request(a.clients[from], "GET", a.url("/"), "", strings.Split(numbers.Replace(strings.Join(header, "\n")), "\n")...)
		switch {
		case err != nil:
			a.t.Error(err)
		case res.StatusCode == http.StatusOK:
			passed++
		case res.StatusCode != http.StatusTooManyRequests:
			a.t.Errorf("%q got %d: %s", header, res.StatusCode, res.body)
		}
	}
	return passed
}

func (a *advisedSite) wantServed(who string, want, requests int, from string, header ...string) {
	a.t.Helper()
	if got := a.served(requests, from, header...); got != want {
		a.t.Errorf("%s: %d of %d requests passed, want %d", who, got, requests, want)
	}
}

// alarmFix returns the advice of the alarm untrusted-proxy, or "".
func (a *advisedSite) alarmFix() string {
	for _, alarm := range a.server.Status().Alarms {
		if alarm.Kind == "untrusted-proxy" {
			_, fix, _ := strings.Cut(alarm.Words, "; fix: ")
			return fix
		}
	}
	return ""
}

func (a *advisedSite) status() string {
	out, _ := a.server.Run("status") // an alarm makes it fail
	return strings.Join(strings.Fields(out), " ")
}

// lies are all the headers in which a client can name another address, apart from X-Forwarded-For.
const lies = "CF-Connecting-IP: #\nTrue-Client-IP: #\nX-Real-IP: #\nX-Client-IP: #\nFastly-Client-IP: #\nSubak-Client: #"

// flood sends a liar's requests through the CDN until stop is called, which returns how many have passed.
func (a *advisedSite) flood(liar string) (stop func() int) {
	var done atomic.Bool
	var passed int
	var wg sync.WaitGroup
	wg.Go(func() {
		for sent := 0; sent < 200 || !done.Load(); sent++ {
			passed += a.served(1, ownBalancer, lies, "X-Forwarded-For: #, "+liar+", %")
		}
	})
	return func() int {
		done.Store(true)
		wg.Wait()
		return passed
	}
}

func TestTheFixOfAnUntrustedProxyServesAllVisitorsAndNoLiar(t *testing.T) {
	t.Parallel()
	for _, f := range advisedFrontends() {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			a := startAdvised(t, f, trust{})
			visitor := []string{"X-Forwarded-For: #, %", "CF-Connecting-IP: #"}
			var fix string
			a.until(a.node, "the alarm", func() bool {
				a.served(3, ownBalancer, visitor...)
				fix = a.alarmFix()
				return fix != ""
			})
			t.Log(fix)
			a.apply(follow(fix))

			a.wantServed("visitors", 40, 40, ownBalancer, visitor...)
			a.wantServed("visitors beside the CDN", 10, 10, ownBalancer, "X-Forwarded-For: #")
			a.wantServed("a liar at the balancer", eachClient, 20, ownBalancer, lies, "X-Forwarded-For: #, %, 192.0.2.1")
			a.wantServed("one with a line of its own", eachClient, 20, ownBalancer, lies, "X-Forwarded-For: #, %", "X-Forwarded-For: 192.0.2.2")
			a.wantServed("a liar at the CDN", eachClient, 20, ownBalancer, lies, "X-Forwarded-For: #, %, 192.0.2.3, %")
			// The node samples only some requests of each second.
			a.until(a.node, "the end of the alarm", func() bool {
				a.wantServed("more visitors", 5, 5, ownBalancer, visitor...)
				return t.Failed() || a.alarmFix() == ""
			})

			stop := a.flood("192.0.2.4")
			a.wantServed("visitors during a flood", 40, 40, ownBalancer, visitor...)
			status := a.status()
			if passed := stop(); passed != eachClient {
				t.Errorf("%d requests of a flood passed, want %d", passed, eachClient)
			}
			if strings.Contains(status, "untrusted-proxy") || strings.Contains(status, "may share one address") {
				t.Errorf("after the fix, the status is: %s", status)
			}
			a.subak("config", "check", "subak.yaml")
			if strings.Contains(a.warnings, "trusted_") {
				t.Errorf("after the fix, config check says: %s", a.warnings)
			}

			// A stranger with a private address can raise the alarm, but its advice stays the same.
			a.wantServed("a stranger", eachClient, 20, stranger, lies, "X-Forwarded-For: #, %")
			if again := a.alarmFix(); again != "" && again != fix {
				t.Errorf("a stranger has changed the advice to: %s", again)
			}
		})
	}
}

// In each case, the node has no evidence of a proxy, or too little.
func TestTheStatusAsksWhetherARefusedAddressIsABalancer(t *testing.T) {
	t.Parallel()
	listing := func(peers string) trust {
		return trust{listener: []string{"trusted_hops: auto", "trusted_peers: [" + peers + "]"}}
	}
	all := advisedFrontends()
	for name, c := range map[string]struct {
		frontend advisedFrontend
		trust    trust
		hops     string
	}{
		"one address of the CDN is listed": {all[0], listing(ownBalancer + "/32, 203.0.113.1/32"), "#, %"},
		"two balancers in a row":           {all[0], listing(ownBalancer + "/32"), "#, 203.0.113.1"},
		"one app behind Traefik":           {all[3], trust{}, "#"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := startAdvised(t, c.frontend, c.trust)
			var status string
			a.until(a.node, "a refused key", func() bool {
				a.served(40, ownBalancer, "X-Forwarded-For: "+c.hops)
				status = a.status()
				return strings.Contains(status, "subak key set") || strings.Contains(status, "behind it share")
			})
			for _, want := range []string{"your own load balancer or CDN?", "escape the limit", "frontends.md#behind-a-load-balancer"} {
				if !strings.Contains(status, want) {
					t.Errorf("the status lacks %q: %s", want, status)
				}
			}
			if setting := regexp.MustCompile(`[\d.]+/32`).FindString(status); setting != "" {
				t.Errorf("the status offers %s: %s", setting, status)
			}
		})
	}
}

// The manual's table is what the status and config check refer to.
func TestTheManualsSettingsForABalancerServeAllVisitorsAndNoLiar(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/reference/frontends.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(strings.ReplaceAll(string(page), "`", ""), "### Behind a load balancer")
	for _, f := range advisedFrontends() {
		if !tier.Full() && f.start != nil {
			continue
		}
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			row := regexp.MustCompile(`(?im)^\| (a )?` + strings.Fields(f.name)[0] + `\b.*`).FindString(section)
			a := startAdvised(t, f, follow("NETWORKS: "+row))
			a.wantServed("visitors", 40, 40, ownBalancer, "X-Forwarded-For: #, %")
			a.wantServed("a liar at the balancer", eachClient, 20, ownBalancer, lies, "X-Forwarded-For: #, %, 192.0.2.1")
			a.wantServed("a stranger", eachClient, 20, stranger, lies, "X-Forwarded-For: #, %")
		})
	}
}

// The balancer overwrites X-Real-IP. In the second case it also appends to X-Forwarded-For, which it otherwise passes on.
func TestBothFixesOfAClientHeaderBesideTrustedHopsKeepAClientToItsAddress(t *testing.T) {
	t.Parallel()
	const header, peers = "client_header: X-Real-IP", "trusted_peers: [" + ownBalancer + "/32, 127.0.0.1/32]"
	for _, f := range advisedFrontends() {
		if f.listener == withQuotas || strings.HasPrefix(f.name, "nginx") || !tier.Full() && f.start != nil {
			continue
		}
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			s := trust{listener: []string{header, peers, "trusted_hops: auto"}, networks: []string{ownBalancer + "/32"}}
			a := startAdvised(t, f, s)
			warnings := func() string { return a.subak("config", "check", "subak.yaml") + a.warnings }
			fixes := regexp.MustCompile(`If they all do, remove client_header.*? (trusted_hops: \w+).* overwrites X-Real-IP.*, set (trusted_hops: \d)(.*)`).
				FindStringSubmatch(strings.Join(strings.Fields(warnings()), " "))
			if fixes == nil {
				t.Fatalf("%d of a liar's 20 requests pass, and config check says: %s", a.served(20, ownBalancer, "X-Real-IP: 192.0.2.1", "X-Forwarded-For: #"), warnings())
			}
			name := "X-Real-IP"
			if f.name == "traefik" {
				a.writeListener([]string{header, peers, fixes[2]})
				said, err := a.machine.Run("subak", "snippet", "traefik", "subak.yaml")
				if err == nil || !strings.Contains(said, "another header") || !strings.Contains(fixes[3], "another header") {
					t.Errorf("config check adds %q, and the snippet says: %s", fixes[3], said)
				}
				name = "X-Client-IP"
			}
			s.listener = []string{"client_header: " + name, peers, fixes[2]}
			a.apply(s)
			a.wantServed("visitors", 20, 20, ownBalancer, name+": #")
			a.wantServed("a liar", eachClient, 20, ownBalancer, name+": 192.0.2.1", "X-Forwarded-For: #")
			first := warnings()

			s.listener = []string{peers, fixes[1]}
			a.apply(s)
			a.wantServed("visitors", 20, 20, ownBalancer, "X-Real-IP: #", "X-Forwarded-For: #")
			a.wantServed("a liar", eachClient, 20, ownBalancer, "X-Real-IP: 192.0.2.2", "X-Forwarded-For: #, 192.0.2.2")
			if both := first + warnings(); strings.Contains(both, "trusted_") {
				t.Errorf("after the fixes, config check says: %s", both)
			}
		})
	}
}

func TestTheFixesOfConfigCheckForForwardingHeadersServeAllVisitorsAndNoLiar(t *testing.T) {
	t.Parallel()
	const auto, anyPeer = "trusted_hops: auto", "trusted_peers: [0.0.0.0/0]"
	all := advisedFrontends()
	for name, c := range map[string]struct {
		frontend      advisedFrontend
		written, kept []string // the listener's fields, and those that the advice does not mention
	}{
		"peers without hops":          {all[0], []string{"trusted_peers: [" + ownBalancer + "/32]"}, nil},
		"any peer without hops":       {all[0], []string{anyPeer}, nil},
		"auto without peers":          {all[0], []string{auto}, []string{auto}},
		"two hops without peers":      {all[0], []string{"trusted_hops: 2"}, nil},
		"a list as the client header": {all[0], []string{"client_header: X-Forwarded-For"}, nil},
		"a cache with any peer":       {all[4], []string{"trusted_hops: 1", anyPeer}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := startAdvised(t, c.frontend, trust{})
			advice := func(fields []string) string {
				a.writeListener(fields)
				a.write("exposed.yaml", strings.Replace(a.machine.Read(t, "subak.yaml"), "listen: 127.0.0.1", "listen: 0.0.0.0", 1))
				out, _ := a.machine.Run("subak", "config", "check", "exposed.yaml") // it fails if there are errors
				return strings.Join(regexp.MustCompile(`(?m)^.*(warning|fix):.*(trusted_|X-Forwarded-For).*$`).FindAllString(out, -1), " ")
			}
			said := advice(c.written)
			t.Log(said)
			forAllVisitors, _, _ := strings.Cut(said, "; or write trusted_hops: 0")
			s := follow(forAllVisitors)
			s.listener = append(s.listener, c.kept...)
			if again := advice(s.listener); again != "" {
				t.Fatalf("with %q, config check says: %s", s.listener, again)
			}
			a.apply(s)
			a.wantServed("visitors", 40, 40, ownBalancer, "X-Forwarded-For: #, %")
			a.wantServed("a liar at the balancer", eachClient, 20, ownBalancer, lies, "X-Forwarded-For: #, 192.0.2.1")
			a.wantServed("a stranger", eachClient, 20, stranger, lies, "X-Forwarded-For: #, %")
		})
	}
}
