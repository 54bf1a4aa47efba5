//go:build slow

package proxies

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/operator"
)

// A node needs three seconds before it assigns quotas, so most of these tests start one only in the full tier.

const (
	// openAndClosed has a budget that admits every request of a test, and one that admits none.
	openAndClosed = "[{name: open, limit: 100000/s}, {name: closed, limit: 0.001/s}]"
	// fiveEach admits five requests of each client, and needs the listener's tenant: {client: true}.
	fiveEach = "[{name: b, limit: 100000/s, classes: [{name: c, reserve: 100%, tenants: {each: 5/h per node}}]}]"
	byClient = "    budget: b\n    tenant: {client: true}\n"

	haproxyDefaults = "defaults\n mode http\n timeout connect 30s\n timeout client 30s\n timeout server 30s\n"
)

// unstartedStage is like quotaStage, for a test that first corrects the file.
func unstartedStage(t *testing.T, budgets, listener string) *stage {
	r := prepareStage(t)
	r.waits = true
	r.write("subak.yaml", fmt.Sprintf(quotaNode, r.dir+"/data", r.server.Gossip, r.dir+"/admin.sock", budgets, r.listeners[proxyListener])+listener)
	return r
}

// said returns the latest warnings as one line.
func (r *stage) said() string { return strings.Join(strings.Fields(r.warnings), " ") }

// advised returns the submatches of a regular expression that the latest warnings must match.
func (r *stage) advised(advice string) []string {
	r.t.Helper()
	found := regexp.MustCompile(advice).FindStringSubmatch(r.said())
	if found == nil {
		r.t.Fatalf("want the advice %q in: %s", advice, r.said())
	}
	return found
}

func (r *stage) notAdvised(advice string) {
	r.t.Helper()
	if regexp.MustCompile(advice).MatchString(r.said()) {
		r.t.Errorf("after the fix: %s", r.said())
	}
}

func (r *stage) replaceInFile(old, with string) {
	r.configure(func(text string) string { return replaceOnce(r.t, text, old, with) })
}

// wantPassed sends a request 20 times. See step for its syntax.
func (d *quotaProxy) wantPassed(want int, request string) {
	d.t.Helper()
	passed := 0
	for range 20 {
		a, err := overHTTP(d.site)(request)
		if err != nil {
			d.t.Fatal(err)
		}
		if strings.HasPrefix(a.body, "origin:") {
			passed++
		}
	}
	if passed != want {
		d.t.Errorf("%s: %d of 20 reached the origin, want %d", request, passed, want)
	}
}

func TestTheFixForAHeaderThatNginxDropsLimitsItsRequests(t *testing.T) {
	t.Parallel()
	r := unstartedStage(t, openAndClosed, "    budget: open\n    trusted_peers: [127.0.0.1/32]\n    rules: [{match: {header: {X_Plan: free}}, budget: closed}]\n")
	if said, err := r.machine.Run("subak", "snippet", "nginx", "subak.yaml"); err == nil || !strings.Contains(strings.Join(strings.Fields(said), " "), "use a name of letters, digits and dashes") {
		t.Fatalf("got %v: %s", err, said)
	}
	r.replaceInFile("X_Plan", "X-Plan")
	r.launchReady()
	d := r.startQuotaProxy("nginx", 1)
	d.await("/page", http.StatusOK)
	d.wantPassed(0, "GET /page|X-Plan: free")
}

// startHAProxyInto inserts the snippet into a site, and starts HAProxy with it.
func (r *stage) startHAProxyInto(site string) *quotaProxy {
	d := r.quotaProxy("haproxy")
	d.process = r.startProxy(r.program("haproxy"), "-db", "-f", r.insertInto(site))
	d.checkWith(r, false)
	return d
}

func (r *stage) insertInto(site string) (file string) {
	file = r.write("haproxy.cfg", haproxyDefaults+strings.NewReplacer("SITE", r.site, "ORIGIN", r.origin.addr).Replace(site))
	r.snippet("haproxy", "--module", r.module("haproxy"), "--into", file)
	return file
}

