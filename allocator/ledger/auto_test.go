package ledger

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/allocator"
)

// auto returns an epoch with automatic membership.
func auto(version uint64, parent *Epoch, bases map[NodeID]allocator.Rate) *Epoch {
	ep := epochOf(version, parent, bases)
	ep.Auto = true
	return ep
}

func newAuto(t *testing.T, bases map[NodeID]allocator.Rate) *fixture {
	return startFixture(t, bootstrapped, directory(), auto(1, nil, bases))
}

func (f *fixture) storesFloorOf(name string) bool {
	return slices.ContainsFunc(f.l.Stored().Floors, func(x StoredFloor) bool { return x.Node == name })
}

// A row spells out their names, and must still fit into a datagram.
func TestARowAcknowledgesALimitedNumberOfNodesThatAskToJoin(t *testing.T) {
	for nameSize, want := range map[int]int{4: GuestsMax, 64: guestBytes / 64} {
		f := newAuto(t, firstThree)
		for i := range GuestsMax + 3 {
			guest := f.dir.Intern(fmt.Sprintf("%02d%s", i, strings.Repeat("x", nameSize-2)))
			f.merge(f.row(guest, 1, 1, 0, f.epoch))
		}
		heard := f.publish().Heard[e+1:]
		if got := slices.Index(heard, Heard{}); got != want || slices.ContainsFunc(heard[got:], func(h Heard) bool { return h.Inc != 0 }) {
			t.Errorf("names of %d bytes: got %v, want the first %d", nameSize, heard, want)
		}
	}
}

func TestASilentNonMemberLeavesTheRowsAndLaterTheStateOnlyWithAutomaticMembership(t *testing.T) {
	for _, automatic := range []bool{true, false} {
		first := epochOf(1, nil, firstThree)
		first.Auto = automatic
		f := startFixture(t, bootstrapped, directory(), first)
		f.now = 100 * int64(term)
		f.meet()
		f.merge(f.row(d, 4000, 1, f.seq(), first, Loan{a, unit}))
		f.settle(10, 10, 10) // releases the loan
		start := f.now
		for _, step := range []struct {
			terms         int64
			inRow, stored bool
		}{{1, true, true}, {2, !automatic, true}, {20, !automatic, true}, {21, !automatic, !automatic}} {
			f.now = start + step.terms*int64(term)
			r := f.publish()
			if (r.Heard[d].Inc != 0) != step.inRow || (len(r.Sections[0].Caps) > 0) != step.inRow || f.storesFloorOf("d") != step.stored {
				t.Errorf("automatic %v, after %d terms: the row is %+v, and the state has %v", automatic, step.terms, r, f.l.Stored().Floors)
			}
			if r.Heard[b].Inc != incB || !f.storesFloorOf("b") {
				t.Errorf("automatic %v, after %d terms: the silent member b is omitted", automatic, step.terms)
			}
		}
	}
}

// Such a node's clock was set back. The row tells it above which incarnation it must restart.
func TestANonMemberWithAnOldIncarnationIsToldTheHighestKnown(t *testing.T) {
	f := newAuto(t, firstThree)
	f.merge(f.row(d, 4000, 1, 0, f.epoch))
	f.now += 2 * int64(term)
	if got := f.l.Merge(f.now, f.row(d, 3999, 1, 0, f.epoch)); got != BelowFloor {
		t.Fatalf("the row is %v", got)
	}
	for _, want := range []uint64{4000, 0} {
		if got := f.publish().Heard[d].Inc; got != want {
			t.Errorf("at %d the row has the incarnation %d, want %d", f.now, got, want)
		}
		f.now += int64(term)
	}
}

