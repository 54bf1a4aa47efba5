package count

import (
	"math"
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
)

// Key is a view of one key's shards under one rule at one time. It is invalidated by any change to
// the Counts that is not made through it.
type Key struct {
	// Remaining is the number of units that may still be taken. It is negative if the key is in
	// debt.
	Remaining int64

	counts *Counts
	rule   *Rule
	shards []table.Shard
	id     uint64
	now    int64
	ended  int64 // shards that expire by this time are ignored; see endedBy
	first  int64 // the earliest expiry of a counted shard, or 0
	last   int64 // the latest expiry of a counted shard

	unrestricted int64 // what the shards alone leave
	withheld     int64 // see Withhold
	assumed      int64 // see AssumeEvicted
	assumedFull  int64 // see AssumeFullAt
	restricted   bool  // Restrict has set the next two fields
	side         Side
	mostLeft     int64
}

// ID returns the ID of the count that k was opened for.
func (k *Key) ID() uint64 { return k.id }

// Rule returns the rule that k was opened with.
func (k *Key) Rule() *Rule { return k.rule }

// Open initializes k with the current state of the key id under the rule r.
func (k *Key) Open(c *Counts, now int64, id uint64, r *Rule) {
	k.counts = c
	k.rule = r
	k.id = id
	k.now = now
	k.shards = c.Find(id)
	k.ended = now
	k.withheld = 0
	k.assumed = 0
	k.assumedFull = 0
	k.restricted = false
	//mutant:window-by-calendar set false
	if r.WindowLeft > 0 {
		k.ended = r.endedBy(now)
	}
	k.add()
}

// maxMessageDelay is the longest message delay that endedBy compensates for.
const maxMessageDelay = 10 * time.Minute

// endedBy returns a cutoff time: a shard that expires by then belongs to the previous calendar day
// or month.
//
// Messages carry durations, not timestamps. If a message is delayed, for example in the socket of a
// paused process, the resulting shard expires too late by that delay. So if most of the calendar
// window is still ahead, a shard that is about to expire must be from the previous window (rule
// "window-by-calendar"). The margin of an eighth of the period covers the varying lengths of days
// and months.
func (r *Rule) endedBy(now int64) int64 {
	return now + int64(min(max(0, r.WindowLeft-r.Period+r.Period/8), maxMessageDelay))
}

func (k *Key) add() {
	k.sum()
	k.unrestricted = k.Remaining
	k.Remaining -= k.assumed
	if k.restricted {
		allowed, spent := k.sideUsage()
		k.Remaining = min(k.Remaining, allowed-spent)
	}
	k.Remaining -= k.withheld
}

// AssumeFullAt treats a token bucket as not full before the given time, until the next Open.
func (k *Key) AssumeFullAt(at int64) {
	k.assumedFull = at
	k.add()
}

// Withhold subtracts n units from Remaining without counting them, until the next Open.
func (k *Key) Withhold(n int64) { k.withheld, k.Remaining = k.withheld+n, k.Remaining-n }

// sum computes Remaining and the expiry range from the shards.
func (k *Key) sum() {
	k.Remaining = k.rule.Capacity()
	k.first = 0
	k.last = 0
	if k.rule.Kind == Bucket {
		at := k.assumedFull
		if l := withTag(k.shards, BucketTag); l != nil {
			at = max(at, fullAt(l))
		}
		if k.rule.IsDivided() {
			at = max(at, k.overflowAt())
		}
		if at > k.now {
			k.first, k.last = at, at
			k.Remaining -= k.rule.earned(k.last-k.now-1) + 1 // a partly refilled unit counts as used
		}
		return
	}
	for i := range k.shards {
		switch l, end := &k.shards[i], k.shards[i].End(); {
		case end <= k.ended:
		case IsRefund(l):
			if from := withTag(k.shards, l.Tag&^refundBit); from != nil && from.End() > k.ended {
				k.Remaining += k.refunded(from, l)
			}
		default:
			k.Remaining -= l.Used()
			k.last = max(k.last, end)
			if k.first == 0 || end < k.first {
				k.first = end
			}
		}
	}
	k.Remaining = min(k.Remaining, k.rule.Capacity())
}

// net returns a shard's amount minus its refunds.
func (k *Key) net(l *table.Shard) int64 {
	if refund := withTag(k.shards, l.Tag|refundBit); refund != nil && refund.End() > k.now {
		return l.Used() - k.refunded(l, refund)
	}
	return l.Used()
}

// refunded returns the units that a shard's refund shard takes off the count.
func (k *Key) refunded(l, refund *table.Shard) int64 {
	if k.refundsAcrossShards() || k.rule.Sum && k.rule.isMonth() { // counts under a former secret are read as sums
		return refund.Used()
	}
	return min(refund.Used(), l.Used())
}

// Started reports whether the key has a window in progress, or a bucket that is not full.
func (k *Key) Started() bool { return k.first != 0 }

// Unrestricted returns the units that the count alone leaves, whatever is withheld or assumed.
func (k *Key) Unrestricted() int64 { return k.unrestricted }

// Reset returns the time until a fixed window ends. For the other kinds, it returns the time until
// the key's entire limit is available again.
func (k *Key) Reset() time.Duration {
	if k.rule.Kind == Window {
		return time.Duration(k.windowEnd() - k.now)
	}
	return time.Duration(max(0, k.last-k.now))
}

// WaitFor returns the time until n units are available, assuming no further usage. If the count has the units,
// but this node may not use them, the result is at most SideRetry.
func (k *Key) WaitFor(n int64) time.Duration {
	if n = min(n, k.rule.Capacity()); n <= k.Remaining {
		return 0
	}
	wait := k.untilRenewed(n)
	isClosed := k.rule.Kind == Bucket && k.withheld > 0 // see Close
	switch {
	case isClosed:
		return SideRetry
	case !k.restricted && k.assumed == 0:
		return wait
	case k.first != 0:
		return max(wait, min(SideRetry, time.Duration(k.first-k.now)))
	}
	return SideRetry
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

// Two shards belong to the same window if their expiry times differ by at most the period divided
// by sameWindowDivisor, and by at most sameWindowMax. Replication delay and clock skew cause such
// differences.
const (
	sameWindowDivisor = 8
	sameWindowMax     = int64(time.Minute)
)

func (k *Key) near(a, b int64) bool { return k.rule.near(a, b) }

func (r *Rule) near(a, b int64) bool {
	return max(a-b, b-a) <= min(int64(r.Period)/sameWindowDivisor, sameWindowMax)
}

// windowEnd returns the end of the window that a new request would be counted in.
func (k *Key) windowEnd() int64 {
	switch byCalendar := k.now + int64(k.rule.WindowLeft); {
	case k.rule.WindowLeft > 0 && (k.first == 0 || !k.near(k.first, byCalendar)):
		return byCalendar
	case k.first == 0:
		return k.now + int64(k.rule.Period)
	}
	return k.first
}
