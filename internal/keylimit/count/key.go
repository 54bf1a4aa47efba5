package count

import (
	"math"
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
)

// Key is one key under one rule at one instant. It is valid until the counts change otherwise.
type Key struct {
	// Remaining is what may still be taken. It is negative in debt.
	Remaining int64

	counts *Counts
	rule   *Rule
	shards []table.Shard
	id     uint64
	now    int64
	ended  int64 // lots that end by then do not count; see endedBy
	first  int64 // the earliest end of a lot that counts, or 0
	last   int64 // the latest

	unrestricted int64 // Rest, as it is without Restrict
	some, all    int   // of Restrict, or 0
}

// Open sets k to the standing of a key.
func (k *Key) Open(c *Counts, now int64, id uint64, r *Rule) {
	k.counts, k.rule, k.id, k.now, k.shards = c, r, id, now, c.Find(id)
	k.ended, k.some, k.all = now, 0, 0
	//mutant:window-by-calendar set false
	if r.WindowLeft > 0 {
		k.ended = r.endedBy(now)
	}
	k.add()
}

// maxMessageDelay is the longest delay of a message that endedBy makes up for.
const maxMessageDelay = 10 * time.Minute

// endedBy returns the instant up to which the end of a lot shows that it belongs to an earlier day or month.
//
// Messages carry durations. So a copy or an ask that has waited, as in the socket of a paused process,
// yields a lot that ends too late by that time. If the calendar says that most of the window is still
// to come, a lot that is about to end is therefore from the window before (rule "window-by-calendar").
// An eighth of the period covers the different lengths of days and months.
func (r *Rule) endedBy(now int64) int64 {
	return now + int64(min(max(0, r.WindowLeft-r.Period+r.Period/8), maxMessageDelay))
}

func (k *Key) add() {
	k.sum()
	if k.unrestricted = k.Remaining; k.restricted() {
		k.restrict()
	}
}

// sum sums up the lots.
func (k *Key) sum() {
	k.Remaining, k.first, k.last = k.rule.Capacity(), 0, 0
	if k.rule.Kind == Bucket {
		if l := withTag(k.shards, bucketTag); l != nil && fullAt(l) > k.now {
			k.first, k.last = fullAt(l), fullAt(l)
			k.Remaining -= k.rule.earned(k.last-k.now-1) + 1 // a part of a unit is missing as a whole one
		}
		return
	}
	for i := range k.shards {
		switch l, end := &k.shards[i], k.shards[i].End(); {
		case end <= k.ended:
		case IsRefund(l):
			if from := withTag(k.shards, l.Tag&^refundBit); from != nil && from.End() > k.ended {
				k.Remaining += min(l.Used(), from.Used())
			}
		default:
			k.Remaining -= l.Used()
			if k.last = max(k.last, end); k.first == 0 || end < k.first {
				k.first = end
			}
		}
	}
}

// net returns a lot's amount less what was given back.
func (k *Key) net(l *table.Shard) int64 {
	if refund := withTag(k.shards, l.Tag|refundBit); refund != nil && refund.End() > k.now {
		return max(0, l.Used()-refund.Used())
	}
	return l.Used()
}

// Reset returns the time until the window ends. For the other kinds, it is the time until the key
// has its whole limit again.
func (k *Key) Reset() time.Duration {
	if k.rule.Kind == Window {
		return time.Duration(k.windowEnd() - k.now)
	}
	return time.Duration(max(0, k.last-k.now))
}

// WaitFor returns how long it takes until n units can be taken, if nothing is taken meanwhile. If only
// Restrict keeps them back, that is at most MinorityRetry.
func (k *Key) WaitFor(n int64) time.Duration {
	if n = min(n, k.rule.Capacity()); n <= k.Remaining {
		return 0
	}
	if k.restricted() {
		return max(k.untilRenewed(n), k.minorityWait(n))
	}
	return k.untilRenewed(n)
}

func (k *Key) untilRenewed(n int64) time.Duration {
	if n <= k.unrestricted {
		return 0
	}
	if k.rule.Kind == Bucket {
		return time.Duration(max(1, k.last-k.now-k.rule.timeFor(k.rule.Burst-n)))
	}
	at := k.ended
	for rest := k.unrestricted; rest < n && at < k.last; {
		next, freed := int64(math.MaxInt64), int64(0)
		for i := range k.shards {
			l := &k.shards[i]
			if end := l.End(); end > at && end <= next && !IsRefund(l) {
				if end < next {
					next, freed = end, 0
				}
				freed += k.net(l)
			}
		}
		at, rest = next, rest+freed
	}
	return time.Duration(at - k.now)
}

// sameWindow is by how much the ends of two lots may differ, as a part of the period and at most,
// for the lots to belong to one window. Copies and clocks make them differ.
const (
	sameWindowDivisor = 8
	sameWindowMax     = int64(time.Minute)
)

func (k *Key) near(a, b int64) bool { return k.rule.near(a, b) }

func (r *Rule) near(a, b int64) bool {
	return max(a-b, b-a) <= min(int64(r.Period)/sameWindowDivisor, sameWindowMax)
}

// windowEnd returns the end of the window in which a request now would count.
func (k *Key) windowEnd() int64 {
	switch byCalendar := k.now + int64(k.rule.WindowLeft); {
	case k.rule.WindowLeft > 0 && (k.first == 0 || !k.near(k.first, byCalendar)):
		return byCalendar
	case k.first == 0:
		return k.now + int64(k.rule.Period)
	}
	return k.first
}
