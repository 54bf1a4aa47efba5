package share

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// turnTime is the time in which a pooled budget earns one request.
const turnTime = 6 * time.Second

var pooled = withLimit(10, time.Minute, 1)

// withoutFirstRequest returns a pooled cluster that has lost its first request in a restart.
func withoutFirstRequest(t *testing.T, options ...option) *cluster {
	t.Helper()
	c := bootstrapped(t, newConfig(3, slices.Concat([]option{pooled}, options)...))
	c.restart(0)
	c.run(time.Second)
	c.step = tick
	return c
}

// admissions offers a request to some nodes at every step, and returns the nodes that admit one, in order.
func (c *cluster) admissions(span time.Duration, nodes ...int) (order []int) {
	c.each = func() {
		for _, i := range nodes {
			if !c.nodes[i].down && c.nodes[i].offer(1) == 1 {
				order = append(order, i)
			}
		}
	}
	c.run(span)
	c.each = nil
	return order
}

// Rule "one-first-request".
func TestANewScarceBudgetAdmitsOneRequestAtOnceAtAnyNode(t *testing.T) {
	for name, x := range map[string]struct {
		disturb func(*cluster) // may be nil
		offered []int
		want    []int
	}{
		"at the first node":   {nil, []int{0}, []int{0}},
		"at another node":     {nil, []int{2}, []int{2}},
		"at two other nodes":  {nil, []int{2, 1}, []int{1}},
		"at all nodes":        {nil, []int{2, 1, 0}, []int{0}},
		"after a restart":     {func(c *cluster) { c.restart(0) }, []int{0, 1}, nil},
		"after another epoch": {func(c *cluster) { c.change() }, []int{2}, []int{2}},
	} {
		c := bootstrapped(t, newConfig(3, withLimit(1, time.Minute, 1)))
		c.run(time.Second)
		if x.disturb != nil {
			x.disturb(c)
		}
		if got := c.admissions(2*term, x.offered...); !slices.Equal(got, x.want) {
			t.Errorf("%s: admitted at %v, want %v", name, got, x.want)
		}
		if part := c.nodes[0].Turns.AppendPart(c.now, nil); len(part) > 0 && !slices.Contains(x.offered, 0) {
			t.Errorf("%s: after a term the row still has %v", name, part)
		}
	}
}

func TestOnlyTheNamedIncarnationAcceptsTheFirstRequest(t *testing.T) {
	c := bootstrapped(t, newConfig(3, withLimit(1, time.Minute, 1)))
	got := c.admissions(time.Second, 2)
	c.restart(2)
	if got = append(got, c.admissions(term, 2)...); len(got) != 1 {
		t.Errorf("admitted at %v, want one request", got)
	}
}

func TestNodesTakeTurnsInProportionToTheirWeights(t *testing.T) {
	c := withoutFirstRequest(t, withWeight(2, 2))
	order := c.admissions(9*turnTime, 0, 1, 2)
	if len(order) < 8 {
		t.Fatalf("admitted at %v, want at least eight requests", order)
	}
	counts := make([]int, 3)
	for _, i := range order[:8] {
		counts[i]++
	}
	if counts[0] != 2 || counts[1] != 2 {
		t.Errorf("admitted at %v, want 2, 2 and 4 requests", order)
	}
}

func TestTheNodeInTurnHasTheWholeRateAndTheOthersReportTheirWait(t *testing.T) {
	c := withoutFirstRequest(t)
	wantTurn := func(what string, inTurn int, turnsToWait ...time.Duration) {
		t.Helper()
		c.run(time.Second)
		for i, n := range c.running() {
			b := n.budget()
			if b.InTurn != inTurn || inTurn >= 0 && (n.total() > b.Spec.Budget*99/100) != (n.local.Pos == inTurn) || n.total() == 0 {
				t.Errorf("%s: %s has a share of %d while node %d is in turn, want node %d", what, n.local.Name, n.total(), b.InTurn, inTurn)
			}
			if got := (b.leeway.Wait + time.Second) / turnTime; got != turnsToWait[i] {
				t.Errorf("%s: %s reports a wait of %v, want %d turns", what, n.local.Name, b.leeway.Wait, turnsToWait[i])
			}
		}
	}
	wantTurn("without requests", -1, 1, 1, 1)
	c.nodes[2].offer(1)
	c.nodes[1].offer(1)
	wantTurn("equal tickets", 1, 3, 1, 2)
	c.nodes[0].offer(1)
	wantTurn("a later ticket", 1, 3, 1, 2)
	c.nodes[1].leaving = true
	wantTurn("the first stops", 2, 2, 3, 1)
	c.nodes[2].down = true
	c.run(term + 2*tick)
	if got := c.nodes[0].budget(); got.InTurn != 0 {
		t.Errorf("node %d is in turn, want the dead node to be passed over", got.InTurn)
	}
	c.nodes[0].led.Freeze(true)
	c.run(time.Second)
	if got := c.nodes[1].budget().InTurn; got != -1 || len(c.nodes[0].Turns.AppendPart(c.now, nil)) > 0 {
		t.Errorf("node %d is in turn although the kill switch is on", got)
	}
}

