package keyadmin

import (
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/model/api"
)

// This file decides whether an export is exact, and otherwise which times it may lack.

// settleAfter is how long after a month's end leased tokens may still be returned.
const settleAfter = time.Minute

// monthEvidence is what a node knows about the completeness of a month's counts.
type monthEvidence struct {
	month  keylimit.Month
	silent []string // the members that did not respond
	open   bool     // the month has ended here, but by some node's clock not settleAfter ago
	flags  replication.MonthFlags
	gaps   []durable.Gap // of all nodes that responded
	// unreportedSince is the time from which a node has usage that no owner has acknowledged, or zero.
	unreportedSince time.Time
}

// shortfall lists why an export is only a lower bound, and the times whose usage it may lack. Both
// lists are empty if it is exact.
type shortfall struct {
	reasons []string
	times   []api.Interval
}

func shortfallOf(v *monthEvidence, now time.Time) (s shortfall) {
	start := v.month.Start
	end := v.month.End
	ended := now.Sub(v.month.End)
	soFar := v.within(start, now)
	add := func(applies bool, times api.Interval, reason string) {
		if applies {
			s.times, s.reasons = append(s.times, times), append(s.reasons, reason)
		}
	}
	add(len(v.silent) > 0, soFar, "no answer from "+strings.Join(v.silent, ", ")+" (unreachable or starting)")
	add(!v.unreportedSince.IsZero() && v.unreportedSince.Before(end), v.within(v.unreportedSince, now), "a node cannot reach the owner of a key that it has admitted")
	add(v.open, v.within(end.Add(-settleAfter), end), "by some node's clock the month ended less than a minute ago, and its counts are not final")
	add(ended >= settleAfter && !v.wasKept(), soFar, "the cluster has kept no counts of that month")
	add(v.flags&replication.MonthOlderNode != 0, soFar, "a node that kept no monthly totals discarded its counts when the month ended")
	add(v.flags&replication.MonthTableFull != 0, soFar, "counts were dropped because node.key_table was full")
	add(v.flags&replication.MonthMoved != 0, soFar, "the calendar was changed during the month, or a node's clock was wrong by over a week")
	add(v.flags&replication.MonthLostCorrection != 0, soFar, "a cost above its estimate may have been lost after a pause or a partition")
	if v.flags&replication.MonthLostRefund != 0 { // no time lacks usage
		s.reasons = append(s.reasons, "a refund or a cost below its estimate may have been lost after a pause or a partition, so a key's at_least can be too high")
	}
	add(v.flags&replication.MonthInDoubt != 0, soFar, "a node stopped while its link to another had failed, so the requests of their last exchange may be counted twice or not at all, and a key's at_least can be too high")
	gaps := slices.DeleteFunc(slices.Clone(v.gaps), func(g durable.Gap) bool { return !v.isAffectedBy(&g) })
	for _, g := range gaps {
		s.times = append(s.times, v.within(g.From, g.To))
	}
	s.reasons = append(s.reasons, reasonsFor(gaps)...)
	return s
}

// reasonsFor names all crashed nodes in one reason, and all losses in another.
func reasonsFor(gaps []durable.Gap) (reasons []string) {
	var crashed, losses []string
	for _, g := range gaps {
		switch node, named := strings.CutSuffix(g.Cause, durable.CrashCause); {
		case !g.Crash:
			losses = append(losses, g.ID)
		case named:
			crashed = append(crashed, node)
		default:
			crashed = append(crashed, "earlier nodes") // a full log has merged their records
		}
	}
	list := func(names []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")
	}
	if len(crashed) > 0 {
		reasons = append(reasons, list(crashed)+durable.CrashCause)
	}
	if len(losses) > 0 {
		reasons = append(reasons, "counts may have been lost ("+list(losses)+" in subak loss list)")
	}
	return reasons
}

// wasKept reports whether the cluster was keeping monthly counts when the month ended. If its nodes
// had crashed with no counts on their disks, only the record of that crash shows it.
func (v *monthEvidence) wasKept() bool {
	return v.flags&replication.MonthArchived != 0 || slices.ContainsFunc(v.gaps, func(g durable.Gap) bool {
		return g.Crash && v.isAffectedBy(&g) && !g.To.Before(v.month.End)
	})
}

// isAffectedBy ignores whether the gap was accepted. That ends its alarm, but does not bring the
// counts back.
func (v *monthEvidence) isAffectedBy(g *durable.Gap) bool {
	switch {
	case !g.To.After(v.month.Start) || !g.Expires.After(v.month.Start) || !g.From.Before(v.month.End):
		return false
	case g.Crash:
		return g.Kind == durable.KeyCounts
	case g.Kind == durable.GapLog: // the record of any loss or crash may be gone
		return true
	case g.Kind == durable.Overrides && IsVoidGap(g.ID): // the overrides have no effect, but are not lost
		return false
	}
	// A key's counts cannot be found without the hash secret and the record of its last reset.
	return g.Kind == durable.KeyCounts || g.Kind == durable.Secrets || g.Kind == durable.Overrides
}

// within returns the part of an interval that is in the month, in the zone of the calendar.
func (v *monthEvidence) within(from, to time.Time) api.Interval {
	if from.Before(v.month.Start) {
		from = v.month.Start
	}
	if to.After(v.month.End) {
		to = v.month.End
	}
	zone := v.month.Start.Location()
	return api.Interval{From: from.In(zone), To: to.In(zone)}
}
