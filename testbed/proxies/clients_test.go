//go:build slow

package proxies

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestAProxyWithQuotasReadsClientsAndOverridesAsItsNodeDoes(t *testing.T) {
	const budgets = "[{name: site, limit: 1000/s, tenants: {named: [{name: 192.0.2.1, limit: blocked}]}}, {name: empty, limit: 0.001/s}]"
	const listener = `    budget: site
    tenant: {client: true}
    rules: [{match: {method: [DELETE]}, budget: empty}, {match: {path: /plain}, allow: true}]
`
	eachQuotaProxy(t, func(t *testing.T, name string) {
		r := quotaStage(t, budgets, listener)
		r.waits = true
		r.until(r.node, "readiness", r.server.Ready)
		d := r.quotaProxy(name)
		// The proxy takes the client's address from X-Real-IP, because the test cannot connect from
		// those addresses.
		text, added := r.snippet(name, "--module", r.module(name))
		if name == "nginx" {
			d.startNginx(1, text+"set_real_ip_from 127.0.0.1;\n")
		} else {
			file := r.write("haproxy.cfg", fmt.Sprintf(haproxySite, 1, r.dir, r.site, "http-request set-src req.hdr(X-Real-IP)\n"+added, r.origin.addr))
			r.snippet(name, "--module", r.module(name), "--into", file)
			d.process = r.startProxy(r.program(name), "-W", "-db", "-f", file)
		}
		d.checkWith(r, false)
		for _, client := range []string{"192.0.2.2", "64:ff9b::192.0.2.2", "2001:db8::c000:201", "64:ff9b:1:0:1::c000:201"} {
			d.await("/", http.StatusOK, "X-Real-IP: "+client)
		}
		for _, client := range []string{"192.0.2.1", "64:ff9b::192.0.2.1", "64:ff9b:1:fffe::192.0.2.1", "2002:c000:201:7::1", "2001:0:4136:e378:8000:63bf:3fff:fdfe"} {
			if a := d.get("/", "X-Real-IP: "+client); verdict(a) != "blocked" {
				t.Errorf("%s: got %s, want the answer for 192.0.2.1", client, verdict(a))
			}
		}
		d.await("/plain", http.StatusOK)
		for _, a := range []response{d.get("/plain?_method=DELETE"), d.get("/", "X-Method-Override: delete")} {
			if verdict(a) != "empty/default" {
				t.Errorf("%v: got %s, want the answer for DELETE", a.Request.URL, verdict(a))
			}
		}
	})
}

func TestANodeReportsUnknownPlansAndAnUntrustedProxy(t *testing.T) {
	t.Parallel()
	r := prepareStage(t)
	r.write("subak.yaml", fmt.Sprintf(`
cluster: {name: doors, single: true}
node: {name: here}
nodes: [{name: here}]
gossip: {listen: %q, profile: Local}
admin: {listen: "unix:%s/admin.sock"}
key_limits: [{name: k, per: {client: true}, limit: 100 calls/min, plans: {header: X-Plan, limits: {pro: unlimited}}}]
listeners: [{name: edge, listen: %q, trusted_peers: [127.0.0.0/8], trusted_hops: 0}]
`, r.listeners[nginxListener], r.dir, r.site))
	r.launchReady()
	for i, plan := range []string{"Pro", "a", "b", "c", "d", "e", "gold", "gold", strings.Repeat("x", 99)} {
		if _, err := request(http.DefaultClient, "GET", r.url("/v1/check"), "", "X-Plan: "+plan, fmt.Sprint("X-Forwarded-For: 192.0.2.", i), "Connection: close"); err != nil {
			t.Fatal(err)
		}
	}
	r.until(r.node, "the alarm", func() bool { return r.metric(`budget_node_alarm{kind="untrusted-proxy"`) == 1 })
	if got := r.metric(`budget_key_unknown_plans_total{limit="k"`); got != 8 {
		t.Errorf("%v requests with unknown plans are counted, want 8", got)
	}
	if got, want := r.admin("/v1/status"), strings.Repeat("x", 32)+`","gold","e","d","c"]`; !strings.Contains(strings.Join(strings.Fields(got), ""), want) {
		t.Errorf("the status lacks %s:\n%s", want, got)
	}
}