func TestAHeaderThatTheProxyRemovesFirstLiftsNoLimit(t *testing.T) {
	eachQuotaProxy(t, func(t *testing.T, name string) {
		r := unstartedStage(t, openAndClosed, "    budget: closed\n    trusted_peers: [127.0.0.0/8]\n    rules: [{match: {header: {X-Plan: pro}}, budget: open}, {match: {path: '/open*'}, budget: open}]\n")
		text, added := r.snippet(name, "--module", r.module(name))
		if !tier.Full() {
			return
		}
		r.launchReady()
		d := r.quotaProxy(name)
		if name == "nginx" {
			site := operator.NginxLimited(added, `rewrite_by_lua_block { ngx.req.clear_header("X-Plan") }`, "proxy_pass http://"+r.origin.addr+";")
			modules, block := r.withNginxLua(text + "server { listen " + r.site + ";\n" + site + "}")
			d.process = runNginx(r, modules, 1, block)
		} else {
			d = r.startHAProxyInto("listen web\n bind SITE\n http-request del-header X-Plan\n # subak\n server origin ORIGIN\n")
		}
		d.await("/open", http.StatusOK)
		d.wantPassed(0, "GET /page|X-Plan: pro")
		d.awaitFewQuestions("/open")
		d.wantPassed(0, "GET /page|X-Plan: pro")
	})
}

func TestTheFixesForHAProxysRulesCountOnlyWhatReachesABackend(t *testing.T) {
	t.Parallel()
	const (
		mark     = " # subak\n"
		deny     = " http-request deny if { path /denied }\n"
		entrance = "frontend web\n bind SITE\n"
		routes   = " use_backend api if { path /api }\n default_backend site\n"
		server   = " server origin ORIGIN\n"
		api      = "backend api\n"
		site     = "backend site\n"
	)
	for name, c := range map[string]struct{ before, advice, after string }{
		"a rule below the mark": {
			"listen web\n bind SITE\n" + mark + deny + server, `move "# subak" below such rules in listen web`, "listen web\n bind SITE\n" + deny + mark + server,
		},
		"a rule of a backend": {
			entrance + mark + routes + api + server + site + deny + server, `move "# subak" from frontend web into each of its backends, below such rules`,
			entrance + routes + api + mark + server + site + deny + mark + server,
		},
		"servers beside a backend": {
			"listen web\n bind SITE\n" + mark + " use_backend site unless { path /api }\n" + server + site + deny + server,
			`give the servers of listen web a backend of their own, and move "# subak" from listen web into each of its backends`,
			"listen web\n bind SITE\n" + routes + api + mark + server + site + deny + mark + server,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := unstartedStage(t, fiveEach, byClient)
			r.insertInto(c.before)
			r.advised(c.advice)
			if !tier.Full() && name != "a rule of a backend" {
				return
			}
			r.launchReady()
			d := r.startHAProxyInto(c.after)
			r.notAdvised("count against")
			d.await("/page", http.StatusOK)
			d.wantPassed(0, "GET /denied|From: 127.0.0.2")
			d.wantPassed(5, "GET /page|From: 127.0.0.2")
			d.wantPassed(5, "GET /api|From: 127.0.0.3")
		})
	}
}

func TestIntoKeepsTheLimitsOfHAProxysOwnCounters(t *testing.T) {
	t.Parallel()
	r := unstartedStage(t, fiveEach, byClient)
	r.snippet("haproxy")
	r.advised("track-sc2; use --into")
	if !tier.Full() {
		return
	}
	r.launchReady()
	d := r.startHAProxyInto(`listen web
 bind SITE
 stick-table type ip size 10 store http_req_cnt
 http-request track-sc2 src
 http-request deny if { path /own } { sc2_http_req_cnt gt 2 }
 # subak
 server origin ORIGIN
`)
	r.notAdvised("track-sc")
	d.await("/page", http.StatusOK)
	d.wantPassed(2, "GET /own|From: 127.0.0.2")
	d.wantPassed(5, "GET /page|From: 127.0.0.3")
}

// A connection to any IPv4 loopback address comes from 127.0.0.1.
func TestTheAddressThatASnippetNamesForTrustedPeersGetsQuotas(t *testing.T) {
	eachQuotaProxy(t, func(t *testing.T, name string) {
		r := unstartedStage(t, fiveEach, byClient+"    trusted_peers: [10.0.0.0/8]\n")
		r.replaceInFile(r.listeners[proxyListener], strings.Replace(r.listeners[proxyListener], "127.0.0.1", "127.0.0.9", 1))
		r.snippet(name)
		r.replaceInFile("10.0.0.0/8", "10.0.0.0/8, "+r.advised(`(\S+) is not in trusted_peers`)[1]+"/32")
		r.notAdvised("--address") // the node listens at no other address
		r.launchReady()
		d := r.startQuotaProxy(name, 1)
		r.notAdvised("trusted_peers")
		d.await("/page", http.StatusOK)
		d.wantPassed(5, "GET /page|From: 127.0.0.2|X-Forwarded-For: 192.0.2.1")
		d.wantPassed(0, "GET /page|From: 127.0.0.2|X-Forwarded-For: 192.0.2.2")
	})
}

