//go:build linux && frontends

package frontends

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/admin/scaffold"
)

// These tests have a CDN of three machines, with 500 domains on 200 origins.

const (
	cdnDomains, cdnOrigins = 500, 200
	cdnCap                 = 10 // requests/s of most domains
	cdnRunLength           = 30 * time.Second

	// The origins of these domains tell when a request arrives. The domains from crowdFrom on have a cap of 1/s.
	floodedDomain, hangingDomain, deadDomain = 0, 4, 8
	crowdFrom, crowdSize                     = 450, 50
)

// The names are TestACDNsCustomersNoticeNothingOfEachOther/CACHE/CASE.
func TestACDNsCustomersNoticeNothingOfEachOther(t *testing.T) {
	shared := newComputer(t)
	n := newCustomerBase(t, cdnDomains, cdnOrigins)
	caps := capsOf(n.customers[:crowdFrom], cdnCap) + capsOf(n.customers[crowdFrom:], 1)
	for _, f := range cdnCaches(n.setup()) {
		t.Run(f.name, func(t *testing.T) {
			c, origins := startCDN(t, shared, n, f, 3, caps)
			for _, servers := range origins {
				servers[deadDomain].Close()
			}
			hasBackup := f.name == "nginx-cache"
			t.Run("faults", func(t *testing.T) { otherDomainsLoseNothing(t, c, hasBackup) })
			t.Run("floods", func(t *testing.T) { manyFloodsDelayNoOtherDomain(t, c) })
			t.Run("new-domain", func(t *testing.T) { aNewDomainNeedsNoReload(t, c, n) })
		})
	}
}

// visitCalmDomains schedules requests to all domains that have no trouble of their own, in turn.
func (r *run) visitCalmDomains(length time.Duration) traffic {
	var calm []string
	for i := range crowdFrom {
		if i != floodedDomain && i != hangingDomain && i%cdnOrigins != deadDomain {
			calm = append(calm, domainName(i))
		}
	}
	requests := r.steady(caller{}, 40, length)
	for i, req := range requests {
		req.headers = visitorOf(calm[i%len(calm)]).headers
	}
	return requests
}

func otherDomainsLoseNothing(t *testing.T, c *cluster, hasBackup bool) {
	var stopped, back time.Time
	restart := func(m *machine, t *testing.T) {
		stopped = time.Now()
		m.restartNodeSlowly(t)
		must(t, m.node.Await(t.Context(), "a listener", paced(func() bool { return m.Listens(behindCacheAddress) })))
		back = time.Now()
	}
	r := &run{cluster: c, faults: []fault{{20 * time.Second, 0, restart}}}
	flood := r.steady(visitorOf(domainName(floodedDomain)), 8*cdnCap, cdnRunLength)
	r.steady(visitorOf(domainName(hangingDomain), delayHeader+": 1h"), cdnCap, cdnRunLength/2)
	r.steady(visitorOf(domainName(deadDomain)), cdnCap, cdnRunLength)
	calm := r.visitCalmDomains(cdnRunLength)
	r.sendSpread(t)

	metRestart := func(req *request) bool {
		return req.machine == 0 && req.sent.Add(req.took).After(stopped) && req.sent.Before(back)
	}
	wantAll(t, "other domains", calm.where(func(req *request) bool { return hasBackup || !metRestart(req) }), http.StatusOK)
	if most, window := excess(flood, cdnCap); most > cdnCap {
		t.Errorf("in %s the origin got %.0f requests beyond the cap, and one burst is allowed", window, most)
	}
	if least := cdnCap * int(cdnRunLength.Seconds()) * floodPercent / 100; flood.served() < least {
		t.Errorf("want at least %d for the flooded domain's origin: %s", least, flood)
	}
	t.Log("the flood:", flood)
	if status := c.machines[1].MustRun(t, "sh", "-c", "subak status --admin "+adminAddress+"; true"); strings.Contains(status, secondListenerAddress+" ") {
		t.Errorf("the node blames the cache for a customer's origin:\n%s", status)
	}
}

func manyFloodsDelayNoOtherDomain(t *testing.T, c *cluster) {
	r := &run{cluster: c}
	for i := range crowdSize {
		r.steady(visitorOf(domainName(crowdFrom+i)), 4, cdnRunLength/2)
	}
	calm := r.visitCalmDomains(cdnRunLength / 2)
	r.sendSpread(t)

	wantAll(t, "other domains", calm, http.StatusOK)
	// A request that waited behind the floods would take seconds.
	slowest := slices.MaxFunc(calm, func(a, b *request) int { return cmp.Compare(a.took, b.took) }).took
	t.Log("the slowest took", slowest)
	if slowest > time.Second {
		t.Errorf("other domains were delayed: %s", calm)
	}
}

func aNewDomainNeedsNoReload(t *testing.T, c *cluster, n *customerBase) {
	const newCap = 100
	added := n.customer(cdnDomains)
	setup := n.setup()
	setup.customers = append(slices.Clone(setup.customers), added)
	all := cdnCaches(setup)
	site := all[slices.IndexFunc(all, func(f frontend) bool { return f.name == c.frontend.name })].proxy
	for _, m := range c.machines {
		m.Edit(t, scaffold.DomainFile, func(file string) string { return file + capsOf([]customer{added}, newCap) })
		site.install(t, m)
		site.reload(t, m)
	}
	for _, m := range c.machines {
		must(t, m.proxy.Await(t.Context(), "the new domain", paced(func() bool {
			got := m.visitRaw(t, rawVisit{line: "GET /", host: added.domain})
			return strings.Contains(got.body, fmt.Sprintf("origin %d saw", cdnDomains%cdnOrigins))
		})))
	}

	r := &run{cluster: c}
	visits := r.steady(visitorOf(added.domain), newCap/2, 5*time.Second) // ten times the cap of unlisted hosts
	r.sendSpread(t)
	wantAll(t, "the new domain", visits, http.StatusOK)
}
