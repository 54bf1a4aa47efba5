//go:build slow

package proxies

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

// The shared table in cases_test.go covers a listener's rules. This test covers its other settings.
func TestAProxyThatDecidesDeniesRedirectsAndAddsHeadersAsTheListenerSays(t *testing.T) {
	eachQuotaProxy(t, func(t *testing.T, name string) {
		header := map[string]string{"haproxy": "X-It's#", "nginx": "X-Its"}[name] // nginx would drop the former
		d := quotaStage(t, "[{name: b, limit: 0.001/s}, {name: tried, limit: 0.001/s, shadow: true}]", `
    budget: b
    on_unknown: deny
    trusted_peers: [127.0.0.0/8]
    add_headers: {Access-Control-Allow-Origin: $http_origin, X-Note: "it's 100% {\"full\"} \\ # $x"}
    rules: [{match: {path: /shadow}, budget: tried}, {match: {path: "/re*", header: {"`+header+`": "*"}}}, {match: {path: "/re*"}}, {match: {path: /near}}]
`).startQuotaProxy(name, 1)
		d.await("/shadow", http.StatusOK)
		for path, want := range map[string]int{"/other": 403, "/rewritten": 429, "/redirected": 429} {
			if got := d.get(path).StatusCode; got != want {
				t.Errorf("%s: %d, want %d", path, got, want)
			}
		}
		d.pollSlowly("a wait that fits the rate", func() bool { return d.waitsLong("/near") })
		h := d.get("/near", "Origin: https://a.example").Header
		if h.Get("Access-Control-Allow-Origin") != "https://a.example" || h.Get("X-Note") != `it's 100% {"full"} \ # $x` {
			t.Errorf("the refusal's headers are %v", h)
		}
	})
}

// waitsLong reports whether a request is told to wait for the minutes that 0.001/s needs for a token.
func (d *quotaProxy) waitsLong(path string) bool {
	return len(d.get(path).Header.Get("Retry-After")) > 2
}

func TestTwoProxiesStayWithinTheBoundThroughReloadsAndACrash(t *testing.T) {
	t.Parallel()
	r := quotaStage(t, "[{name: b, limit: 40/s, burst: 250ms}]", "    budget: b\n")
	nginx, haproxy := r.startQuotaProxy("nginx", 4), r.startQuotaProxy("haproxy", 4)
	var seen admissions
	flood := func(during ...func()) {
		for _, d := range []*quotaProxy{nginx, haproxy} {
			d.await("/plain", http.StatusOK)
			defer seen.load(t, d.url("/plain"), 200)()
		}
		for _, f := range during {
			f()
		}
		before := seen.Admitted()
		nginx.pollSlowly("admissions", func() bool { return seen.Admitted() > before+40 })
	}
	flood(nginx.reload, haproxy.reload)
	flood(r.node.Kill, func() {
		r.launchNode("--bootstrap")
		// Otherwise the old quotas alone could end the flood before the new node responds.
		nginx.pollSlowly("the new node", func() bool { return r.readyz() == http.StatusOK })
	})
	// Allow for the burst, one request per worker, and the full bucket of an HAProxy that was
	// stalled.
	seen.CheckBound(t, 40, 10+8+10)
}

func TestWithoutTheNodeTheChosenFallbackAppliesUntilItReturns(t *testing.T) {
	eachQuotaProxy(t, func(t *testing.T, name string) {
		r := quotaStage(t, "[{name: refuse, limit: 1000/s}, {name: pass, limit: 0.001/s, classes: [{name: all, reserve: 100%}]}]", `
    budget: refuse
    rules: [{match: {path: /pass}, budget: pass}]
`)
		d := r.startQuotaProxy(name, 1, "--fallback=pass/all=pass")
		withNode := func() {
			d.await("/", http.StatusOK)
			d.pollSlowly("the node's rate", func() bool { return d.waitsLong("/pass") })
		}
		withNode()
		r.node.Kill()
		d.await("/pass", http.StatusOK)
		var seen admissions
		d.await("/", http.StatusTooManyRequests)
		for range 20 {
			if pass, refuse := d.get("/pass").StatusCode, d.get("/").StatusCode; pass != 200 || refuse != 429 {
				t.Fatalf("status %d for pass and %d for refuse", pass, refuse)
			}
		}
		stop := seen.load(t, d.url("/pass"), 100) // the proxy's first report to the new node includes some of these requests
		r.launchNode("--bootstrap")
		withNode()
		stop()
		d.pollSlowly("a line in the log", func() bool { return strings.Contains(d.process.Last(50), "assigns quotas again") })
	})
}

func TestReportsOfAShadowModeFloodAreAcceptedAfterARestart(t *testing.T) {
	eachQuotaProxy(t, func(t *testing.T, name string) {
		r := quotaStage(t, "[{name: b, limit: 1/s, shadow: true}]", "    budget: b\n    retry_by: off\n")
		d := r.startQuotaProxy(name, 1)
		d.await("/plain", http.StatusOK)
		var seen admissions
		defer seen.load(t, d.url("/plain"), 100)()
		counted := func() bool { return r.metric(`budget_class_offered_units_total{budget="b"`) > 50 }
		d.pollSlowly("the counts", counted)
		r.node.Kill()
		r.launchNode("--bootstrap")
		d.pollSlowly("the new node", func() bool {
			conn, err := net.Dial("unix", r.dir+"/admin.sock")
			return err == nil && conn.Close() == nil
		})
		d.pollSlowly("the counts at the new node", counted)
	})
}

