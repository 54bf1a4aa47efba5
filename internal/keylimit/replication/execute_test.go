package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// lone returns the only node of a cluster, and one of its keys.
func lone(t *testing.T, rule count.Rule) (*node, key) {
	n := alone(t)
	return n, n.key("a", "", rule)
}

// seat returns a part that takes one of a key's concurrent slots.
func (k key) seat() wire.Part {
	p := k.hold(1)
	p.Concurrent = true
	return p
}

// banning returns a command that bans the key for a minute once it is spent.
func banning(op wire.Op, parts ...wire.Part) wire.Command {
	m := command(op, parts...)
	m.Key, m.Span = m.Key+256, time.Minute
	return m
}

func TestACommandChargesAllItsCountsOrNone(t *testing.T) {
	n, small := lone(t, hourly(5))
	large := small.beside(1, hourly(100))
	got := n.submit(command(wire.Take, small.part(3), large.part(30)))
	equal(t, "the first part", got.Parts[0], wire.PartResult{OK: true, Tag: got.Parts[0].Tag, Remaining: 2, Reset: time.Hour})
	for _, parts := range [][]wire.Part{{small.part(3), large.part(30)}, {large.part(30), small.part(3)}} {
		equal(t, "a command of which one part does not fit", n.submit(command(wire.Take, parts...)).OK, false)
	}
	equal(t, "a check that fits", n.submit(command(wire.Check, small.hold(2), large.part(70))).OK, true)
	equal(t, "used", [2]int64{n.used(small), n.used(large)}, [2]int64{3, 30})
	equal(t, "the refusal", n.submit(command(wire.Take, small.part(3))).Parts[0], wire.PartResult{Remaining: 2, Reset: time.Hour, Retry: time.Hour})
	equal(t, "a cost above the limit", n.submit(command(wire.Take, small.part(6))).Parts[0].Cause, wire.TooLarge)

	unused := small.beside(2, sum(hourly(5)))
	equal(t, "the reset of a sum without a window", n.submit(command(wire.Take, unused.part(0))).Parts[0].Reset, 0)
	equal(t, "shards", n.Stats().Shards, 2)
	n.submit(command(wire.Take, unused.part(9)))
	equal(t, "the reset of a running sum", n.submit(command(wire.Check, unused.part(0))).Parts[0].Reset, time.Hour)
	equal(t, "the reset of an unused limit", n.submit(command(wire.Check, small.beside(3, hourly(5)).part(0))).Parts[0].Reset, time.Hour)
}

func TestASlotIsFreeAgainOnceItsHoldIsSettledOrHasExpired(t *testing.T) {
	n, k := lone(t, hourly(2))
	take := func() *reply { return n.submit(command(wire.Take, k.seat())) }
	first, second := take(), take()
	equal(t, "free slots", [2]int64{first.Parts[0].Remaining, second.Parts[0].Remaining}, [2]int64{1, 0})
	equal(t, "the refusal", take().Parts[0], wire.PartResult{Cause: wire.Held, Retry: replication.HeldRetry})
	equal(t, "the settlement", n.submit(settling(k.seat(), first.Parts[0], 5)).OK, true)
	equal(t, "its repetition", n.submit(settling(k.seat(), first.Parts[0], 5)).OK, false)
	equal(t, "counted units", n.used(k), 0)
	equal(t, "the next request", take().OK, true)

	renewal := settling(k.seat(), second.Parts[0], 0)
	renewal.Op, renewal.Span = wire.Renew, 10*time.Minute
	equal(t, "the renewal", n.submit(renewal).OK, true)
	n.skip(2 * time.Minute)
	equal(t, "free slots once one hold has expired", n.submit(command(wire.Check, k.seat())).Parts[0].Remaining, 1)
}

func TestACommandOnSeveralHoldsSucceedsOnlyIfAllAreOpen(t *testing.T) {
	for _, op := range []wire.Op{wire.Settle, wire.Renew} {
		for closed := range 2 {
			n, k := lone(t, hourly(9))
			parts := []wire.Part{k.seat(), k.beside(1, k.Rule).seat()}
			for i, granted := range n.submit(command(wire.Take, parts...)).Parts {
				parts[i].Ticket = granted.Ticket
			}
			n.submit(command(wire.Settle, parts[closed]))
			equal(t, "the result", n.submit(command(op, parts...)).OK, false)
		}
	}
}

