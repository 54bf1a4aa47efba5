package status

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/model/api"
)

// Explain explains the allocation target of a class at a node, from this node's view of the
// cluster. An empty node name means this node.
func (b *Reporter) Explain(f Facts, budget, class, node string) (api.Explanation, error) {
	return b.view(f).explain(budget, class, node)
}

func (v *view) explain(budgetName, class, node string) (api.Explanation, error) {
	c := v.Core
	b := share.Named(c.Budgets(), budgetName)
	if b == nil {
		return api.Explanation{}, fmt.Errorf("%w: no budget %q; see `subak status --all` for their names", web.ErrNotFound, budgetName)
	}
	k := slices.IndexFunc(b.Doc.Spec.Classes, func(s allocator.ClassSpec) bool { return s.Name == class })
	if k < 0 {
		return api.Explanation{}, fmt.Errorf("%w: budget %q has no class %q", web.ErrNotFound, budgetName, class)
	}
	i := c.Position()
	if node != "" {
		if i = slices.IndexFunc(c.Epoch().Roster, func(m ledger.Member) bool { return c.NodeName(m.ID) == node }); i < 0 {
			return api.Explanation{}, fmt.Errorf("%w: no node %q in the roster; see `subak members`", web.ErrNotFound, node)
		}
	}
	if i < 0 {
		return api.Explanation{}, fmt.Errorf("%w: this node is not in the roster and has no share; name a node from `subak members`", web.ErrNotFound)
	}
	x, err := c.Explain(v.Now, b, k, i)
	if err != nil {
		return api.Explanation{}, err
	}
	e := api.Explanation{
		Repeats: Units(x.ForRepeats), Tenants: Units(x.ForTenants), Credits: Units(x.Credits),
		Budget: budgetName, Class: class, Node: c.NodeName(c.Epoch().Roster[i].ID),
		Demand: Units(x.Demand), Base: Units(x.Base), Kept: Units(x.Kept), Level1: Units(x.InClass), Borrowed: sumOf(x.Borrowed) + sumOf(x.Seized),
		Lent: Units(x.GivenInClass+x.Yielded) + sumOf(x.Lent), Headroom: Units(x.Headroom + x.Insurance), Target: Units(x.Target), Share: -1, Words: x.Words(func(r allocator.Rate) string { return api.RateWords(Units(r), v.shownUnit(b)) }),
	}
	if x.DemandReason != nil {
		e.DemandReason = x.DemandReason.String()
	}
	if i == c.Position() {
		shares := make([]allocator.Rate, b.Classes())
		b.Limiter.Schedule().ShareWithDelegated(v.Now, shares)
		e.Share = Units(shares[k])
		e.Words = append(e.Words, refusalWords(b, k, v.Now)...)
	}
	switch {
	case i == c.Position() && v.Fenced():
		e.Words = []string{"This node is fenced: most members receive no messages from it and may have removed it, so it admits nothing."}
	case v.inMinority() && slices.Max(b.View.Ceilings) == 0 && !c.Frozen():
		e.Words = []string{"Neither this node nor any reachable peer has capacity to share."}
	case i == c.Position() && c.Frozen():
		e.Words = append(e.Words, "This node is frozen: it uses only its own base and takes no part in the allocation.")
	case b.View.Live[i] && b.View.Ceilings[i] == 0 && !v.lacksVotes(&ledger.MemberStatus{Node: c.Epoch().Roster[i].ID, Self: i == c.Position()}):
		e.Words = append(e.Words, e.Node+" shares no capacity: it is frozen, or was restarted and has no base yet. The rate that it enforces by itself is not shown here.")
	}
	if b.FollowsLevel() {
		e.Words = append(e.Words, "Its demand depends on its bucket's level, not its traffic: at least its base until the bucket is full, and then almost zero.")
	}
	if _, reports := c.PeerTraffic(c.Epoch().Roster[i].ID, b, k); reports && i != c.Position() && !b.FollowsLevel() {
		e.Words = append(e.Words, "Its demand may include rate for waiting requests, or to refill its bucket after a burst. Ask that node for the reason.")
	}
	e.Words = append(e.Words, v.originWords(b, k, i, e.Node)...)
	if !b.View.Live[i] {
		e.Words = append(e.Words, e.Node+" is not live, so its demand is unknown and the figures above are zero.")
	}
	e.Words = append(e.Words, v.takeoverWords(b, i)...)
	for _, idle := range v.idle(b) {
		e.Words = append(e.Words, idle.Words+". "+idle.Fix)
	}
	return e, nil
}

func sumOf(flows []allocator.Flow) (sum float64) {
	for _, f := range flows {
		sum += Units(f.Amount)
	}
	return sum
}
