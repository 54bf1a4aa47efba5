package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// shortage is the response for a class that has no token for the next 500 ms.
func shortage() wire.TokenResponse {
	return wire.TokenResponse{Reset: time.Minute, Retry: 500 * time.Millisecond}
}

func TestAFarNodeAdmitsItsPartOfACalmClassOnly(t *testing.T) {
	type scenario struct {
		peers  func(*peer)
		state  wire.ClassState
		passed int
	}
	each(t, map[string]scenario{
		"calm":         {peers: far, passed: 70 / 3},
		"overloaded":   {peers: far, state: wire.ClassState{Overloaded: time.Second}},
		"flooded":      {peers: far, state: wire.ClassState{Flooded: time.Second}},
		"a near owner": {peers: func(*peer) {}},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t, s.peers)
		k := n.key("b", "c", slowBucket())
		s.state.ID = low.Toggle(k.ID)
		b.send(s.state, wire.ClassState{ID: s.state.ID, Overloaded: 1, Flooded: 1})
		n.run(tick)
		equal(t, "admitted", n.burstIn(k, low), s.passed)
		request := one[wire.TokenRequest](b)
		equal(t, "the class", request.Class, *low)
		equal(t, "asks for credit", request.Spare > 0, s.passed > 0)
	})
}

func TestCreditLetsANodeAdmitMoreThanItsPartForAWhile(t *testing.T) {
	for idle, want := range map[time.Duration]int{2400 * time.Millisecond: 50, 2600 * time.Millisecond: 60 / 3} {
		n, b, _ := trio(t, far)
		k := n.key("b", "c", slowBucket())
		n.requestIn(k, low, 1, mayQueue)
		b.send(wire.ClassState{ID: low.Toggle(k.ID), HasCredit: true, Credit: 50}, wire.ClassState{ID: low.Toggle(k.ID)})
		b.respond(grant(0, 60))
		n.run(idle)
		equal(t, "admitted", n.burstIn(k, low), want)
	}
}

func TestAResponseWithCreditAdmitsTheWaitingRequestsInOrder(t *testing.T) {
	n, b, _ := trio(t, far)
	k := n.key("b", "c", slowBucket())
	n.requestIn(k, low, 1, mayQueue)
	large, small := n.requestIn(k, low, 40, mayQueue), n.requestIn(k, low, 1, mayQueue)
	b.send(wire.ClassState{ID: low.Toggle(k.ID), HasCredit: true, Credit: 50})
	is(t, "a request behind one that waits", small, waiting)
	b.respond(grant(0, 69))
	is(t, "the large request", large, admitted)
	equal(t, "cancelled", n.CancelDebt(low.Toggle(k.ID), 5), 0)
	equal(t, "the debt", one[wire.TokenRequest](b).Debt, 41)
	n.requestIn(k, low, 3, mayQueue)
	equal(t, "cancelled of an unreported debt", n.CancelDebt(low.Toggle(k.ID), 5), 3)
}

func TestTheReplicaIsAskedForCreditWhileTheOwnersResponseIsLate(t *testing.T) {
	n, b, c := trio(t, far)
	k := n.key("b", "c", slowBucket())
	id := low.Toggle(k.ID)
	n.requestIn(k, low, 1, mayQueue)
	page := n.requestIn(k, low, 40, mayQueue)
	between(t, "the wait", n.until(time.Second, func() bool { return has[wire.TokenRequest](c) }), 150*time.Millisecond, 170*time.Millisecond)
	n.run(time.Second)
	request := one[wire.TokenRequest](c)
	equal(t, "only for credit, from the replica itself", request.OnlyCredit() && request.Forwarded, true)
	c.send(wire.ClassState{ID: id, HasCredit: true, Credit: 45})
	is(t, "the waiting request", page, admitted)
	c.send(wire.ClassState{ID: id, HasCredit: true, Credit: 1})
	equal(t, "admitted from the rest of the larger credit", n.burstIn(k, low), 4)
	one[wire.TokenRequest](b)
}