func TestASettlementReplacesTheHeldCostOnce(t *testing.T) {
	for _, actual := range []int64{0, 4, 10, 25} {
		n, k := lone(t, hourly(100))
		n.request(k, 50)
		granted := n.submit(command(wire.Take, k.hold(10))).Parts[0]
		for range 2 {
			n.submit(settling(k.hold(10), granted, actual))
			equal(t, "used", n.used(k), 50+actual)
		}
	}
}

func TestACorrectionWithoutAHoldCountsOncePerReceipt(t *testing.T) {
	type scenario struct {
		span, later time.Duration
		receipt     uint64
		used        int64
	}
	each(t, map[string]scenario{
		"a retry":                       {later: 50 * time.Second, receipt: 5, used: 4},
		"a retry after the receipt":     {later: 70 * time.Second, receipt: 5, used: 8},
		"a job's receipt lasts longer":  {span: time.Hour, later: 10 * time.Minute, receipt: 5, used: 4},
		"two corrections without names": {later: 5 * time.Second, used: 8},
	}, func(t *testing.T, s scenario) {
		n, k := lone(t, hourly(100))
		correction := settling(k.part(0), wire.PartResult{}, 4)
		correction.Span, correction.Receipt = s.span, s.receipt
		n.submit(correction)
		n.skip(s.later)
		n.submit(correction)
		equal(t, "used", n.used(k), s.used)
	})
}

func TestACorrectionWithoutAReceiptCountsEachTime(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "b", hourly(100))
	correction := settling(k.part(0), wire.PartResult{}, 4)
	b.send(correction, correction)
	equal(t, "used", n.used(k), 8)
	equal(t, "shards", n.Stats().Shards, 1)
}

func TestShortLivedReceiptsTakeASmallPartOfTheTable(t *testing.T) {
	n, k := lone(t, hourly(1000))
	n.setTableSize(64)
	var receipt uint64
	countsOnce := func(span time.Duration) bool {
		receipt++
		correction, before := settling(k.part(0), wire.PartResult{}, 1), n.used(k)
		correction.Receipt, correction.Span = receipt, span
		n.submit(correction)
		n.submit(correction)
		return n.used(k) == before+1
	}
	equal(t, "the first three", [3]bool{countsOnce(0), countsOnce(0), countsOnce(0)}, [3]bool{true, true, false})
	equal(t, "that of a job", countsOnce(time.Hour), true)
	n.skip(time.Minute)
	equal(t, "a minute later", countsOnce(0), true)
}

func TestARequestThatOnlyHoldsRefuseRetriesSoonAndStartsNoBan(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "b", hourly(10))
	n.request(k, 4)
	n.submit(command(wire.Take, k.hold(6)))
	equal(t, "a command", n.submit(banning(wire.Take, k.part(6))).Parts[0], wire.PartResult{Cause: wire.Held, Reset: time.Hour, Retry: replication.HeldRetry})
	equal(t, "a request", n.request(k, 6).Verdict, replication.Verdict{Cause: wire.Held, Reset: time.Hour, Retry: replication.HeldRetry})
	equal(t, "a larger request", n.request(k, 7).Cause, wire.Spent)
	equal(t, "a check", n.request(k, 0).Cause, wire.Spent)

	forwarded := k.needing(6, 0)
	forwarded.Forwarded = true
	type answer struct {
		cause wire.Cause
		retry time.Duration
	}
	of := func(r wire.TokenResponse) answer { return answer{r.Cause, r.Retry} }
	equal(t, "a peer", of(b.ask(k.needing(6, 0))), answer{wire.Held, 0})
	equal(t, "a peer's larger request", of(b.ask(k.needing(7, 0))), answer{wire.Spent, time.Hour})
	equal(t, "a peer's check", of(b.ask(k.needing(0, 0))), answer{wire.Spent, 0})
	equal(t, "a forwarded request", of(b.ask(forwarded)), answer{wire.Held, 0})
	n.correct(k, -1, count.AnyShard)
	equal(t, "a grant", of(b.ask(k.needing(1, 0))), answer{wire.Spent, 0})
}

