//go:build linux && frontends

package frontends

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// These tests have sites whose rules would undo what a snippet does.

// rollbacks has a site for each place at which a VCL can undo its changes to a request.
const rollbacks = `sub vcl_recv {
    if (req.http.Host ~ "^in-recv") { std.rollback(req); }
    if (req.http.Host ~ "^restart" && req.restarts == 0) { std.rollback(req); return (restart); }
    if (req.http.Host ~ "^other-host") { std.rollback(req); set req.http.Host = "unlisted.example"; return (restart); }
    if (req.http.Host == "unlisted.example") { set req.backend_hint = origin0; }
}
sub vcl_deliver {
    if (req.http.Host ~ "^in-deliver" && req.restarts == 0) { std.rollback(req); return (restart); }
}
sub vcl_backend_fetch {
    if (bereq.retries == 0 && bereq.http.Host ~ "^retry") { set bereq.http.X-First = "yes"; }
    if (bereq.http.Host ~ "^in-fetch") { std.rollback(bereq); }
}
sub vcl_backend_response {
    if (bereq.url == "/forged") { set beresp.http.X-Told-The-Node = bereq.http.Subak-Client; }
    if (bereq.retries == 0 && bereq.http.Host ~ "^retry") { std.rollback(bereq); return (retry); }
}`

func TestARollbackInVarnishKeepsTheVisitorsAddressAndHost(t *testing.T) {
	shared, n := newComputer(t), newCustomerBase(t, 5, 5)
	start := func(s cacheSetup) *machine {
		f := withProxy("varnish", varnishSite{cacheSetup: s, subroutines: rollbacks})
		c, _ := startCDN(t, shared, n, f, 1, capsOf(n.customers, 1000)+"*.cdn.example,1000/s\n*.capped.example,1/s\n")
		return c.machines[0]
	}
	plain := n.setup()
	plain.withoutSubak = true
	before, after := start(plain), start(n.setup())
	const forged = "Subak-Client: 192.0.2.1\r\nSubak-Host: free.cdn.example\r\nX-Forwarded-For: 192.0.2.2\r\n"
	for _, site := range []string{"in-recv", "restart", "other-host", "in-deliver", "in-fetch", "retry"} {
		t.Run(site, func(t *testing.T) {
			wantSameRawResponses(t, before, after, []rawVisit{{line: "GET /", host: hostOf(site), status: http.StatusOK}})
			got := after.visitRaw(t, rawVisit{line: "GET /forged", host: hostOf(site), headers: forged})
			if client := got.Header.Get("X-Told-The-Node"); !strings.HasSuffix(client, strangerAddress) {
				t.Errorf("the node was told that the visitor is %q", client)
			}
			after.visitUntilRefused(t, rawVisit{line: "GET /", host: site + ".capped.example", headers: forged})
		})
	}
}

// visitUntilRefused sends a burst of misses for a domain with a cap of 1/s, and returns one that got 429.
func (m *machine) visitUntilRefused(t *testing.T, v rawVisit) (rawVisit, page) {
	const burst = 40
	line, visits, connections := v.line, []rawVisit{}, []*connection{}
	for i := range burst {
		v.line = fmt.Sprint(line, i)
		visits, connections = append(visits, v), append(connections, m.connect(t, false, v.host))
	}
	type result struct {
		rawVisit
		page
	}
	results := make(chan result, burst)
	for i, c := range connections {
		go func() { results <- result{visits[i], c.visit(visits[i])} }()
	}
	for range burst {
		if r := <-results; r.StatusCode == http.StatusTooManyRequests {
			return r.rawVisit, r.page
		}
	}
	t.Fatalf("none of %d misses for %s was refused", burst, v.host)
	return v, page{}
}

func TestTrafficServerStoresNoRefusal(t *testing.T) {
	shared := newComputer(t)
	for name, site := range map[string]trafficServerSite{
		"header_rewrite": {rules: "cond %{READ_RESPONSE_HDR_HOOK}\ncond %{CLIENT-URL:PATH} /^forced/\nset-header Cache-Control \"max-age=600\"\n"},
		"ttl-in-cache":   {files: map[string]string{"cache.config": "dest_domain=. prefix=forced ttl-in-cache=1h\n"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, shared, withProxy("trafficserver", site), 1, policy{limit: 2})
			m := c.machines[0]
			c.store(t, visitorOf(floodedHost), news()...)
			v, refusal := m.visitUntilRefused(t, rawVisit{line: "GET /forced/", host: floodedHost})
			if got := refusal.Header.Get("Cache-Control"); strings.Contains(got, "max-age") {
				t.Errorf("a browser would store the refusal: %s", got)
			}
			m.fetch(t, visitorOf(floodedHost), strings.TrimPrefix(v.line, "GET "))

			r := &run{cluster: c}
			r.steady(visitorOf(floodedHost), 20, 3*time.Second)
			stale := r.steady(visitorOf(floodedHost), 10, 3*time.Second).at(news()...)
			r.sendSpread(t)
			c.wantStalePages(t, stale)
		})
	}
}

// Traffic Server marks the expired page that it serves for a failed origin, and asks that origin again at once.
func TestTrafficServerDoesNotRenewAPageThatItCouldNotRefresh(t *testing.T) {
	shared := newComputer(t)
	for name, setup := range map[string]cacheSetup{"without": {withoutSubak: true}, "with": {}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := startCluster(t, shared, withProxy("trafficserver", trafficServerSite{cacheSetup: setup}), 1, policy{limit: 1000}).machines[0]
			var fails, hasFailed atomic.Bool
			m.origin.Close()
			m.Serve(t, originAddress, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if fails.Load() {
					hasFailed.Store(true)
					panic(http.ErrAbortHandler)
				}
				w.Header().Set("Expires", time.Now().Add(3*time.Second).UTC().Format(http.TimeFormat))
				fmt.Fprint(w, "after a failure: ", hasFailed.Load())
			}))
			var got page
			await := func(what string, done func() bool) {
				must(t, m.proxy.Await(t.Context(), what, paced(func() bool {
					got = m.visitRaw(t, rawVisit{line: "GET /page", host: floodedHost})
					return done()
				})))
			}
			await("the page", func() bool { return got.StatusCode == http.StatusOK })
			fails.Store(true)
			await("its expiry", hasFailed.Load)
			if got.StatusCode != http.StatusOK || !strings.HasPrefix(got.Header.Get("Warning"), "111 ") {
				t.Errorf("want the expired page with a Warning, got %s", got)
			}
			fails.Store(false)
			await("a new page", func() bool { return got.body == "after a failure: true" })
		})
	}
}
