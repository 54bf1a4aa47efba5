package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// The classes of the tests have 60 % and 40 % of a bucket.
var (
	twoClasses = count.Classes([]int64{600_000, 400_000})
	high, low  = &twoClasses[0], &twoClasses[1]

	yields   = replication.Intent{Yields: true}
	mayQueue = replication.Intent{MayQueue: true}
)

// slowBucket holds 100 tokens, and refills one each minute.
func slowBucket() count.Rule { return bucket(100, 100*time.Minute) }

func (n *node) requestIn(k key, class *count.Class, cost int64, intent replication.Intent) *outcome {
	r := k.costing(cost)
	return n.decide(
		func() (replication.Verdict, bool) { return n.TakeClass(n.now, r, class, intent) },
		func(w *replication.Waiter) { n.WaitClass(n.now, r, class, intent, w) },
	)
}

// burstIn is burst for a class. Its last request is refused, and may queue, or it waits.
func (n *node) burstIn(k key, class *count.Class) (passed int) {
	for passed < 1000 && n.requestIn(k, class, 1, mayQueue).OK {
		passed++
	}
	return passed
}

// in returns a token request for a class.
func in(class *count.Class, request wire.TokenRequest) wire.TokenRequest {
	request.ID, request.Class = class.Toggle(request.ID), *class
	return request
}

// overloaded reports whether the peer has been told that the class is overloaded, and flooded.
func (p *peer) overloaded() (state [2]bool) {
	for _, s := range all[wire.ClassState](p) {
		state = [2]bool{state[0] || s.Overloaded > 0, state[1] || s.Flooded > 0}
	}
	return state
}

var onlyOverloaded, flooded = [2]bool{true, false}, [2]bool{true, true}

func TestAClassBorrowsHalfOfTheOthersPartAndKeepsItsOwnReserve(t *testing.T) {
	n, k := lone(t, slowBucket())
	equal(t, "a cost that the class can never have", n.requestIn(k, low, 71, mayQueue).Verdict, replication.Verdict{Cause: wire.TooLarge})
	equal(t, "a check", n.requestIn(k, low, 0, mayQueue).Verdict, replication.Verdict{OK: true, Remaining: 70})
	equal(t, "shards after a check", n.Stats().Shards, 0)
	equal(t, "the first request", n.requestIn(k, low, 10, mayQueue).Verdict, replication.Verdict{OK: true, Remaining: 60, Reset: 10 * time.Minute})
	equal(t, "the lower class", n.burstIn(k, low), 60)
	equal(t, "its wait for its reserve", n.requestIn(k, low, 2, mayQueue).Retry, 5*time.Minute)
	equal(t, "the higher class", n.burstIn(k, high), 30)
	equal(t, "its wait for the key's bucket", n.requestIn(k, high, 2, mayQueue).Retry, 2*time.Minute)
	equal(t, "requests decided", n.Decided(), 1+61+1+31+1)

	n.SetMembers(n.now, nil)
	equal(t, "outside of any cluster", n.requestIn(k, high, 1, mayQueue).Verdict, replication.Unanswered())
}

func TestAClassWithoutAReserveOnlyBorrows(t *testing.T) {
	n, k := lone(t, slowBucket())
	spare := &count.Classes([]int64{count.Whole, 0})[1]
	equal(t, "admitted", n.burstIn(k, spare), 50)
	equal(t, "shards", n.Stats().Shards, 1)
}

func TestAnOverloadedClassLeavesTheWholeReserveOfAHigherOne(t *testing.T) {
	n, k := lone(t, bucket(100, time.Second))
	n.burstIn(k, low)
	var passed int
	for range 100 {
		n.run(tick)
		passed += n.burstIn(k, low)
	}
	between(t, "admitted in the next second", passed, 69, 71)
	between(t, "the higher class", n.burstIn(k, high), 59, 61)
}

