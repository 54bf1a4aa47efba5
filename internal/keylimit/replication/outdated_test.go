package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestAfterAPauseCommandsThatDependOnMissedChangesWaitForTheCopies(t *testing.T) {
	type scenario struct {
		op            wire.Op
		actual        int64
		unknown, seat bool
		waits         bool
	}
	each(t, map[string]scenario{
		"a take":                        {op: wire.Take, unknown: true},
		"a refund":                      {op: wire.Refund, waits: true},
		"a settlement":                  {op: wire.Settle, actual: 1},
		"a correction":                  {op: wire.Settle, waits: true},
		"the settlement of a slot":      {op: wire.Settle, seat: true},
		"that of an unknown hold":       {op: wire.Settle, actual: 1, unknown: true, waits: true},
		"a renewal":                     {op: wire.Renew},
		"the renewal of an unknown one": {op: wire.Renew, unknown: true, waits: true},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		k := n.key("a", "b", hourly(9))
		part := k.hold(1)
		part.Concurrent = s.seat
		onNewHold := func() wire.Command {
			m := settling(part, n.submit(command(wire.Take, part)).Parts[0], s.actual)
			m.Op, m.Forwarded = s.op, true
			if s.unknown {
				m.Parts[0].Ticket.Generation++
			}
			return m
		}
		own, peers := onNewHold(), onNewHold()
		n.pause(300 * time.Millisecond)
		equal(t, "the node's own command waits", !n.submit(own).done, s.waits)
		b.send(peers)
		equal(t, "a peer's command waits", !has[wire.Result](b), s.waits)
		n.run(2 * heartbeat)
		one[wire.Result](b)
	})
}

func TestTheWaitForCopiesIsLongerIfThePeersMayHaveDeclaredTheNodeDead(t *testing.T) {
	for pause, want := range map[time.Duration]time.Duration{100 * time.Millisecond: 0, 700 * time.Millisecond: heartbeat, 900 * time.Millisecond: 3 * heartbeat} {
		n, _, _ := trio(t)
		n.pause(pause)
		r := n.submit(command(wire.Refund, n.key("a", "b", hourly(9)).part(1)))
		between(t, "the wait", n.until(time.Minute, func() bool { return r.done }), want, want+tick)
	}
	n, k := lone(t, hourly(9))
	n.pause(time.Second)
	equal(t, "a node without peers waits", !n.submit(command(wire.Refund, k.part(1))).done, false)
}

func TestAHoldDoesNotExpireWhileItsSettlementAwaitsCopies(t *testing.T) {
	n, _, _ := trio(t)
	k := n.key("a", "b", hourly(9))
	part := k.hold(5)
	part.TTL = 400 * time.Millisecond
	held := n.submit(command(wire.Take, part)).Parts[0]
	n.pause(300 * time.Millisecond)
	n.submit(settling(part, held, 2))
	n.run(2 * heartbeat)
	equal(t, "used", n.used(k), 2)
}

// The receipt of a refund that had no effect would keep every repetition from making up for it.
func TestTheRefundOfAJobGetsNoResultWhileItCouldBeLost(t *testing.T) {
	type scenario struct {
		rule   count.Rule
		dead   int
		change func(*wire.Command)
		waits  bool
	}
	otherShard := func(m *wire.Command) { m.Parts[0].Tag += 2 }
	each(t, map[string]scenario{
		"one node is down":            {rule: hourly(99), dead: 1, change: otherShard},
		"two are, with the charge":    {rule: hourly(99), dead: 2},
		"two are, without its shard":  {rule: hourly(99), dead: 2, change: otherShard, waits: true},
		"two are, in an unknown one":  {rule: hourly(99), dead: 2, change: func(m *wire.Command) { m.Parts[0].Tag = count.AnyShard }},
		"two are, with too few units": {rule: hourly(99), dead: 2, change: func(m *wire.Command) { m.Parts[0].Cost = 20 }, waits: true},
		"a minority":                  {rule: hourly(99), dead: 3, waits: true},
		"a minority, monthly":         {rule: monthly(99), dead: 3},
		"a minority, a higher cost":   {rule: hourly(99), dead: 3, change: func(m *wire.Command) { m.Parts[0].Actual = 20 }},
		"a minority, no job":          {rule: hourly(99), dead: 3, change: func(m *wire.Command) { m.Span = 0 }},
		"a minority, a hold":          {rule: hourly(99), dead: 3, change: func(m *wire.Command) { m.Parts[0].Ticket = granted.Ticket }},
		"a minority, a check":         {rule: hourly(99), dead: 3, change: func(m *wire.Command) { m.Op = wire.Check }},
		"a minority, a repetition":    {rule: hourly(99), dead: 3, change: func(m *wire.Command) { m.Receipt = 1 }},
	}, func(t *testing.T, s scenario) {
		n := quintet(t)
		k := n.key("a", "b", s.rule)
		refund := settling(k.part(5), wire.PartResult{Tag: n.request(k, 10).Tag}, 4)
		refund.Span, refund.Receipt = time.Hour, 1
		n.submit(refund)
		for _, p := range n.peers[:s.dead] {
			p.disconnect()
		}
		n.run(2 * untilDead)
		refund.Receipt = 2
		if s.change != nil {
			s.change(&refund)
		}
		equal(t, "waits", !n.submit(refund).done, s.waits)
	})
}