func TestASpentKeyIsBannedOnceAndUntilItIsReset(t *testing.T) {
	n, k := lone(t, count.Rule{Limit: 2, Period: 10 * time.Second})
	other := k.beside(1, hourly(100))
	take := func(cost int64) *reply { return n.submit(banning(wire.Take, k.part(cost), other.part(cost))) }
	equal(t, "the last units", take(2).OK, true)
	equal(t, "a look at the spent key", take(0).Parts[0].Cause, wire.Spent)
	harmless := banning(wire.Take, k.part(1))
	harmless.Span = 0
	equal(t, "a refusal without a ban", n.submit(harmless).Parts[0].Cause, wire.Spent)

	equal(t, "the other part's cause", take(1).Parts[1].Cause, wire.Banned)
	n.run(5 * time.Second)
	equal(t, "the rest of the ban after a retry", take(1).Parts[0].Retry, 55*time.Second)
	n.run(10 * time.Second)
	equal(t, "a request after the window has ended", take(1).OK, false)
	equal(t, "used by the refused requests", n.used(other), 2)

	reset := banning(wire.Reset, other.part(7))
	reset.Span = 0
	equal(t, "the state after the reset", n.submit(reset).Parts[0], wire.PartResult{OK: true, Remaining: 100, Reset: time.Hour})
	equal(t, "a request after the reset", take(1).OK, true)
}

func TestABlockReplacesTheBanAndIsPersistentIfItOutlastsARecovery(t *testing.T) {
	for span, saved := range map[time.Duration]int{time.Minute: 0, time.Minute + time.Second: 1} {
		n, k := lone(t, hourly(9))
		block := banning(wire.Block, k.part(0))
		block.Span = span
		equal(t, "the ban", n.submit(block).Parts[0].Retry, span)
		equal(t, "saved shards", len(n.Export(n.now, table.SlotOf(k.ID), nil)), saved)
		block.Span = time.Second
		equal(t, "the shorter ban", n.submit(block).Parts[0].Retry, time.Second)
	}
}

// sideOfTrio returns a key of a node whose cluster has lost some of its two other members.
func sideOfTrio(t *testing.T, rule count.Rule, dead int) (*node, key) {
	n, b, c := trio(t)
	k := n.key("a", "b", rule)
	for _, p := range []*peer{c, b}[:dead] {
		p.die()
	}
	n.run(5 * time.Second)
	return n, k
}

// untilBan sends requests at intervals. bannedAt is the number of the first that meets a ban, or 0.
func (n *node) untilBan(p wire.Part, requests int, every time.Duration) (admitted, bannedAt int) {
	for request := 1; request <= requests; request++ {
		if got := n.submit(banning(wire.Take, p)).Parts[0]; got.OK {
			admitted++
		} else if got.Cause == wire.Banned {
			return admitted, request
		}
		n.run(every)
	}
	return admitted, 0
}

func TestRuleBanAtTheAmount_OnlyAMajorityBansAndNeverBeforeTheWholeClusterWould(t *testing.T) {
	sliding, bucket := hourly(9), hourly(9)
	sliding.Kind, bucket.Kind, bucket.Burst = count.Sliding, count.Bucket, 9
	for rule, bans := range map[count.Rule][]int{hourly(9): {10, 10, 0}, sliding: {10, 10, 0}, bucket: {10, 16, 0}} {
		for dead, wantAdmitted := range []int{9, 6, 3} {
			n, k := sideOfTrio(t, rule, dead)
			for range 2 { // a reset also forgets the refused units
				if admitted, bannedAt := n.untilBan(k.part(1), 30, 0); admitted != wantAdmitted || bannedAt != bans[dead] {
					t.Errorf(`checker "bans" objects at a peak of 0 ppm: %+v, %d dead: %d admitted and banned at request %d, want %d and %d`, rule, dead, admitted, bannedAt, wantAdmitted, bans[dead])
				}
				reset := banning(wire.Reset, k.part(0))
				reset.Span = 0
				n.submit(reset)
				n.run(time.Second)
			}
		}
	}
}

func TestOnlyTheRefusalsOfALimitWithABanCountTowardsOne(t *testing.T) {
	n, k := sideOfTrio(t, hourly(9), 1)
	for range 20 {
		n.submit(command(wire.Take, k.part(1)))
		n.submit(banning(wire.Take, k.part(0)))
		n.submit(banning(wire.Take, k.part(10)))
	}
	admitted, bannedAt := n.untilBan(k.part(1), 30, time.Minute)
	equal(t, "admitted, and banned at", [2]int{admitted, bannedAt}, [2]int{0, 4})
}