func TestTheReplicaIsNotAskedForCreditOfAnOverloadedClass(t *testing.T) {
	n, _, c := trio(t, far)
	k := n.key("b", "c", slowBucket())
	n.peer("b").send(wire.ClassState{ID: low.Toggle(k.ID), Overloaded: time.Minute})
	n.requestIn(k, low, 1, mayQueue)
	n.run(time.Second)
	none[wire.TokenRequest](c)
}

func TestANodeRefusesAClassFromTheOwnersLastResponse(t *testing.T) {
	type scenario struct {
		idle, retry time.Duration
		change      func(*count.Rule)
		want        string
	}
	same := func(*count.Rule) {}
	each(t, map[string]scenario{
		"no token is due":              {390 * time.Millisecond, 500 * time.Millisecond, same, refused},
		"one is, after the round trip": {410 * time.Millisecond, 500 * time.Millisecond, same, waiting},
		"the response is old":          {1010 * time.Millisecond, time.Minute, same, waiting},
		"another limit":                {0, time.Minute, func(r *count.Rule) { r.Limit++ }, waiting},
		"another burst":                {0, time.Minute, func(r *count.Rule) { r.Burst++ }, waiting},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t, far)
		k, response := n.key("b", "c", slowBucket()), shortage()
		b.send(wire.ClassState{ID: low.Toggle(k.ID), Overloaded: time.Minute})
		first := n.requestIn(k, low, 1, mayQueue)
		response.Retry = s.retry
		equal(t, "the first request reports refusals", b.respond(response).Refused, false)
		equal(t, "the first verdict", first.Verdict, replication.Verdict{Queues: true, Reset: time.Minute, Retry: s.retry})
		n.run(s.idle)
		s.change(&k.Rule)
		is(t, "the next request", n.requestIn(k, low, 1, mayQueue), s.want)
		if s.want == waiting {
			equal(t, "it reports refusals", one[wire.TokenRequest](b).Refused, s.idle < time.Second)
			equal(t, "and their number", has[wire.Refusals](b), s.idle < time.Second)
		}
	})
}

func TestANodeThatHasJustRefusedAClassAdmitsNothingOnDebt(t *testing.T) {
	n, b, _ := trio(t, far)
	k := n.key("b", "c", slowBucket())
	n.requestIn(k, low, 1, mayQueue)
	b.respond(grant(0, 5))
	is(t, "a request above the remaining tokens", n.requestIn(k, low, 6, mayQueue), refused)
	is(t, "a small one", n.requestIn(k, low, 1, mayQueue), waiting)
	equal(t, "the reported refusals", one[wire.Refusals](b).Weight, 1)
	b.respond(grant(1, 4))
	n.requestIn(k, low, 1, mayQueue)
	none[wire.Refusals](b)
}

func TestANodeReportsAFloodToTheOwnerAtOnce(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", slowBucket())
	n.requestIn(k, low, 1, replication.Intent{})
	challenged := n.requestIn(k, low, 1, yields)
	b.respond(shortage())
	equal(t, "a waiting request that can be challenged", challenged.Verdict, replication.Verdict{Retry: time.Second})
	reports := all[wire.Refusals](b)
	equal(t, "reported as more than a page", len(reports) == 1 && reports[0].Weight > 128, true)
}

func TestNoMoreRequestsOfAClassWaitThanTheKeyCanHaveTokens(t *testing.T) {
	waits := func(n *node, k key) (requests int) {
		for requests < 1000 && n.requestIn(k, low, 1, mayQueue).waited {
			requests++
		}
		return requests
	}
	n, b, _ := trio(t)
	between(t, "of a new key", waits(n, n.key("b", "c", slowBucket())), 100, 103)

	b.inbox = nil
	k := n.key("b", "c", bucket(100, time.Second))
	n.requestIn(k, low, 1, mayQueue)
	b.respond(grant(1, 5))
	n.run(100 * time.Millisecond)
	between(t, "of a key that had 5 tokens, and has gained 10", waits(n, k), 15, 18)
}

