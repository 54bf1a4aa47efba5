package enforce_test

import (
	"testing"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
)

func TestRepeatsGetOnlyTheTokensThatNewRequestsLeave(t *testing.T) {
	inACall := func(l *enforce.Limiter, now int64, r enforce.Request) enforce.Verdict {
		call := []enforce.Ticket{{Limiter: l, Request: r, Peek: true}, {Limiter: l, Request: r}}
		enforce.DecideAll(now, call)
		return call[1].Verdict()
	}
	alone := func(l *enforce.Limiter, now int64, r enforce.Request) enforce.Verdict {
		return l.DecideRequest(now, &r, nil)
	}
	for _, c := range []struct {
		name   string
		tenant uint64
		decide func(*enforce.Limiter, int64, enforce.Request) enforce.Verdict
	}{{"alone", 0, alone}, {"of a tenant", 5, alone}, {"in a call", 0, inACall}} {
		t.Run(c.name, func(t *testing.T) {
			cfg := enforce.LimiterConfig{Classes: 2, Revocable: true, Tenants: []enforce.TenantConfig{{Share: 1e6, Keys: 8}, {}}}
			l := limiter(cfg, perSecond(80, 20))
			var polite, impatient int
			for now := int64(0); now < 12*sec; now += ms {
				if now == 2*sec {
					polite, impatient = 0, 0
				}
				if c.decide(l, now, enforce.Request{Cost: 1, Client: 7, Tenant: c.tenant}).OK {
					impatient++
				}
				if now%(20*ms) == 0 && c.decide(l, now, enforce.Request{Cost: 1, Client: uint64(100 + now)}).OK {
					polite++
				}
			}
			if polite != 500 || impatient < 495 || impatient > 505 {
				t.Errorf("%d new requests and %d repeats served in 10 s, want 500 of each", polite, impatient)
			}
			if got := offered(l, 0).Offered; got > 600+24 {
				t.Errorf("new demand is %d, want the 600 new requests and about one repeat a second", got)
			}
		})
	}
}

func TestWorkThatWaitedIsNoRepeat(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 1}, perSecond(10))
	l.DecideRequest(0, &enforce.Request{Cost: 2, Client: 7}, nil)
	l.DecideRequest(0, &enforce.Request{Cost: 2, Client: 7}, nil)
	if !waiter(l, enforce.Request{Cost: 3}).Decide(sec) || l.Repeats(0) != 2 {
		t.Errorf("%d repeats, want 2", l.Repeats(0))
	}
}

func TestADeepBucketEarnsItsTokensAndLosesThemWithTheLeeway(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 1}, perSecond(1))
	for _, c := range []struct {
		at     int64
		deep   bool
		tokens int64
	}{{10, true, 1}, {13, true, 4}, {60, true, bucket.DeepRequests}, {61, false, 1}} {
		now := c.at*sec + c.at*ms
		l.SetLeeway(enforce.Leeway{Deep: c.deep})
		l.Schedule().Set(now, perSecond(1))
		if got := l.Quota(now, 0).Tokens; got != c.tokens {
			t.Errorf("at %d s: %d tokens, want %d", c.at, got, c.tokens)
		}
	}
}

func BenchmarkRefusedRepeat(b *testing.B) {
	l := limiter(enforce.LimiterConfig{Classes: 2, Revocable: true}, perSecond(300, 200))
	b.ReportAllocs()
	for now := sec; b.Loop(); now += 1000 {
		l.DecideRequest(now, &enforce.Request{Cost: 1, Client: 7}, nil)
	}
}