func TestASideBansNoKeyThatKeepsWithinItsAmount(t *testing.T) {
	for _, tc := range []struct {
		rule  count.Rule
		cost  int64
		every time.Duration
	}{
		{count.Rule{Kind: count.Bucket, Limit: 1, Burst: 1, Period: 10 * time.Second}, 1, 13 * time.Second},
		{count.Rule{Kind: count.Bucket, Limit: 9, Burst: 9, Period: 20 * time.Second}, 7, 20 * time.Second},
		{count.Rule{Limit: 9, Period: time.Second}, 1, 120 * time.Millisecond},
		{count.Rule{Kind: count.Sliding, Limit: 9, Period: 10 * time.Second}, 1, 1300 * time.Millisecond},
	} {
		for dead := range 3 {
			n, k := sideOfTrio(t, tc.rule, dead)
			if _, bannedAt := n.untilBan(k.part(tc.cost), 30, tc.every); bannedAt != 0 {
				t.Errorf("%+v, %d dead: banned at request %d", tc.rule, dead, bannedAt)
			}
		}
	}
}

func TestAResetCanStartAWindowWithAGivenCountAndLength(t *testing.T) {
	n, k := lone(t, hourly(100))
	held := k.beside(1, hourly(1))
	n.request(k, 50)
	n.submit(command(wire.Take, held.seat()))
	reset := command(wire.Reset, k.part(7), held.seat())
	reset.Span = time.Minute
	got := n.submit(reset)
	equal(t, "the state", got.Parts[0], wire.PartResult{OK: true, Remaining: 93, Reset: time.Minute})
	equal(t, "the slot of a running request", got.Parts[1].Cause, wire.Held)
	equal(t, "units counted for slots", n.used(held), 0)
}

func TestARefundTakesEffectOncePerReceipt(t *testing.T) {
	n, k := lone(t, hourly(100))
	slots := k.beside(1, hourly(9))
	n.request(k, 50)
	n.request(slots, 5)
	refund := func(receipt uint64) *reply {
		m := command(wire.Refund, k.part(10), slots.seat())
		m.Receipt = receipt << 32
		return n.submit(m)
	}
	equal(t, "remaining", refund(1).Parts[0].Remaining, 60)
	n.skip(replication.ReceiptTTL - time.Second)
	equal(t, "after a repetition", refund(1).Parts[0].Remaining, 60)
	equal(t, "after another refund", refund(2).Parts[0].Remaining, 70)
	equal(t, "the count under the ID of the slots", n.used(slots), 5)
}

func TestAFullTableRefusesWhatItCannotRecord(t *testing.T) {
	n, k := lone(t, hourly(100))
	first, second := k.beside(1, hourly(1)).seat(), k.beside(2, hourly(1)).seat()
	n.request(k, 90)
	n.setTableSize(1)
	refund := command(wire.Refund, k.part(10))
	refund.Receipt = 1 << 32
	equal(t, "a refund", n.submit(refund).OK, false)
	equal(t, "a block", n.submit(banning(wire.Block, k.part(0))).OK, false)

	n.setTableSize(2)
	got := n.submit(command(wire.Take, first, second, k.part(1)))
	equal(t, "two holds", got.OK, false)
	equal(t, "the cause", got.Parts[1].Cause, wire.Full)
	equal(t, "used", n.used(k), 90)
	equal(t, "the first slot is free again", n.submit(command(wire.Check, first)).OK, true)
}

func TestTheHoldsOfACommandAreSavedIfOneOfItsCountsIs(t *testing.T) {
	type scenario struct {
		parts func(long, short key) []wire.Part
		saved int
	}
	each(t, map[string]scenario{
		"a hold on an hour":  {func(long, short key) []wire.Part { return []wire.Part{long.hold(1), short.hold(1)} }, 3},
		"only a slot":        {func(long, _ key) []wire.Part { return []wire.Part{long.seat()} }, 0},
		"a hold on a second": {func(long, short key) []wire.Part { return []wire.Part{long.part(1), short.hold(1)} }, 1},
	}, func(t *testing.T, s scenario) {
		n, k := lone(t, hourly(9))
		n.submit(command(wire.Take, s.parts(k, k.beside(1, perSecond(9)))...))
		equal(t, "saved shards", len(n.Export(n.now, table.SlotOf(k.ID), nil)), s.saved)
	})
}

func TestATakeWithAReceiptCanBeRepeated(t *testing.T) {
	n, k := lone(t, sum(hourly(9)))
	voted := k.beside(1, strict(hourly(9)))
	take := command(wire.Take, k.part(4), voted.part(4))
	take.Receipt = 1
	n.submit(take)
	n.submit(take)
	equal(t, "used", n.used(k), 4)
	equal(t, "shards", n.Stats().Shards, 1)
}

