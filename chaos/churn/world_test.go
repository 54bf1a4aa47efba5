package churn

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/membership"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

const (
	limit       = 12_000
	removeAfter = 10 * time.Second
	blockedMax  = 4 * time.Second // as in a real node
)

// world is a simulated cluster whose nodes are started and stopped as by an orchestrator.
type world struct {
	*engine.World
	stopping map[*engine.Host]bool
	declared map[uint64]bool // incarnations declared dead; true if the process was still running then
}

func rules() *epoch.Auto {
	return &epoch.Auto{MaxNodes: 100, JoinsPerSecond: 8, RemoveAfter: removeAfter}
}

func setup(seed uint64, nodes int) engine.Setup {
	s := engine.DefaultSetup(seed, limit, engine.Matrix(nodes, func(int, int) int64 { return 1e6 }))
	s.SingleRequest = true
	s.RequestInterval = 200 * time.Millisecond
	s.TurnLag = 5e6
	s.Amend = func(d *epoch.Document) { d.Auto = rules() }
	return s
}

func newWorld(s engine.Setup) *world {
	w := &world{engine.New(s), map[*engine.Host]bool{}, map[uint64]bool{}}
	for _, h := range w.Hosts {
		h.Turned = func() { w.checkDeclared(h) }
	}
	w.Start()
	return w
}

// checkDeclared checks that every incarnation (process of a node) that h's config epoch declares
// dead has really ended.
func (w *world) checkDeclared(h *engine.Host) {
	for id, inc := range h.Core.Epoch().Forced {
		o := w.host(h.Core.NodeName(id))
		if _, seen := w.declared[inc]; !seen {
			w.declared[inc] = o.Up
		}
		if o.Up && o.Ledger.Incarnation() <= inc && o.Reading() < o.Core.LeaseEnd() {
			w.Fail("fenced", "%s is declared dead at %s, but has a lease", o.Name, h.Name)
		}
	}
}

func (w *world) host(name string) *engine.Host {
	return w.Hosts[slices.IndexFunc(w.Hosts, func(h *engine.Host) bool { return h.Name == name })]
}

// add starts nodes with new names and no disk.
func (w *world) add(n int, prepare ...func(*engine.Host)) (added []*engine.Host) {
	for range n {
		h := w.AddHost(fmt.Sprintf("%04x-pod", uint16(len(w.Hosts)*40503)), 1e6)
		h.Durable, h.Turned = false, func() { w.checkDeclared(h) }
		for _, f := range prepare {
			f(h)
		}
		h.Start(false)
		added = append(added, h)
	}
	return added
}

// stop begins a graceful stop of the hosts. Each process ends as soon as the remaining members no
// longer need it, or when a failing disk has blocked its removal for blockedMax.
func (w *world) stop(hosts ...*engine.Host) {
	for _, h := range hosts {
		w.stopping[h] = true
		if h.Runs() {
			h.CheckExpiry()
			h.Core.Leave(h.Reading(), h.WallMillis())
			h.Turn(h.Reading(), true)
		}
		w.pollStop(h, w.Now)
	}
}

func (w *world) pollStop(h *engine.Host, began int64) {
	mayExit := func() bool {
		stage := h.Core.Withdraw(h.Reading())
		return stage == membership.Released || stage == membership.Blocked && w.Now-began >= int64(blockedMax)
	}
	switch {
	case !h.Up:
		delete(w.stopping, h)
	case h.Runs() && mayExit():
		delete(w.stopping, h)
		h.Kill()
	default:
		w.At(w.Now+50e6, engine.Custom, func() { w.pollStop(h, began) })
	}
}

func (w *world) running() []*engine.Host {
	return slices.DeleteFunc(slices.Clone(w.Hosts), func(h *engine.Host) bool { return !h.Up })
}

func (w *world) isolate(side ...*engine.Host) {
	w.Net.Cut = func(a, b int) bool { return slices.Contains(side, w.Hosts[a]) != slices.Contains(side, w.Hosts[b]) }
}

func (w *world) edit(h *engine.Host, ch core.Change, change func(*epoch.Document)) error {
	ch.Document = h.Core.Document().Clone()
	change(ch.Document)
	h.CheckExpiry()
	_, err := h.Core.Apply(h.Reading(), h.WallMillis(), ch)
	h.Turn(h.Reading(), true)
	return err
}

func setLimit(units int64) func(*epoch.Document) {
	return func(d *epoch.Document) {
		s := &d.Budgets[0].Spec
		s.Budget = allocator.Rate(units) * allocator.Unit
		s.Classes[0].Reservation, s.Classes[1].Reservation = s.Budget/2, s.Budget/2
	}
}

func sum(hosts ...*engine.Host) (total allocator.Rate) {
	for _, h := range hosts {
		total += h.Share("b0")
	}
	return total
}

// isFullCluster reports whether the roster consists of exactly these hosts, and they enforce at least
// 99 % of the budget.
func (w *world) isFullCluster(hosts []*engine.Host) bool {
	return sum(hosts...) >= w.Budgets[0].Limit/100*99 && !slices.ContainsFunc(hosts, func(h *engine.Host) bool {
		return h.Core.Position() < 0 || len(h.Core.Epoch().Roster) != len(hosts) || !h.Ledger.MayEdit()
	})
}

func (w *world) settled() bool { return len(w.stopping) == 0 && w.isFullCluster(w.running()) }

func (w *world) runUntil(timeout time.Duration, done func() bool) bool {
	for end := w.Now + int64(timeout); w.Now < end && w.Err() == nil && !done(); {
		w.Run(100 * time.Millisecond)
	}
	return w.Err() == nil && done()
}

func (w *world) expect(t *testing.T, what string, timeout time.Duration, done func() bool) {
	t.Helper()
	from := w.Now
	if !w.runUntil(timeout, done) {
		t.Fatalf("%s: not within %v (violation: %v)\n%s", what, timeout, w.Err(), w)
	}
	t.Logf("%s: %v", what, time.Duration(w.Now-from))
}

func (w *world) String() string {
	var b strings.Builder
	for _, h := range w.running() {
		fmt.Fprintf(&b, "%s: share %d, disk fails %v, stopping %v, usable %v, may force %v, epoch %v, active %v, nodes %v, waits for",
			h.Name, h.Share("b0"), h.DiskFull, w.stopping[h], h.Ledger.Usable(), h.Ledger.MayForce(), h.Core.Epoch().ID, h.Core.Active(), h.Core.Document().Nodes)
		for _, id := range h.Ledger.Concerned() {
			if !h.Ledger.Concurs(h.Reading(), id) {
				fmt.Fprint(&b, " ", h.Core.NodeName(id))
			}
		}
		b.WriteByte('\n')
	}
	return b.String()
}
