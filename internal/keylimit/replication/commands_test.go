package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// execute responds to the only command that the peer has received, and returns that command.
func (p *peer) execute(ok bool, parts ...wire.PartResult) wire.Command {
	p.n.t.Helper()
	m := one[wire.Command](p)
	p.send(wire.Result{Number: m.Number, OK: ok, Parts: parts})
	return m
}

// granted is a played owner's result for a part with a hold.
var granted = wire.PartResult{OK: true, Tag: ownersTag, Ticket: count.Ticket{Tag: 6, Generation: 1}}

func TestOnlyAResultOfTheRightFormEndsACommand(t *testing.T) {
	hasParts := map[wire.Op]bool{wire.Take: true, wire.Reset: true, wire.Settle: false, wire.Renew: false, wire.Book: false}
	for op, needsParts := range hasParts {
		n, b, _ := trio(t)
		r := n.submit(command(op, n.key("b", "c", hourly(9)).part(1)))
		sent := b.execute(true)
		equal(t, "done after a result without parts", r.done, !needsParts)
		equal(t, "has a receipt", sent.Receipt != 0, op == wire.Settle)
		for range 2 {
			b.send(wire.Result{Number: sent.Number, OK: true, Parts: []wire.PartResult{granted}})
		}
		equal(t, "succeeded", r.OK, true)
		n.GiveUp(n.now, &r.call)
		n.AbandonCall(n.now, &r.call)
		none[wire.Command](b)
	}
}

func TestACommandIsRetriedAtTheReplicaWithItsReceiptAndWithoutItsBan(t *testing.T) {
	for op, span := range map[wire.Op]time.Duration{wire.Take: 0, wire.Settle: time.Minute} {
		n, b, c := trio(t)
		b.mute = true
		r := n.submit(banning(op, n.key("b", "c", hourly(9)).part(0)))
		n.run(untilSilent)
		first, retry := one[wire.Command](b), c.execute(true, granted)
		equal(t, "the receivers must execute them", [2]bool{first.Forwarded, retry.Forwarded}, [2]bool{false, true})
		equal(t, "receipt", retry.Receipt, first.Receipt)
		equal(t, "span", retry.Span, span)
		equal(t, "succeeded after a retry", r.OK && r.call.Retried, true)

		n.submit(command(op, n.key("b", "c", hourly(9)).part(0)))
		equal(t, "the replica must execute the next command", one[wire.Command](c).Forwarded, true)
	}
}

func TestACommandWithoutAResultIsCountedLocallyUnlessItNeedsAHold(t *testing.T) {
	type scenario struct {
		op       wire.Op
		holds    bool
		used     int64
		timedOut int64
	}
	each(t, map[string]scenario{
		"a charge": {op: wire.Take, used: 2, timedOut: 1},
		"a hold":   {op: wire.Take, holds: true, timedOut: 1},
		"a check":  {op: wire.Check},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		k := n.key("b", "c", hourly(9))
		part := k.part(2)
		if s.holds {
			part = k.hold(2)
		}
		r := n.submit(command(s.op, part))
		about(t, "the wait", n.until(time.Minute, func() bool { return r.done }), 2500*time.Millisecond)
		equal(t, "has a result", !r.timedOut, s.used > 0)
		equal(t, "used", n.used(k), s.used)
		equal(t, "the owner has a copy at once", has[plainCopy](b), s.used > 0)
		equal(t, "requests that timed out", n.Stats().TimedOut, s.timedOut)

		r = n.submit(command(s.op, part))
		n.AbandonCall(n.now, &r.call)
		equal(t, "an abandoned command has a result", !r.timedOut, false)
		equal(t, "with the abandoned ones", n.Stats().TimedOut, 2*s.timedOut)
	})
}

func TestAPauseOfTheSenderDoesNotTimeItsCommandsOut(t *testing.T) {
	n, _, _ := trio(t)
	r := n.submit(command(wire.Check, n.key("b", "c", hourly(9)).part(1)))
	n.run(time.Second)
	n.pause(1500 * time.Millisecond)
	about(t, "the rest of the wait", n.until(time.Minute, func() bool { return r.done }), 1500*time.Millisecond)
}

func TestACommandWaitsWhileItsLinkIsCongested(t *testing.T) {
	n, b, _ := trio(t)
	b.congest(384)
	r := n.submit(command(wire.Check, n.key("b", "c", hourly(9)).part(1)))
	n.AbandonCall(n.now, &r.call)
	equal(t, "may have taken effect", r.call.Retried, false)
	n.submit(command(wire.Check, n.key("b", "c", hourly(9)).part(2)))
	b.drain()
	n.run(tick)
	equal(t, "the cost of the command that still waited", one[wire.Command](b).Parts[0].Cost, 2)
}