func TestATurnEndsWhenTheBucketHoldsARequest(t *testing.T) {
	c := withoutFirstRequest(t)
	n := c.nodes[1]
	n.offer(1)
	c.run(tick)
	if !n.sampled.Jumped {
		t.Error("the ticket is not sent at once")
	}
	c.run(time.Second)
	c.within(turnTime, "the turn ends", func() bool { return c.nodes[0].budget().InTurn < 0 })
	c.nodes[0].offer(1)
	c.run(2 * time.Second)
	if n.offer(1) != 1 {
		t.Error("the node has lost its request during another node's turn")
	}
}

// The bucket never fills while proxies have its rate.
func TestATurnThatEarnsNothingEndsAfterTwiceItsTime(t *testing.T) {
	c := withoutFirstRequest(t)
	n := c.nodes[1]
	n.budget().SetFactor(1, 0)
	n.offer(1)
	c.run(time.Second)
	if took := c.within(2*turnTime, "the turn ends", func() bool { return c.nodes[0].budget().InTurn < 0 }); took < 2*turnTime-2*time.Second {
		t.Errorf("the turn ends after %v", took)
	}
}

func TestTheNodeInTurnGetsAllOfALoweredRate(t *testing.T) {
	c := withoutFirstRequest(t)
	half := c.nodes[0].budget().Spec.Budget / 2
	for _, n := range c.nodes {
		n.budget().Shed(half)
	}
	c.nodes[1].offer(1)
	c.run(time.Second)
	if waiting, inTurn := c.nodes[0].total(), c.nodes[1].total(); waiting != keepAlive || inTurn < half*99/100 || inTurn > half {
		t.Errorf("the node in turn has %d of %d, and another %d", inTurn, half, waiting)
	}
}

func TestATinyLimitIsNotSpentOnKeepingBucketsAlive(t *testing.T) {
	c := withoutFirstRequest(t, withLimit(1, 24*time.Hour, 1), withBurst(time.Minute))
	c.nodes[1].offer(1)
	c.run(time.Second)
	if b := c.nodes[0].budget(); b.Total[1] != b.Spec.Budget {
		t.Errorf("the targets are %v, want all for the node in turn", b.Total)
	}
}

func TestAScarceBudgetWithALongBurstKeepsItsRateDivided(t *testing.T) {
	c := withoutFirstRequest(t, withBurst(time.Minute))
	c.nodes[1].offer(1)
	c.run(time.Second)
	if b := c.nodes[1].budget(); b.InTurn != -1 || b.leeway.Wait != 0 {
		t.Errorf("node %d is in turn, with a wait of %v", b.InTurn, b.leeway.Wait)
	}
}

func TestBudgetsGetTheLimitedTicketsInRotation(t *testing.T) {
	const budgets = TicketsMax + 4
	c := bootstrapped(t, newConfig(3, pooled, withCopies(budgets-1)))
	c.step = tick
	n, admitted := c.nodes[1], map[int]int{}
	c.each = func() {
		for _, b := range n.Set.Budgets()[1:] {
			if b.Limiter.Decide(c.now, 0, 1).OK {
				admitted[b.Index]++
			}
		}
		tickets, handovers := len(n.Turns.AppendPart(c.now, nil))/4, len(c.nodes[0].Turns.AppendPart(c.now, nil))/10
		if tickets > TicketsMax || handovers > TicketsMax/4 {
			t.Fatalf("a row has %d tickets or %d handovers", tickets, handovers)
		}
	}
	c.run(2*turnTime + time.Second)
	if len(admitted) != budgets || n.drops[TurnsFull] == 0 {
		t.Errorf("the budgets have admitted %v, with the drops %v", admitted, n.drops)
	}
}

