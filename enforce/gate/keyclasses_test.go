package gate_test

import (
	"context"
	"net/http"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// siteLimit gives each host 100/s, of which the requests that meet m have 60 %.
func siteLimit(m policy.Match) policy.Limit {
	return policy.Limit{
		Name: "site", Per: []policy.Source{{From: policy.Host}},
		Default: policy.Allowed{Amounts: []policy.Amount{{Units: 100, Period: time.Second}}},
		Classes: []policy.Class{{Name: "first", Reserve: 600_000, Matches: []policy.Match{m}}, {Name: "rest", Reserve: 400_000}},
	}
}

func goldPlan() policy.Match { return policy.Match{Headers: map[string]string{"X-Plan": "gold"}} }

// served returns how many of n equal requests pass.
func (k *keyed) served(n int, target string, header ...string) (passed int) {
	for range n {
		if k.do(target, header...).StatusCode == http.StatusOK {
			passed++
		}
	}
	return passed
}

func wantServed(t *testing.T, what string, got, want int) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %d requests passed, want %d", what, got, want)
	}
}

func TestAFloodedClassLeavesTheReserveOfAKey(t *testing.T) {
	for _, path := range []string{"/", "/v1/check"} {
		k, url := newKeyed(t, gate.Config{}, siteLimit(goldPlan())), "http://a.example"+path
		wantServed(t, "the first burst", k.served(200, url), 70)
		wantServed(t, "the same host in another spelling", k.served(1, "http://A.Example.:8080"+path), 0)
		wantServed(t, "another host", k.served(70, "http://b.example"+path), 70)
		k.Advance(time.Second)
		wantServed(t, "the flood", k.served(200, url), 40)
		wantServed(t, "the first class", k.served(200, url, "X-Plan: gold"), 60)
	}
}

func TestAClientCannotChooseTheClassOfItsKey(t *testing.T) {
	cfg := gate.Config{TrustedPeers: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}
	const proxy = "From: 10.0.0.1:1"
	for name, c := range map[string]struct {
		match  policy.Match
		target string
		header []string
		want   int
	}{
		"a trusted header":       {goldPlan(), "/", []string{"X-Plan: gold", proxy}, 30},
		"an untrusted header":    {goldPlan(), "/", []string{"X-Plan: gold"}, 0},
		"a second value":         {goldPlan(), "/", []string{"X-Plan: gold", "X-Plan: free", proxy}, 0},
		"the path":               {policy.Match{Path: "/pay/*"}, "/pay/a", nil, 30},
		"a path with two senses": {policy.Match{Path: "/pay/*"}, "/pay/../search", nil, 0},
		"a method override":      {policy.Match{Methods: []string{"POST"}}, "POST /", []string{"X-Http-Method-Override: GET"}, 0},
	} {
		k := newKeyed(t, cfg, siteLimit(c.match))
		k.served(100, "/")
		wantServed(t, name, k.served(100, c.target, c.header...), c.want)
	}
}

func TestAKeysClassIsChargedOnlyIfTheOtherLimitsAdmitTheRequest(t *testing.T) {
	k := newKeyed(t, gate.Config{}, keylimittest.Limit(80), siteLimit(goldPlan()))
	wantServed(t, "the class", k.served(100, "/", "X-Api-Key: a"), 70)
	k.Advance(5 * time.Second)
	wantServed(t, "the rest of the key", k.served(100, "/", "X-Api-Key: a"), 10)
	wantServed(t, "the rest of the class", k.served(100, "/", "X-Api-Key: b"), 60)
}

func TestARequestDoesNotQueueBehindAnotherClassOfItsKey(t *testing.T) {
	backends := to(serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Connection", "close") })))
	synctest.Test(t, func(t *testing.T) {
		k := newKeyed(t, gate.Config{Wait: 10 * time.Second, Backends: backends}, siteLimit(goldPlan()))
		wantServed(t, "the first burst", k.served(70, "/v1/check"), 70)
		queued := make(chan int)
		go func() { queued <- k.served(1, "/") }()
		synctest.Wait()
		began := time.Now()
		if got := k.served(1, "/", "X-Plan: gold"); got != 1 || time.Since(began) > 0 {
			t.Errorf("%d requests of the first class passed, after %v", got, time.Since(began))
		}
		k.Advance(time.Second)
		wantServed(t, "the queued request", <-queued, 1)
	})
}

func TestClientsThatLeaveTakeNoTokensOfAnotherClass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := keylimittest.Three(t, 40*time.Millisecond)
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		for _, m := range members {
			limits := keylimit.NewLimits([]policy.Limit{siteLimit(goldPlan())}, keylimit.Environment{Counter: m.Counter, Wall: time.Now})
			site := limits.Entries[0]
			charges, _ := site.AppendCharges(nil, site.Hash([]byte("a.example")), "", 1)
			var owner bool
			m.Counter.With(func(core *replication.Core, now int64) { _, owner = core.Inspect(now, &charges[0].Request) })
			site.SetClass(charges, 1, replication.Intent{})
			passed := 0
			for range 100 {
				if !owner && limits.DecideClasses(gone, charges) {
					passed++
				}
			}
			if part := 70 / len(members); passed > part {
				t.Errorf("%d requests were admitted without the owner's response, and the node's part is %d", passed, part)
			}
		}
	})
}

func TestRequestsThatADistantNodeRefundsCostTheirClassNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := siteLimit(goldPlan())
		slow.Burst, slow.Default.Amounts[0].Period = 100, time.Hour
		for i, m := range keylimittest.Three(t, 40*time.Millisecond) {
			limits := keylimit.NewLimits([]policy.Limit{slow}, keylimit.Environment{Counter: m.Counter, Wall: time.Now})
			site := limits.Entries[0]
			take := func() (charges []keylimit.Charge, ok bool) {
				charges, _ = site.AppendCharges(nil, site.Hash([]byte{byte(i)}), "", 1)
				site.SetClass(charges, 1, replication.Intent{})
				return charges, limits.DecideClasses(t.Context(), charges)
			}
			for range 20 {
				charges, _ := take()
				limits.Refund(charges)
			}
			time.Sleep(time.Second)
			passed := 0
			for range 70 {
				if _, ok := take(); ok {
					passed++
				}
			}
			wantServed(t, "after 20 refunds", passed, 70)
		}
	})
}

func TestACostThatAClassCanNeverPayIsTooLarge(t *testing.T) {
	limits := keylimittest.New(t, true, siteLimit(goldPlan())).Limits()
	site := limits.Entries[0]
	for cost, want := range map[int64]bool{70: true, 71: false} {
		charges, _ := site.AppendCharges(nil, site.Hash([]byte{byte(cost)}), "", cost)
		site.SetClass(charges, 1, replication.Intent{})
		if ok := limits.DecideClasses(t.Context(), charges); ok != want || !ok && charges[0].Cause != wire.TooLarge {
			t.Errorf("a cost of %d: %+v", cost, charges[0].Verdict)
		}
	}
}

func TestASpentMonthIsNoReasonForAChallenge(t *testing.T) {
	site := siteLimit(policy.Match{Cleared: new(true)})
	site.Default.Amounts = append(site.Default.Amounts, policy.Amount{Units: 1, Calendar: calendar.Month})
	e := newWebEdge(newFixture(t, 100, 1000), gate.Config{}, site)
	wantKind(t, e.get("/", navigation), "200")
	wantKind(t, e.get("/", navigation), "429")
}
