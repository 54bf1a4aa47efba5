package bucket

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/internal/cause"
)

// allowanceOf returns an allowance with one window for each balance. Window i ends i+1 minutes after
// the buckets have filled, and the cluster may spend 1,000 units in it.
func allowanceOf(balances ...int64) (a *Allowance, purses []*Purse) {
	var windows []Window
	for i, units := range balances {
		p := &Purse{}
		p.Add(units)
		p.SetWhole(Whole{Per: []string{"day", "month"}[i], Amount: 1000, Length: time.Hour})
		purses, windows = append(purses, p), append(windows, Window{{Purse: p, Until: filled + int64(i+1)*60*sec}})
	}
	a = &Allowance{}
	a.Set(windows)
	return a, purses
}

func TestARequestIsChargedToEveryWindowOrToNone(t *testing.T) {
	for _, c := range []struct {
		balances, want []int64
		why            cause.Cause
	}{
		{[]int64{5, 9}, []int64{0, 4}, cause.None},
		{[]int64{4, 9}, []int64{4, 9}, cause.Allowance},
		{[]int64{9, 4}, []int64{9, 4}, cause.Allowance},
	} {
		for name, decide := range map[string]func(*Group) bool{
			"Take":   func(g *Group) bool { return g.decide(filled, 0, 5).why == c.why },
			"Borrow": func(g *Group) bool { return g.At(filled).Borrow(0, 5) == (c.why == cause.None) },
		} {
			a, purses := allowanceOf(c.balances...)
			g := earning(Config{Allowance: a}, 100)
			_, predicted := g.At(filled).Check(0, 5, nil)
			ok, left := decide(g), []int64{purses[0].Left(), purses[1].Left()}
			if !ok || predicted != c.why || !slices.Equal(left, c.want) || tokensOf(g, filled)[0] != 100-(c.balances[0]-left[0]) {
				t.Errorf("%s, %+v: predicted %v, left %v and %v", name, c, predicted, left, tokensOf(g, filled))
			}
		}
	}
}

func TestAnAllowanceSwitchesToItsNextPeriodAndThenRefuses(t *testing.T) {
	var a Allowance
	g := earning(Config{Allowance: &a}, 100)
	if got := g.decide(filled, 0, 1); got.why != cause.Allowance || a.Spent(filled) {
		t.Errorf("before the first Set: got %+v", got)
	}
	var today, tomorrow Purse
	tomorrow.Add(10)
	a.Set([]Window{{{&today, filled + sec}, {&tomorrow, filled + 2*sec}}})
	for i, want := range []bool{false, true, false} {
		now := filled + int64(i)*sec
		if open, tokens, got := g.Open(now), g.At(now).Quota(0).Tokens, g.decide(now, 0, 2); got.OK != want || open != want || (tokens > 0) != want {
			t.Errorf("period %d: got %+v, open %t with %d tokens", i, got, open, tokens)
		}
	}
	if units, last := today.Denied(); units != 2 || last != 2 {
		t.Errorf("got %d refused units, the last %d", units, last)
	}
}

func TestAClientWaitsForTheNextWindowOnlyIfNoRefillCanCoverItsCost(t *testing.T) {
	for _, c := range []struct {
		name          string
		left, outside int64
		sure, final   bool
		want          time.Duration
		remaining     int64 // in the queue's forecast; -1 if there is no bound
	}{
		{"covered", 5, 0, false, false, 0, -1},
		{"peers have the rest", 2, 3, true, false, refillTime, 5},
		{"peers may have it", 2, 2, false, false, refillTime, -1},
		{"nobody has it", 2, 2, true, false, time.Minute, 4},
		{"no refill will come", 2, 500, false, true, time.Minute, 2},
		{"a debt", -7, 0, true, false, time.Minute, 0},
		{"more than the amount", 5, 2000, true, false, 0, 1000},
	} {
		a, purses := allowanceOf(c.left)
		purses[0].SetWhole(Whole{Per: "day", Amount: 1000, Length: time.Hour, Outside: c.outside, Sure: c.sure})
		purses[0].SetFinal(c.final)
		v := earning(Config{Allowance: a}, 100).At(filled)
		remaining := int64(-1)
		for _, s := range v.AppendAllowanceSupplies(nil, cause.Allowance) {
			remaining = s.Units
		}
		if got := v.RetryAfter(0, 5); got != c.want || remaining != c.remaining || a.Spent(filled) != c.final {
			t.Errorf("%s: got the wait %v, %d remaining, spent %t", c.name, got, remaining, a.Spent(filled))
		}
		if l := v.Allowance(5); l.Renews != (c.want != refillTime) || c.want > 0 && l.Reset != c.want {
			t.Errorf("%s: got %+v", c.name, l)
		}
	}
}

func TestTheWindowWithTheLongestWaitIsReportedOrElseTheEmptiest(t *testing.T) {
	for _, c := range []struct {
		day, month int64
		want       string
		wait       time.Duration
	}{{6, 9, "day", 0}, {9, 6, "month", 0}, {4, 9, "day", time.Minute}, {1, 4, "month", 2 * time.Minute}} {
		a, purses := allowanceOf(c.day, c.month)
		purses[0].SetFinal(true)
		purses[1].SetFinal(true)
		v := earning(Config{Allowance: a}, 100).At(filled)
		if got := v.Allowance(5); got.Name != c.want || v.AllowanceWait(5) != c.wait {
			t.Errorf("%+v: got %+v and the wait %v", c, got, v.AllowanceWait(5))
		}
	}
}

func TestTrimmingNeverRaisesABalance(t *testing.T) {
	var p Purse
	p.Add(10)
	if first, second := p.Trim(4), p.Trim(7); first != 6 || second != 0 || p.Left() != 4 {
		t.Errorf("removed %d and %d, which leaves %d", first, second, p.Left())
	}
}

func TestAProxysReportChargesTheAllowanceAndItsRefusalsRequestARefill(t *testing.T) {
	for _, refused := range []int64{0, 3} {
		a, purses := allowanceOf(5)
		g := earning(Config{Allowance: a}, 100)
		g.Report(0, 5, refused)
		denied, _ := purses[0].Denied()
		if got := g.Counts(0); purses[0].Left() != 0 || (denied > 0) != (refused > 0) || got != (Counts{Offered: 5 + refused, Admitted: 5, Refused: refused}) {
			t.Errorf("%d refused: got %+v, the balance %d, and %d denied", refused, got, purses[0].Left(), denied)
		}
	}
}
