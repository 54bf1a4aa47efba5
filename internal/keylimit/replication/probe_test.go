package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func (n *node) probe(k key, cost int64) *outcome {
	r := k.costing(cost)
	return n.decide(
		func() (replication.Verdict, bool) { return n.Probe(n.now, r) },
		func(w *replication.Waiter) { n.WaitProbe(n.now, r, w) },
	)
}

func TestAProbeAtTheOwnerTakesNothingAndRecallsNothing(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "b", hourly(1000))
	n.request(k, 600)
	equal(t, "one that fits", n.probe(k, 400).Verdict, replication.Verdict{OK: true, Remaining: 400, Reset: time.Hour})
	equal(t, "one that does not", n.probe(k, 401).Verdict, replication.Verdict{Remaining: 400, Reset: time.Hour, Retry: time.Hour})
	equal(t, "one above the limit", n.probe(k, 1001).Cause, wire.TooLarge)
	b.ask(k.needing(1, 10))
	equal(t, "while tokens are leased", n.probe(k, 401).Verdict, replication.Unknown())
	none[wire.Recall](b)

	voted := n.key("a", "b", strict(hourly(10)))
	b.send(strictCopy(voted.shard(ownersTag, 10)))
	is(t, "the probe of a spent strict key", n.probe(voted, 1), refused)
}

func TestAProbeAsksANearOwnerWhenItsCostWouldFit(t *testing.T) {
	type scenario struct {
		response func(*wire.TokenResponse)
		refunds  bool
		want     replication.Verdict
	}
	each(t, map[string]scenario{
		"it fits":            {response: func(r *wire.TokenResponse) { r.Remaining = 5 }, want: replication.Verdict{OK: true, Remaining: 5, Reset: time.Minute}},
		"it does not":        {response: func(*wire.TokenResponse) {}, want: replication.Verdict{Remaining: 4, Reset: time.Minute, Retry: time.Minute}},
		"tokens are leased":  {response: func(r *wire.TokenResponse) { r.Leased = true }, want: replication.Unknown()},
		"a refund crosses":   {response: func(*wire.TokenResponse) {}, refunds: true, want: replication.Unknown()},
		"the window is over": {response: func(r *wire.TokenResponse) { r.Reset, r.Retry = 0, 0 }, want: replication.Unknown()},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t)
		k, response := n.key("b", "c", hourly(100)), grant(0, 4)
		s.response(&response)
		o := n.probe(k, 5)
		if s.refunds {
			n.correct(k, -1, ownersTag)
		}
		request := b.respond(response)
		equal(t, "need and minimum", [2]int64{request.Need, request.Minimum}, [2]int64{0, 5})
		equal(t, "verdict", o.Verdict, s.want)
	})
}

func TestAProbeThatTimesOutRefusesNothingAndOwesNothing(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", hourly(100))
	o := n.probe(k, 5)
	n.Timeout(n.now, k.ID, &o.waiter)
	equal(t, "verdict", o.Verdict, replication.Unknown())
	b.respond(grant(0, 100))
	none[wire.TokenRequest](b)
}

func TestAProbeUsesLeasedTokensAndARecentRefusal(t *testing.T) {
	n, b, _ := trio(t)
	leased, spent := n.key("b", "c", hourly(2000)), n.key("b", "c", hourly(100))
	n.borrow(b, leased, 10)
	n.request(spent, 1)
	b.respond(grant(0, 0))
	n.run(900 * time.Millisecond)
	is(t, "a probe that the lease covers", n.probe(leased, 10), admitted)
	is(t, "a probe of the spent key", n.probe(spent, 1), refused)
	none[wire.TokenRequest](b)
	n.pause(110 * time.Millisecond)
	is(t, "a probe after the lease has expired", n.probe(leased, 10), waiting)
	is(t, "a probe after the refusal has", n.probe(spent, 1), waiting)

	small := n.key("b", "c", hourly(2000))
	b.inbox = nil
	n.borrow(b, small, 10)
	is(t, "a probe above the lease", n.probe(small, 11), waiting)
}

func TestAFloodOfProbesCausesFewMessages(t *testing.T) {
	type scenario struct {
		roundTrip       time.Duration
		rule            count.Rule
		waits, requests int
	}
	each(t, map[string]scenario{
		"near":        {0, hourly(100), 2 * 16, 2 * (16 + 7)},
		"far":         {farRoundTrip, hourly(100), 0, 2},
		"far, strict": {farRoundTrip, strict(hourly(100)), 2 * 16, 2 * (16 + 7)},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t, func(p *peer) { p.roundTrip = s.roundTrip })
		k, waits, requests := n.key("b", "c", s.rule), 0, 0
		for range 2 * time.Second / tick {
			if n.probe(k, 1).waited {
				waits++
			}
			if has[wire.TokenRequest](b) {
				b.respond(grant(0, 50))
				requests++
			}
			n.run(tick)
		}
		equal(t, "probes that waited in two seconds", waits, s.waits)
		between(t, "token requests", requests, s.requests, s.requests*11/10)
	})
}