func TestANodeFetchesTheTokensOfAQueueAndKeepsNoOthers(t *testing.T) {
	for behind, kept := range map[uint16]int{0: 0, 4: 8} {
		n, b, _ := trio(t)
		k := n.key("b", "c", slowBucket())
		n.requestIn(k, low, 2, replication.Intent{MayQueue: true, Behind: behind})
		check := n.requestIn(k, low, 0, mayQueue)
		equal(t, "need", b.respond(grant(10, 50)).Need, 2*int64(1+behind))
		is(t, "a check", check, admitted)
		if behind == 0 {
			equal(t, "the return goes to the key's bucket", one[wire.TokenReturn](b), k.returning(8, ownersTag))
		}
		equal(t, "tokens kept", n.burstIn(k, low), kept)
	}
}

func TestWithoutAResponseEachNodeAdmitsItsPartOfAClass(t *testing.T) {
	n, _, _ := trio(t)
	k, passed := n.key("b", "c", slowBucket()), 0
	for range 30 {
		o := n.requestIn(k, low, 1, mayQueue)
		n.Timeout(n.now, low.Toggle(k.ID), &o.waiter)
		if o.OK {
			passed++
		}
	}
	equal(t, "admitted", passed, 70/3)
}

func TestAResponseDecidesOnlyTheWaitingRequestsOfAClassThatItCan(t *testing.T) {
	type scenario struct {
		cost, remaining int64
		overloaded      bool
		want            string
	}
	each(t, map[string]scenario{
		"calm, within the node's part": {cost: 10, remaining: 69, want: admitted},
		"calm, beyond it":              {cost: 30, remaining: 69, want: waiting},
		"overloaded":                   {cost: 10, remaining: 60, overloaded: true, want: waiting},
		"a check":                      {remaining: 1, overloaded: true, want: admitted},
		"a check without tokens":       {overloaded: true, want: refused},
	}, func(t *testing.T, s scenario) {
		n, b, _ := trio(t, far)
		k := n.key("b", "c", slowBucket())
		n.requestIn(k, low, 1, mayQueue)
		n.requestIn(k, low, 1, mayQueue)
		n.requestIn(k, low, 60, mayQueue) // so that the next request waits
		o := n.requestIn(k, low, s.cost, mayQueue)
		if s.overloaded {
			b.send(wire.ClassState{ID: low.Toggle(k.ID), Overloaded: time.Minute})
		}
		b.respond(grant(0, s.remaining))
		is(t, "the request", o, s.want)
	})
}

func TestTheTokensOfAQueueExpire(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", slowBucket())
	n.requestIn(k, low, 1, replication.Intent{MayQueue: true, Behind: 4})
	b.respond(grant(5, 50))
	n.pause(time.Second)
	is(t, "a later request", n.requestIn(k, low, 1, mayQueue), waiting)
}

func TestTheReplicasCreditReplacesOneThatIsSmallerOrHasExpired(t *testing.T) {
	for name, want := range map[string]int{"smaller": 40, "expired": 30} {
		n, _, c := trio(t, far)
		k := n.key("b", "c", slowBucket())
		n.requestIn(k, low, 1, mayQueue)
		c.send(wire.ClassState{ID: low.Toggle(k.ID), HasCredit: true, Credit: 35})
		if name == "expired" {
			n.run(2600 * time.Millisecond)
		}
		c.send(wire.ClassState{ID: low.Toggle(k.ID), HasCredit: true, Credit: int64(want)})
		equal(t, "admitted after one that is "+name, 1+n.burstIn(k, low), want)
	}
}

func TestAKeyWithAShortPeriodStaysCachedForAsLongAsItsCredit(t *testing.T) {
	n, b, _ := trio(t, far)
	k := n.key("b", "c", bucket(100, time.Second))
	n.requestIn(k, low, 1, mayQueue)
	b.send(wire.ClassState{ID: low.Toggle(k.ID), HasCredit: true, Credit: 50})
	b.respond(grant(0, 60))
	n.run(2 * time.Second)
	equal(t, "admitted", n.burstIn(k, low), 50)
}