func TestHalfOfTheMembersRefundAJobWithoutTheOtherHalf(t *testing.T) {
	n := settled(t, []string{"a", "b"})
	k := n.key("a", "b", hourly(99))
	refund := settling(k.part(5), wire.PartResult{Tag: n.request(k, 10).Tag}, 4)
	refund.Span = time.Hour
	n.peer("b").die()
	n.submit(refund)
	equal(t, "used", n.used(k), 9)
}

func TestANodeKnowsWhenCountsMayBeMissingOrHaveTwoOwners(t *testing.T) {
	type scenario struct {
		event           func(*node)
		mayLack, steady bool
	}
	fail := func(names ...string) func(*node) {
		return func(n *node) {
			for _, name := range names {
				n.peer(name).disconnect()
			}
			n.run(2 * untilDead)
		}
	}
	each(t, map[string]scenario{
		"healthy":             {event: fail(), steady: true},
		"one has long failed": {event: fail("b"), steady: true},
		"two have":            {event: fail("b", "c"), mayLack: true, steady: true},
		"a majority has":      {event: fail("b", "c", "d"), mayLack: true},
		"one has just failed": {event: func(n *node) { n.peer("b").die() }, mayLack: true},
		"one is silent":       {event: func(n *node) { n.peer("b").silence() }},
		"two are": {event: func(n *node) {
			n.peer("b").silence()
			n.peer("c").silence()
		}, mayLack: true},
		"just resumed": {event: func(n *node) { n.pause(300 * time.Millisecond) }, mayLack: true},
		"a guest has failed too": {event: func(n *node) {
			n.connect("guest").hello.State = wire.Guest
			n.run(time.Second)
			fail("b", "guest")(n)
		}, steady: true},
	}, func(t *testing.T, s scenario) {
		n := quintet(t)
		s.event(n)
		equal(t, "may lack counts", n.MayLackCounts(n.now), s.mayLack)
		equal(t, "steady", n.Steady(n.now), s.steady)
	})
}

func TestAStrictRefundWaitsForTheRefundsThatItsOwnerMayHaveMissed(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("a", "b", strict(hourly(99)))
	b.send(strictCopy(k.shard(ownersTag, 50)), k.returning(1, ownersTag))
	equal(t, "used after a refund in a healthy cluster", n.used(k), 49)
	b.silence()
	c.silence()
	n.correct(k, -5, ownersTag)
	n.run(heartbeat)
	equal(t, "used during the partition", n.used(k), 49)
	b.reconnect()
	n.run(2 * heartbeat)
	b.send(strictCopy(k.shard(count.RefundTag(ownersTag), 11)))
	n.run(2 * heartbeat)
	equal(t, "used after the refunds of both sides", n.used(k), 34)
}

func TestAStoppingNodeDoesNotKeepStrictRefunds(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("a", "b", strict(hourly(99)))
	b.send(strictCopy(k.shard(ownersTag, 50)))
	b.die()
	c.die()
	n.correct(k, -5, ownersTag)
	n.Leave()
	n.run(heartbeat)
	equal(t, "used", n.used(k), 45)
	n.correct(k, -5, ownersTag)
	equal(t, "used after a further refund", n.used(k), 40)
}

func TestASubstituteThatAwaitsCopiesStillExecutesTheCommandItself(t *testing.T) {
	n, b, c := trio(t)
	refund := command(wire.Refund, n.key("c", "a", hourly(9)).part(1))
	refund.Forwarded = true
	n.pause(300 * time.Millisecond)
	b.send(refund)
	n.run(2 * heartbeat)
	one[wire.Result](b)
	none[wire.Command](c)
}

func TestOnlyThePausedNodeHoldsBackARefund(t *testing.T) {
	n, b, _ := trio(t)
	n.pause(300 * time.Millisecond)
	n.submit(command(wire.Refund, n.key("b", "a", hourly(9)).part(1)))
	one[wire.Command](b)
}
