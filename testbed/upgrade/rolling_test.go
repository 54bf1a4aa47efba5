//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

const (
	nodes     = 3
	limit     = 150 // requests/s
	burst     = 200 * time.Millisecond
	term      = time.Second
	patience  = time.Minute
	stopGrace = 15 * time.Second
)

// trio is a three-node cluster whose nodes run the released binary unless they are given another.
type trio struct {
	*fleet.Fleet
	t    *testing.T
	load *load

	nodes    []*fleet.Node
	binaries [nodes]string // for the next start of each node
	// The parts of the file for the next start, which has the changes that were applied.
	roster, rest string
	budget       budget
}

// budget is the trio's only budget.
type budget struct {
	limit int    // requests/s
	high  int    // the reserve of the class high, in percent; low has the rest
	more  string // further fields, each after a comma
}

func (b budget) String() string {
	return fmt.Sprintf("budgets: [{name: origin, limit: %d/s, burst: %v, insurance: 0%%%s, classes: [{name: high, reserve: %d%%}, {name: low, reserve: %d%%}]}]\n",
		b.limit, burst, b.more, b.high, 100-b.high)
}

func newTrio(t *testing.T, old release) *trio {
	r := &trio{Fleet: fleet.New(t, ""), t: t, roster: "nodes: [{name: ams}, {name: fra}, {name: sin}]\n", budget: budget{limit: limit, high: 60}}
	r.rest = fmt.Sprintf(`gossip: {profile: local, tick: %v, term: %v}
listeners:
  - {name: edge, listen: "$LISTENER", backends: [{url: "http://%s"}], trusted_hops: 1, default: {budget: origin, class: low},
     rules: [{match: {path: "/high/*"}, budget: origin, class: high}]}
`, term/10, term, fleet.Origin(t, nil))
	for i, name := range [nodes]string{"ams", "fra", "sin"} {
		r.nodes, r.binaries[i] = append(r.nodes, r.Node(name)), old.binary
	}
	return r
}

// start does not wait for the node.
func (r *trio) start(node int) {
	r.t.Helper()
	o := fleet.Options{Disk: true, Binary: r.binaries[node]}
	if r.nodes[node].Process() == nil {
		o.Flags = first
	}
	r.Config = r.roster + r.budget.String() + r.rest
	r.nodes[node].Launch(o)
}

// restart stops a node if it runs, and starts it with a binary.
func (r *trio) restart(node int, binary string) {
	r.t.Helper()
	r.nodes[node].Stop(stopGrace)
	r.binaries[node] = binary
	r.start(node)
}

// apply submits the trio's budget to a node, with the options of change.
func (r *trio) apply(node int, change api.ChangeRequest) {
	r.t.Helper()
	change.Name, change.File = "edit.yaml", r.budget.String()
	_, err := r.nodes[node].Admin.Change(r.t.Context(), change)
	must(r.t, err)
}

// await polls a node until it is ready, sees all peers and meets the condition. It fails
// at once if the node could not read a message.
func (r *trio) await(node int, what string, met func(api.Status) bool) api.Status {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	defer cancel()
	unreadable := []string{"foreign_root", "epoch_newer", "epoch_refused", "panic"}
	for reason := wire.ReasonTruncated; reason <= wire.ReasonMismatch; reason++ {
		unreadable = append(unreadable, reason.String())
	}
	for poll := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-poll {
		r.CheckNoCrash()
		s, err := r.nodes[node].Admin.Status(ctx)
		for _, reason := range unreadable {
			if s.Dropped[reason] > 0 {
				r.t.Fatalf("%s (version %s) cannot read a peer's messages (%s): has the wire format changed?", s.Node, s.Version, reason)
			}
		}
		if err == nil && s.Ready && !slices.ContainsFunc(s.Members, func(m api.Member) bool { return !m.Live }) && met(s) {
			return s
		}
	}
	r.t.Fatalf("%s waited %s for %s", r.nodes[node].Name, patience, what)
	return api.Status{}
}

// eventually is like [trio.await], but tolerates nodes that are down or cannot read their peers'
// messages.
func (r *trio) eventually(node int, what string, met func(api.Status) bool) (s api.Status) {
	r.t.Helper()
	r.Await(r.nodes[node].Name+" has "+what, func() bool {
		var err error
		s, err = r.nodes[node].Admin.Status(r.t.Context())
		return err == nil && met(s)
	})
	return s
}

func hasBase(s api.Status) bool { return s.Epoch.Active && s.Budgets[0].Ceiling == limit/nodes }

func (r *trio) startAll() {
	r.t.Helper()
	for i := range nodes {
		r.start(i)
	}
	for i := range nodes {
		r.await(i, "its base", hasBase)
	}
}

