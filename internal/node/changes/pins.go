package changes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// describeKeptPins says which values of a change are not put in force.
func describeKeptPins(present, requested *epoch.Document) (lines []string) {
	for _, p := range present.Pins {
		line := fmt.Sprintf("%s stays pinned at %v", p.Value.Subject(), p.Value)
		if written, exists := requested.ValueOf(p.Value); !exists {
			line += ", should it return"
		} else if !written.Equal(p.Value) {
			line += fmt.Sprintf(", instead of %v", written)
		}
		lines = append(lines, line+"; to end that: "+p.UnpinCommand())
	}
	return lines
}

// commandTime returns the time of a change that ends pins.
func (d *Manager) commandTime(ch *core.Change) epoch.CommandTime {
	return epoch.CommandTime{Millis: ch.Author.Millis, SkewMillis: d.deps.ClockSkew().Milliseconds()}
}

// reachesAllMembers reports whether this node would have learned of another member's recent change.
func reachesAllMembers(t loop.Turn) bool {
	return !slices.ContainsFunc(t.Core.Epoch().Roster, func(m ledger.Member) bool { return !t.Core.Ledger().Live(t.Now, m.ID) })
}

// pinKeeper has the pins that this process has adopted. A node replaces its entire configuration when it rejoins
// after its removal, or when its cluster merges into another, and that must end no pin.
type pinKeeper struct {
	last *epoch.Document // the last configuration that lacked no pin of the one before it
	due  int64
}

// KeepPins restores the pins that the adopted configuration lacks although nobody has ended them. It also records
// which pins of the former configuration the merge ends, or keeps in doubt.
func (d *Manager) KeepPins(t loop.Turn) {
	k := &d.pins
	if t.Provisional || k.last == t.Core.Wanted() || t.Now < k.due {
		return
	}
	present := t.Core.Wanted()
	merged := present
	var before *epoch.Document
	if k.last != nil && !k.last.SamePins(present) {
		merged = present.WithMergedPins(present, k.last)
		before = merged.BeforeMergeOfPins(present, k.last)
	}
	if before == nil && merged.SamePins(present) {
		k.last = present
		return
	}
	k.due = t.Now + int64(d.deps.Config.Gossip.Tick)
	ch := core.Change{Document: merged, Before: before, SetsPins: true, Revert: true, Expect: new(t.Core.Epoch().ID)}
	ch.Author = d.authorOf(epoch.ByMergeOfPins, rollbackOf(epoch.Operators))
	// An error means that the node is not a member yet, or that another change is under way.
	if c, err := d.Apply(t, ch, 0); err == nil && c.State != api.ChangeNone {
		d.deps.Log.Info("the pins of this node's former configuration are merged into the cluster's", "epoch", c.Epoch, "plan", strings.Join(c.Plan, "; "))
	}
}
