//go:build pages

package pages

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/subak-io/subak/internal/sim/origin"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m, goleak.Cleanup(rig.BuildSubak())) }

const (
	burst = time.Second // the default
	// spreadMax caps the tolerance for transit time in the check of the bound. Slower requests count
	// only in the total of the run.
	spreadMax = 250 * time.Millisecond
)

// Settings for a budget with two classes, and for a listener that takes the class from the path.
const (
	twoClasses = "classes: [{name: first, reserve: 60%}, {name: second, reserve: 40%}]"
	byPath     = `default: {budget: origin, class: second}, rules: [{match: {path: "/first/*"}, budget: origin, class: first}]`
)

// setup describes a cluster. Every setting that it does not name has its default.
type setup struct {
	nodes int
	limit int64 // requests/s of the budget "origin"
	// budget and listener are further settings of that budget and of the one listener, and bytes is a
	// second budget. All are YAML in flow style.
	budget, listener, bytes string
	// envoy replaces the listener by Envoy's rate limit service, which takes the class from the path.
	envoy bool
	// content, if set, responds at the origin, after the arrival is recorded.
	content http.Handler
}

// site is a running cluster and its origin.
type site struct {
	setup
	name   string
	fleet  *fleet.Fleet
	origin *origin.Origin
}

// start starts the cluster and one node with the whole budget, and waits until both are ready. When
// the test ends, it checks the bound at both origins.
func (s setup) start(t *testing.T) (cluster, one *site) {
	t.Helper()
	single := s
	single.nodes = 1
	cluster, one = s.launch(t, fmt.Sprintf("%d nodes", s.nodes)), single.launch(t, "one node")
	one.fleet.AwaitAgreement()
	cluster.fleet.AwaitAgreement()
	for _, site := range []*site{one, cluster} {
		must(t, site.origin.Reset(origin.Config{}))
		t.Cleanup(func() { site.checkBound(t) })
	}
	return cluster, one
}

// launchReady starts only the cluster, and returns when its buckets are full.
func (s setup) launchReady(t *testing.T) *site {
	t.Helper()
	cluster := s.launch(t, fmt.Sprintf("%d nodes", s.nodes))
	cluster.fleet.AwaitAgreement()
	<-time.After(warmUp) // buckets start empty, and fill with time alone
	must(t, cluster.origin.Reset(origin.Config{}))
	return cluster
}

func (s setup) launch(t *testing.T, name string) *site {
	t.Helper()
	out := &site{setup: s, name: name}
	var err error
	out.origin, err = origin.New(origin.Config{})
	must(t, err)
	out.fleet = fleet.NewCluster(t, s.policy("$LISTENER", "http://"+fleet.Origin(t, out.serveOrigin)), fleet.Names(s.nodes)...)
	for i, n := range out.fleet.Nodes() {
		o := fleet.Options{Disk: true, Flags: []string{"--bootstrap"}}
		if i%2 == 1 {
			o.Binary = *mixed
		}
		n.Launch(o)
	}
	return out
}

// policy returns a node's budgets and listener. The listener trusts X-Forwarded-For, in which the load
// generator names its clients.
func (s setup) policy(listen, originURL string) string {
	if s.envoy {
		domain := `{name: edge, budget: origin, class: second, rules: [{match: {path: "/first/*"}, class: first}]}`
		return fmt.Sprintf("budgets: [{name: origin, limit: %d/s, %s}]\nenvoy: [{name: edge, listen: %q, default: {budget: origin, class: second}, domains: [%s]}]\n",
			s.limit, s.budget, listen, domain)
	}
	return fmt.Sprintf("budgets: [{name: origin, limit: %d/s, %s}, %s]\nlisteners: [{name: edge, listen: %q, trusted_hops: 1, backends: [{url: %q}], %s}]\n",
		s.limit, s.budget, s.bytes, listen, originURL, s.listener)
}

func (s *site) serveOrigin(w http.ResponseWriter, r *http.Request) {
	if s.content == nil {
		s.origin.ServeHTTP(w, r)
		return
	}
	s.origin.ServeHTTP(httptest.NewRecorder(), r)
	s.content.ServeHTTP(w, r)
}

// front returns the address for a node's clients. A site of one node gets the clients of all nodes.
func (s *site) front(node int) string { return s.fleet.Nodes()[node%s.nodes].Listener }

func (s *site) checkBound(t *testing.T) {
	defer s.fleet.CheckNoCrash()
	seen := s.origin.Report()
	// Each node has a bucket for each of at most two classes, and a bucket holds at least one request.
	slots := int64(2 * s.nodes)
	got, err := s.origin.Check(origin.Expectation{Limit: s.limit, Burst: burst, Slots: slots, Spread: min(seen.Transit.P999, spreadMax)})
	if err != nil || seen.Arrived() == 0 || !got.Bound.OK() {
		t.Errorf("%s: the origin must get some requests, and no more than the bound (%v):\n%s", s.name, err, got.Bound)
		return
	}
	// A request that waited for tokens looks slow, so the check above leaves it out. This one does not.
	if most := uint64(float64(s.limit)*(seen.Elapsed+burst).Seconds()) + uint64(slots); seen.Arrived() > most {
		t.Errorf("%s: the origin got %d requests in %s, and the bound is %d", s.name, seen.Arrived(), seen.Elapsed, most)
		return
	}
	t.Logf("%s: bound kept: at most %d requests above limit * window, and %d are allowed; %d of %d count only in the total",
		s.name, got.Bound.Level, got.Bound.LevelMax, got.Slower[0], seen.Arrived())
}

// atBoth calls f for the cluster and for the one node at the same time.
func atBoth[T any](cluster, one *site, f func(*site) T) (got, reference T) {
	var wg sync.WaitGroup
	wg.Go(func() { got = f(cluster) })
	wg.Go(func() { reference = f(one) })
	wg.Wait()
	return got, reference
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
