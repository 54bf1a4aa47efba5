package epoch

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

func atSecond(n int64) CommandTime { return CommandTime{Millis: n * 1000} }

func (s PinSet) pin(units allocator.Rate, at CommandTime) PinSet {
	return s.Pinning(originAt(units), at)
}

func (s PinSet) unpin(at CommandTime) PinSet { return s.Unpinning([]LimitValue{originAt(80)}, at) }

// throughV090 returns what remains of s in an epoch that v0.9.0 has created.
func (s PinSet) throughV090() PinSet { return PinSet{pins: s.pins, ended: s.ended} }

// mergedByV090 is the merge of v0.9.0, which knows only IDs.
func mergedByV090(s, o PinSet) PinSet {
	ended := withEnded(s.ended, o.ended...)
	return PinSet{ended: ended}.withLowest(slices.DeleteFunc(slices.Concat(s.pins, o.pins), func(p Pin) bool { return slices.Contains(ended, p.id()) }))
}

func (s PinSet) describe() (text string) {
	for _, p := range s.pins {
		text += p.Value.String()
		if s.doubts(p) {
			text += " in doubt"
		}
	}
	return text
}

func TestAMergeOrdersAPinAndACommandThatEndsIt(t *testing.T) {
	var none PinSet
	six, twin := none.pin(6, atSecond(100)), none.pin(6, atSecond(105))
	unpinned, raised := six.unpin(atSecond(200)), six.pin(20, atSecond(200))
	skewed := six.unpin(CommandTime{Millis: 200_000, SkewMillis: 120_000})
	many, tooMany := six, unpinned
	for i := range allocator.Rate(endedPinsMax + 6) {
		many = many.pin(10+i, atSecond(100))
	}
	for i := range allocator.Rate(pinEndsMax + 1) {
		tooMany = tooMany.pin(10+i, atSecond(300))
	}
	for name, c := range map[string]struct {
		one, other PinSet
		want       string
	}{
		"an earlier pin ends":                      {unpinned, twin, ""},
		"so does one at another rate":              {unpinned, none.pin(2, atSecond(150)), ""},
		"so does one that replaced the common pin": {unpinned, six.pin(2, atSecond(150)), ""},
		"a later pin stays":                        {unpinned, none.pin(6, atSecond(202)), "6/s"},
		"a second earlier":                         {unpinned, none.pin(6, atSecond(199)), "6/s in doubt"},
		"a second later":                           {unpinned, none.pin(6, atSecond(201)), "6/s in doubt"},
		"within the skew of the clocks":            {skewed, twin, "6/s in doubt"},
		"beyond that skew":                         {skewed, none.pin(6, atSecond(70)), ""},
		"a slow clock at a node that knew the end": {unpinned, unpinned.pin(6, atSecond(10)), "6/s"},
		"a replaced rate ends":                     {raised, twin, "20/s"},
		"a lower rate outlasts a replacement":      {raised, six.pin(2, atSecond(150)), "2/s"},
		"both sides repeat the command at once":    {six.pin(6, atSecond(200)), six.pin(6, atSecond(200)).pin(6, atSecond(200)), "6/s"},
		"its ID is no longer listed":               {many, six, "79/s"},
		"its end is no longer listed":              {tooMany, twin, "6/s in doubt"},
		"an end by v0.9.0":                         {unpinned.throughV090(), twin, "6/s in doubt"},
		"a slow clock at v0.9.0":                   {unpinned, unpinned.pin(6, atSecond(10)).throughV090(), "6/s in doubt"},
		"a later pin at v0.9.0":                    {unpinned, unpinned.pin(6, atSecond(210)).throughV090(), "6/s"},
		"both versions merge the same sides":       {raised.merged(twin), mergedByV090(raised, twin), "6/s in doubt"},
	} {
		for _, merged := range []PinSet{c.one.merged(c.other), c.other.merged(c.one)} {
			for _, got := range []PinSet{merged, merged.merged(c.one), merged.merged(c.other)} {
				if got.describe() != c.want {
					t.Errorf("%s: got %q, want %q", name, got.describe(), c.want)
				}
			}
		}
	}
}

func TestAnUnpinEndsThePinsOfAllAmountsOfAKeyLimit(t *testing.T) {
	perSecond := valueOf("#user=5")
	hourly := perSecond
	hourly.Amount.Period = time.Hour
	one := PinSet{}.Pinning(perSecond, atSecond(100)).Unpinning([]LimitValue{perSecond, hourly}, atSecond(200))
	other := PinSet{}.Pinning(hourly, atSecond(150)).pin(6, atSecond(150))
	if got := one.merged(other).describe(); got != "6/s" {
		t.Errorf("got %q, want only the pin of the budget", got)
	}
}

// Each side's clock is wrong by at most the skew that the commands state.
func TestAMergeLosesNoPinThatCameLastAndHidesNoneThatWasEnded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var sides [2]PinSet
		// The times of one side are even, and those of the other odd, so that no two pins have the same ID.
		now, skew := int64(1e6), 2*rapid.Int64Range(-2500, 2500).Draw(t, "skew")+1
		var lastIsPin bool
		for step := range rapid.IntRange(1, 12).Draw(t, "steps") {
			now += 2 * rapid.Int64Range(1, 4000).Draw(t, "pause")
			side := rapid.IntRange(0, 1).Draw(t, "side")
			at := CommandTime{Millis: now + int64(side)*skew, SkewMillis: max(skew, -skew)}
			switch units := rapid.IntRange(-1, 3).Draw(t, fmt.Sprint("command ", step)); {
			case units > 0:
				sides[side], lastIsPin = sides[side].pin(allocator.Rate(units), at), true
			case units < 0:
				sides[side] = sides[side].merged(sides[1-side])
			case len(sides[side].pins) > 0:
				sides[side], lastIsPin = sides[side].unpin(at), false
			}
		}
		got := sides[0].merged(sides[1])
		if reverse := sides[1].merged(sides[0]); got.describe() != reverse.describe() {
			t.Fatalf("got %q or %q, depending on the winner", got.describe(), reverse.describe())
		}
		if lastIsPin && len(got.pins) == 0 {
			t.Fatal("the last command has set a pin, but there is none")
		}
		if !lastIsPin && len(got.pins) > len(got.doubted) {
			t.Fatalf("the last command was an unpin, but %s stays without doubt", got.describe())
		}
	})
}

func TestTheNotesOnPinsAreStoredInAnOlderFormat(t *testing.T) {
	dir := ledger.NewDirectory()
	pins := PinSet{}.pin(6, atSecond(100)).unpin(CommandTime{200_000, 5}).merged(PinSet{}.pin(6, atSecond(105)))
	r := child(t, rootRecord(t, scaled(80), dir), Edit{Document: withPins(t, scaled(80), pins)}, dir)
	decoded, err := Decode(r.Epoch.ID, r.Epoch.Body, dir)
	if err != nil || r.Epoch.Body[0] != format || !decoded.Doc.PinSet().sameNotes(pins) {
		t.Errorf("format %d; decoded as %+v, %v", r.Epoch.Body[0], decoded, err)
	}
}
