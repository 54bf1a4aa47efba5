//go:build slow

package nodes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/model/api"
)

// measureFor is the time over which admitted requests are counted.
const measureFor = 3 * time.Second

// nodeReport is what a node shows its operator.
type nodeReport struct {
	api.Status
	limits          limitValues
	listed, reaches history.Set
}

// observation is the running nodes' reports, and the requests that they admitted in measureFor.
type observation struct {
	reports  [routineMachines]nodeReport
	admitted [routineMachines]int
}

// rate returns the bounds of the rate that the nodes enforce. Each node's count may be off by one.
func (o *observation) rate(nodes history.Set) (least, most float64) {
	sum := 0
	for machine := range nodes.Each {
		sum += o.admitted[machine]
	}
	return float64(sum-nodes.Len()) / measureFor.Seconds(), float64(sum+nodes.Len()) / measureFor.Seconds()
}

// judge returns the first law that an observation breaks.
func (m *routineModel) judge(o *observation) error {
	for machine := range m.running.Each {
		m.sawNoKeyLimit(machine, o.reports[machine].limits)
	}
	for _, group := range m.groups() {
		// A change may also finish at members that the model still takes to lack their state.
		if 2*(group&m.members).Len() <= m.members.Len() {
			continue
		}
		r := o.reports[firstOf(cmp.Or(m.voters(group), group&m.members))]
		m.sawBudgets(group, r.limits)
		if r.Epoch.Active {
			m.finished(group, r.listed)
			m.communicate()
		}
	}
	for _, law := range []func(history.Set, *observation) error{m.limitsWereAskedFor, m.servesItsFraction, m.nodesWereAskedFor, m.agrees} {
		for _, group := range m.groups() {
			if m.serving(group) == 0 {
				continue
			}
			if err := law(group, o); err != nil {
				return err
			}
		}
	}
	if least, _ := o.rate(m.running); least > float64(m.largestLimit()) {
		return fmt.Errorf("the sum: the nodes admit at least %.1f/s of %d/s", least, m.largestLimit())
	}
	return nil
}

// largestLimit returns the largest limit of the budget that a running member may have.
func (m *routineModel) largestLimit() (largest int) {
	for machine := range (m.running & m.members).Each {
		largest = slices.Max(append(m.limits.allowed(budgetLimit, machine), largest))
	}
	return largest
}

// limitsWereAskedFor is the law that a limit changes if and only if somebody asked for that change.
func (m *routineModel) limitsWereAskedFor(group history.Set, o *observation) error {
	for machine := range m.serving(group).Each {
		for kind, got := range o.reports[machine].limits {
			if want := m.limits.allowed(kind, machine); !slices.Contains(want, got) {
				return fmt.Errorf("limits: %s is %d at %s, want %v", limitName(kind), got, history.Name(machine), want)
			}
		}
	}
	return nil
}

// nodesWereAskedFor is the same law for the list of nodes.
func (m *routineModel) nodesWereAskedFor(group history.Set, o *observation) error {
	if !m.isMajority(group) || m.exceptChangeThatNeedsAnAbsentNode(group) {
		return nil
	}
	for machine := range m.serving(group).Each {
		r := o.reports[machine]
		if (r.listed^m.wanted|m.members^m.wanted)&^m.optional != 0 {
			return fmt.Errorf("nodes: %s lists %v, and %v are in force, want %v", r.Node, r.listed, m.members, m.wanted)
		}
	}
	return nil
}

// servesItsFraction is the law that nodes that run and reach each other serve at least their fraction of the
// limit. A majority also serves what was handed over to it, and what it may take over.
func (m *routineModel) servesItsFraction(group history.Set, o *observation) error {
	bases := m.serving(group)
	limit := o.reports[firstOf(bases)].limits[budgetLimit]
	if m.isMajority(group) && m.interrupted == 0 {
		bases |= m.handedOverTo(group)
		if m.takeover == "100%" {
			bases |= m.members &^ group
		}
	}
	own, taken := m.exceptInterruptedChange(m.serving(group)), m.exceptInterruptedChange(bases&^m.serving(group))
	want := float64(limit) * (own + taken*m.exceptPortionWithoutBase(group))
	if least, most := o.rate(group); most < want {
		return fmt.Errorf("service: %v admit %.1f/s, want %.1f/s of %d/s", group, (least+most)/2, want, limit)
	}
	return nil
}

// agrees requires that the serving nodes are ready and have one configuration, and that the group's nodes
// have made contact. The other laws could otherwise hold only because a step has had no effect yet.
func (m *routineModel) agrees(group history.Set, o *observation) error {
	first := o.reports[firstOf(m.serving(group))]
	for machine := range m.serving(group).Each {
		switch r := o.reports[machine]; {
		case !r.Ready && !m.exceptHalfWithoutParts(group, r.Reason):
			return fmt.Errorf("agreement: %s is not ready: %s", r.Node, r.Reason)
		case r.Epoch.Hash != first.Epoch.Hash:
			return fmt.Errorf("agreement: %s and %s have different configurations", r.Node, first.Node)
		case group&^r.reaches != 0:
			return fmt.Errorf("agreement: %s has no contact with %v", r.Node, group&^r.reaches)
		}
	}
	return nil
}

