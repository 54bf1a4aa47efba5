package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// contend has a far owner refuse a key for 100 ms, and the node refuse so many of its requests.
func (n *node) contend(owner *peer, k key, refusals int) {
	n.t.Helper()
	spent := grant(0, 0)
	spent.Retry = 2 * farRoundTrip
	n.request(k, 0)
	owner.respond(spent)
	for refusedSoFar := n.Stats().Waited; refusedSoFar < int64(refusals); refusedSoFar++ {
		is(n.t, "a request for the spent key", n.request(k, 1), refused)
	}
}

func contendedKey(t *testing.T, rule count.Rule) (*node, *peer, key) {
	t.Helper()
	n, b, _ := trio(t, far)
	k := n.key("b", "c", rule)
	n.contend(b, k, 8)
	n.run(farRoundTrip)
	return n, b, k
}

func TestOnlyAFloodedKeyWithAShortPeriodSendsEachRequestToItsFarOwner(t *testing.T) {
	type scenario struct {
		rule     count.Rule
		refusals int
		idle     time.Duration
		peers    func(*peer)
		before   func(*node, key)
		free, ok bool
	}
	second := perSecond(100)
	each(t, map[string]scenario{
		"eight refusals":      {rule: second, refusals: 8, peers: far, ok: true},
		"a minute":            {rule: count.Rule{Limit: 100, Period: time.Minute}, refusals: 8, idle: 900 * time.Millisecond, peers: far, ok: true},
		"seven refusals":      {rule: second, refusals: 7, peers: far},
		"long ago":            {rule: count.Rule{Limit: 100, Period: time.Minute}, refusals: 8, idle: 1100 * time.Millisecond, peers: far},
		"an hour":             {rule: hourly(100), refusals: 8, peers: far},
		"strict":              {rule: strict(second), refusals: 8, peers: far},
		"a sum":               {rule: sum(second), refusals: 8, peers: far},
		"a check":             {rule: second, refusals: 8, peers: far, free: true},
		"a near owner":        {rule: second, refusals: 8, idle: farRoundTrip, peers: func(*peer) {}},
		"calls queue":         {rule: second, refusals: 8, peers: far, before: func(n *node, k key) { n.KeepLeasing(n.now, k.ID) }},
		"the link is crowded": {rule: second, refusals: 8, peers: far, before: func(n *node, _ key) { n.peer("b").congest(128) }},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t, s.peers)
		k, cost := n.key("b", "c", s.rule), int64(1)
		n.contend(b, k, s.refusals)
		n.run(farRoundTrip + s.idle)
		if s.before != nil {
			s.before(n, k)
		}
		if s.free {
			cost = 0
		}
		n.request(k, cost)
		b.drain()
		equal(t, "sent as a command", has[wire.Command](b), s.ok)
	})
}

func TestTheRefusalsOfAnEarlierFloodDoNotCount(t *testing.T) {
	n, b, k := contendedKey(t, count.Rule{Limit: 100, Period: time.Minute})
	n.run(2 * time.Second)
	n.contend(b, k, 2)
	n.run(farRoundTrip)
	n.request(k, 1)
	none[wire.Command](b)
}

func TestAContendedRequestGetsTheOwnersVerdict(t *testing.T) {
	n, b, k := contendedKey(t, perSecond(100))
	o := n.request(k, 1)
	b.execute(true, wire.PartResult{OK: true, Tag: ownersTag, Remaining: 0, Reset: time.Second, Retry: time.Second})
	equal(t, "admission", o.Verdict, replication.Verdict{OK: true, Tag: ownersTag, Reset: time.Second})

	o = n.request(k, 1)
	b.execute(false, wire.PartResult{Cause: wire.Held, Retry: time.Second})
	equal(t, "the cause", o.Cause, wire.Held)

	o = n.request(k, 1)
	b.execute(false, wire.PartResult{Reset: time.Second, Retry: 500 * time.Millisecond})
	equal(t, "refusal", o.Verdict, replication.Verdict{Reset: time.Second, Retry: 500 * time.Millisecond})
	n.run(390 * time.Millisecond)
	is(t, "a request that would arrive before the key has units", n.request(k, 1), refused)
}

func TestAFloodHasABoundedNumberOfCommandsInFlight(t *testing.T) {
	n, b, k := contendedKey(t, perSecond(100))
	for range 300 {
		n.request(k, 1)
	}
	equal(t, "commands", len(all[wire.Command](b)), 256)
}

func TestAKeyReturnsToLeasesIfCommandsDoNotSuitIt(t *testing.T) {
	type scenario struct {
		rule    count.Rule
		after   time.Duration
		state   wire.PartResult
		returns bool
	}
	each(t, map[string]scenario{
		"a window that keeps pace":  {rule: perSecond(100), state: wire.PartResult{Remaining: 70, Reset: time.Second / 2}},
		"a window that goes unused": {rule: perSecond(100), state: wire.PartResult{Remaining: 80, Reset: time.Second / 2}, returns: true},
		"a low bucket":              {rule: bucket(100, time.Second), after: 700 * time.Millisecond, state: wire.PartResult{Remaining: 50}},
		"a bucket that fills":       {rule: bucket(100, time.Second), after: 700 * time.Millisecond, state: wire.PartResult{Remaining: 51}, returns: true},
		"just after a refusal":      {rule: sliding(perSecond(100)), state: wire.PartResult{Remaining: 99}},
	}, func(t *testing.T, s scenario) {
		n, b, k := contendedKey(t, s.rule)
		n.request(k, 1)
		n.run(s.after)
		s.state.OK = true
		b.execute(true, s.state)
		n.request(k, 1)
		equal(t, "returns to leases", !has[wire.Command](b), s.returns)
	})
}

func TestAContendedRequestThatTimesOutIsDecidedLocallyAndCountedOnce(t *testing.T) {
	n, b, k := contendedKey(t, perSecond(100))
	o := n.request(k, 1)
	one[wire.Command](b)
	n.Timeout(n.now, k.ID, &o.waiter)
	is(t, "the request", o, refused)
	equal(t, "counted in the node's own table", n.used(k), 0)
	equal(t, "requests that timed out", n.Stats().TimedOut, 1)
	n.request(k, 1)
	none[wire.Command](b)
}