func TestOnlyAPageOfRequestsMayJoinALongQueueBeforeAClassIsFlooded(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "b", slowBucket())
	id := low.Toggle(k.ID)
	n.burstIn(k, low)
	equal(t, "after one refusal", b.overloaded(), onlyOverloaded)
	b.send(wire.Refusals{ID: id, Weight: 100})
	for range 16 {
		n.JoinQueue(n.now, id)
	}
	n.run(10 * time.Second) // a pause after which the page begins again, while the short queue remains

	b.send(wire.Refusals{ID: id, Weight: 127})
	n.JoinQueue(n.now, id)()
	equal(t, "after a page, a request queues", n.requestIn(k, low, 70, mayQueue).Queues, true)
	equal(t, "one that can be challenged", n.requestIn(k, low, 70, yields).Queues, false)
	equal(t, "after a page", b.overloaded(), onlyOverloaded)
	n.JoinQueue(n.now, id)
	equal(t, "after more than a page, a request queues", n.requestIn(k, low, 70, mayQueue).Queues, false)
	equal(t, "after more than a page", b.overloaded(), flooded)
}

func TestRequestsThatQueueOneAtATimeCauseChallengesButKeepQueueing(t *testing.T) {
	n, _, _ := trio(t)
	k := n.key("a", "b", slowBucket())
	n.requestIn(k, low, 70, mayQueue)
	for i := range 300 {
		equal(t, "a request queues", n.requestIn(k, low, 70, mayQueue).Queues, true)
		n.JoinQueue(n.now, low.Toggle(k.ID))()
		n.requestIn(k, low, 70, replication.Intent{MayQueue: true, Queued: true})
		equal(t, "a challenge whatever the tokens", n.requestIn(k, low, 1, yields).Retry == time.Second, i >= 128)
	}
}

func TestAFloodedClassRefusesWhatCanBeChallengedUntilTheFloodHasEnded(t *testing.T) {
	n, k := lone(t, bucket(100, time.Second))
	n.burstIn(k, low)
	n.requestIn(k, low, 1, replication.Intent{})
	n.run(1900 * time.Millisecond)
	equal(t, "a request that can be challenged", n.requestIn(k, low, 1, yields).Verdict, replication.Verdict{Retry: time.Second})
	is(t, "one that cannot", n.requestIn(k, low, 1, mayQueue), admitted)
	is(t, "one of another class", n.requestIn(k, high, 1, yields), admitted)
	n.run(1200 * time.Millisecond)
	is(t, "one after the flood", n.requestIn(k, low, 1, yields), admitted)
}

func TestAFloodIsAnnouncedOnceASecondForAsLongAsItLasts(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "b", slowBucket())
	n.burstIn(k, low)
	n.requestIn(k, low, 1, replication.Intent{})
	b.inbox = nil
	for range 45 {
		n.run(10 * tick)
		equal(t, "a queued request queues again", n.requestIn(k, low, 1, replication.Intent{MayQueue: true, Queued: true}).Queues, false)
	}
	between(t, "announcements of both states in 4.5 s", len(all[wire.ClassState](b)), 8, 8)
}

func TestAnnouncementsAreBoundedAndSkipACrowdedLink(t *testing.T) {
	n, b, c := trio(t)
	c.congest(128)
	for range 2 {
		for range 600 {
			k := n.key("a", "b", bucket(1, time.Hour))
			n.TakeClass(n.now, k.costing(1), low, mayQueue)
			n.TakeClass(n.now, k.costing(1), low, mayQueue)
		}
		n.run(time.Second)
		equal(t, "announcements in a second", len(all[wire.ClassState](b)), 512)
	}
	c.drain()
	none[wire.ClassState](c)
}