// A removed node stops at once, so its acknowledgement may never reach this node.
func TestARemovedNodeIsNotAwaitedOnceAnotherHasActivatedTheRemoval(t *testing.T) {
	for name, tc := range map[string]struct {
		automatic bool
		learn     func(f *fixture, removal *Epoch)
		awaited   bool
	}{
		"no sign of an activation": {true, func(*fixture, *Epoch) {}, true},
		"a peer reports it":        {true, func(f *fixture, _ *Epoch) { f.l.SeenActive() }, false},
		"a child of the removal":   {true, func(f *fixture, removal *Epoch) { f.adopt(auto(3, removal, firstThree)) }, false},
		"a rival of the removal":   {true, func(f *fixture, _ *Epoch) { f.adopt(auto(3, f.epoch, firstFour)) }, true},
		"a report, listed nodes":   {false, func(f *fixture, _ *Epoch) { f.l.SeenActive() }, true},
		"a child, listed nodes":    {false, func(f *fixture, removal *Epoch) { f.adopt(epochOf(3, removal, firstThree)) }, false},
		"a rival, listed nodes":    {false, func(f *fixture, _ *Epoch) { f.adopt(epochOf(3, f.epoch, firstFour)) }, true},
	} {
		first := epochOf(1, nil, fiveBases)
		removal := epochOf(2, first, firstFour)
		first.Auto, removal.Auto = tc.automatic, tc.automatic
		f := startFixture(t, bootstrapped, directory(), first)
		f.adopt(removal)
		tc.learn(f, removal)
		if got := f.l.Concerned(); slices.Contains(got, e) != tc.awaited {
			t.Errorf("%s: the node waits for %v", name, got)
		}
	}
}

// Only a node that has activated an epoch creates a child of it.
func TestAChildShowsThatItsAcknowledgedParentIsActive(t *testing.T) {
	for name, tc := range map[string]struct {
		prepare func(*fixture) *fixture
		skipped bool
		want    uint64
	}{
		"acknowledged":     {func(f *fixture) *fixture { return f }, false, 2},
		"not acknowledged": {func(f *fixture) *fixture { f.l.DeferAck(1 << 60); return f }, false, 1},
		"not proved":       {(*fixture).restarted, false, 1},
		"a grandchild":     {func(f *fixture) *fixture { return f }, true, 1},
	} {
		f := tc.prepare(newAuto(t, firstThree))
		parent := auto(2, f.epoch, firstThree)
		f.adopt(parent)
		if tc.skipped {
			parent = auto(3, parent, firstThree)
		}
		f.adopt(auto(4, parent, firstThree))
		if got := f.l.Active().Version; got != tc.want || f.l.MayForce() != (tc.want == 2) {
			t.Errorf("%s: epoch %d is active, want %d; MayForce is %v", name, got, tc.want, f.l.MayForce())
		}
	}
}

func TestARowStillAcknowledgesTheNodesThatAChangeRemoves(t *testing.T) {
	for _, forced := range []bool{false, true} {
		f := newAuto(t, firstFour)
		f.ackedBy(f.epoch, d)
		removal := auto(2, f.epoch, firstThree)
		if forced {
			removal.Forced = map[NodeID]uint64{d: 4000}
		}
		f.adopt(removal)
		f.now += 2 * int64(term)
		f.ackedBy(removal, b, c)
		if f.l.Active() != removal.ID || f.publish().Heard[d].Inc != 4000 {
			t.Errorf("forced %v: epoch %v is active, and the row has %v", forced, f.l.Active(), f.publish().Heard)
		}
	}
}

func TestTheMembersOfAReplacedChangeAreStillAwaited(t *testing.T) {
	f := newAuto(t, firstThree)
	f.adopt(auto(2, f.epoch, firstFour))
	f.adopt(auto(3, f.epoch, firstThree))
	if got := f.l.Concerned(); !slices.Contains(got, d) {
		t.Errorf("the node waits for %v", got)
	}
}

func TestOnlyAMemberAcknowledgesNodesThatAskToJoin(t *testing.T) {
	f := newAuto(t, map[NodeID]allocator.Rate{b: 10, c: 10})
	f.merge(f.row(d, 4000, 1, 0, f.epoch))
	if got := f.publish().Heard[d]; got != (Heard{}) {
		t.Errorf("the row has %+v", got)
	}
}