func TestATicketCountsOnlyIfItIsWellFormedAndOfTheSameEpoch(t *testing.T) {
	field := func(numbers ...uint64) (part []byte) {
		for _, x := range numbers {
			part = binary.AppendUvarint(part, x)
		}
		return part
	}
	for name, x := range map[string]struct {
		part             []byte
		otherEpoch       bool
		counts, isBroken bool
	}{
		"valid":             {part: field(1, 5, 0, 0), counts: true},
		"only a handover":   {part: field(1, 0, 0, 9)},
		"another epoch":     {part: field(1, 5, 0, 0), otherEpoch: true},
		"truncated":         {part: field(1, 5), isBroken: true},
		"an unknown budget": {part: field(2, 5, 0, 0), isBroken: true},
		"too high a ticket": {part: field(1, ticketMax+1, 0, 0), isBroken: true},
	} {
		c := withoutFirstRequest(t)
		n, peer := c.nodes[0], c.nodes[1]
		peer.parts[ledger.TagTurns] = x.part
		if x.otherEpoch {
			c.derive(c.record, epoch.Edit{})
			peer.adopt()
		}
		c.run(time.Second)
		if got := n.budget().InTurn; (got == 1) != x.counts || (n.drops["turns-malformed"] > 0) != x.isBroken {
			t.Errorf("%s: node %d is in turn, with the drops %v", name, got, n.drops)
		}
	}
}

func TestANodeThatIsNoMemberDrawsNoTicketAndAdmitsNothing(t *testing.T) {
	c := withoutFirstRequest(t, withBudget(func(b *epoch.Budget) { b.Tenants = []epoch.Tenants{{Class: "high", SharePPM: 1000, Keys: 1}} }))
	guest := c.start(3, nil, false)
	admitted := guest.offer(1)
	c.run(time.Second)
	guest.budget().Plane.TakeOver(c.now, func() bool { return true })
	admitted += guest.offer(1)
	if part := guest.Turns.AppendPart(c.now, nil); len(part) > 0 || guest.total() != 0 || admitted > 0 {
		t.Errorf("the node admits %d requests, has a share of %d, and its row %v", admitted, guest.total(), part)
	}
}

func TestEachChangeOfAQueueIsSentAtOnce(t *testing.T) {
	c := bootstrapped(t, newConfig(3, pooled, withCopies(1)))
	c.run(time.Second)
	wantUrgent := func(what string, want ...bool) {
		t.Helper()
		c.run(c.step)
		for i, n := range c.nodes {
			if n.sampled.Jumped != want[i] {
				t.Errorf("%s: node %d has an urgent change: %v", what, i, n.sampled.Jumped)
			}
		}
	}
	c.nodes[1].offer(1)
	wantUrgent("a ticket", false, true, false)
	wantUrgent("peers see the new head", true, false, true)
	c.run(time.Second)
	c.nodes[1].offer(2)
	c.run(time.Second)
	c.nodes[2].offer(1)
	wantUrgent("a ticket behind the head", false, false, true)
	wantUrgent("the head stays", false, false, false)
}

// A grant would leave neither node with the tokens for a request.
func TestTokensThatTurnsMoveAreNotFetched(t *testing.T) {
	for name, x := range map[string]struct {
		burst time.Duration
		want  []bool // at the node with the first request, and at another
	}{
		"pooled":       {time.Second, []bool{false, false}},
		"a long burst": {time.Minute, []bool{false, true}},
	} {
		c := started(t, pooled, withBurst(x.burst))
		if got := []bool{c.nodes[0].budget().Supplies[0].Fetches, c.nodes[1].budget().Supplies[0].Fetches}; !slices.Equal(got, x.want) {
			t.Errorf("%s: got %v, want %v", name, got, x.want)
		}
	}
}

func TestOnlyTheUnspentFirstRequestIsHandedOver(t *testing.T) {
	c := bootstrapped(t, newConfig(3, pooled))
	c.run(time.Second)
	c.nodes[0].offer(1)
	c.run(turnTime + 2*time.Second) // it earns its next request
	if got := c.admissions(time.Second, 1); len(got) > 0 || c.nodes[0].offer(1) != 1 {
		t.Errorf("admitted at %v, want the first node to keep what it has earned", got)
	}
}
