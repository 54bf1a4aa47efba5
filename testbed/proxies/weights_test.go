//go:build slow

package proxies

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// steeredRig is a node that exports load balancing weights for two backends. A configured penalty
// makes one backend preferable, because latencies on a busy machine are too noisy for that.
type steeredRig struct {
	*stage
	near, far string
	sick      atomic.Bool // makes near fail the node's health probes, which the proxy cannot see
}

func newSteeredRig(t *testing.T, export func(dir string) string) *steeredRig {
	r := &steeredRig{stage: prepareStage(t)}
	serve := func(name string) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if name == "near" && req.URL.Path == "/healthz" && r.sick.Load() {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			fmt.Fprint(w, name)
		}))
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	r.near, r.far = serve("near"), serve("far")
	r.configure(func(text string) string {
		return replaceOnce(t, text, "listeners:\n", fmt.Sprintf(`listeners:
  - name: site
    listen: 127.0.0.1:0
    default: {budget: origin, class: confirmed}
    steering: price
    backends: [{name: near, url: "http://%s", capacity: 90000/s}, {name: far, url: "http://%s", capacity: 90000/s, penalty: 5s}]
    probe: {path: /healthz, interval: 100ms}
    export_weights: {%s}
`, r.near, r.far, export(r.dir)))
	})
	return r
}

// prefers waits until ten requests in a row reach one backend.
func (r *steeredRig) prefers(backend string) {
	r.t.Helper()
	client, inRow := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, 0
	r.until(r.node, "traffic to "+backend, func() bool {
		inRow++
		if a, _ := request(client, "POST", r.url("/api/x"), ""); a.body != backend {
			inRow = 0
		}
		return inRow == 10
	})
}

func (r *steeredRig) failsOverAndBack() {
	r.startNode()
	r.prefers("near")
	r.sick.Store(true)
	r.prefers("far")
	r.sick.Store(false)
	r.prefers("near")
}

func TestNginxFollowsExportedWeights(t *testing.T) {
	t.Parallel()
	nginx := program(t, "nginx")
	r := newSteeredRig(t, func(dir string) string {
		return strings.ReplaceAll("nginx: {file: DIR/servers.conf, interval: 100ms, reload: ["+nginx+", -e, stderr, -p, DIR, -c, DIR/nginx.conf, -s, reload]}", "DIR", dir)
	})
	site := replaceOnce(t, replaceOnce(t, r.addressed("nginx.conf"), "listen 80;", "listen "+r.site+";"), r.origin.addr, "site")
	servers := r.write("servers.conf", fmt.Sprintf("server %s;\nserver %s;\n", r.near, r.far))
	runNginx(r.stage, "", 1, patient.waits(t, site, "proxy_connect_timeout", "proxy_read_timeout")+"upstream site { include "+servers+"; }\n")
	r.failsOverAndBack()
}

func TestHAProxyFollowsExportedWeightsAfterItsRestartToo(t *testing.T) {
	t.Parallel()
	r := newSteeredRig(t, func(dir string) string { return "haproxy: {socket: " + dir + "/haproxy.sock, backend: site}" })
	text := replaceOnce(t, haproxyFile(t, r.stage, patient), "server origin "+r.origin.addr, fmt.Sprintf("balance roundrobin\n    server near %s\n    server far %s", r.near, r.far))
	conf := r.write("haproxy.cfg", replaceOnce(t, text, "global\n", "global\n    stats socket "+r.dir+"/haproxy.sock level admin\n"))
	proxy := r.startProxy(program(t, "haproxy"), "-db", "-f", conf)
	r.failsOverAndBack()
	proxy.Kill()
	<-proxy.Done()
	r.startProxy(program(t, "haproxy"), "-db", "-f", conf)
	r.prefers("near")
}
