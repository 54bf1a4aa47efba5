package epoch

import (
	"cmp"
	"slices"
	"time"
)

// A command can end only the pins that its node has. The other side of a partition may have a pin of the same limit
// with another ID, and a stopped node may have one whose ID the notes no longer list. So the command also leaves a
// [PinEnd], by which a merge ends the pins that were set before it. That compares the clocks of two nodes, so a pin
// ends only if the order is certain. Otherwise it stays, and is reported as in doubt.

const (
	// pinEndsMax bounds Notes.PinEnds. The oldest are dropped first.
	pinEndsMax = 256
	// minSkew is the offset between two clocks that is assumed even if none was measured.
	minSkew = time.Second
)

// CommandTime is the time of a command, by the clock of its node.
type CommandTime struct {
	// Millis is in Unix time.
	Millis int64 `json:"millis"`
	// SkewMillis is the largest offset of another node's clock that the node had measured.
	SkewMillis int64 `json:"skew_millis,omitempty"`
}

// marginMillis returns by how much another node's time must differ from t for their order to be certain.
func (t CommandTime) marginMillis() int64 { return minSkew.Milliseconds() + t.SkewMillis }

// PinEnd records a command that has ended a pin.
type PinEnd struct {
	CommandTime
	// Value and PinMillis are those of the pin.
	Value     LimitValue `json:"value"`
	PinMillis int64      `json:"pin_millis"`
	// Replaced means that the command has set another pin. It then ends only pins at the same rate, because the
	// lower of two concurrent pins must stay. Otherwise it ends those at any rate.
	Replaced bool `json:"replaced,omitempty"`
}

func (e PinEnd) pinID() uint64 { return Pin{Value: e.Value, Millis: e.PinMillis}.id() }

func (e PinEnd) appliesTo(v LimitValue) bool {
	return e.Value.Equivalent(v) || !e.Replaced && e.Value.sameLimit(v)
}

// implies reports whether e is o, or is certainly later and applies to all pins that o applies to.
func (e PinEnd) implies(o PinEnd) bool {
	if !e.appliesTo(o.Value) || e.Replaced && !o.Replaced {
		return false
	}
	same := e.CommandTime == o.CommandTime && e.PinMillis == o.PinMillis
	return same || e.Millis-e.marginMillis() > o.Millis
}

// withPinEnds returns the ends of both lists that no other implies, oldest first. It modifies neither list.
func withPinEnds(ends []PinEnd, more ...PinEnd) (out []PinEnd) {
	all := slices.Concat(ends, more)
	slices.SortFunc(all, func(a, b PinEnd) int {
		if a.Millis != b.Millis {
			return cmp.Compare(b.Millis, a.Millis)
		}
		return cmp.Compare(digestOf(a), digestOf(b))
	})
	for _, e := range all {
		if len(out) < pinEndsMax && !slices.ContainsFunc(out, func(newer PinEnd) bool { return newer.implies(e) }) {
			out = append(out, e)
		}
	}
	slices.Reverse(out)
	return out
}

// Pinning returns s with a new pin of v, which replaces any pin of that limit.
func (s PinSet) Pinning(v LimitValue, at CommandTime) PinSet {
	if p, pinned := s.pinOf(v); pinned {
		s.ends = withPinEnds(s.ends, PinEnd{CommandTime: at, Value: p.Value, PinMillis: p.Millis, Replaced: true})
	}
	return s.Without(v.sameLimit).With(v, at.Millis)
}

// Unpinning returns s without the pins of the given limits. If it has none of those, nothing changes.
func (s PinSet) Unpinning(limits []LimitValue, at CommandTime) PinSet {
	selected := func(v LimitValue) bool { return slices.ContainsFunc(limits, v.sameLimit) }
	if !slices.ContainsFunc(s.pins, func(p Pin) bool { return selected(p.Value) }) {
		return s
	}
	for _, v := range limits {
		v.Reserves = nil
		end := PinEnd{CommandTime: at, Value: v}
		if p, pinned := s.pinOf(v); pinned {
			end.Value, end.PinMillis = p.Value, p.Millis
		}
		s.ends = withPinEnds(s.ends, end)
	}
	return s.Without(selected)
}

// pinVerdict is what a merge decides about a pin of one side.
type pinVerdict uint8

const (
	pinStays pinVerdict = iota
	pinInDoubt
	pinOutdated // it was set before a command that ends it
	pinEnded    // its ID is in the notes
)

// judge decides about p, which is a pin of s, in a merge with other.
func (s PinSet) judge(p Pin, other PinSet) pinVerdict {
	switch {
	case slices.Contains(s.ended, p.id()) || slices.Contains(other.ended, p.id()):
		return pinEnded
	case other.has(p):
		return pinStays
	}
	verdict, missed := pinStays, s.missedEnds(other)
	for _, e := range missed {
		if e.appliesTo(p.Value) {
			verdict = max(verdict, s.compareWithEnd(p, e))
		}
	}
	endsWereDropped := len(other.ends) == pinEndsMax && p.Millis < other.ends[0].Millis
	if endsWereDropped || len(missed) == 0 && s.missedUnrecordedEnd(other) {
		verdict = max(verdict, pinInDoubt)
	}
	if verdict == pinInDoubt && other.pinsAt(p.Value) { // both sides want that value
		return pinStays
	}
	return verdict
}