func TestTheReplicaHasAHoldAndItsChargeAtOnce(t *testing.T) {
	n, b, _ := trio(t)
	copies := func(part wire.Part) int {
		n.submit(command(wire.Take, part))
		return len(all[plainCopy](b))
	}
	equal(t, "copies of a mere charge", copies(n.key("a", "b", hourly(9)).part(1)), 0)
	equal(t, "of a hold", copies(n.key("a", "b", hourly(9)).hold(1)), 2)
	equal(t, "of a reservation", copies(n.key("a", "b", hourly(9)).reserving(1, 1, 1)), 3)
}

func TestACommandOnAStrictCountHandlesOnlyTheHold(t *testing.T) {
	for _, actual := range []int64{1, 4, 7} {
		n, k := lone(t, strict(hourly(10)))
		n.request(k, 3)
		tag := n.request(k, 4).Tag
		equal(t, "a check sees the strict count", n.submit(command(wire.Check, k.part(4))).OK, false)
		equal(t, "so does a reservation", n.submit(command(wire.Take, k.reserving(1, 0, 4))).OK, false)
		granted := n.submit(command(wire.Take, k.hold(4))).Parts[0]
		equal(t, "the hold for the counted tokens", granted.OK, true)
		granted.Tag = tag
		n.submit(settling(k.hold(4), granted, actual))
		equal(t, "used", n.used(k), 3+actual)
	}
}

// Two owners could both find a hold open, but only one has its write right.
func TestStrictTokensAreRefundedOnlyByTheProcessThatOpenedTheirHold(t *testing.T) {
	type scenario struct {
		members  []string
		restarts bool
		used     int64
	}
	each(t, map[string]scenario{
		"the same process":       {members: []string{"a", "b"}, used: 1},
		"the next process":       {members: []string{"a", "b"}, restarts: true, used: 4},
		"that of an only member": {members: []string{"a"}, restarts: true, used: 1},
	}, func(t *testing.T, s scenario) {
		n := settled(t, s.members)
		k := n.key("a", "", strict(hourly(10)))
		n.Restore(n.now, replication.Saved{Copy: k.shard(ownersTag, 4), Strict: true})
		granted := n.submit(command(wire.Take, k.hold(4))).Parts[0]
		if s.restarts {
			n.restartFrom(n.disk())
			n.run(3 * time.Second)
		}
		granted.Tag = ownersTag
		equal(t, "the hold was open", n.submit(settling(k.hold(4), granted, 1)).OK, true)
		equal(t, "used", n.used(k), s.used)
	})
}

func TestANewOwnerClosesAHoldWhoseCopyIsStillOnItsWay(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "a", hourly(1))
	record, ticket := heldElsewhere(k, 0)
	b.become(wire.Guest)
	n.submit(settling(k.seat(), wire.PartResult{Ticket: ticket}, 0))
	b.send(record)
	equal(t, "the slot is free", n.submit(command(wire.Check, k.seat())).OK, true)

	n.run(untilDead)
	before := n.Stats().Shards
	n.submit(settling(k.beside(1, k.Rule).seat(), wire.PartResult{Ticket: ticket}, 0))
	equal(t, "shards that the settlement of an unknown hold adds later", n.Stats().Shards-before, 0)
}

// heldElsewhere returns the record of a hold of a minute that another node has opened.
func heldElsewhere(k key, amount int64) (record plainCopy, ticket count.Ticket) {
	counts := count.New(1, false, func() uint64 { return 64 })
	counts.Replicate = func(shard count.Copy) { record = plainCopy(shard) }
	ticket, _ = counts.OpenHold(0, k.ID, count.Hold{Amount: amount, TTL: time.Minute})
	return record, ticket
}

func TestAKeyHasABoundedNumberOfHolds(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "c", hourly(1e6))
	record, _ := heldElsewhere(k, 0)
	records := make([]any, count.MaxHolds)
	for i := range records {
		record.Tag += 2
		records[i] = record
	}
	b.send(records...)
	equal(t, "one more hold", n.submit(command(wire.Take, k.hold(1))).Parts[0].Cause, wire.Held)
	got := n.submit(command(wire.Take, k.reserving(1, 1, 1)))
	equal(t, "a reservation passes", got.OK, true)
	equal(t, "its ticket", got.Parts[0].Ticket, count.Ticket{})
}
