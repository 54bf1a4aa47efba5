//go:build slow

package proxies

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/operator"
)

// This file checks that no feature of nginx takes a request past a limit, or hides its client.

// paidByHeader starts a node at which only the requests with X-Class: paid have tokens.
func paidByHeader(t *testing.T, more string) *stage {
	r := quotaStage(t, "[{name: origin, limit: 10000/s, classes: [{name: paid, reserve: 9999.999/s, lend: 0%, borrow: 0%}, "+
		"{name: free, reserve: 0.001/s, lend: 0%, borrow: 0%}]}]",
		"    budget: origin\n    trusted_peers: [127.0.0.0/8]\n    default: {class: free}\n"+
			"    rules: [{match: {header: {X-Class: paid}}, class: paid}, {match: {path: \"/paid/*\"}, class: paid}]\n"+more)
	r.waits = true
	return r
}

const paid = "X-Class: paid"

// eachNginx runs a test with both releases of nginx.
func eachNginx(t *testing.T, test func(t *testing.T, current bool)) {
	t.Parallel()
	for _, current := range []bool{false, true} {
		t.Run(withRelease("nginx", current), func(t *testing.T) {
			t.Parallel()
			test(t, current)
		})
	}
}

// startNginxWith starts nginx with the snippet and the given servers.
func (r *stage) startNginxWith(servers string) *quotaProxy {
	text, _ := r.snippet("nginx", "--module", r.module("nginx"))
	d := r.quotaProxy("nginx")
	modules, text := d.withNginxLua(text + strings.NewReplacer("SITE", r.site, "ORIGIN", r.origin.addr, "DIR", r.dir).Replace(servers))
	d.process = runNginx(r, modules, 1, text)
	d.checkWith(r, false)
	return d
}

// nginxPlacements returns the lines that limit a site, by where they decide.
func nginxPlacements() map[string]string {
	return map[string]string{"entrance": atEntrance, "origin": `content_by_lua_block { package.loaded.subak.pass("@origin") } root /dev/null;` + "\n"}
}

func TestNginxLimitsARequestThatErrorPageRescues(t *testing.T) {
	eachNginx(t, func(t *testing.T, current bool) {
		r := paidByHeader(t, "")
		r.current = current
		cert, key := rig.NewCertificate()
		r.write("site.pem", string(cert)+string(key))
		secure := fleet.FreeAddress(t)
		servers := ""
		for name, added := range nginxPlacements() {
			servers += fmt.Sprintf("server { listen SITE; listen %s ssl; server_name %s; ssl_certificate DIR/site.pem; ssl_certificate_key DIR/site.pem;\n"+
				"error_page 497 =200 $request_uri; error_page 400 404 = /paid/index.php;\n%s}\n", secure, name, operator.NginxLimited(added, "", "proxy_pass http://ORIGIN;"))
		}
		d := r.startNginxWith(servers)
		for name := range nginxPlacements() {
			host := "Host: " + name
			d.await("/", http.StatusOK, host, paid)
			if a := send(t, "GET", "http://"+secure+"/", "", host, paid); !strings.HasPrefix(a.body, "origin:") {
				t.Errorf("%s: a paid request without TLS got %d %q, want the origin's response", name, a.StatusCode, a.body)
			}
			before := r.origin.requests.Load()
			if a := send(t, "GET", "http://"+secure+"/", "", host); a.StatusCode != http.StatusTooManyRequests {
				t.Errorf("%s: a request without TLS got %d, want 429", name, a.StatusCode)
			}
			if status := r.sendRaw(directAddr, "GET / HTTP/1.1", host, "Content-Length: x"); status != http.StatusTooManyRequests {
				t.Errorf("%s: a request with an invalid length got %d, want 429", name, status)
			}
			r.sendRaw(directAddr, "GET /%zz HTTP/1.1", host)
			r.sendRaw(directAddr, "get / HTTP/1.1", host)
			if n := r.origin.requests.Load() - before; n > 0 {
				t.Errorf("%s: the origin got %d requests of a class without tokens", name, n)
			}
		}
	})
}

func TestNginxTakesNoHeaderWithUnderscoresForOneWithDashes(t *testing.T) {
	eachNginx(t, func(t *testing.T, current bool) {
		r := paidByHeader(t, "")
		r.current = current
		const server = "server { listen SITE; server_name %s; underscores_in_headers on;\n" +
			"server_rewrite_by_lua_block { %s package.loaded.subak.limit() }\nlocation / { proxy_pass http://ORIGIN; } }\n"
		d := r.startNginxWith(fmt.Sprintf(server, "trusting", "") +
			fmt.Sprintf(server, "overwriting", `ngx.req.set_header("X-Class", "free")`) +
			fmt.Sprintf(server, "removing", `ngx.req.clear_header("X-Class")`))
		// Only a proxy that has a quota for the paying class decides without its node.
		d.await("/", http.StatusOK, "Host: trusting", paid)
		d.awaitFewQuestions("/", "Host: trusting", paid)
		for range 20 {
			d.get("/", "Host: trusting", paid)
			for _, host := range []string{"overwriting", "removing"} {
				if status := r.sendRaw(directAddr, "GET / HTTP/1.1", "Host: "+host, "X_Class: paid"); status != http.StatusTooManyRequests {
					t.Fatalf("%s: got %d, want 429", host, status)
				}
			}
		}
	})
}

func TestNginxShowsTheApplicationAClientThatALocationNames(t *testing.T) {
	eachNginx(t, func(t *testing.T, current bool) {
		r := paidByHeader(t, everyKey) // so that nginx asks its node about every request
		r.current = current
		servers := ""
		for name, added := range nginxPlacements() {
			servers += fmt.Sprintf("server { listen SITE; server_name %s;\n%s}\n", name,
				operator.NginxLimited(added, nginxTrustsBalancer, "proxy_pass http://ORIGIN; proxy_set_header X-Forwarded-For $remote_addr;"))
		}
		d := r.startNginxWith(servers)
		for name := range nginxPlacements() {
			if a := d.await("/", http.StatusOK, "Host: "+name, paid, "X-Forwarded-For: "+openClient); !strings.HasSuffix(a.body, " for "+openClient) {
				t.Errorf("%s: the origin says %q, want the client %s", name, a.body, openClient)
			}
		}
	})
}
