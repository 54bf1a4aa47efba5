package count

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
)

// Terms say how units are taken.
type Terms struct {
	// Sole says that no other node counts this key, or that a majority will check the result. See
	// rights.go for when a lot of another node may then be raised.
	Sole bool
	// Stay is how long the units must remain usable, for their way to the node that asked.
	Stay time.Duration
}

// Taken says where units were counted.
type Taken struct {
	Tag        uint32
	From, Used int64 // the lot's amount before and after
	Net        int64 // Used, less what was given back
	Until      int64 // the units may be used before this time
}

const (
	// A sliding window has about this many lots, and renews late by that part of its period. Up to
	// this limit, each request has a lot of its own, unless refunds have left as many lots behind.
	slidingLots = 24
	// The units of a sliding window stay usable for at least this part of its period.
	slidingStay = 128
	// A debt is carried into at most this many windows.
	debtWindows = 24
)

// Take counts n units, also if they exceed Rest. It fails only if the table is full.
func (k *Key) Take(n int64, t Terms) (got Taken, ok bool) {
	switch k.rule.Kind {
	case Bucket:
		got, ok = k.takeBucket(n)
	case Sliding:
		got, ok = k.takeSliding(n, t)
	default:
		got, ok = k.takeWindow(n, t)
	}
	k.add()
	level, rest := int64(table.MaxLevel), k.rule.Below(k.Rest)
	if k.restricted() { // a key that has used its part must not be evicted either
		rest = min(k.fullRest, max(0, rest)*int64(k.all)/int64(k.some))
	}
	if most := k.rule.Below(k.rule.Most()); rest > 0 {
		level = (most - rest) * (table.MaxLevel + 1) / most
	}
	for i := range k.lots {
		k.lots[i].SetLevel(level)
	}
	return got, ok
}

func (k *Key) takeBucket(n int64) (Taken, bool) {
	l := withTag(k.lots, bucketTag)
	if l == nil {
		if l = k.open(bucketTag, k.now); l == nil {
			return Taken{}, false
		}
	}
	setFullAt(l, min(max(k.last, k.now)+k.rule.timeFor(n), k.now+farthest))
	k.counts.touch(l)
	k.chargeMinority(n)
	return Taken{Until: k.now + farthest}, true
}

func (k *Key) takeSliding(n int64, t Terms) (Taken, bool) {
	period := int64(k.rule.Period)
	least := k.now + period + int64(t.Stay)
	l := k.writable(t, func(end int64) bool { return end >= least })
	if l == nil {
		end := least
		if t.Stay > 0 {
			end = max(end, k.now+period+period/slidingStay)
		}
		if k.rule.Limit > slidingLots || len(k.lots) > slidingLots {
			end += (least - k.now) / slidingLots
		}
		if l = k.open(k.counts.newTag(), end); l == nil {
			return Taken{}, false
		}
	}
	return k.spend(l, n, l.End()-period), true
}

// takeWindow counts what fits in the present window, and the rest in the following ones.
func (k *Key) takeWindow(n int64, t Terms) (Taken, bool) {
	end := k.windowEnd()
	fits := min(n, max(0, k.fullRest))
	got, ok := k.takeIn(end, fits, t)
	//mutant:carry-debt set 0
	windows := debtWindows
	if k.rule.Left > 0 {
		windows = 1 // the length of the one after the next is not known here
	}
	for n -= fits; ok && n > 0 && windows > 0; windows-- {
		end += int64(k.rule.Period)
		fits = n
		if windows > 1 {
			fits = min(n, k.roomIn(end))
		}
		if fits > 0 {
			k.takeIn(end, fits, t)
		}
		n -= fits
	}
	return got, ok
}

func (k *Key) takeIn(end, n int64, t Terms) (Taken, bool) {
	l := k.writable(t, func(e int64) bool { return e == end || k.near(e, end) })
	if l == nil {
		if l = k.open(k.counts.newTag(), end); l == nil {
			return Taken{}, false
		}
	}
	return k.spend(l, n, l.End()), true
}

func (k *Key) roomIn(end int64) int64 {
	room := k.rule.Limit
	for i := range k.lots {
		if l := &k.lots[i]; !IsBack(l) && k.near(l.End(), end) {
			room -= k.net(l)
		}
	}
	return max(0, room)
}

func (k *Key) open(tag uint32, end int64) (l *table.Lot) {
	if k.lots, l = k.counts.open(k.now, k.id, tag, k.lots); l != nil {
		l.SetEnd(end)
		if k.rule.Period >= LastingPeriod {
			l.Set(table.Lasting)
		}
	}
	return l
}

func (k *Key) spend(l *table.Lot, n, until int64) Taken {
	got := k.raise(l, n, until)
	if k.restricted() {
		k.mark(l.Tag, got.Net-n, l.End())
	}
	return got
}

func (k *Key) raise(l *table.Lot, n, until int64) Taken {
	from := l.Used()
	l.SetUsed(from + n)
	k.counts.touch(l)
	return Taken{Tag: l.Tag, From: from, Used: l.Used(), Net: k.net(l), Until: until}
}

// AnyLot is the tag of units that were spent before they were counted, so that their lot is not known.
// They may be given back to a later window than their own, so a strict limit keeps them.
const AnyLot = bucketTag

// Return gives back n units that were counted in a lot and not used. After that lot's end there
// is nothing to give back.
func (k *Key) Return(tag uint32, n int64) {
	if tag == AnyLot && k.rule.Kind != Bucket && !k.rule.Strict {
		k.returnLatest(n)
		return
	}
	l := withTag(k.lots, tag)
	switch {
	case l == nil || l.End() <= k.now || tag&backBit != 0:
		return
	case tag == bucketTag:
		setFullAt(l, max(k.now, fullAt(l)-k.rule.timeFor(n)))
		k.chargeMinority(-n)
	default:
		back, end := withTag(k.lots, tag|backBit), l.End()
		if back == nil {
			back = k.open(tag|backBit, end)
		}
		if back != nil {
			back.SetEnd(max(back.End(), end))
			k.raise(back, n, 0)
		}
	}
	k.add()
}

// returnLatest gives back to the lots that end last, so a debt goes first.
func (k *Key) returnLatest(n int64) {
	for range len(k.lots) {
		var last *table.Lot
		for i := range k.lots {
			if l := &k.lots[i]; l.Tag != AnyLot && !IsBack(l) && l.End() > k.ended && k.net(l) > 0 && (last == nil || l.End() >= last.End()) {
				last = l
			}
		}
		if last == nil || n == 0 {
			return
		}
		part := min(n, k.net(last))
		k.Return(last.Tag, part)
		n -= part
	}
}

// Copy returns the copy of one of the key's lots, and whether it still counts.
func (k *Key) Copy(tag uint32) (Copy, bool) {
	if l := withTag(k.lots, tag); l != nil && l.End() > k.now {
		return CopyOf(k.now, l), true
	}
	return Copy{}, false
}
