package bucket

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
)

// large is a rate in units per second whose bucket can lease tokens to two cores.
const large = 1_000_000

// leasing returns full buckets of two classes, in which both cores hold tokens of class 0.
func leasing() *Group {
	g := earning(Config{Cores: 2}, large, large)
	g.leaseNow(filled, 0)
	for core := range 2 {
		g.decideOn(g.StripeOf(core, 0), filled, 0, 1)
	}
	return g
}

func TestALeaseAdmitsNothingOutsideItsStep(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Group)
		at     int64
		want   bool
	}{
		"within its step":   {func(*Group) {}, filled + 1, true},
		"before its charge": {func(*Group) {}, filled - 1, false},
		"after its step":    {func(*Group) {}, 2 * filled, false},
		"in the next step":  {func(g *Group) { g.At(2 * filled) }, filled + 1, false},
	} {
		g := earning(Config{Cores: 2}, 0)
		g.set(0, []Step{stepOf(2*filled, large)})
		g.leaseNow(filled, 0)
		stripe := g.StripeOf(0, 0)
		g.decideOn(stripe, filled, 0, 1)
		c.change(g)
		if got := stripe.Admit(g, c.at, 1); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestLeasedTokensServeEveryCoreAndClassBeforeAnythingIsRefused(t *testing.T) {
	g := leasing()
	if _, why := g.At(filled).Check(0, tokensOf(g, filled)[1], nil); why != cause.None {
		t.Errorf("the check gets %v", why)
	}
	g = earning(Config{Cores: 2}, large, large)
	step := stepOf(forever, large, large)
	step.Total /= 2
	g.set(0, []Step{step})
	g.leaseNow(filled, 0)
	g.decideOn(g.StripeOf(0, 0), filled, 0, 1)
	if got := g.decide(filled, 1, tokensOf(g, filled)[0]); !got.OK {
		t.Errorf("the other class gets %+v", got)
	}
}

func TestADebtEndsTheLeasesOfItsClass(t *testing.T) {
	g := leasing()
	g.Adjust(filled, 0, 0, large+large/2)
	if got := g.decideOn(g.StripeOf(0, 0), filled, 0, 1); got.OK {
		t.Errorf("got %+v with %v", got, tokensOf(g, filled))
	}
}

func TestLeasesBeginOnlyWhereTheySaveContentionAndHideFewTokens(t *testing.T) {
	for name, c := range map[string]struct {
		cfg              Config
		cost, own, other int64 // own and other are the units that each class lacks
		want             bool
	}{
		"a busy core":            {Config{Cores: 2}, 1, 0, 0, true},
		"a single core":          {Config{Cores: 1}, 1, 0, 0, false},
		"huge requests may come": {Config{Cores: 2, Largest: large / 2}, 1, 0, 0, false},
		"a nearly empty class":   {Config{Cores: 2}, 1, large - large/10, 0, false},
		"a nearly empty budget":  {Config{Cores: 2}, 1, 0, 2*large - large/10, false},
	} {
		for _, fast := range []bool{false, true} {
			g := earning(c.cfg, large, large)
			g.Forfeit(filled, 0, c.own)
			g.Forfeit(filled, 1, c.other)
			stripe := g.StripeOf(0, 0)
			for range 3 * busyRun {
				if fast && g.TryTake(stripe, filled, 0, c.cost) || !fast && g.decideOn(stripe, filled, 0, c.cost).OK {
					stripe.CountAdmitted(g, c.cost, false, false)
				}
			}
			if got := g.At(filled).Leased(); got != c.want {
				t.Errorf("%s, by TryTake %t: got %t", name, fast, got)
			}
		}
	}
}

// Steps beyond the first hour have no segment yet, so nothing is known of their buckets unless their rates stay.
func TestNothingIsPrepaidIfARateChangesInTheDistantFuture(t *testing.T) {
	for name, c := range map[string]struct {
		later Step
		want  bool
	}{
		"the same rates": {stepOf(forever, large, large), true},
		"another total":  {stepOf(forever, large, 1), false},
		"another class":  {stepOf(forever, 1, 2*large-1), false},
	} {
		g := earning(Config{Cores: 2, Coarse: true}, 0, 0)
		g.set(0, []Step{stepOf(int64(2*time.Hour), large, large), c.later})
		g.leaseNow(filled, 0)
		stripe, prepaid := g.StripeOf(0, 0), false
		for range 2 {
			g.decideOn(stripe, filled, 0, 1)
			prepaid = prepaid || stripe.spendClockless(g, 1)
		}
		if prepaid != c.want {
			t.Errorf("%s: got %t", name, prepaid)
		}
	}
}

// A view may be older than the buckets' state, because other goroutines decide meanwhile.
func TestAChargeThroughAnOutdatedViewTakesAllOrNothing(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*Group)
		want      bool
	}{
		"nothing":             {func(*Group) {}, true},
		"the class is spent":  {func(g *Group) { g.Forfeit(filled, 0, 10) }, false},
		"the budget is spent": {func(g *Group) { g.Forfeit(filled, 1, 20) }, false},
		"the share changes":   {func(g *Group) { g.set(filled, []Step{stepOf(forever, 10, 10)}) }, false},
	} {
		for _, ahead := range []int64{0, 2} {
			g := earning(Config{}, 10, 10)
			v := g.At(filled)
			c.meanwhile(g)
			want := tokensOf(g, filled)
			if c.want {
				want = moved(want, 0, -1-ahead)
			}
			if paid := v.PayAhead(0, 1, ahead, 0); paid != c.want || !slices.Equal(tokensOf(g, filled), want) {
				t.Errorf("%s, %d ahead: got %t and %v, want %v", name, ahead, paid, tokensOf(g, filled), want)
			}
		}
	}
}
