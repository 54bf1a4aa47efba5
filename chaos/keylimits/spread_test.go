//go:build slow

package keylimits

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// fiveWithSpentKeys returns five nodes, and 60 keys that have each spent their quota of 5.
func fiveWithSpentKeys(rule count.Rule) (*World, []*client) {
	w := smallWorld(5)
	w.Run(2 * time.Minute) // the sweep that follows the start must not hide a missing copy
	return w, w.spendKeys(rule)
}

func (w *World) spendKeys(rule count.Rule) []*client {
	keys := w.clients(60, rule)
	for _, c := range keys {
		c.spread(5, second)
	}
	w.Run(3 * second)
	return keys
}

// expectOnBothSides cuts the first two nodes off, and checks how many more requests of each key pass on
// the small side and on the large side.
func (w *World) expectOnBothSides(t *testing.T, keys []*client, small, large int) {
	t.Helper()
	w.cut(func(a, b int) bool { return a < 2 != (b < 2) })
	w.Run(3 * second)
	for _, c := range keys {
		c.expect(t, 6, small, w.Nodes[:2]...)
		c.expect(t, 6, large, w.Nodes[2:]...)
	}
}

func TestRuleSpreadSpent_ASpentQuotaStaysSpentOnBothSides(t *testing.T) {
	t.Parallel()
	for name, rule := range monthlyRulesOf(5) {
		if rule.Kind == count.Bucket {
			continue
		}
		t.Run(name, func(t *testing.T) {
			w, keys := fiveWithSpentKeys(rule)
			w.Run(3 * time.Minute) // sweeps must keep the copies
			w.expectOnBothSides(t, keys, 0, 0)
		})
	}
}

func TestRuleSpreadSpent_NodesThatWereAwayLearnOfSpentQuotas(t *testing.T) {
	t.Parallel()
	w := smallWorld(5)
	w.kill(w.Nodes[:2]...)
	keys := w.spendKeys(unconserved(perMonth(5)))
	w.start(w.Nodes[:2]...)
	w.Run(time.Minute)
	w.expectOnBothSides(t, keys, 0, 0)
}

func TestRuleSpreadSpent_RefundsReachEveryCopy(t *testing.T) {
	t.Parallel()
	w, keys := fiveWithSpentKeys(unconserved(monthlyRulesOf(5)["calendar"]))
	for _, c := range keys {
		refund := c.req
		refund.Cost = -4 // so that the next charge leaves more than half
		w.Nodes[0].Correct(refund, c.last.Tag)
		w.Run(second)
		c.expect(t, 1, 1, w.Nodes[0])
		refund.Cost = -2
		w.Nodes[0].Correct(refund, c.last.Tag)
	}
	w.Run(second)
	w.expectOnBothSides(t, keys, 5, 5)
}

func monthlyRulesOf(limit int64) map[string]count.Rule {
	rules := monthlyRules()
	for name, rule := range rules {
		rule.Limit = limit
		rules[name] = rule
	}
	return rules
}

func TestRuleSpreadSpent_AResetReachesEveryCopy(t *testing.T) {
	t.Parallel()
	w, keys := fiveWithSpentKeys(unconserved(perMonth(5)))
	for _, c := range keys {
		reset := commandOn(wire.Reset, wire.Part{ID: c.req.ID, Rule: c.req.Rule}, 0)
		w.Nodes[0].Submit(reset, func(*wire.Result) {})
	}
	w.Run(second)
	w.expectOnBothSides(t, keys, 5, 5)
}

func TestRuleSpreadSpent_CopiesAreBilledOnce(t *testing.T) {
	t.Parallel()
	const number = 1
	rule := monthlyRulesOf(5)["calendar"]
	w, keys := fiveWithSpentKeys(rule)
	w.expectOnBothSides(t, keys, 0, 0)
	w.cut(func(_, _ int) bool { return false })
	w.Run(2 * time.Minute)
	var ids []uint64
	for _, c := range keys {
		ids = append(ids, c.req.ID)
	}
	var shards []replication.MonthShard
	for _, n := range w.Nodes {
		n.With(func(core *replication.Core, now int64) {
			end := now + int64(rule.WindowLeft-5*time.Minute)
			core.SetMonths(now, replication.Month{Number: number, End: end, NextEnd: end + int64(month)})
			shards, _, _ = core.ReadMonth(now, number, ids, shards)
		})
	}
	used := replication.SumMonth(shards)
	for _, id := range ids {
		if used[id] != 5 {
			failChecker(t, int(used[id]), 5, "a key that had 5 requests is billed for %d", used[id])
		}
	}
}

// Each made-up key spends its quota with one request. The keys fit into the tables of their owners and
// replicas, but not into every table.
func TestRuleSpreadSpent_AFloodOfSpentKeysDisplacesNoCount(t *testing.T) {
	t.Parallel()
	w := NewWorld(1, 5)
	w.Tuning.MaxShards = 4000
	w.startAll()
	modest := w.clients(100, perHour(10))
	for _, c := range modest {
		c.spread(2, second)
	}
	for _, c := range w.clients(7000, perHour(1)) {
		c.spread(1, 3*time.Minute)
	}
	w.Run(4 * time.Minute)
	for _, n := range w.Nodes {
		if s := n.Core.Stats(); s.Evicted+s.Uncounted > 0 {
			failChecker(t, s.Shards, 3000, "%s has evicted %d counts, and found no room for %d", n.Name, s.Evicted, s.Uncounted)
		}
	}
	useUp(t, w, modest)
}
