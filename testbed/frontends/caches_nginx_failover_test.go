//go:build linux && frontends

package frontends

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/failover"
	"github.com/subak-io/subak/testbed/fleet"
)

func TestNginxSendsMissesToOtherNodesWhileItsOwnIsDown(t *testing.T) {
	wantMissesAtOtherNodes(t, stopNode)
}

func TestNginxSendsMissesToOtherNodesWhileItsOwnHangs(t *testing.T) {
	wantMissesAtOtherNodes(t, hangNode)
}

func wantMissesAtOtherNodes(t *testing.T, fail func(*machine, *testing.T)) {
	n := newCustomerBase(t, int(originKinds), int(originKinds))
	dead := customer{domain: domainName(int(originKinds) + 1), plain: "127.0.3.1:9080"}
	n.customers = append(n.customers, n.customer(int(originKinds)), dead)
	c, _ := startCDN(t, newComputer(t), n, cdnCaches(n.setup())[0], 3, capsOf(n.customers, 10))
	m := c.machines[0]
	// A dead origin must not make nginx take the other nodes for dead.
	visits := slices.Concat(slices.Repeat([]rawVisit{{line: "GET /", host: dead.domain}}, 4), lawVisits(true))
	// The other nodes respond to a check of their health at this path.
	visits = append(visits, rawVisit{line: "GET " + failover.ReadyPath, host: domainName(0)})
	var before []page
	for _, v := range visits {
		before = append(before, m.visitRaw(t, v))
	}
	fail(m, t)
	for i, v := range visits {
		if got := m.visitRaw(t, v); got.String() != before[i].String() {
			t.Errorf("%.60s at %s with %q:\ngot  %.1000s\nwant %.1000s", v.line, v.host, v.headers, got, before[i])
		}
	}
	wantStreams(t, m)

	const length = 5 * time.Second
	r := &run{cluster: c}
	flood := r.steady(visitorOf(domainName(0)), 8*cdnCap, length)
	r.send(t)
	for _, req := range flood {
		req.arrivals = c.origin.arrivalsOf(req)
	}
	if most, window := excess(flood, cdnCap); most > cdnCap || flood.served() == 0 {
		t.Errorf("in %s the origin got %.0f requests beyond the cap: %s", window, most, flood)
	}
}

func TestNginxServesMissesThroughALongFreeze(t *testing.T) {
	c := startCluster(t, newComputer(t), frontendNamed("nginx-cache"), 3, policy{limit: 15, classes: paidAndFree})
	const start, freeze = 2100 * time.Millisecond, 22 * time.Second
	r := &run{cluster: c, faults: []fault{{start, amsterdam, hangNode}, {start + freeze, amsterdam, wakeNode}}}
	flood := r.steady(caller{machine: amsterdam, class: "free"}, 44, freeze+8*time.Second)
	visitors := r.steady(caller{machine: amsterdam, class: "paid"}, 2, freeze+8*time.Second)
	r.play(t) // checks the bound

	if 100*visitors.served() < 97*len(visitors) {
		t.Errorf("want 97 %% of the visitors: %s", visitors)
	}
	// A miss that the node has received just before it froze cannot be sent again.
	during := slices.Concat(flood, visitors).since(start + 500*time.Millisecond)
	undecided := during.where(func(req *request) bool {
		return req.took > 5*time.Second || req.status != http.StatusOK && req.status != http.StatusTooManyRequests
	})
	if len(undecided) > 0 {
		t.Errorf("want a timely decision on every miss: %s", undecided)
	}
	t.Logf("%d of %d visitors; the flood: %s", visitors.served(), len(visitors), flood)
}

// An origin that is slower than the wait for a sign of life, or that fails, must not look like a node that hangs.
func TestNginxSendsAMissOnceInACluster(t *testing.T) {
	c := startCluster(t, newComputer(t), frontendNamed("nginx-cache"), 3, policy{limit: 1000})
	var arrivals atomic.Int64
	address := originHost(0) + ":9080"
	for _, m := range c.machines {
		m.Serve(t, address, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			arrivals.Add(1)
			_, _ = io.Copy(io.Discard, r.Body) // a close with unread bytes would reset the response
			switch r.URL.Path {
			case "/slow":
				time.Sleep(1500 * time.Millisecond)
			case "/fails":
				panic(http.ErrAbortHandler)
			}
		}))
		m.replaceNginx(t, nginxInclude+"server { listen "+siteAddress+"; location / { proxy_pass http://"+address+"; } }")
		m.addSubakToNginx(t)
		m.startProxy(t)
	}
	m := c.machines[0]
	visits := []rawVisit{get("/", 200, ""), put("/", 200, ""), get("/fails", 502, ""), get("/slow", 200, ""), put("/fails", 502, ""), get("/*", 200, "")}
	check := func(state string) {
		for _, v := range visits {
			arrivals.Store(0)
			if got := m.visitRaw(t, v); got.StatusCode != v.status || arrivals.Load() != 1 {
				t.Fatalf("%s while the node %s: %d arrivals, and %s", v.line, state, arrivals.Load(), got)
			}
		}
	}
	check("runs")
	hangNode(m, t)
	check("hangs")
	wakeNode(m, t)
	check("has resumed")
	killNode(m, t)
	check("is dead")
}

// releasedNginxCache has the lines of the last release's guide.
const releasedNginxCache = `include released.conf;
upstream subak { server 127.0.0.1:8081 max_fails=0; keepalive 64; }
server { server_name example.com; include released-server.conf; location / { proxy_pass http://ONE; } }
server { SITE server_name example.com; location / {
    proxy_pass http://subak; proxy_http_version 1.1; proxy_next_upstream error; proxy_set_header Connection "";
    proxy_set_header Subak-Client $proxy_add_x_forwarded_for; proxy_set_header Subak-Cookie $http_cookie;
    proxy_set_header Subak-Host $host; proxy_set_header Subak-Scheme $scheme; proxy_set_header Subak-Site $server_name;
} }`

func TestReleasedFilesOfNginxsCacheWorkWithThisNode(t *testing.T) {
	m, names := startSettingsOrigins(t, policy{limit: 1000})
	m.replaceNginx(t, names.Replace(releasedNginxCache))
	m.mustRun(t, fmt.Sprintf("%s snippet nginx subak.yaml > released.conf; %[1]s snippet nginx subak.yaml --behind-cache > released-server.conf", fleet.Released(t)))
	m.startProxy(t)
	got := m.visitRaw(t, get("/", 0, "", "Host: example.com"))
	if got.StatusCode != http.StatusOK || !strings.Contains(got.body, names.Replace("at ONE")) || strings.Contains(got.body, "Subak-") {
		t.Errorf("got %s", got)
	}
}