func TestAProxyWithTokensSendsThePageAndTheCookie(t *testing.T) {
	eachQuotaProxy(t, func(t *testing.T, name string) {
		const rules = "    budget: open\n    rules: [{match: {path: '/closed*'}, budget: closed}]\n"
		t.Run("cookie", func(t *testing.T) {
			t.Parallel()
			r := unstartedStage(t, openAndClosed, rules+"    clearance: {challenge: false}\n")
			r.origin.addr = fleet.Origin(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Subak-Clear", "true") })
			r.launchReady()
			if a := r.startQuotaProxy(name, 1).await("/page", http.StatusOK); len(a.Cookies()) != 1 || a.Header.Get("Subak-Clear") != "" {
				t.Errorf("a cleared visitor gets the headers %v", a.Header)
			}
		})
		t.Run("page", func(t *testing.T) {
			t.Parallel()
			r := unstartedStage(t, openAndClosed, rules)
			r.configure(func(text string) string {
				return text + "    refusal_page: " + r.write("busy.html", "<p>We are busy.</p>") + "\n"
			})
			r.launchReady()
			d := r.startQuotaProxy(name, 1)
			d.await("/page", http.StatusOK)
			d.awaitFewQuestions("/closed")
			for _, header := range []string{"Accept: text/html", "Sec-Fetch-Mode: navigate"} {
				if a := d.get("/closed", header); a.StatusCode != http.StatusTooManyRequests || !strings.Contains(a.body, "We are busy.") {
					t.Errorf("a browser in a flood gets %d %q", a.StatusCode, a.body)
				}
			}
		})
	})
}

func TestANewSnippetAppliesANewKeyLimitAndEndsTheAlarm(t *testing.T) {
	eachQuotaProxy(t, func(t *testing.T, name string) {
		r := unstartedStage(t, "[{name: b, limit: 100000/s}]", "    budget: b\n")
		if !tier.Full() {
			return
		}
		r.launchReady()
		d := r.startQuotaProxy(name, 1)
		d.await("/page", http.StatusOK)
		r.configure(func(text string) string {
			return text + "key_limits: [{name: k, per: {header: X-Key}, limit: 5/hour}]\n"
		})
		if err := r.node.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		d.pollSlowly("the alarm", func() bool {
			return strings.Contains(r.admin("/v1/status"), "run subak snippet again, add the lines that it names")
		})

		flags := []string{"--module", d.module(name)}
		if name == "nginx" {
			text, added := r.snippet(name, flags...)
			d.write("site.conf", text+d.nginxServer(d.site, added))
		} else {
			r.snippet(name, append(flags, "--into", d.dir+"/haproxy.cfg")...)
		}
		d.reload()
		d.await("/page", http.StatusOK, "X-Key: first")
		d.wantPassed(5, "GET /page|X-Key: a")
		d.pollSlowly("the end of the alarm", func() bool { return !r.wantsNewSnippet() })
	})
}

func TestTheBurstThatASnippetNamesLetsHAProxyReachTheRate(t *testing.T) {
	t.Parallel()
	const limit = 100
	r := unstartedStage(t, fmt.Sprintf("[{name: b, limit: %d/s, burst: 10ms}]", limit), "    budget: b\n    retry_by: off\n")
	r.snippet("haproxy")
	r.replaceInFile("burst: 10ms", "burst: "+r.advised(`a burst of (\w+) or more`)[1])
	if !tier.Full() {
		return
	}
	r.launchReady()
	started := time.Now()
	d := r.startQuotaProxy("haproxy", 1)
	r.notAdvised("a burst of")
	var seen admissions
	stop := seen.load(t, d.url("/plain"), 4*limit)
	since, before := time.Now(), seen.Admitted()
	d.pollSlowly("a second at the full rate", func() bool {
		window := time.Since(since).Seconds()
		if window < 1 {
			return false
		}
		admitted := float64(seen.Admitted() - before)
		since, before = time.Now(), seen.Admitted()
		return admitted >= 0.9*limit*window
	})
	stop()
	if bound := limit * (time.Since(started).Seconds() + 1); float64(seen.Admitted()) > bound {
		t.Errorf("%d requests passed, and the bound is %.0f", seen.Admitted(), bound)
	}
}
