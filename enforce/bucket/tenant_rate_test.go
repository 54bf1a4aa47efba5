package bucket

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
)

const half = 500_000 // in parts per million

func limitingTenants(c TenantRateConfig, rate int64) *Group {
	return earning(Config{TenantRates: []TenantRateConfig{c}}, rate)
}

func TestATenantsBucketFollowsItsSettings(t *testing.T) {
	const unit = allocator.Unit
	for _, c := range []struct {
		name              string
		cfg               TenantRateConfig
		reach             allocator.Rate
		rate, size, start int64
	}{
		{"a fixed rate", TenantRateConfig{Rate: 5 * unit}, 0, 5, 5, 5},
		{"for a period", TenantRateConfig{Rate: 5 * unit, Period: time.Minute}, 0, 5, 300, 300},
		{"with a burst", TenantRateConfig{Rate: 5 * unit, Period: time.Minute, Burst: 2 * time.Second}, 0, 5, 10, 10},
		{"space for two requests", TenantRateConfig{Rate: unit}, 0, 1, 2, 1},
		{"in a fair class", TenantRateConfig{Rate: unit, Fair: true}, 0, 1, DeepRequests, 1},
		{"fair, with a burst", TenantRateConfig{Rate: unit, Fair: true, Burst: 3 * time.Second}, 0, 1, 3, 3},
		{"a part of the share", TenantRateConfig{Share: half, Base: 40 * unit}, 60 * unit, 50, 50, 50},
		{"of the base", TenantRateConfig{Share: half, Base: 200 * unit}, 0, 100, 100, 100},
		{"of the reach", TenantRateConfig{Share: half}, 300 * unit, 150, 150, 150},
	} {
		g := limitingTenants(c.cfg, 100)
		g.SetLeeway(false, []allocator.Rate{c.reach}, 0)
		g.set(0, []Step{stepOf(forever, 100)})
		p, v := g.TenantRate(0), g.At(filled)
		terms := p.Terms(v, 1)
		q := p.Quota(v, terms.Cap, 0, 0)
		if int64(terms.Cap) != c.size*Unit || int64(terms.Start) != c.start*Unit || (int64(terms.Credit)+Unit/2)/Unit != c.rate*filled/sec {
			t.Errorf("%s: got %+v", c.name, terms)
		}
		if l := p.Limit(v, q); l.Quota*sec != c.rate*int64(l.Window) || !about(p.TimeToEarn(v, c.rate*Unit), time.Second) {
			t.Errorf("%s: got %+v, and a second's tokens after %v", c.name, l, p.TimeToEarn(v, c.rate*Unit))
		}
		if got := p.TimeAtFixedRate(c.rate * Unit); c.cfg.Share > 0 && got != 0 || c.cfg.Share == 0 && !about(got, time.Second) {
			t.Errorf("%s: got %v at the fixed rate", c.name, got)
		}
		if got := p.AppendSupply(nil, -Unit); (got == nil) != (c.cfg.Share > 0) || got != nil && !about(got[0].Until(c.rate), time.Second) {
			t.Errorf("%s: got the supply %+v", c.name, got)
		}
	}
	if limitingTenants(TenantRateConfig{Fair: true}, 100).TenantRate(0) != nil {
		t.Error("a class without a share or a rate limits its tenants")
	}
}

// creditAt returns the whole units that each tenant has earned. The fast path must agree or decline.
func creditAt(t *testing.T, g *Group, now int64) int64 {
	t.Helper()
	p := g.TenantRate(0)
	ln, dt := p.Current(g, now)
	terms := p.Terms(g.At(now), 1)
	if credit, size := ln.Credit(dt); dt >= 0 && (credit != terms.Credit || size != terms.Cap) {
		t.Errorf("at %d: the fast path has %d of %d, want %+v", now, credit, size, terms)
	}
	return (int64(terms.Credit) + Unit/2) / Unit
}

