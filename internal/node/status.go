package node

import (
	"errors"
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/api"
)

// ErrBusy says that the decision loop did not answer in time.
var ErrBusy = errors.New("the decision loop does not answer; try again, and look at /healthz")

// Status returns a snapshot that is at most a second old, unless the loop is stalled.
// Frequent callers get four new ones a second.
func (n *Node) Status() api.Status {
	if s := n.last.Load(); s != nil {
		if age := time.Since(s.Time); age < time.Second {
			if age >= statusEvery/2 {
				n.wanted.Store(true)
			}
			return *s
		}
	}
	n.ask(func() { n.snapshot(n.clock.Now()) })
	if s := n.last.Load(); s != nil {
		return *s
	}
	return api.Status{Time: time.Now(), Node: n.cfg.Node.Name, Cluster: n.cfg.Cluster.Name, Reason: ErrBusy.Error()}
}

// snapshot builds the status on the loop.
func (n *Node) snapshot(now int64) {
	c := n.core
	s := &api.Status{
		Time: time.Now(), Node: n.cfg.Node.Name, Cluster: n.cfg.Cluster.Name, Version: n.version, Baseline: n.baseline,
		Uptime: time.Since(n.started).Seconds(), Join: n.join(), Frozen: c.Frozen(),
		TickMillis: millis(n.cfg.Gossip.Tick), TermMillis: millis(n.cfg.Gossip.Term), Dropped: n.drops.snapshot(),
	}
	report := &n.report
	c.Status(now, report)
	s.Proved, s.Quarantine = report.Proved, report.Quarantine.Seconds()
	s.Epoch = api.Epoch{
		Version: report.Epoch.Version, Hash: fmt.Sprintf("%016x", report.Epoch.Hash),
		Fingerprint: fmt.Sprintf("%016x", c.Epoch().Root), Acked: report.Acked, Active: report.Active == report.Epoch,
	}
	s.Provisional, s.Member, s.FileDiffers = n.joiner != nil, n.joiner == nil && c.Position() >= 0, n.fileDiffers()
	if s.Provisional {
		s.Epoch = api.Epoch{} // that of the file is not in force
	}
	s.Change, s.Reload = n.underWay(now), n.reloadStatus()
	s.Ready, s.Reason = n.readiness(report, s.Join)
	s.Alarms = n.alarms(now)
	s.Steering = c.Steering().Status(now, false)
	s.Tenants = n.accounts.on.Load()
	n.members(now, s, report)
	n.describeMembership(now, s)
	n.noteUnheard(s, report)
	s.Describe(n.liveFor())
	n.noteAbsences(now, report)
	for _, b := range c.Budgets() {
		s.Budgets = append(s.Budgets, n.budgetStatus(now, b, report))
	}
	s.NoteTakeover()
	n.last.Store(s)
}

func millis(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

func (n *Node) join() api.JoinState {
	if n.joiner == nil && len(n.core.Epoch().Roster) == 1 {
		return api.Alone
	}
	switch n.gossip.Joined().State {
	case gossip.Joined:
		return api.Joined
	case gossip.LostPeers:
		return api.LostPeers
	}
	return api.NeverJoined
}

// Ready implements web.Backend.
func (n *Node) Ready() (bool, string) {
	s := n.Status()
	return s.Ready, s.Reason
}

// Healthy implements web.Backend: only a loop that stalls for ten seconds
// is a reason to restart the process.
func (n *Node) Healthy() (bool, string) {
	if silent := n.watchdog.silent(n.clock.Now()); silent > 10*time.Second {
		return false, fmt.Sprintf("the decision loop has been stalled for %.0f s", silent.Seconds())
	}
	return true, "the decision loop runs"
}

// Freeze implements web.Backend: the kill switch returns the node to its own
// base with no peer's help.
func (n *Node) Freeze(on bool) error {
	if !n.ask(func() { n.core.Freeze(n.clock.Now(), wallMillis(), on); n.snapshot(n.clock.Now()) }) {
		return ErrBusy
	}
	return nil
}

// members lists the roster, then strangers that gossip knows.
func (n *Node) members(now int64, s *api.Status, l *ledger.Status) {
	known := map[string]gossip.Member{}
	for _, m := range n.gossip.Members() {
		known[m.Name] = m
	}
	digests := map[uint32]bool{}
	for i, m := range l.Members {
		name := n.core.NodeName(m.Node)
		x := api.Member{
			Name: name, Self: m.Self, Listed: true, Weight: n.core.Epoch().Roster[i].Weight, Gossip: "unknown", Live: m.Live,
			AgeMillis: -1, RTTMillis: -1, Incarnation: fmt.Sprintf("%016x", m.Inc), Sequence: m.Seq, Digest: fmt.Sprintf("%08x", m.Digest),
		}
		if m.Age >= 0 {
			x.AgeMillis = millis(m.Age)
		}
		x.Clock = clockOf(n.core.Clock(now, m.Node))
		x.Agrees = m.Self || m.Live && n.core.Agrees(now, m.Node)
		if m.Self {
			x.Gossip, x.Address, x.RTTMillis = "alive", n.gossip.Addr(), 0
		}
		if g, ok := known[name]; ok {
			n.fromGossip(&x, g)
			delete(known, name)
		}
		if m.Live && !x.Agrees {
			digests[m.Digest] = true
		}
		s.Members = append(s.Members, x)
	}
	s.Digests = 1 + len(digests)
	for _, m := range n.gossip.Members() {
		if g, ok := known[m.Name]; ok {
			x := api.Member{Name: m.Name, AgeMillis: -1, RTTMillis: -1}
			n.fromGossip(&x, g)
			s.Members = append(s.Members, x)
		}
	}
}

func (n *Node) fromGossip(x *api.Member, g gossip.Member) {
	x.Gossip, x.Address, x.Refused, x.Provisional = g.State.String(), g.Addr, g.Refused, g.Provisional
	if ms, ok := n.gossip.RTTMillis(g.Name); ok {
		x.RTTMillis = ms
	}
}
