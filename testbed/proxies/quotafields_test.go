//go:build slow

package proxies

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAProxyWithQuotasKeepsTheTighterSetOfQuotaFields(t *testing.T) {
	eachQuotaProxy(t, func(t *testing.T, name string) {
		backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if left := r.Header.Get("X-Left"); left != "" {
				w.Header()["X-RateLimit-Limit"] = []string{"900"}
				w.Header()["X-RateLimit-Remaining"] = []string{left}
				w.Header()["X-RateLimit-Used"] = []string{"7"}
			}
			if r.URL.Path == "/api/refused" {
				w.WriteHeader(http.StatusTooManyRequests)
			}
		}))
		t.Cleanup(backend.Close)
		r := quotaStage(t, "[]", "    headers: x\n"+onlyKeyLimits)
		r.waits, r.origin.addr = true, backend.Listener.Addr().String()
		r.until(r.node, "readiness", r.server.Ready)
		d := r.quotaProxy(name)
		if name == "nginx" {
			text, _ := r.snippet(name, "--module", d.module(name))
			d.startNginx(1, text+"header_filter_by_lua_block { package.loaded.subak.tell() }\n")
			d.checkWith(r, false)
		} else {
			d = r.startQuotaProxy(name, 1)
		}
		d.pollSlowly("the node's quota fields", func() bool { return d.get("/api/x", "X-Key: first").Header.Get("X-RateLimit-Limit") != "" })
		for _, row := range [][3]string{ // path; the backend's remaining quota; expected limit, remaining and used
			{"/api/x", "", "40|39|"},
			{"/api/x", "800", "40|38|"},
			{"/api/x", "3", "900|3|7"},
			{"/api/refused", "0", "900|0|7"},
			{"/api/refused", "", "||"},
		} {
			h := d.get(row[0], "X-Key: a", "X-Left: "+row[1]).Header
			value := func(name string) string { return strings.Join(h.Values("X-RateLimit-"+name), ",") }
			if got := value("Limit") + "|" + value("Remaining") + "|" + value("Used"); got != row[2] || (value("Reset") != "") != (value("Limit") == "40") {
				t.Errorf("%s with %q left at the backend: %v, want %s", row[0], row[1], h, row[2])
			}
		}
	})
}
