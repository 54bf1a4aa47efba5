package count

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func (n *node) hold(now int64, amount int64, ttl time.Duration) Ticket {
	ticket, _ := n.OpenHold(now, 1, Hold{Amount: amount, TTL: ttl, Persistent: ttl >= time.Hour})
	return ticket
}

// The model is a map of the holds that were opened. A replica gets the changes in any order, and twice.
func TestAHoldIsOpenUntilItIsClosedOrExpiresAtBothOwnerAndReplica(t *testing.T) {
	type hold struct {
		Ticket
		amount, end int64
		closed      bool
	}
	rapid.Check(t, func(t *rapid.T) {
		owner, replica, now := newNode(1), newNode(2), second
		var holds []*hold
		for range 25 {
			for range rapid.IntRange(1, 3).Draw(t, "changes") {
				ttl := time.Duration(rapid.Int64Range(1, 5).Draw(t, "ttl") * second)
				switch op := rapid.IntRange(0, 9).Draw(t, "operation"); {
				case op < 4 || len(holds) == 0:
					amount := rapid.Int64Range(0, 65_535).Draw(t, "amount")
					holds = append(holds, &hold{Ticket: owner.hold(now, amount, ttl), amount: amount, end: now + int64(ttl)})
				case op == 4:
					owner.CloseHolds(now, 1)
					for _, h := range holds {
						h.closed = true
					}
				default:
					h := rapid.SampledFrom(holds).Draw(t, "hold")
					want, got := !h.closed && h.end > now, false
					if op < 8 {
						got, _ = owner.CloseHold(now, 1, h.Ticket)
						h.closed = true
					} else {
						got = owner.RenewHold(now, 1, h.Ticket, ttl)
						if want {
							h.end = max(h.end, now+int64(ttl))
						}
					}
					if got != want {
						t.Fatalf("the hold %+v was open: %v", h, got)
					}
				}
			}
			replica.merge(now, rapid.Permutation(slices.Concat(owner.sent, owner.sent)).Draw(t, "order")...)
			owner.sent = nil
			now += rapid.Int64Range(0, 2).Draw(t, "pause") * second
			var want Held
			for _, h := range holds {
				if !h.closed && h.end > now {
					want = Held{want.Holds + 1, want.Amount + h.amount, max(want.Last, time.Duration(h.end-now))}
				}
			}
			if got := [2]Held{owner.Held(now, 1), replica.Held(now, 1)}; got != [2]Held{want, want} {
				t.Fatalf("the owner and the replica have %+v, want %+v", got, want)
			}
		}
	})
}

func TestALargeHeldAmountIsRoundedUpSlightly(t *testing.T) {
	for _, amount := range []int64{65_536, 65_537, 1<<17 - 1, 1<<40 + 1, MaxLimit} {
		n := newNode(1)
		n.hold(second, amount, time.Minute)
		if got := n.Held(second, 1).Amount; got < amount || got-amount > amount/25_000 {
			t.Errorf("%d is held as %d", amount, got)
		}
	}
}

func TestOnlyItsCreatorReusesARecordAndNeverBeforeItsSavedCopiesEnd(t *testing.T) {
	for name, tt := range map[string]struct {
		first, next time.Duration
		elsewhere   bool
		records     int
	}{
		"a shorter hold":             {first: time.Minute, next: time.Second, records: 2},
		"a longer hold":              {first: time.Second, next: time.Minute, records: 1},
		"as long as a saved one":     {first: time.Hour, next: time.Hour, records: 1},
		"shorter than a saved one":   {first: time.Hour, next: time.Minute, records: 2},
		"the record of another node": {first: time.Minute, next: time.Minute, elsewhere: true, records: 2},
	} {
		n := newNode(1)
		ticket := n.hold(second, 1, tt.first)
		if tt.elsewhere {
			creator := n
			n = newNode(1) // which draws the same tag
			n.merge(second, creator.sent...)
		}
		_, own := n.CloseHold(second, 1, ticket)
		equal(t, name+": has the write right", own, !tt.elsewhere)
		n.hold(second, 1, tt.next)
		equal(t, name, n.Len(), tt.records)
		equal(t, name+": is saved", n.Horizon() > 0, tt.first >= time.Hour)
	}
}

func TestANodeKnowsAHoldFromItsCopyOnAndCanCloseItAhead(t *testing.T) {
	owner, n := newNode(1), newNode(2)
	first := owner.hold(second, 1, time.Minute)
	owner.CloseHold(second, 1, first)
	next := owner.hold(second, 1, time.Minute)
	knows := func(ticket Ticket) string { return fmt.Sprint(n.KnowsHold(1, ticket)) }
	n.merge(second, owner.sent[0])
	equal(t, "known and closed, of an open hold", knows(first), "true false")
	equal(t, "of the record's next hold", knows(next), "false false")
	n.CloseAhead(second, 1, first, time.Second)
	equal(t, "a known hold is not closed ahead", n.IsOpen(second, 1, first), true)
	n.merge(second, owner.sent[1])
	equal(t, "of a closed hold", knows(first), "true true")

	early := newNode(3)
	early.merge(second, owner.sent[0])
	early.CloseAhead(second, 1, next, time.Second)
	early.merge(second, owner.sent...)
	equal(t, "holds after one was closed ahead", early.Held(second, 1).Holds, 0)
	n.merge(second, owner.sent[2])
	equal(t, "of a hold whose record was reused", knows(first), "true true")
}

func TestAllOpenHoldsOfAKeyAreAsSafeFromEvictionAsItsLatest(t *testing.T) {
	n := newNode(1)
	n.merge(second, Copy{ID: recordsOf(1), Tag: 2, Used: closedBit, TTL: time.Minute})
	for _, level := range []int64{3, 12, 5} {
		n.OpenHold(second, 1, Hold{TTL: time.Minute, Level: level})
	}
	var levels []int64
	for _, record := range n.shards(second) {
		levels = append(levels, record.Level)
	}
	equal(t, "the levels of a closed hold and three open ones", fmt.Sprint(levels), "[0 12 12 5]")
}

func TestTheLatestVersionOfAReservationWins(t *testing.T) {
	n := newNode(1)
	reserve := func(generation uint32, margin int64, ended bool) bool {
		return n.Reserve(second, 1, Reservation{Ticket{2, generation}, margin, ended}, 7, 0)
	}
	for size := range 2 {
		n.SetCapacity(size)
		equal(t, "recorded without room for both records", reserve(1, 50, false), false)
	}
	n.SetCapacity(2)
	reserve(2, 30, false)
	equal(t, "recorded", reserve(1, 50, false), true)
	equal(t, "booked and margin", [2]int64{n.Held(second, 1).Amount, n.Margins(second, 1)}, [2]int64{7, 30})
	reserve(3, 30, true)
	equal(t, "after its end", [2]int64{n.Held(second, 1).Amount, n.Margins(second, 1)}, [2]int64{})
}

func TestARecordIsNotReusedAfterItsLastGeneration(t *testing.T) {
	n := newNode(1)
	n.TakeRight(second, Copy{ID: recordsOf(1), Tag: 2, Used: MaxGeneration<<generationShift | closedBit, TTL: time.Minute})
	equal(t, "the next hold is open", n.IsOpen(second, 1, n.hold(second, 1, time.Minute)), true)
}
