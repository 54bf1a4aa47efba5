package changes

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
)

// Progress implements web.Backend.
func (d *Manager) Progress(text string) (api.Change, error) {
	var id ledger.EpochID
	if text != "" {
		var err error
		if id, err = parseEpoch(text); err != nil {
			return api.Change{}, err
		}
	}
	out, err := loop.Query(d.deps.Calls, func(t loop.Turn) (api.Change, error) {
		switch {
		case t.Provisional:
			return api.Change{}, change.ErrNotReady
		case text != "" && t.Core.Record(id) == nil:
			return api.Change{}, fault.Wrap(fmt.Errorf("%w: epoch %s is not known here; it is too old, or has not arrived yet", web.ErrNotFound, text), "see subak change for the newest")
		}
		out := d.describe(t, id)
		described, err := parseEpoch(out.Epoch)
		out.Changed = d.adoptions.changedBy(t.Core, described)
		out.History = History(t)
		return out, err
	})
	if err != nil && !errors.Is(err, web.ErrNotFound) {
		err = changeError(err)
	}
	return out, err
}

// describe returns the progress of an epoch that this node has. The zero ID means the newest epoch.
func (d *Manager) describe(t loop.Turn, id ledger.EpochID) api.Change {
	p := t.Core.Progress(t.Now)
	if id == (ledger.EpochID{}) {
		id = p.Epoch
		if p.Trial != (ledger.EpochID{}) {
			id = p.Trial
		}
	}
	lost, superseded := t.Core.SupersededBy(id)
	if superseded && len(lost.Differs) == 0 { // the trial was promoted, or another node made the same change
		return d.describe(t, lost.Winner)
	}
	out := api.Change{Epoch: id.String(), Plan: []string{}, Nodes: []api.ChangeNode{}, Seconds: d.knownFor(t, id)}
	switch {
	case superseded && lost.Undone:
		out.State, out.Reason = api.ChangeAbandoned, fmt.Sprintf("epoch %v restored the previous configuration", lost.Winner)
	case superseded:
		out.State, out.Reason = api.ChangeSuperseded, fmt.Sprintf("epoch %v won", lost.Winner)
		for _, d := range lost.Differs {
			out.Plan = append(out.Plan, "it differs in "+d.String())
		}
	case id == p.Trial:
		out.State = api.ChangeCanary
		out.Canary = p.Canary
		out.Reason = d.describeTrial(t, &p)
		out.Nodes, _ = d.nodesOf(&p)
	case p.Epoch.Less(id):
		out.State, out.Reason = api.ChangeSpreading, cmp.Or(status.DiskFault(t.Core, d.deps.Config).String(), "this node has not adopted it yet")
	case id != p.Epoch && t.Core.Record(id).Doc.Notes.Postponed != nil: // a later epoch begins or cancels its change of nodes
		if slices.Equal(t.Core.Record(id).Wanted.Nodes, t.Core.Wanted().Nodes) {
			return d.describe(t, p.Epoch)
		}
		out.State, out.Reason = api.ChangeSuperseded, fmt.Sprintf("epoch %v asks for other nodes", p.Epoch)
	case id != p.Epoch:
		out.State, out.Reason = api.ChangeInForce, fmt.Sprintf("epoch %v follows it", p.Epoch)
	case p.Trial != (ledger.EpochID{}):
		out.State, out.Reason = api.ChangeInForce, fmt.Sprintf("epoch %v is on trial at %s", p.Trial, p.Canary)
	default:
		var waits []string
		out.Nodes, waits = d.nodesOf(&p)
		switch postponed := describePostponement(&p.Postponed).String(); {
		case postponed != "":
			out.State, out.Reason = api.ChangeSpreading, postponed
		case len(waits) == 0:
			out.State = api.ChangeInForce
		default:
			out.State, out.Reason = api.ChangeSpreading, "waits for "+strings.Join(waits, ", ")
			out.Awaited = waits
			if disks := status.PeerDiskFault(t.Core.UnsavedPeers(t.Now)); !disks.IsZero() {
				out.Reason += "; " + disks.String()
			}
		}
	}
	return out
}

// nodesOf returns the state of each node in the newest change, and the names of the nodes that the
// change is waiting for. waits is empty once the change is in force at every reachable node.
func (d *Manager) nodesOf(p *change.Progress) (nodes []api.ChangeNode, waits []string) {
	// The nodes in dead were declared dead, but their capacity leases have yet to expire. Those in
	// late have acknowledged the change, but wait for other nodes.
	var dead, late []string
	for _, x := range p.Nodes {
		age := -1.0
		if x.Heard >= 0 {
			age = status.Millis(x.Heard)
		}
		nodes = append(nodes, api.ChangeNode{Name: x.Node, Adopted: x.Adopted, Acked: x.Acked, InForce: x.InForce, AgeMillis: age, Waits: x.Why})
		silent := !x.Self && (x.Heard < 0 || x.Heard > 2*d.deps.Config.Gossip.Term)
		nodes[len(nodes)-1].Silent = silent
		switch {
		case x.InForce, p.InForce && (silent || x.Forced):
		case x.Forced:
			dead = append(dead, x.Node)
		case x.Acked, x.Deferred:
			late = append(late, x.Node)
		default:
			waits = append(waits, x.Node)
		}
	}
	for _, others := range [][]string{dead, late} {
		if len(waits) == 0 {
			waits = others
		}
	}
	return nodes, waits
}