// borrow floods one node until its share is so large that both peers must be lending capacity to
// it.
func (r *trio) borrow(node int) float64 {
	r.t.Helper()
	r.load.flooded.Store(1 << node)
	return r.await(node, "loans from both peers", func(s api.Status) bool { return s.Budgets[0].Share > 0.7*limit }).Budgets[0].Share
}

// replace restarts a node with the given binary while the node lends its base (guaranteed capacity)
// to a peer. Both nodes are flooded, so the limit is exceeded if both use the lent capacity. It
// returns how long the new process was without its base, and how long the machine stalled in that
// time.
func (r *trio) replace(step string, node int, binary string) (took, stalled time.Duration) {
	r.t.Helper()
	began, admitted := time.Now(), r.load.Admitted()
	r.borrow((node + nodes - 1) % nodes)
	r.load.flooded.Or(1 << node)
	signal := "TERM"
	if node == 1 {
		signal = "KILL"
		r.nodes[node].Kill()
	} else {
		r.nodes[node].Stop(stopGrace)
	}
	r.binaries[node] = binary
	before := r.load.stalled.Load()
	r.start(node)
	s := r.await(node, "its base", hasBase)
	took, stalled = time.Duration(s.Uptime*float64(time.Second)), time.Duration(r.load.stalled.Load()-before)
	share := r.borrow(node)
	// Keep admitting at the limit until even a small excess would add up to more than the burst. Do
	// so first while the node borrows capacity, and then while the lenders reclaim that capacity.
	for _, flooded := range []uint32{1 << node, 1<<nodes - 1} {
		r.load.flooded.Store(flooded)
		enough := r.load.Admitted() + limit*2/3
		r.await(node, "admitted requests", func(api.Status) bool { return r.load.Admitted() >= enough })
	}
	r.t.Logf("%-9s %-4s %-4s %9.2f s %8.0f/s %7.0f/s  %s", step, s.Node, signal, took.Seconds(), share,
		float64(r.load.Admitted()-admitted)/time.Since(began).Seconds(), s.Version)
	return took, stalled
}

// change applies new class reservations through one node, and waits until they are in force
// everywhere.
func (r *trio) change(node int) {
	r.t.Helper()
	version := r.await(node, "its base", hasBase).Epoch.Version
	r.budget.high = 10 * int(version)
	r.apply(node, api.ChangeRequest{})
	for i := range nodes {
		r.await(i, "the change", func(s api.Status) bool { return s.Epoch.Version > version && hasBase(s) })
	}
}

func TestUpgradeNodeByNodeAndBackUnderLoad(t *testing.T) {
	old := lastRelease(t)
	r := newTrio(t, old)
	r.startAll()
	r.load = startLoad(r)
	t.Logf("%d nodes share %d/s, term %s", nodes, limit, term)
	t.Log("step      node stop   base back  borrows to  admitted  version")
	restart, _ := r.replace("restart", nodes-1, old.binary)
	for _, to := range []struct{ step, binary string }{{"upgrade", present}, {"roll back", old.binary}} {
		var times []time.Duration
		for node := range nodes {
			took, stalled := r.replace(to.step, node, to.binary)
			times = append(times, took-stalled)
			if node == 0 { // the other two nodes must be able to read a configuration epoch that this version creates
				r.change(node)
			}
		}
		// Any restart may have to wait one lease term for the node's loans to expire. Using the
		// median ignores one slow disk write.
		slices.Sort(times)
		if allowed := max(restart, term) + term; times[nodes/2] > allowed {
			t.Errorf("%s: nodes were without their base for %v; a restart takes %v, and %v is allowed", to.step, times, restart, allowed)
		}
	}
	r.load.finish(t)
}

// With every node down, no peer can supply the state if a node fails to read its state file. In the
// first start, the nodes run different versions, so both versions must derive the same
// configuration epoch from the same configuration file.
func TestUpgradeOpensTheOtherVersionsStateFiles(t *testing.T) {
	old := lastRelease(t)
	r := newTrio(t, old)
	r.binaries[0], r.budget.more = present, ", takeover: 0%" // the versions differ in its default
	r.startAll()
	r.change(0)
	want := r.await(0, "its base", hasBase).Epoch
	for _, binary := range []string{present, old.binary} {
		for i := range nodes {
			r.nodes[i].Kill()
			r.binaries[i] = binary
		}
		r.startAll()
		if binary == present {
			want = awaitFileRecord(r.Fleet, want)
		}
		if s := r.await(0, "its base", hasBase); s.Epoch != want {
			t.Errorf("version %s starts with epoch %+v, want %+v", s.Version, s.Epoch, want)
		}
	}
}
