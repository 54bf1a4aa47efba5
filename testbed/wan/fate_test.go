//go:build linux

package wan

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

const second = int64(time.Second)

// someRule generates random valid rules that do not block.
func someRule() *rapid.Generator[Rule] {
	ppm := rapid.Int64Range(0, million)
	return rapid.Custom(func(t *rapid.T) Rule {
		return Rule{
			Delay:  time.Duration(rapid.Int64Range(0, int64(300*time.Millisecond)).Draw(t, "delay")),
			Jitter: time.Duration(rapid.Int64Range(0, int64(100*time.Millisecond)).Draw(t, "jitter")),
			Loss:   ppm.Draw(t, "loss"),
		}
	})
}

func TestAPacketTravelsForItsDelayGiveOrTakeTheJitter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := someRule().Draw(t, "rule")
		l := newLink(rapid.Uint64().Draw(t, "seed"), 0, 1)
		now, last := int64(0), int64(0)
		for range rapid.IntRange(1, 60).Draw(t, "packets") {
			now += rapid.Int64Range(0, 2*second).Draw(t, "gap")
			p := l.plan(&r, now)
			if p.fate == lost {
				continue
			}
			if p.fate != passed || p.due < now || p.due < now+int64(r.Delay-r.Jitter) {
				t.Fatalf("at %d: %+v is too early", now, p)
			}
			longest := max(now+int64(r.Delay+r.Jitter), last)
			if p.due < last {
				t.Fatalf("at %d: %+v overtakes one due at %d", now, p, last)
			}
			last = p.due
			if p.due > longest {
				t.Fatalf("at %d: %+v is later than %d", now, p, longest)
			}
		}
	})
}

func TestFatesFollowFromSeedPairAndNumberAlone(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		seed := rapid.Uint64().Draw(t, "seed")
		one, two := newLink(seed, 3, 4), newLink(seed, 3, 4)
		r := someRule().Draw(t, "rule")
		var now1, now2 int64
		for range rapid.IntRange(1, 50).Draw(t, "packets") {
			now1 += rapid.Int64Range(0, second).Draw(t, "gap one")
			now2 += rapid.Int64Range(0, second).Draw(t, "gap two")
			if rapid.Bool().Draw(t, "other rule") {
				other := someRule().Draw(t, "rule two")
				other.Block = rapid.Bool().Draw(t, "block")
				one.plan(&r, now1)
				two.plan(&other, now2)
				continue
			}
			p, q := one.plan(&r, now1), two.plan(&r, now2)
			if p.fate != q.fate {
				t.Fatalf("the same packet fares differently: %+v and %+v", p, q)
			}
		}
	})
}

func TestPairsAndSeedsDoNotShareTheirChances(t *testing.T) {
	half := Rule{Loss: million / 2}
	pattern := func(seed uint64, src, dst int) []bool {
		l := newLink(seed, src, dst)
		var p []bool
		for range 2000 {
			p = append(p, l.plan(&half, 0).fate == lost)
		}
		return p
	}
	links := [][]bool{
		pattern(1, 0, 1), pattern(1, 1, 0), pattern(1, 0, 2), pattern(1, 2, 1), pattern(2, 0, 1), pattern(0, 0, 1),
	}
	for i, a := range links {
		for _, b := range links[:i] {
			for _, shift := range []int{0, 1, 7} {
				same := 0
				for k := range len(a) - shift {
					if a[k+shift] == b[k] {
						same++
					}
				}
				if same < 850 || same > 1150 {
					t.Errorf("two links agree on %d of 2000 packets, shifted by %d", same, shift)
				}
			}
		}
	}
}

func TestLossRateMatchesTheRule(t *testing.T) {
	l := newLink(5, 0, 1)
	r := Rule{Loss: 300_000, Jitter: time.Millisecond, Delay: 2 * time.Millisecond}
	const packets = 100_000
	var losses int
	var least, most int64 = second, 0
	for i := range int64(packets) {
		now := i * second
		p := l.plan(&r, now)
		if p.fate == lost {
			losses++
			continue
		}
		least, most = min(least, p.due-now), max(most, p.due-now)
	}
	for _, c := range []struct {
		name           string
		got, low, high int
	}{
		{"lost", losses, 29_400, 30_600},
		{"shortest µs", int(least / 1000), 1000, 1002},
		{"longest µs", int(most / 1000), 2998, 3000},
	} {
		if c.got < c.low || c.got > c.high {
			t.Errorf("%s: %d, want %d to %d", c.name, c.got, c.low, c.high)
		}
	}
}

func TestCertainAndImpossibleChances(t *testing.T) {
	for _, draw := range []uint64{0, 1, 1 << 63, 1<<64 - 1} {
		if chance(draw, 0) || !chance(draw, million) {
			t.Errorf("draw %d: 0 ppm %v, 1,000,000 ppm %v", draw, chance(draw, 0), chance(draw, million))
		}
	}
}

func TestANewRuleResetsPacketOrdering(t *testing.T) {
	l := newLink(1, 0, 1)
	slow := Rule{Delay: time.Second}
	l.plan(&slow, 0)
	fast := Rule{Delay: time.Millisecond}
	if p := l.plan(&fast, 5); p.due != 5+int64(time.Millisecond) {
		t.Errorf("due at %d: it waits for a packet of the old wire", p.due)
	}
}

func TestTheQueueGivesPacketsByDueTimeThenByEntry(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q queue
		var model []flight
		order := 0
		for range rapid.IntRange(0, 200).Draw(t, "steps") {
			if len(model) > 0 && rapid.IntRange(0, 2).Draw(t, "pop") == 0 {
				got := q.pop()
				if want := model[0]; got.due != want.due || got.link != want.link {
					t.Fatalf("got %+v, want %+v", got, want)
				}
				model = model[1:]
				continue
			}
			order++
			f := flight{due: rapid.Int64Range(0, 9).Draw(t, "due"), link: order}
			q.push(f)
			model = append(model, f)
			slices.SortStableFunc(model, func(a, b flight) int { return int(a.due - b.due) })
		}
		if len(q) != len(model) {
			t.Fatalf("%d in the queue, want %d", len(q), len(model))
		}
	})
}
