package scaling

import (
	"crypto/rand"
	"flag"
	"fmt"
	"math"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/testbed/child"
	"github.com/subak-io/subak/testbed/cluster"
)

var (
	most  = flag.Int("nodes", 7, "the number of nodes to scale to")
	limit = flag.Int("limit", 100, "the budget, in requests per second")
	stay  = flag.Duration("stay", 0, "stay at each size for this long, and claim the use of the budget; needs an idle machine")
)

func TestMain(m *testing.M) {
	exit := child.BuildSubak()
	exit(m.Run())
}

// The nodes have random names and no disks, and all get the same command line.
func TestScalingOutAndInKeepsTheLimit(t *testing.T) {
	f := newFleet(t)
	f.start(1)
	f.start(2)
	f.awaitShared(3)
	load := f.flood()
	calmDown()
	load.steady(3)
	load.phase("growing", 90, func() {
		f.start(*most - 3)
		f.awaitShared(*most)
		calmDown()
	})
	load.steady(*most)
	load.phase("shrinking", 80, func() {
		f.stop(*most - 2)
		f.awaitShared(2)
		calmDown()
	})
	load.steady(2)
	load.verify()
}

type node struct {
	*child.Process
	admin        *api.Client
	gossip, door string
	ready        atomic.Bool
}

type fleet struct {
	*testing.T
	processes     *child.Supervisor
	file, founder string
	noPeer        string // the seed of the first node
	changed       time.Time

	mu    sync.Mutex // for the flood, which only reads
	nodes []*node
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{T: t, processes: child.New(), file: filepath.Join(t.TempDir(), "subak.yaml"), founder: randomName()}
	t.Cleanup(func() { f.processes.Close(0) })
	stranger := httptest.NewServer(nil)
	t.Cleanup(stranger.Close)
	f.noPeer = stranger.Listener.Addr().String()
	// A stalled machine must not look like a crash.
	f.check(os.WriteFile(f.file, fmt.Appendf(nil, `
cluster: {name: scaling}
gossip: {listen: "127.0.0.1:0", keys: [%q]}
admin: {listen: "127.0.0.1:0"}
nodes: auto
membership: {remove_after: 2m, joins_per_second: 16}
budgets: [{name: origin, limit: %d/s, burst: 1s}]
listeners: [{name: door, listen: "127.0.0.1:0", check: {enabled: true, path: /check}, default: {budget: origin}}]
`, cluster.NewKey(), *limit), 0o600))
	return f
}

func randomName() string { return "gateway-7d9f8c6b54-" + rand.Text()[:8] }

func (f *fleet) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fleet) await(what string, ok func() bool) {
	f.Helper()
	for start := time.Now(); !ok(); time.Sleep(100 * time.Millisecond) {
		if time.Since(start) > 2*time.Minute {
			for _, n := range f.nodes {
				f.Log(n.Last(8))
			}
			f.Fatalf("waited in vain until %s", what)
		}
	}
}

var addresses = regexp.MustCompile(`(?s)listener=door address=(\S+).* gossip=(\S+) admin=(\S+) `)

func (f *fleet) start(count int) {
	f.changed = time.Now()
	var started []*child.Process
	for range count {
		name, seed := f.founder, f.noPeer
		if len(f.nodes) > 0 {
			name, seed = randomName(), f.nodes[0].gossip
		}
		p, err := f.processes.Start(child.Launch{Name: name, Path: child.Subak(), Env: child.CleanEnv("SUBAK_"), Args: []string{
			"run", "--config", f.file, "--node", name, "--gossip-seeds", seed, "--bootstrap", "--founder", f.founder,
		}})
		f.check(err)
		started = append(started, p)
	}
	for _, p := range started {
		var at []string
		f.await("a node logs its addresses", func() bool {
			if ended, _ := p.Ended(); ended {
				f.Fatal(p.Failure())
			}
			at = addresses.FindStringSubmatch(p.Last(1000))
			return at != nil
		})
		admin, err := api.NewClient(api.ClientConfig{Address: at[3], Timeout: 10 * time.Second})
		f.check(err)
		f.Cleanup(admin.Close)
		n := &node{Process: p, admin: admin, gossip: at[2], door: at[1]}
		go n.probe(f.Context(), "http://"+at[3]+"/readyz")
		f.mu.Lock()
		f.nodes = append(f.nodes, n)
		f.mu.Unlock()
	}
}

// stop sends SIGTERM to the oldest nodes, all at once.
func (f *fleet) stop(count int) {
	f.mu.Lock()
	old := f.nodes[:count]
	f.nodes, f.changed = f.nodes[count:], time.Now()
	f.mu.Unlock()
	var stopping sync.WaitGroup
	for _, n := range old {
		stopping.Go(func() { n.Stop(time.Minute) })
	}
	stopping.Wait()
	for _, n := range old {
		if _, err := n.Ended(); err != nil {
			f.Fatal(n.Failure())
		}
	}
}

func (f *fleet) awaitShared(count int) {
	f.Helper()
	what := fmt.Sprintf("%d nodes have equal parts of the limit", count)
	for _, n := range f.nodes {
		f.await(what, func() bool {
			s, err := n.admin.Status(f.Context())
			return err == nil && n.ready.Load() && s.Ready && s.Membership.Nodes == count && math.Abs(s.Budgets[0].Ceiling*float64(count)-float64(*limit)) < 0.01
		})
	}
	f.Logf("%s after %.1f s", what, time.Since(f.changed).Seconds())
}