func TestAnOwnerGrantsAClassWhatItHasAndReportsAShortage(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("a", "b", slowBucket())
	got := b.ask(in(low, k.needing(10, 0)))
	equal(t, "the response", got, wire.TokenResponse{
		Number: 1, ID: low.Toggle(k.ID), Tokens: 10, Remaining: 60, ValidFor: 3 * time.Second, Reset: 10 * time.Minute, Retry: time.Minute,
	})
	none[wire.ClassState](b)
	request := in(low, k.needing(1, 100))
	request.Need = 100
	got = b.ask(request)
	equal(t, "tokens", got.Tokens, 60)
	equal(t, "as another node is told", c.overloaded(), onlyOverloaded)
	b.inbox = nil

	equal(t, "below the minimum", b.ask(in(high, k.needing(31, 0))).Tokens, 0)
	b.inbox = nil
	b.ask(in(low, k.needing(0, 100)))
	state := one[wire.ClassState](b)
	equal(t, "the state is repeated", state.Overloaded > 0, true)
	equal(t, "with credit", state.HasCredit, false)
}

func TestTheRefusalsOfAnotherNodeOverloadAClass(t *testing.T) {
	n, b, c := trio(t)
	request := in(low, n.key("a", "b", slowBucket()).needing(1, 100))
	request.Refused = true
	b.ask(request)
	equal(t, "state", c.overloaded(), onlyOverloaded)
	equal(t, "the requester is sent states", has[wire.ClassState](b), true)
}

func TestOnlyTheOwnerCountsReportedRefusals(t *testing.T) {
	n, b, c := trio(t)
	b.send(wire.Refusals{ID: low.Toggle(n.key("c", "a", slowBucket()).ID), Weight: 1000})
	none[wire.Refusals](c)
}

func TestTheCreditsOfAClassAddUpToLessThanItsBurst(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("a", "b", slowBucket())
	credit := func(p *peer) int64 {
		p.ask(in(high, k.needing(0, 100)))
		return one[wire.ClassState](p).Credit
	}
	equal(t, "the first node, again, and the second", [3]int64{credit(b), credit(b), credit(c)}, [3]int64{75, 75, 18})
	n.run(2400 * time.Millisecond)
	equal(t, "the second, while the first may still use its credit", credit(c), 18)
	n.run(heartbeat)
	equal(t, "the second, afterwards", credit(c), 75)
	n.requestIn(k, high, 70, mayQueue)
	equal(t, "once the class has only 10 tokens", credit(c), 10)
}

func TestAClassRepaysItsDebtWhileTheOtherKeepsItsReserve(t *testing.T) {
	type scenario struct {
		debt     int64
		repaysIn time.Duration
		higher   int
	}
	for _, s := range []scenario{{70, 0, 30}, {110, 71 * time.Minute, 60}} {
		n, b, c := trio(t)
		k := n.key("a", "b", slowBucket())
		b.ask(in(low, k.owing(s.debt)))
		var overloadedFor time.Duration
		for _, state := range all[wire.ClassState](c) {
			overloadedFor = state.Overloaded
		}
		between(t, "overloaded for", overloadedFor, s.repaysIn, s.repaysIn+s.repaysIn/100)
		equal(t, "the higher class", n.burstIn(k, high), s.higher)
	}
}

func TestAClassThatIsOnlyOverloadedAdmitsWhatCanBeChallenged(t *testing.T) {
	n, k := lone(t, bucket(100, time.Second))
	n.burstIn(k, low)
	n.run(time.Second)
	is(t, "the request", n.requestIn(k, low, 1, yields), admitted)
}

func TestACheckOfAClassLeavesNoCount(t *testing.T) {
	n, b, _ := trio(t)
	b.ask(in(low, n.key("a", "b", slowBucket()).needing(0, 0)))
	equal(t, "shards", n.Stats().Shards, 0)
}

func TestAnyDebtBeyondWhatAClassHadLeavesTheOthersTheirReserves(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "b", slowBucket())
	b.ask(in(low, k.owing(90)))
	equal(t, "the higher class", n.burstIn(k, high), 60)
}
