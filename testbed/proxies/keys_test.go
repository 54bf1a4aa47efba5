//go:build slow

package proxies

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

func (c frontendCase) keyLimit() string {
	if strings.Contains(c.keys, "match:") {
		return fmt.Sprintf("  - {name: %s, %s}\n", c.name, c.keys)
	}
	return fmt.Sprintf("  - {name: %s, match: {path: \"/%[1]s*\"}, %s}\n", c.name, c.keys)
}

func keyCases() []frontendCase {
	const byKey = "per: {header: X-Key}, "
	long := strings.Repeat("k", 3000)
	return []frontendCase{
		{name: "keys", keys: byKey + "limit: 3/hour, plans: {header: X-Level, limits: {pro: 5/hour, staff: unlimited}}, keys: {big: 6/hour, bad: blocked}", steps: []step{
			passes(3, "GET /keys|X-Key: a"), waits("GET /keys|X-Key: a", "keys", 3600), passes(3, "GET /keys|X-Key: b"),
			gets("GET /keys|X-Key: a|X-Level: invented", "keys"), passes(2, "GET /keys|X-Key: a|X-Level: pro"), gets("GET /keys|X-Key: a|X-Level: pro", "keys"),
			passes(7, "GET /keys|X-Key: a|X-Level: staff"), passes(6, "GET /keys|X-Key: big"), gets("GET /keys|X-Key: big", "keys"),
			gets("GET /keys|X-Key: bad", "blocked"), gets("GET /keys|X-Key: bad", "blocked"),
			passes(2, "GET /keys"), passes(1, "GET /keys|X-Key: "), gets("GET /keys", "keys"),
			passes(3, "GET /keys|X-Key: "+long+"a"), passes(1, "GET /keys|X-Key: "+long+"b"), gets("GET /keys|X-Key: "+long+"a", "keys"),
		}},
		{name: "renews", keys: byKey + "limit: 2/s", steps: []step{passes(2, "GET /renews|X-Key: a"), {request: "GET /renews|X-Key: a", after: time.Second}}},
		{name: "watched", keys: byKey + "limit: 1/hour, shadow: true", steps: []step{passes(3, "GET /watched|X-Key: a")}},
		{name: "both", tenants: "{each: 2/h per node}", keys: byKey + "limit: 3/hour", steps: []step{
			passes(2, "GET /both|X-Key: a|X-Tenant: 1"), waits("GET /both|X-Key: a|X-Tenant: 1", "both/c/each", 1800),
			passes(1, "GET /both|X-Key: a|X-Tenant: 2"), waits("GET /both|X-Key: a|X-Tenant: 2", "both", 3600), passes(1, "GET /both|X-Key: b|X-Tenant: 2"),
		}},
		{
			name: "signin", needs: patterns, rules: []string{},
			keys: "match: {method: [POST], path: /signin}, per: {client: true}, limit: 2/hour, strict: true",
			steps: []step{
				passes(2, "POST /signin|From: 127.0.0.2"), waits("POST /signin?x|From: 127.0.0.2|X-Forwarded-For: 203.0.113.9", "signin", 3600),
				gets("POST //%53IGNIN/|From: 127.0.0.2", "signin"), gets("POST /signin.json|From: 127.0.0.2", "signin"), gets("POST /signin;x|From: 127.0.0.2", "signin"),
				gets("GET /signin?_method=POST|From: 127.0.0.2", "signin"), gets("PUT /signin|From: 127.0.0.2|X-HTTP-Method-Override: POST", "signin"),
				passes(1, "GET /signin|From: 127.0.0.2"), passes(1, "POST /signing|From: 127.0.0.2"), passes(2, "POST /signin|From: 127.0.0.3"),
			},
		},
		{
			name: "parts", needs: patterns, rules: []string{`{match: {path: /parts/health}, allow: true}`},
			keys: "per: [{query: user}, {cookie: sid}], limit: 1/hour",
			steps: []step{
				passes(1, "GET /parts?user=a|Cookie: sid=b"), gets(`GET /parts?x&%75ser=%61|Cookie: x=1; sid="b"`, "parts"),
				passes(1, "GET /parts?user=a|Cookie: sid=c"), passes(1, "GET /parts?user=b|Cookie: sid=b"),
				passes(1, "GET /parts"), gets("GET /parts", "parts"), passes(2, "GET /parts/health"),
			},
		},
		{
			name: "excepted", needs: requests, rules: []string{},
			keys: `match: {path: "/excepted/*", except: {path: "/excepted/static/*"}}, per: {client: true}, limit: 1/hour`,
			steps: []step{
				passes(1, "GET /excepted/login"), passes(2, "GET /excepted/static/a"), gets("GET /excepted/static/..%20/login", "excepted"),
			},
		},
		{
			name: "twice", needs: requests, rules: []string{}, keys: "per: [{header: X-Key}, {query: user}], limit: 1/hour",
			steps: []step{
				gets("GET /twice|X-Key: a|X-Key: b", "400"), gets("GET /twice?user=a&user=b", "400"), gets("GET /twice?user[]=a", "400"),
				passes(1, "GET /twice|X-Key: a|X-Key: a"), gets("GET /twice|X-Key: a", "twice"),
				passes(2, "OPTIONS /twice|X-Key: a|Origin: o|Access-Control-Request-Method: GET"),
			},
		},
	}
}