// adviceDidNoHarm is the law that following a printed fix never makes things worse. It has no exceptions.
// It compares fractions of the limit, because a fix may be to apply a file with a lower limit.
func adviceDidNoHarm(machine int, group history.Set, before, after *observation) error {
	was, _ := before.rate(group)
	_, is := after.rate(group)
	oldLimit, newLimit := before.reports[machine].limits[budgetLimit], after.reports[machine].limits[budgetLimit]
	if is*float64(oldLimit) < was*float64(newLimit) {
		return fmt.Errorf("advice: %v admitted at least %.1f/s of %d/s, and now at most %.1f/s of %d/s", group, was, oldLimit, is, newLimit)
	}
	return nil
}

// serving returns the nodes of a group that must serve their bases: all members, but for the exceptions below.
func (m *routineModel) serving(group history.Set) history.Set {
	if m.exceptMinorityThatMayBeReplaced(group) {
		return 0
	}
	if m.interrupted != 0 {
		group &= m.interrupted // see exceptInterruptedChange: a node that is being removed has no new fraction
	}
	return group & m.members &^ (m.exceptLongStop() | m.exceptHandover() | m.exceptEmptyDisk() | m.exceptRestartInInterruptedChange())
}

// exceptMinorityThatMayBeReplaced: with nodes: auto or takeover: 100%, a majority may be using the bases of
// all nodes that it does not reach. During an interrupted change, that can be a majority of either list of nodes.
func (m *routineModel) exceptMinorityThatMayBeReplaced(group history.Set) bool {
	minority := !m.isMajority(group) || m.interrupted != 0 && 2*(group&m.interrupted).Len() <= m.interrupted.Len()
	return m.auto() && !m.isHalf(group) || m.takeover == "100%" && minority
}

// exceptLongStop: a node that was down for a minute may have been forgotten, and with nodes: auto it may
// have been removed sooner. Only half of the members can rule out that others now have its base.
func (m *routineModel) exceptLongStop() history.Set { return m.unconfirmed }

// exceptHalfWithoutParts: half of the members confirm a restart, but a part of the key limits needs a majority. Nodes
// that all lack theirs can admit no key, and are not ready.
func (m *routineModel) exceptHalfWithoutParts(group history.Set, reason string) bool {
	return group&m.members&^m.partless == 0 && strings.HasPrefix(reason, "no part of the key limits")
}

// exceptRestartInInterruptedChange: either list of nodes may be in force at the failed node, so the peers of a
// restarted one can rule out neither its removal nor a takeover.
func (m *routineModel) exceptRestartInInterruptedChange() history.Set { return m.unresumed }

// exceptHandover: the peers use the base of a node that has handed it over, until a majority returns it.
func (m *routineModel) exceptHandover() history.Set { return m.maybeHanded }

// exceptEmptyDisk: a node without state cannot know whether it has acknowledged a smaller base. Any member
// that it has not reached may hold that change.
func (m *routineModel) exceptEmptyDisk() history.Set { return m.emptyDisk }

// exceptPortionWithoutBase returns the part of a takeover that the group must use. A running member without a
// base has its portion reserved, because it may regain its base at any moment without its peers' knowledge.
func (m *routineModel) exceptPortionWithoutBase(group history.Set) float64 {
	return float64(m.weight(m.serving(group))) / float64(m.weight(group&m.members))
}

// exceptChangeThatNeedsAnAbsentNode: an absent node may be serving its old fraction, so the fractions
// cannot change. That does not apply if it is forgotten, or is removed after it has handed over
// the budgets that exist.
func (m *routineModel) exceptChangeThatNeedsAnAbsentNode(group history.Set) bool {
	retired := m.handedOverTo(group) &^ (m.wanted | m.optional | m.missedBudget)
	return !m.auto() && (m.members|m.wanted|m.optional)&^(group|m.forgotten|retired) != 0
}

// exceptInterruptedChange returns the fraction that the given bases make up. A node that fails during a
// change of nodes may be serving its old or its new fraction, so the others serve the smaller of theirs.
func (m *routineModel) exceptInterruptedChange(bases history.Set) float64 {
	total := m.weight(m.members)
	if m.interrupted != 0 {
		total = max(total, m.weight(m.interrupted))
	}
	if bases&m.unaware != 0 {
		total = max(total, m.weight(m.formerMembers))
	}
	return float64(m.weight(bases)) / float64(total)
}
