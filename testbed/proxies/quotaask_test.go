//go:build slow

package proxies

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// questions returns the number of requests that the node has decided itself.
func (r *stage) questions() float64 { return r.metric("budget_gate_decisions_total") }

func (r *stage) wantsNewSnippet() bool { return r.metric(`budget_node_alarm{kind="snippet"`) > 0 }

// awaitFewQuestions sends requests until the node decides under a fifth of 200 in a row, and returns how many it sent.
func (d *quotaProxy) awaitFewQuestions(path string, header ...string) (sent float64) {
	d.t.Helper()
	d.until(d.process, "decisions inside the proxy", func() bool {
		before := d.questions()
		for range 200 {
			d.get(path, header...)
		}
		sent += 200
		return d.questions()-before < 40
	})
	return sent
}

func TestSteadyTrafficAndFloodsAreDecidedInsideTheProxyAndCountedOnce(t *testing.T) {
	eachQuotaProxy(t, func(t *testing.T, name string) {
		r := quotaStage(t, "[{name: other, limit: 100/s}, {name: small, limit: 5/s}, {name: large, limit: 100000/s, classes: [{name: c, reserve: 100%, tenants: {fair: true}}]}]", `
    budget: other
    retry_by: off
    trusted_peers: [127.0.0.0/8]
    rules: [{match: {header: {X-To: small}}, budget: small}, {match: {header: {X-To: large}}, budget: large, tenant: {header: X-To}}]
`)
		d := r.startQuotaProxy(name, 2)
		d.await("/plain", http.StatusOK)
		var sent float64
		for _, budget := range []string{"small", "large"} {
			sent = d.awaitFewQuestions("/plain", "X-To: "+budget)
			offered := fmt.Sprintf(`budget_class_offered_units_total{budget=%q`, budget)
			d.pollSlowly(fmt.Sprint(sent, " requests for ", budget), func() bool { return r.metric(offered) == sent || d.lostCounts() })
		}
		d.pollSlowly("the tenant's counts", func() bool {
			for _, used := range r.usage() {
				return float64(used.Requests) == sent || d.lostCounts()
			}
			return false
		})
		if r.questions() == 0 || r.wantsNewSnippet() {
			t.Errorf("%.0f questions, and the alarm is %t", r.questions(), r.wantsNewSnippet())
		}
	})
}

func TestARequestWaitsWhileItsNodeRestarts(t *testing.T) {
	eachQuotaProxy(t, func(t *testing.T, name string) {
		r := quotaStage(t, "[{name: b, limit: 100000/s}]", "    budget: b\n")
		r.waits, r.holds = true, true
		d := r.startQuotaProxy(name, 1)
		d.await("/plain", http.StatusOK)
		d.awaitFewQuestions("/plain")
		var seen admissions
		stop := seen.load(t, d.url("/plain"), 100)
		if err := r.node.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		d.pollSlowly("the end of the node", func() bool { ended, _ := r.node.Ended(); return ended })
		r.launchReady()
		before := seen.Admitted()
		d.pollSlowly("admissions", func() bool { return seen.Admitted() > before+20 })
		stop()
		if seen.Refused() > 0 {
			t.Errorf("%d requests were refused", seen.Refused())
		}
	})
}

// HAProxy's Lua sockets are fragile, and differently so in each release.
func TestAProxySurvivesWavesOfSimultaneousQuestions(t *testing.T) {
	t.Parallel()
	for _, current := range []bool{false, true} {
		t.Run(withRelease("release", current), func(t *testing.T) {
			eachQuotaProxy(t, func(t *testing.T, name string) {
				r := quotaStage(t, "[{name: b, limit: 100000/s, classes: [{name: c, reserve: 100%, tenants: {each: 100000/s per node}}]}]", "    budget: b\n    tenant: {client: true}\n")
				r.current, r.waits = current, true
				d := r.startQuotaProxy(name, 2)
				d.await("/plain", http.StatusOK)
				var seen admissions
				before := r.questions()
				for range 5 {
					var wave sync.WaitGroup
					for range 100 {
						wave.Go(func() { seen.Get(d.client, d.url("/plain"), nil) })
					}
					wave.Wait()
				}
				if asked := r.questions() - before; seen.Admitted() != 500 || asked != 500 {
					t.Errorf("of 500 requests, %d were admitted, and the node decided %.0f", seen.Admitted(), asked)
				}
			})
		})
	}
}

// HAProxy's own HTTP client crashes on a request with about as many headers as HAProxy accepts.
func TestManyOrLongHeadersNeitherStopAProxyNorEscapeTheLimit(t *testing.T) {
	eachQuotaProxy(t, func(t *testing.T, name string) {
		r := quotaStage(t, "[{name: b, limit: 1000/s, classes: [{name: c, reserve: 100%, tenants: {each: 1/h per node}}]}]", "    budget: b\n    tenant: {client: true}\n")
		r.waits = true
		d := r.startQuotaProxy(name, 1, "--fallback=pass")
		d.await("/plain", http.StatusTooManyRequests)
		for count := 85; count < 105; count++ {
			for _, size := range []int{1, 145} {
				if a, err := request(d.client, "GET", d.url("/plain"), "", manyHeaders(count, size)...); err == nil && a.StatusCode < 400 {
					t.Errorf("%d headers of %d bytes: status %d", count, size, a.StatusCode)
				}
			}
		}
		if got := d.get("/plain").StatusCode; got != http.StatusTooManyRequests {
			t.Errorf("afterwards, the status is %d", got)
		}
	})
}

func TestARuleProtectsAScriptThatUsesHAProxysHTTPClient(t *testing.T) {
	t.Parallel()
	r := newStage(t)
	startHAProxy(t, r, patient)
	for count := 80; count < 105; count++ {
		if got := send(t, "GET", r.url("/page"), "", manyHeaders(count, 1)...).StatusCode; got < 400 {
			t.Errorf("%d headers: status %d", count, got)
		}
	}
}

func manyHeaders(count, size int) (headers []string) {
	for i := range count {
		headers = append(headers, fmt.Sprintf("X-%d: %s", i, strings.Repeat("a", size)))
	}
	return headers
}