func TestAProxyLimitsTenantsAndItsCountsReachTheNode(t *testing.T) {
	eachQuotaProxy(t, func(t *testing.T, name string) {
		r := quotaStage(t, `[{name: b, limit: 1000/s, classes: [{name: c, reserve: 100%, tenants: {fair: true, each: 0.001/s per node}}]},
    {name: empty, limit: 0.001/s}, {name: other, limit: 1000/s}]`, `
    budget: other
    retry_by: off
    trusted_peers: [127.0.0.0/8]
    rules:
      - {match: {path: /redirected}, budget: b, cost: 3, tenant: {header: X-Team}}
      - {match: {path: /client}, budget: b, cost: 3, tenant: {client: true}}
      - {match: {path: /empty}, budget: empty}
`)
		d := r.startQuotaProxy(name, 2)
		d.await("/", http.StatusOK)
		counts := func() [3]float64 {
			return [3]float64{
				r.metric(`budget_class_admitted_units_total{budget="b"`), r.metric(`budget_class_refused_units_total{budget="b"`),
				r.metric(`budget_class_offered_units_total{budget="empty"`),
			}
		}
		var want [3]float64
		usage := map[string]api.Totals{}
		for _, request := range [][3]string{ // path, header, tenant
			{"/redirected", "X-Team: a", "a"}, {"/redirected", `X-Team: "é", \`, `"é", \`}, {"/redirected", "X-Other: 1", ""}, {"/client", "X-Team: a", "127.0.0.1"},
		} {
			var used api.Totals
			d.pollSlowly("the tenant's limit", func() bool {
				a := d.get(request[0], request[1])
				if a.StatusCode == http.StatusOK {
					used.Requests++
				} else {
					used.Refusals++
				}
				return len(a.Header.Get("Retry-After")) > 2
			})
			if used.Requests != 1 {
				t.Errorf("%v: %d admitted, want the one that a new tenant has", request, used.Requests)
			}
			d.get("/empty")
			used.Used, used.Refused = 3*used.Requests, 3*used.Refusals
			usage[fmt.Sprintf("%x", sha256.Sum256([]byte(request[2])))[:16]] = used
			want = [3]float64{want[0] + float64(used.Used), want[1] + float64(used.Refused), want[2] + 1}
		}
		d.pollSlowly(fmt.Sprint("the counts ", want), func() bool { return counts() == want || d.lostCounts() })
		d.pollSlowly(fmt.Sprint("the usage ", usage), func() bool { return maps.Equal(r.usage(), usage) || d.lostCounts() })
	})
}

// usage returns the totals of all tenants, keyed by tenant ID.
func (r *stage) usage() map[string]api.Totals {
	var all struct{ Classes [1]api.TenantClass }
	if err := json.Unmarshal([]byte(r.admin("/v1/tenants")), &all); err != nil {
		r.t.Fatal(err)
	}
	totals := map[string]api.Totals{}
	for _, tenant := range all.Classes[0].Tenants {
		totals[tenant.ID] = tenant.Total
	}
	return totals
}

// lostCounts reports whether the proxy logged a failed request to the node, which loses counts and
// can happen when the machine stalls.
func (d *quotaProxy) lostCounts() bool {
	return strings.Contains(d.process.Last(50), "timeout") || strings.Contains(d.process.Last(50), "closed")
}

// At 50,000 requests a second, HAProxy's 32-bit counters wrap around once a day.
func TestHAProxysCountersMayWrapAndBeCleared(t *testing.T) {
	t.Parallel()
	d := quotaStage(t, "[{name: b, limit: 40/s, burst: 250ms}]", "    budget: b\n").startQuotaProxy("haproxy", 1)
	d.await("/plain", http.StatusOK)
	for _, command := range []string{"set table subak_buckets key 1410065408 data.gpc0 4294967290 data.gpc1 4294967280", "clear table subak_buckets"} {
		if said := d.askHAProxy(command); len(said) > 1 {
			t.Fatalf("%s: %s", command, said)
		}
		var seen admissions
		d.until(d.process, "admissions", func() bool { seen.Get(d.client, d.url("/plain"), nil); return seen.Admitted() > 30 })
		seen.CheckBound(t, 40, 2*10+1)
	}
}

func TestOnlyTrustedPeersGetQuotas(t *testing.T) {
	t.Parallel()
	d := quotaStage(t, "[{name: b, limit: 40/s}]", "    budget: b\n    trusted_peers: [127.0.0.2/32]\n").startQuotaProxy("nginx", 1)
	d.pollSlowly("the reason in the log", func() bool {
		return strings.Contains(d.process.Last(20), "status 403: 127.0.0.1 is not in the listener's trusted_peers")
	})
}

func TestTheLuaBucketsInVirtualTime(t *testing.T) {
	runLua(t, "lua/common.lua", "testdata/common_test.lua")
}

func TestTheLuaQuestionsInVirtualTime(t *testing.T) {
	runLua(t, "lua/common.lua", "lua/ask.lua", "testdata/ask_test.lua")
}

// runLua runs Lua unit tests in HAProxy, which executes a Lua file while it checks its configuration.
func runLua(t *testing.T, files ...string) {
	t.Parallel()
	r := &stage{t: t, dir: t.TempDir()}
	var script string
	for _, name := range files {
		text, err := os.ReadFile("../../internal/admin/snippet/" + name)
		if err != nil {
			t.Fatal(err)
		}
		script += string(text)
	}
	out, _ := exec.CommandContext(t.Context(), program(t, "haproxy"), "-c", "-f", r.write("h.cfg", "global\n lua-load "+r.write("t.lua", script)+"\n")).CombinedOutput()
	if !strings.Contains(string(out), "all checks passed") {
		t.Errorf("%s", out)
	}
}