// knownFor returns the seconds since this node first saw an epoch.
func (d *Manager) knownFor(t loop.Turn, id ledger.EpochID) float64 {
	at, ok := d.firstSeen[id]
	if !ok {
		if len(d.firstSeen) > 16 {
			clear(d.firstSeen)
		}
		d.firstSeen[id] = t.Now
		at = t.Now
	}
	return time.Duration(t.Now - at).Seconds()
}

// Summary describes the change in progress, if any, for the status.
func (d *Manager) Summary(t loop.Turn) (s status.Change) {
	if t.Provisional {
		return s
	}
	p := t.Core.Progress(t.Now)
	postponed := describePostponement(&p.Postponed).String()
	if p.Trial == (ledger.EpochID{}) && p.Active == p.Epoch {
		s.Words = postponed
		return s
	}
	c := d.describe(t, ledger.EpochID{})
	s.Reason = c.Reason
	if p.Active != p.Epoch {
		_, s.Awaited = d.nodesOf(&p)
	}
	switch {
	case p.Trial == (ledger.EpochID{}) && p.Epoch.Version == 1: // the first epoch changes nothing
	case c.State == api.ChangeCanary:
		s.Words = fmt.Sprintf("epoch %s is on trial at %s; %s", c.Epoch, c.Canary, c.Reason)
	case postponed != "":
		s.Words, s.Reason = postponed, "waits for "+strings.Join(s.Awaited, ", ")
	case c.State == api.ChangeInForce: // in force at all members, and this node is not a member
	case len(c.Awaited) > 0 && slices.ContainsFunc(p.Nodes, func(n change.NodeProgress) bool { return n.Self && n.InForce }):
		s.Words = fmt.Sprintf("epoch %s is in force here, but not finished; it %s", c.Epoch, c.Reason)
	case len(c.Awaited) > 0:
		s.Words = fmt.Sprintf("epoch %s is not in force here yet; it %s", c.Epoch, c.Reason)
	default:
		s.Words = fmt.Sprintf("epoch %s is not in force here yet; %s", c.Epoch, c.Reason)
	}
	return s
}

// loggedEpoch is the epoch that was last logged.
type loggedEpoch struct {
	id     ledger.EpochID
	active bool
}

// LogEpoch logs when this node adopts a new epoch, and again when that epoch comes into force here.
func (d *Manager) LogEpoch(t loop.Turn) {
	if t.Provisional {
		return
	}
	id, active := t.Core.Epoch().ID, t.Core.Active() == t.Core.Epoch().ID
	if d.logged.id == (ledger.EpochID{}) { // already logged at startup
		d.logged = loggedEpoch{id, active}
	}
	if id != d.logged.id {
		d.deps.Log.Info("epoch adopted: its limits apply now, and a larger fraction of them when all nodes have acknowledged it", "epoch", id.String(), "before", d.logged.id.String())
		d.logRoster(t)
		d.logged = loggedEpoch{id: id}
		d.knownFor(t, id)
	}
	d.adoptions.observe(t.Core, d.deps.Log)
	if active && !d.logged.active {
		d.deps.Log.Info("epoch in force here", "epoch", id.String())
	}
	d.logged.active = d.logged.active || active
}

// logRoster logs the nodes that an automatic roster change adds and removes.
func (d *Manager) logRoster(t loop.Turn) {
	e := t.Core.Epoch()
	silent := status.RemovedAsSilent(t.Core)
	var joins, leaves []string
	for _, m := range e.Roster {
		if !slices.Contains(e.ParentRoster, m.ID) {
			joins = append(joins, t.Core.NodeName(m.ID))
		}
	}
	for _, id := range e.ParentRoster {
		if e.Forced[id] == 0 && e.Position(id) < 0 {
			leaves = append(leaves, t.Core.NodeName(id))
		}
	}
	if e.Auto && len(joins)+len(leaves)+len(silent) > 0 {
		d.deps.Log.Info("the roster changes", "nodes", len(e.Roster), "joining", status.Names(joins), "leaving", status.Names(leaves), "silent", status.Names(silent))
	}
}

// ResetForIncarnation clears the last logged epoch when the node joins or leaves a cluster. After
// leaving one, it also stops supervising any canary trial.
func (d *Manager) ResetForIncarnation(provisional bool) {
	d.logged = (loggedEpoch{})
	if provisional {
		d.trial = trial{}
	}
}
