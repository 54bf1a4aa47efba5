//go:build linux && frontends

package frontends

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

// besideAFlood is a caller who sends less than its due at an even rate, while another floods the same machine.
type besideAFlood struct {
	name          string
	policy        policy
	modest, flood caller
	rate          int // requests/s of the modest caller
	floodRate     int
	// urls is the number of URLs that the flood repeats, or 0 if it repeats none. Early retries are
	// recognized by address and URL together, so several URLs also stand for several clients with one URL.
	urls int
}

func lowLimitCases() []besideAFlood {
	tenants := func(name string, limit, rate, floodRate, urls int) besideAFlood {
		return besideAFlood{name, policy{limit: limit, fair: true}, caller{tenant: "small"}, caller{tenant: "large"}, rate, floodRate, urls}
	}
	classes := func(name string, limit int, modest, flood string, rate, floodRate, urls int) besideAFlood {
		return besideAFlood{name, policy{limit: limit, classes: "paid=70%,free=30%"}, caller{class: modest}, caller{class: flood}, rate, floodRate, urls}
	}
	return []besideAFlood{
		tenants("tenants", 20, 4, 100, 1),
		tenants("tenants-ten-urls", 20, 4, 100, 10),
		tenants("tenants-any-url", 20, 4, 100, 0),
		tenants("tenants-slight-excess", 20, 4, 17, 1),
		tenants("tenants-5", 5, 1, 40, 1),
		tenants("tenants-100", 100, 20, 150, 1),
		classes("classes", 30, "paid", "free", 4, 100, 1),
		classes("classes-any-url", 30, "paid", "free", 4, 100, 0),
		classes("classes-busier", 30, "paid", "free", 10, 100, 0),
		classes("classes-near-reserve", 30, "paid", "free", 18, 100, 0),
		classes("classes-paid-floods", 30, "free", "paid", 4, 100, 0),
		classes("classes-10", 10, "paid", "free", 2, 40, 0),
		classes("classes-100", 100, "paid", "free", 40, 120, 0),
	}
}

// The names are TestLowLimit/NODES/FRONTEND/CASE.
func TestLowLimit(t *testing.T) {
	shared := newComputer(t)
	for nodes, names := range map[string][]string{
		"one":  {"subak", "nginx-1", "nginx-4", "haproxy-1", "haproxy-4", "caddy"},
		"five": {"nginx-1", "haproxy-1"},
	} {
		t.Run(nodes, func(t *testing.T) {
			t.Parallel()
			for _, name := range names {
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					generator := cmp.Or(*snippetsFlag, fleet.Binary())
					d := deployment{computer: shared, distance: distances()[0], frontend: frontendNamed(name), generator: generator, size: clusterSizes()[nodes]}
					for _, c := range lowLimitCases() {
						t.Run(c.name, func(t *testing.T) {
							t.Parallel()
							c.check(t, d)
						})
					}
				})
			}
		})
	}
}

// check wants every request of the modest caller served, and the rest of the limit used by the flood.
func (b besideAFlood) check(t *testing.T, d deployment) {
	const length = 15 * time.Second
	c := &cluster{deployment: d, policy: b.policy, owner: t}
	defer c.close()
	c.start(t)

	r := &run{cluster: c}
	modest := r.steady(b.modest, b.rate, length)
	flood := r.steady(b.flood, b.floodRate, length)
	if b.urls > 0 {
		for i, req := range flood {
			req.url = fmt.Sprint("/popular/", i%b.urls)
		}
	}
	r.play(t)
	if modest.refused() > 0 {
		t.Errorf("want every request of the modest caller: %s", modest)
	}
	used := wantRate(t, "the flood", flood.since(warmUp), b.policy.limit-b.rate, floodPercent)
	t.Logf("%s: %d of %d, %s", t.Name(), modest.served(), len(modest), used)
}