// missedEnds returns the ends of other that s does not know. Any pin of s is later than those that it knows,
// whatever the clocks say.
func (s PinSet) missedEnds(other PinSet) []PinEnd {
	return slices.DeleteFunc(slices.Clone(other.ends), func(e PinEnd) bool {
		return slices.ContainsFunc(s.ends, func(known PinEnd) bool { return known.implies(e) })
	})
}

func (s PinSet) compareWithEnd(p Pin, e PinEnd) pinVerdict {
	margin := e.marginMillis()
	// A stored epoch may have the ID of an ended pin without its end. So s may have known e when p was set.
	mayHaveKnown := slices.Contains(s.ended, e.pinID()) && !s.hasEndOf(e.pinID())
	switch {
	case p.id() == e.pinID():
		return pinOutdated
	case p.Millis > e.Millis+margin:
		return pinStays
	case p.Millis < e.Millis-margin && !mayHaveKnown:
		return pinOutdated
	}
	return pinInDoubt
}

// missedUnrecordedEnd reports whether s lacks the last pin that other has ended, and no [PinEnd] says of which limit
// that was.
func (s PinSet) missedUnrecordedEnd(other PinSet) bool {
	if len(other.ended) == 0 {
		return false
	}
	last := other.ended[len(other.ended)-1]
	known := slices.Contains(s.ended, last) || slices.ContainsFunc(s.pins, func(p Pin) bool { return p.id() == last })
	return !known && !other.hasEndOf(last)
}

func (s PinSet) hasEndOf(id uint64) bool {
	return slices.ContainsFunc(s.ends, func(e PinEnd) bool { return e.pinID() == id })
}

// merged returns the pins of both sets that neither has ended. Of two pins of one limit, the lower stays.
func (s PinSet) merged(o PinSet) PinSet {
	out := PinSet{
		ended: withEnded(s.ended, o.ended...), ends: withPinEnds(s.ends, o.ends...), outdated: withEnded(s.outdated, o.outdated...),
	}
	var kept []Pin
	doubted := map[uint64]bool{}
	for _, sides := range [][2]PinSet{{s, o}, {o, s}} {
		own, other := sides[0], sides[1]
		for _, p := range own.pins {
			switch verdict := own.judge(p, other); verdict {
			case pinOutdated:
				// Its ID is not added to ended. A merge of the same sides without their ends keeps this pin, and
				// ends the other side's instead. The merge of both results would then have neither.
				out.outdated = withEnded(out.outdated, p.id())
			case pinStays, pinInDoubt:
				kept = append(kept, p)
				doubted[p.id()] = doubted[p.id()] || verdict == pinInDoubt || own.doubts(p)
			}
		}
	}
	out = out.withLowest(kept)
	for _, p := range out.pins {
		if doubted[p.id()] {
			out.doubted = append(out.doubted, p.id())
		}
	}
	return out
}

// withLowest returns s, which has no pins, with the lowest of each limit's pins. It ends the others, and sorts pins.
func (s PinSet) withLowest(pins []Pin) PinSet {
	slices.SortFunc(pins, func(a, b Pin) int {
		lower := cmp.Or(cmp.Compare(a.Value.Rate, b.Value.Rate), cmp.Compare(a.Value.Amount.Units, b.Value.Amount.Units))
		return cmp.Or(comparePins(a, b), lower, cmp.Compare(a.Millis, b.Millis), cmp.Compare(a.id(), b.id()))
	})
	for _, p := range pins {
		switch last := len(s.pins) - 1; {
		case last < 0 || comparePins(s.pins[last], p) != 0:
			s.pins = append(s.pins, p)
		case s.pins[last].id() != p.id():
			s.ended = withEnded(s.ended, p.id())
		}
	}
	return s
}

// DoubtedPins returns the pins that a merge has kept although an operator may have ended them.
func (d *Document) DoubtedPins() []Pin {
	pins := d.PinSet()
	return slices.DeleteFunc(slices.Clone(d.Pins), func(p Pin) bool { return !pins.doubts(p) })
}

// ByMergeOfPins is the [Author].By of the journal's entries for the pins that a merge has ended or restored.
const ByMergeOfPins = "merge of pins"

// BeforeMergeOfPins returns d, which is the merge of winner and lost, with the pins that the journal compares it with.
// Those are the winner's, with the pins of lost that the merge has ended, and without those that it has put in doubt.
// It returns nil if the merge has done nothing to a pin, or if d cannot take those pins.
func (d *Document) BeforeMergeOfPins(winner, lost *Document) *Document {
	before, merged := winner.PinSet(), d.PinSet()
	for _, p := range d.DoubtedPins() {
		if !before.doubts(p) {
			before = before.Without(p.Value.sameLimit)
		}
	}
	for _, p := range lost.Pins {
		justEnded := slices.Contains(merged.outdated, p.id()) && !slices.Contains(before.outdated, p.id())
		if justEnded && !merged.pinsAt(p.Value) {
			before = before.With(p.Value, p.Millis)
		}
	}
	out, err := d.WithPins(before)
	if err != nil || out.SamePins(d) {
		return nil
	}
	return out
}
