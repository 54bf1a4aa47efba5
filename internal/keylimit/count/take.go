package count

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
)

// TakeOptions are the options of Key.Take.
type TakeOptions struct {
	// Exclusive is set if no other node counts this key, or if a majority of nodes will verify the
	// result. Take may then increment a counter shard that another node created, under the
	// conditions in rights.go.
	Exclusive bool
	// ValidFor is the minimum time for which the units must remain usable, to cover their delivery
	// to the requesting node.
	ValidFor time.Duration
}

// Taken describes the shard in which Key.Take counted units.
type Taken struct {
	Tag        uint32
	From, Used int64 // the shard's amount before and after
	Net        int64 // Used minus refunds
	Until      int64 // the units may be used before this time
}

const (
	// slidingShards is the approximate number of counter shards into which a sliding window is
	// divided. A used unit becomes available again up to 1/slidingShards of the period late. If the
	// limit is at most slidingShards, each request gets its own shard and there is no such delay,
	// unless refunded requests have left too many shards behind.
	slidingShards = 24
	// Units of a sliding window that are granted to another node stay usable for at least the
	// period divided by slidingValidityDivisor.
	slidingValidityDivisor = 128
	// Usage beyond the limit (a debt) is carried into at most this many following windows.
	debtWindows = 24
)

// Take counts n units, even if they exceed Remaining. It fails only if the table is full.
func (k *Key) Take(n int64, t TakeOptions) (got Taken, ok bool) {
	switch k.rule.Kind {
	case Bucket:
		got, ok = k.takeBucket(n)
	case Sliding:
		got, ok = k.takeSliding(n, t)
	default:
		got, ok = k.takeWindow(n, t)
	}
	k.add()
	level := k.level()
	for i := range k.shards {
		setLevel(k.now, &k.shards[i], level)
	}
	return got, ok
}

// level returns how much of its limit the key has used. A key that has used up this side's part counts as
// exhausted, so that it is not evicted.
func (k *Key) level() int64 {
	capacity := k.rule.Headroom(k.rule.Capacity())
	level := LevelOf(capacity-k.rule.Headroom(k.unrestricted-k.withheld), capacity)
	if k.restricted {
		allowed, spent := k.sideUsage()
		level = max(level, LevelOf(spent, max(allowed, 1)))
	}
	return level
}

func (k *Key) takeBucket(n int64) (Taken, bool) {
	l := withTag(k.shards, BucketTag)
	if l == nil {
		if l = k.open(BucketTag, k.now); l == nil {
			return Taken{}, false
		}
	}
	at := min(max(k.last, k.now)+k.rule.timeFor(n), k.now+maxSpan)
	if k.rule.IsDivided() {
		return Taken{Until: k.now + maxSpan}, k.setDivided(at)
	}
	setFullAt(l, at)
	k.counts.touch(l)
	return Taken{Until: k.now + maxSpan}, true
}

func (k *Key) takeSliding(n int64, t TakeOptions) (Taken, bool) {
	period := int64(k.rule.Period)
	minEnd := k.now + period + int64(t.ValidFor)
	l := k.writable(t, func(end int64) bool { return end >= minEnd })
	if l == nil {
		end := minEnd
		if t.ValidFor > 0 {
			end = max(end, k.now+period+period/slidingValidityDivisor)
		}
		if k.rule.Limit > slidingShards || len(k.shards) > slidingShards {
			end += (minEnd - k.now) / slidingShards
		}
		if l = k.open(k.unusedTag(), end); l == nil {
			return Taken{}, false
		}
	}
	return k.spend(l, n, l.End()-period), true
}

// takeWindow counts as many units as fit in the current window, and carries the excess into the
// following windows. A calendar month keeps its excess, because its count is invoiced.
func (k *Key) takeWindow(n int64, t TakeOptions) (Taken, bool) {
	end := k.windowEnd()
	if k.rule.Monthly() {
		return k.takeIn(end, n, t)
	}
	fits := min(n, max(0, k.unrestricted))
	if k.restricted && k.rule.IsBrief() { // or a side would exceed its part by its optimistic admissions in every window
		fits = min(n, max(0, k.Remaining+k.withheld))
	}
	got, ok := k.takeIn(end, fits, t)
	//mutant:carry-debt set 0
	windows := debtWindows
	if k.rule.WindowLeft > 0 {
		windows = 1 // the lengths of later calendar windows are not known here
	}
	for n -= fits; ok && n > 0 && windows > 0; windows-- {
		end += int64(k.rule.Period)
		fits = n
		if windows > 1 {
			fits = min(n, k.remainingIn(end))
		}
		if fits > 0 {
			k.takeIn(end, fits, t)
		}
		n -= fits
	}
	return got, ok
}

func (k *Key) takeIn(end, n int64, t TakeOptions) (Taken, bool) {
	l := k.shardIn(end, t)
	if l == nil {
		return Taken{}, false
	}
	return k.spend(l, n, l.End()), true
}

// shardIn returns a shard of the window with the given end that this node may increment, or nil if
// the table is full.
func (k *Key) shardIn(end int64, t TakeOptions) *table.Shard {
	if l := k.writable(t, func(e int64) bool { return e == end || k.near(e, end) }); l != nil {
		return l
	}
	return k.open(k.unusedTag(), end)
}

// unusedTag returns a tag that none of the key's shards has, expired or not. Peers would merge two
// shards with one tag, and lose the smaller.
func (k *Key) unusedTag() uint32 {
	tag := k.counts.newTag()
	if k.assumed > 0 {
		tag |= evictedBits
	} else if assumesEviction(tag) {
		tag &^= 1 << 30
	}
	for tag == BucketTag || withTag(k.shards, tag) != nil || withTag(k.shards, tag|refundBit) != nil {
		tag += 2
	}
	return tag
}

func (k *Key) remainingIn(end int64) int64 {
	remaining := k.rule.Limit
	for i := range k.shards {
		if l := &k.shards[i]; !IsRefund(l) && k.near(l.End(), end) {
			remaining -= k.net(l)
		}
	}
	return max(0, remaining)
}

func (k *Key) open(tag uint32, end int64) (l *table.Shard) {
	if k.shards, l = k.counts.open(k.now, k.id, tag, k.shards); l != nil {
		l.SetEnd(end)
		if k.rule.Persistent() {
			l.Set(table.Persistent)
		}
		if k.rule.Monthly() && k.counts.OnMonthly != nil {
			k.counts.OnMonthly(end)
		}
	} else if k.rule.WindowLeft > 0 {
		k.counts.reportNoSpace(k.now, k.id, end)
	}
	return l
}

func (k *Key) spend(l *table.Shard, n, until int64) Taken {
	got := k.raise(l, n, until)
	if k.restricted {
		k.mark(l.Tag, got.Net-n, l.End())
	}
	return got
}

func (k *Key) raise(l *table.Shard, n, until int64) Taken {
	from := l.Used()
	l.SetUsed(from + n)
	k.counts.touch(l)
	return Taken{Tag: l.Tag, From: from, Used: l.Used(), Net: k.net(l), Until: until}
}

// Copy returns a copy of the key's shard with the given tag, or false if there is no such unexpired
// shard.
func (k *Key) Copy(tag uint32) (Copy, bool) {
	if l := withTag(k.shards, tag); l != nil && l.End() > k.now {
		return CopyOf(k.now, l), true
	}
	return Copy{}, false
}