func TestAPercentageEarnsItsPartOfEveryRateAndNeverMore(t *testing.T) {
	steps := []Step{stepOf(10*sec, 100), stepOf(20*sec, 40), stepOf(forever, 20)}
	for _, c := range []struct {
		name  string
		reads []int64 // in seconds; a negative time is an advance of the buckets alone
		want  int64
	}{
		{"read in each step", []int64{5, 15, 25}, 500 + 200 + 50},
		{"after the buckets have advanced", []int64{5, -15, 15}, 500 + 100},
		{"a step without a request earns the base", []int64{5, 25}, 500 + 50 + 50},
	} {
		g := limitingTenants(TenantRateConfig{Share: half, Base: 10 * allocator.Unit}, 0)
		g.set(0, steps)
		var got int64
		for _, at := range c.reads {
			if at < 0 {
				g.At(-at * sec)
			} else {
				got = creditAt(t, g, at*sec)
			}
		}
		if got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}

func TestAnOutdatedViewDoesNotRestoreAnEarlierPercentage(t *testing.T) {
	g := limitingTenants(TenantRateConfig{Share: half}, 100)
	outdated := g.At(sec)
	g.set(2*sec, []Step{stepOf(forever, 20)})
	g.set(3*sec, []Step{stepOf(forever, 10)})
	if terms, credit := g.TenantRate(0).Terms(outdated, 1), creditAt(t, g, 4*sec); int64(terms.Cap) != 5*Unit || credit != 100+10+5 {
		t.Errorf("got %+v, and the credit %d", terms, credit)
	}
}

func TestTenantsKeepTheirTokensWhileTheirClassHasNoRate(t *testing.T) {
	g := limitingTenants(TenantRateConfig{Share: half}, 100)
	g.set(sec, nil)
	p, v := g.TenantRate(0), g.At(2*sec)
	if terms := p.Terms(v, 1); int64(terms.Cap) != 50*Unit || p.TimeToEarn(v, Unit) != NoToken || p.TimeToEarn(v, 0) != 0 {
		t.Errorf("got %+v, and a token after %v", terms, p.TimeToEarn(v, Unit))
	}
}

func TestATenantsWaitLooksThroughTheScheduleForAtMostAnHour(t *testing.T) {
	g := limitingTenants(TenantRateConfig{Share: half}, 0)
	g.set(0, []Step{stepOf(2*sec, 100), stepOf(forever, 20)})
	for units, want := range map[int64]time.Duration{25: time.Second / 2, 70: 3 * time.Second, 1e9: time.Hour} {
		if got := g.TenantRate(0).TimeToEarn(g.At(sec), units*Unit); !about(got, want) {
			t.Errorf("%d units: got %v, want %v", units, got, want)
		}
	}
}

func TestTenantsBucketsContinueOnlyWithTheSameSettings(t *testing.T) {
	configs := []TenantRateConfig{{Rate: 5}, {Rate: 6}, {Rate: 5, Burst: time.Minute}, {Share: half}, {Share: half / 2}}
	for i, before := range configs {
		for j, after := range configs {
			g := limitingTenants(before, 1000)
			credit := creditAt(t, g, filled)
			next := g.succeed(filled, Config{Classes: 1, TenantRates: []TenantRateConfig{after}})
			if got := next.TenantRate(0).Continues(g.TenantRate(0)); got != (i == j) || got && creditAt(t, next, filled) != credit {
				t.Errorf("%+v after %+v: continues %t with the credit %d of %d", after, before, got, creditAt(t, next, filled), credit)
			}
		}
	}
}

func TestAFixedRateIsEarnedWhateverHappensToTheClass(t *testing.T) {
	g := limitingTenants(TenantRateConfig{Rate: 5 * allocator.Unit}, 100)
	g.set(sec, nil)
	p := g.TenantRate(0)
	_, dt := p.Current(g, filled)
	late := int64(p.Terms(g.At(filled), 1).Late) / Unit
	if dt != filled || creditAt(t, g, filled) != 500 || late < 5*3600-1 || late > 5*3600 {
		t.Errorf("got %+v after %d", p.Terms(g.At(filled), 1), dt)
	}
}
