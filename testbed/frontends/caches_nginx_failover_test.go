//go:build linux && frontends

package frontends

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/failover"
	"github.com/subak-io/subak/testbed/fleet"
)

func TestNginxSendsMissesToOtherNodesWhileItsOwnIsDown(t *testing.T) {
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
	m.node.Stop(patience)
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
