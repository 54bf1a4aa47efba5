package status

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

// unreachableAfter is how long a member must be out of reach before the alarm is raised. A restart or
// a short pause takes less.
const unreachableAfter = int64(5 * time.Second)

// Awaited is durable data that only unreachable members may have.
type Awaited struct {
	Nodes  []string
	Losses []string // the IDs under which subak loss list shows the data
}

// outOfReach returns since when each member that has not announced its stop has been out of reach.
// before is the previous result.
func (v *view) outOfReach(before map[string]int64) map[string]int64 {
	// A node that cannot save may ignore running peers; see blockingDisks.
	if v.Provisional || v.Replica || v.Leaving || v.Core.Position() < 0 || !v.diskFault().IsZero() {
		return nil
	}
	var seen api.Status
	since := map[string]int64{}
	for i, m := range v.ledger.Members {
		if m.Live || m.Self {
			continue
		}
		if seen.Members == nil {
			v.members(&seen)
		}
		peer := &seen.Members[i]
		if cause := peer.Absence(v.Config.LiveFor()); !cause.Silent() && cause != api.CauseOneWay {
			continue
		}
		since[peer.Name] = v.Now
		if at, known := before[peer.Name]; known {
			since[peer.Name] = at
		}
	}
	return since
}

// unreachableAlarms returns one alarm for all members that this node cannot reach. No node can tell
// a partition from a crash, so the advice must be safe for both.
func (v *view) unreachableAlarms() []api.Alarm {
	names := slices.Clone(v.Awaited.Nodes)
	unsaved := v.Core.UnsavedPeers(v.Now) // these have the alarm disk
	for name, since := range v.unreached {
		if v.Now-since >= unreachableAfter && !slices.Contains(unsaved, name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	a := api.Alarm{Kind: api.AlarmUnreachable, Unreachable: slices.Compact(names), Losses: v.Awaited.Losses}
	for _, m := range v.ledger.Members {
		if name := v.Core.NodeName(m.Node); m.Self || m.Live && !slices.Contains(a.Unreachable, name) {
			a.Side = append(a.Side, name)
		}
	}
	slices.Sort(a.Side)
	a.Fault = fault.New("%s cannot reach %s. ", Names(a.Side), Names(a.Unreachable))
	if len(a.Losses) > 0 {
		a.Fault.What += "Some counts may be only there, so exports are lower bounds for now, but nothing is lost if those nodes return. "
	}
	a.Fault.What += "A node that is only cut off keeps serving"
	a.Fault.Fix = "repair the network (UDP and TCP on the gossip port), start what is down, with its data directory, or give CPU to what is paused or throttled"
	a.Words = a.Fault.String()
	return []api.Alarm{a}
}

// keyFault reports a node with another gossip key, if that may be why this node lacks a peer.
func (v *view) keyFault() fault.Fault {
	lacksPeer := v.Provisional || slices.ContainsFunc(v.ledger.Members, func(m ledger.MemberStatus) bool { return !m.Live && !m.Self })
	other := v.Gossip.OtherKey()
	if other == "" || !lacksPeer {
		return fault.Fault{}
	}
	return fault.New("this node and the node at %s have no gossip key in common, as after a rotation that one of them has missed", other).
		WithFix(api.FixGossipKey).WithID("gossip key")
}