func TestALateGrantIsReleasedAtTheNodeThatGrantedIt(t *testing.T) {
	type scenario struct {
		rule     count.Rule
		late     time.Duration
		reserves bool
		kept     int64 // of the cost of 2
		adjusted bool
	}
	each(t, map[string]scenario{
		"a window":                 {rule: hourly(9), late: 40 * time.Second},
		"a reservation":            {rule: hourly(9), late: 4 * time.Second, reserves: true},
		"a strict count":           {rule: strict(hourly(9)), late: 4 * time.Second, kept: 2},
		"a bucket":                 {rule: bucket(9, time.Second), late: 20 * time.Second},
		"a bucket that refilled":   {rule: bucket(9, time.Second), late: 40 * time.Second, kept: 2},
		"a month":                  {rule: monthly(9), late: 50 * time.Minute, kept: 2, adjusted: true},
		"a month that ended since": {rule: count.Rule{Limit: 9, Period: month, WindowLeft: time.Second}, late: 4 * time.Second},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		k := n.key("b", "c", s.rule)
		part, ticket := k.hold(2), granted.Ticket
		if s.reserves {
			part, ticket = k.reserving(1, 2, 5), count.Ticket{}
		}
		r := n.submit(command(wire.Take, part))
		n.AbandonCall(n.now, &r.call)
		n.skip(s.late)
		b.become(wire.Guest)
		b.execute(true, granted)
		release := one[wire.Command](b)
		got := release.Parts[0]
		equal(t, "the operation", release.Op, wire.Settle)
		equal(t, "the former owner must execute it", release.Forwarded, true)
		equal(t, "the cost that stays", got.Actual, s.kept)
		equal(t, "the shard", got.Tag, ownersTag)
		equal(t, "the hold", got.Ticket, ticket)
		equal(t, "refunded by an adjustment", has[wire.Adjustment](n.peer("c")), s.adjusted)
	})
}

func TestALateResultThatLeftNothingBehindIsIgnored(t *testing.T) {
	type scenario struct {
		op       wire.Op
		ok       bool
		receipt  uint64
		tag      uint32
		late     time.Duration
		released bool
	}
	each(t, map[string]scenario{
		"a refusal":                      {op: wire.Take, late: 4 * time.Second},
		"a check":                        {op: wire.Check, ok: true, late: 4 * time.Second},
		"a repeatable take":              {op: wire.Take, ok: true, receipt: 1, tag: 2, late: 4 * time.Second},
		"the same, in an ordinary shard": {op: wire.Take, ok: true, receipt: 1, tag: ownersTag, late: 4 * time.Second, released: true},
		"a shard that has that tag":      {op: wire.Take, ok: true, tag: 2, late: 4 * time.Second, released: true},
		"after an hour":                  {op: wire.Take, ok: true, late: 61 * time.Minute},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		m := command(s.op, n.key("b", "c", hourly(9)).part(1))
		m.Receipt = s.receipt
		n.AbandonCall(n.now, &n.submit(m).call)
		n.skip(s.late)
		b.execute(s.ok, wire.PartResult{Tag: s.tag})
		equal(t, "released", has[wire.Command](b), s.released)
	})
}

func TestTheReleaseOfALateGrantWaitsBrieflyForItsNode(t *testing.T) {
	for _, returns := range []bool{true, false} {
		n, b, c := trio(t)
		n.AbandonCall(n.now, &n.submit(command(wire.Take, n.key("b", "c", hourly(9)).hold(1))).call)
		b.die()
		b.mute = false
		b.execute(true, granted)
		b.mute = true
		n.run(500 * time.Millisecond)
		none[wire.Command](c)
		if returns {
			b.reconnect()
		}
		n.run(time.Second)
		equal(t, "sent to it, and to the next owner", [2]bool{has[wire.Command](b), has[wire.Command](c)}, [2]bool{returns, !returns})
	}
}

func TestACommandForAnotherNodesKeyIsRelayedOnce(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("c", "a", hourly(9))
	m := command(wire.Take, k.part(1))
	m.Number = 77
	b.send(m)
	relayed := c.execute(true, granted)
	equal(t, "the owner must execute it", relayed.Forwarded, true)
	got := one[wire.Result](b)
	equal(t, "the number", got.Number, 77)
	equal(t, "the part", got.Parts[0], granted)

	b.send(relayed)
	one[wire.Result](b)
	equal(t, "used after a command that was relayed already", n.used(k), 1)
	b.send(command(wire.Settle, k.part(1)))
	equal(t, "the receipt that a relay adds", c.execute(true).Receipt, 0)
}

func TestOnlyTheSenderOfARelayedCommandRetriesIt(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("c", "a", hourly(9))
	c.disconnect()
	b.send(command(wire.Take, k.part(1)))
	n.run(3 * time.Second)
	none[wire.Result](b)
	equal(t, "used", n.used(k), 0)
}

func TestAResultDoesNotReachTheNextProcessOfItsSender(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("c", "a", monthly(9))
	b.send(command(wire.Take, k.part(2)))
	b.restart()
	c.execute(true, granted)
	none[wire.Result](b)
	equal(t, "the refund", one[wire.Adjustment](c).Units, -2)
}

func TestACommandWhoseSenderFailsDuringARecallTakesNothing(t *testing.T) {
	n, b, c, k, lease := lent(t, hourly)
	c.send(command(wire.Take, k.hold(550)))
	c.restart()
	b.send(k.returning(100, lease.Tag))
	equal(t, "used", n.used(k), 1)
}

func TestTheNumberOfWaitingCommandsIsBounded(t *testing.T) {
	n, b, _ := trio(t)
	b.congest(384)
	m, ended := command(wire.Check, n.key("b", "c", hourly(9)).part(1)), 0
	for range 1<<15 + 3 {
		n.Submit(n.now, &replication.Call{Command: m, Done: func(*wire.Result) { ended++ }})
	}
	equal(t, "commands that have failed at once", ended, 3)
}

func TestACommandStaysMarkedAsRetriedWhileItWaitsForAnotherAttempt(t *testing.T) {
	n, b, c := trio(t)
	r := n.submit(command(wire.Check, n.key("b", "c", hourly(9)).part(1)))
	n.run(2 * tick)
	b.become(wire.Guest)
	b.restart()
	c.congest(384)
	n.run(5 * tick)
	n.AbandonCall(n.now, &r.call)
	equal(t, "has no result, and may have taken effect", [2]bool{r.timedOut, r.call.Retried}, [2]bool{true, true})
}