const onlyKeyLimits = `key_limits:
  - {name: per-key, match: {path: "/api/*"}, per: {header: X-Key}, limit: 40/hour}
  - {name: login, match: {path: /login}, per: {client: true}, limit: 5/hour, strict: true}
`

func TestAProxyWithQuotasAsksItsNodeAboutKeys(t *testing.T) {
	eachQuotaProxy(t, func(t *testing.T, name string) {
		r := quotaStage(t, "[]", onlyKeyLimits)
		r.waits = true
		r.until(r.node, "readiness", r.server.Ready)
		d := r.startQuotaProxy(name, 2, "--fallback=pass")
		d.await("/api/x", http.StatusOK, "X-Key: first")
		if a := d.get("/api/x", "X-Key: b"); a.Header.Get("RateLimit") != `"per-key";r=39;t=3600` || a.Header.Get("X-Subak-Keep") != "" {
			t.Errorf("an admitted request has the headers %v", a.Header)
		}

		const flood = 1200
		var admitted atomic.Int64
		var clients sync.WaitGroup
		for range 8 {
			clients.Go(func() {
				for range flood / 8 {
					if d.get("/api/x", "X-Key: a").StatusCode == http.StatusOK {
						admitted.Add(1)
					}
				}
			})
		}
		clients.Wait()
		asked := int(r.metric(`budget_key_requests_total{limit="per-key",result="refused"`))
		t.Logf("the node has refused %d of %d", asked, flood)
		if admitted.Load() != 40 || asked == 0 || asked > flood/4 {
			t.Errorf("%d passed a limit of 40, and the node has refused %d of %d itself", admitted.Load(), asked, flood)
		}
		const stale = "written for other key limits"
		if strings.Contains(r.node.Last(200), stale) {
			t.Error("the node takes a new snippet for an old one")
		}
		r.configure(func(text string) string { return text + "  - {name: new, per: {query: q}, limit: 9/s}\n" })
		if err := r.node.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		d.pollSlowly("the warning of an old snippet", func() bool { return strings.Contains(r.node.Last(200), stale) })
		d.pollSlowly("its alarm", func() bool { return r.metric(`budget_node_alarm{kind="snippet"`) == 1 })

		r.node.Kill()
		d.await("/api/x", http.StatusOK, "X-Key: a")
		if a := d.get("/login"); a.StatusCode != http.StatusTooManyRequests || a.Header.Get("Retry-After") != "1" {
			t.Errorf("without the node, a strict limit answers %d, %v", a.StatusCode, a.Header)
		}
	})
}
