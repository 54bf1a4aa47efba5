package epoch

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

func limitsWithEverything() *Document {
	class := func(name string, reserve allocator.Rate) allocator.ClassSpec {
		return allocator.ClassSpec{Name: name, Reservation: reserve * allocator.Unit, Lend: allocator.Whole, Borrow: allocator.Whole, Protect: allocator.Whole}
	}
	return &Document{
		Nodes: []Node{{"a", 1}, {"b", 1}}, Sizes: Sizes{},
		Budgets: []Budget{{
			Name: "api", Unit: "/s", Burst: 2 * time.Second, Allowances: []Allowance{{1000, calendar.Day}},
			Tenants: []Tenants{{Class: "free", Rate: 5 * allocator.Unit, Keys: 100}},
			Spec:    allocator.Spec{Budget: 40 * allocator.Unit, Weights: []int64{1, 1}, Classes: []allocator.ClassSpec{class("paid", 30), class("free", 10)}},
		}},
		KeyLimits: []policy.Limit{{
			Name: "per-key", Match: policy.Match{Methods: []string{"GET", "POST"}, Path: "/api/*"}, Per: []policy.Source{{From: policy.Client}},
			Default: allowing(40, time.Minute), Plans: map[string]policy.Allowed{"pro": allowing(400, time.Minute)},
			Burst: 10, Concurrent: 5, CountStatus: []int{401, 403}, Ban: time.Minute, Unconserved: true,
		}},
	}
}

func allowing(units int64, period time.Duration) policy.Allowed {
	return policy.Allowed{Amounts: []policy.Amount{{Units: units, Period: period}}}
}

// refusable returns those of the classes that the journal's entry for a change can refuse more.
func refusable(t *testing.T, old, fresh *Document, classes ...string) string {
	t.Helper()
	j := Journal{}.With(Author{}, old, fresh)
	if len(j) == 0 {
		t.Fatal("nothing has changed")
	}
	return strings.Join(slices.DeleteFunc(classes, func(class string) bool {
		return !slices.ContainsFunc(j[0].Effects.Limits[0].Settings, func(e api.SettingEffect) bool { return e.CanRefuse(class) })
	}), " ")
}

func TestWhichClassesAChangeOfABudgetCanRefuseMore(t *testing.T) {
	const none, both = "", "paid free"
	scale := func(b *Budget, by allocator.Rate) {
		b.Spec.Budget *= by
		b.setReserves([]allocator.Rate{by * 30 * allocator.Unit, by * 10 * allocator.Unit})
	}
	for _, c := range []struct {
		name         string
		edit         func(*Budget, Sizes)
		want, undone string
	}{
		{"a higher limit", func(b *Budget, _ Sizes) { scale(b, 2) }, none, both},
		{"a longer burst", func(b *Budget, _ Sizes) { b.Burst *= 3 }, none, both},
		{"a higher limit that stores more in a shorter burst", func(b *Budget, _ Sizes) { scale(b, 4); b.Burst = 1500 * time.Millisecond }, none, both},
		{"shadow mode", func(b *Budget, _ Sizes) { b.Shadow = true }, none, both},
		{"a higher allowance", func(b *Budget, _ Sizes) { b.Allowances[0].Amount++ }, none, both},
		{"no allowance", func(b *Budget, _ Sizes) { b.Allowances = nil }, none, both},
		{"a reserve moves", func(b *Budget, _ Sizes) { b.setReserves([]allocator.Rate{20 * allocator.Unit, 20 * allocator.Unit}) }, "paid", "free"},
		{"a class borrows more", func(b *Budget, _ Sizes) { b.Spec.Classes[1].Borrow = allocator.Unlimited }, "paid", "free"},
		{"a class lends less", func(b *Budget, _ Sizes) { b.Spec.Classes[0].Lend = 0 }, "free", "paid"},
		{"a class preempts", func(b *Budget, _ Sizes) { b.Spec.Classes[0].Preempts = true }, "free", "paid"},
		{"a class is not protected", func(b *Budget, _ Sizes) { b.Spec.Classes[1].Protect = 0 }, "free", "paid"},
		{"insurance", func(b *Budget, _ Sizes) { b.Spec.InsurancePPM = 1000 }, "free", "paid"},
		{"a cap", func(b *Budget, _ Sizes) { b.Spec.Caps = [][]allocator.Rate{nil, {-1, allocator.Unit}} }, "free", "paid"},
		{"a floor", func(b *Budget, _ Sizes) { b.Spec.Floors = [][]allocator.Rate{nil, {0, allocator.Unit}} }, both, both},
		{"more for each tenant", func(b *Budget, _ Sizes) { b.Tenants[0].Rate *= 2 }, none, "free"},
		{"no limit for tenants", func(b *Budget, _ Sizes) { b.Tenants = nil }, none, "free"},
		{"another unit", func(b *Budget, _ Sizes) { b.Unit = "B/s" }, both, both},
		{"a tenant's shorter burst", func(b *Budget, _ Sizes) { b.Tenants[0].Burst = time.Second }, "free", "free"},
		{"more tenants", func(b *Budget, _ Sizes) { b.Tenants[0].Keys++ }, none, "free"},
		{"fair tenants", func(b *Budget, _ Sizes) { b.Tenants[0].Fair = &Fair{} }, "free", "free"},
		{"a cap at the first node", func(b *Budget, _ Sizes) { b.Spec.Caps = [][]allocator.Rate{nil, {allocator.Unit, -1}} }, "free", "paid"},
		{"a floor at the first node", func(b *Budget, _ Sizes) { b.Spec.Floors = [][]allocator.Rate{nil, {allocator.Unit, 0}} }, both, both},
		{"a new class", func(b *Budget, _ Sizes) { b.Spec.Classes = append(b.Spec.Classes, allocator.ClassSpec{Name: "new"}) }, both, both},
		{"a typical cost", func(_ *Budget, s Sizes) { s["api"] = Size{Typical: 5} }, both, none},
		{"adapt", func(_ *Budget, s Sizes) { s["api"] = Size{Adapt: Adapt{MinPPM: 1000}} }, both, none},
		{"a rule costs more", func(_ *Budget, s Sizes) { s["api"] = Size{Largest: 5} }, both, none},
		{"another mode", func(_ *Budget, s Sizes) { s["api"] = Size{Mode: PoolFirst} }, both, both},
	} {
		t.Run(c.name, func(t *testing.T) {
			old, fresh := limitsWithEverything(), limitsWithEverything()
			c.edit(&fresh.Budgets[0], fresh.Sizes)
			if got, undone := refusable(t, old, fresh, "paid", "free"), refusable(t, fresh, old, "paid", "free"); got != c.want || undone != c.undone {
				t.Errorf("got %q, and %q when it is undone; want %q and %q", got, undone, c.want, c.undone)
			}
		})
	}
}

func TestOfTwoValuesOfABudgetsSettingOnlyTheStricterCanRefuseMore(t *testing.T) {
	type edit = func(*Budget, Sizes)
	size := func(s Size) edit { return func(_ *Budget, sizes Sizes) { sizes["api"] = s } }
	each := func(share int64, burst time.Duration) edit {
		return func(b *Budget, _ Sizes) {
			b.Tenants[0].Rate, b.Tenants[0].SharePPM, b.Tenants[0].Burst = 0, share, burst
		}
	}
	defaultBurstFor := func(period time.Duration) edit {
		return func(b *Budget, sizes Sizes) { b.Burst, sizes["api"] = time.Second, Size{Period: period} }
	}
	for name, x := range map[string]struct{ stricter, looser edit }{
		"adapt's minimum":   {size(Size{Adapt: Adapt{MinPPM: 1000, Latency: time.Second}}), size(Size{Adapt: Adapt{MinPPM: 2000, Latency: time.Second}})},
		"without a latency": {size(Size{Adapt: Adapt{MinPPM: 1000}}), size(Size{Adapt: Adapt{MinPPM: 2000}})},
		"adapt's latency":   {size(Size{Adapt: Adapt{MinPPM: 1000, Latency: time.Second}}), size(Size{Adapt: Adapt{MinPPM: 1000, Latency: time.Minute}})},
		"a tenant's share":  {each(1000, 0), each(2000, 0)},
		"a tenant's burst":  {each(1000, time.Second), each(1000, time.Minute)},
		"the default burst": {defaultBurstFor(0), defaultBurstFor(time.Minute)},
	} {
		stricter, looser := limitsWithEverything(), limitsWithEverything()
		x.stricter(&stricter.Budgets[0], stricter.Sizes)
		x.looser(&looser.Budgets[0], looser.Sizes)
		if got, undone := refusable(t, looser, stricter, "free"), refusable(t, stricter, looser, "free"); got == "" || undone != "" {
			t.Errorf("%s: the stricter value can refuse %q more, and the looser %q", name, got, undone)
		}
	}
}

func TestAChangeOfNodesIsNoEffectOnALimit(t *testing.T) {
	old := written("api=100")
	fresh := written("api=200").WithNodes([]Node{{"ams", 1}, {"sin", 1}}).edited(func(d *Document) { d.Budgets[0].Spec.Floors = [][]allocator.Rate{{0, 1}} })
	if e := (Journal{}).With(Author{}, old, fresh)[0].Effects.Limits; len(e) != 1 || len(e[0].Settings) != 1 || e[0].Settings[0].Tightens {
		t.Errorf("got %+v, want only the higher limit", e)
	}
}

func TestAWiderMatchCanRefuseMoreAndANarrowerOneCannot(t *testing.T) {
	type match = policy.Match
	patterns := func(pattern string) map[string]string { return map[string]string{"name": pattern} }
	for name, x := range map[string]struct{ wide, narrow match }{
		"any method":                   {match{}, match{Methods: []string{"GET"}}},
		"networks":                     {match{Networks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("::/0")}}, match{Networks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}},
		"nested networks":              {match{Networks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}, match{Networks: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")}}},
		"nested exceptions":            {match{ExceptNetworks: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")}}, match{ExceptNetworks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}},
		"a host's letter case":         {match{Host: "*.Example"}, match{Host: "a.example"}},
		"Envoy's calls without a path": {match{}, match{Path: "*"}},
		"a star beside no pattern":     {match{Host: "*"}, match{Path: "/a"}},
		"any host":                     {match{}, match{Host: "a.example"}},
		"hosts":                        {match{Host: "*.example"}, match{Host: "a.example"}},
		"any path":                     {match{}, match{Path: "/a"}},
		"headers":                      {match{Headers: patterns("a*")}, match{Headers: patterns("ab")}},
		"cookies":                      {match{Cookies: patterns("a*")}, match{Cookies: patterns("ab")}},
		"the query":                    {match{Query: patterns("a*")}, match{Query: patterns("ab")}},
		"the descriptor":               {match{Descriptor: patterns("a*")}, match{Descriptor: patterns("ab")}},
		"any header":                   {match{Query: patterns("")}, match{Query: patterns(""), Headers: patterns("")}},
		"an empty value":               {match{Query: patterns("")}, match{Query: patterns(""), Path: "/a"}},
		"missing headers":              {match{}, match{WithoutHeaders: []string{"X-Key"}}},
		"excepted networks":            {match{}, match{ExceptNetworks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}},
		"the clearance":                {match{}, match{Cleared: new(true)}},
		"beside the clearance":         {match{Cleared: new(true)}, match{Cleared: new(true), Path: "/a"}},
	} {
		wide, narrow := limitsWithEverything(), limitsWithEverything()
		wide.KeyLimits[0].Match, narrow.KeyLimits[0].Match = x.wide, x.narrow
		if got, undone := refusable(t, narrow, wide, "any"), refusable(t, wide, narrow, "any"); got == "" || undone != "" {
			t.Errorf("%s: the wider match can refuse %q more, and the narrower %q", name, got, undone)
		}
	}
}

func TestAChangeThatLoosensAKeyLimitTightensItWhenUndone(t *testing.T) {
	for name, loosen := range map[string]func(*policy.Limit){
		"a higher amount":        func(l *policy.Limit) { l.Default = allowing(41, time.Minute) },
		"a shorter period":       func(l *policy.Limit) { l.Default = allowing(40, time.Second) },
		"no amount":              func(l *policy.Limit) { l.Default = policy.Allowed{} },
		"a higher plan":          func(l *policy.Limit) { l.Plans["pro"] = allowing(500, time.Minute) },
		"a new, generous plan":   func(l *policy.Limit) { l.Plans["team"] = allowing(50, time.Minute) },
		"a key without a limit":  func(l *policy.Limit) { l.Keys = map[string]policy.Allowed{"10.0.0.1": {}} },
		"a larger burst":         func(l *policy.Limit) { l.Burst = 25 },
		"more at once":           func(l *policy.Limit) { l.Concurrent = 6 },
		"any number at once":     func(l *policy.Limit) { l.Concurrent = 0 },
		"fewer statuses count":   func(l *policy.Limit) { l.CountStatus = []int{401} },
		"no ban":                 func(l *policy.Limit) { l.Ban = 0 },
		"shadow mode":            func(l *policy.Limit) { l.Shadow = true },
		"fewer methods":          func(l *policy.Limit) { l.Match.Methods = []string{"POST"} },
		"a narrower path":        func(l *policy.Limit) { l.Match.Path = "/api/v1/*" },
		"a further condition":    func(l *policy.Limit) { l.Match.Headers = map[string]string{"X-Key": "*"} },
		"an exception":           func(l *policy.Limit) { l.Match.Except = []policy.Match{{Path: "/api/poll"}} },
		"a further part of keys": func(l *policy.Limit) { l.Per = append(l.Per, policy.Source{From: policy.Path}) },
		"no IPv4 prefix":         func(l *policy.Limit) { l.IPv4Prefix = 0 },
		"a longer prefix":        func(l *policy.Limit) { l.IPv6Prefix = 128 },
	} {
		old, fresh := limitsWithEverything(), limitsWithEverything()
		old.KeyLimits[0].IPv4Prefix, fresh.KeyLimits[0].IPv4Prefix = 24, 24
		loosen(&fresh.KeyLimits[0])
		if got, undone := refusable(t, old, fresh, "any"), refusable(t, fresh, old, "any"); got != "" || undone == "" {
			t.Errorf("%s can refuse %q more, and undone %q", name, got, undone)
		}
	}
}

func TestOtherChangesOfAKeyLimitCanRefuseMore(t *testing.T) {
	for name, edit := range map[string]func(*policy.Limit){
		"a higher rate with a lower amount": func(l *policy.Limit) { l.Default = allowing(2, time.Second) },
		"a blocked key":                     func(l *policy.Limit) { l.Keys = map[string]policy.Allowed{"10.0.0.1": {Blocked: true}} },
		"a window instead of a bucket":      func(l *policy.Limit) { l.Burst = 0 },
		"strict":                            func(l *policy.Limit) { l.Strict = true },
		"conserved":                         func(l *policy.Limit) { l.Unconserved = false },
		"another path":                      func(l *policy.Limit) { l.Match.Path = "/login" },
		"another key":                       func(l *policy.Limit) { l.Per = []policy.Source{{From: policy.Host}} },
		"a setting without a rule":          func(l *policy.Limit) { l.CostOf = "api" },
	} {
		fresh := limitsWithEverything()
		edit(&fresh.KeyLimits[0])
		if refusable(t, limitsWithEverything(), fresh, "any") == "" {
			t.Errorf("%s refuses nothing more", name)
		}
	}
}

func TestAChangeOfManyLimitsListsThoseThatTightenFirst(t *testing.T) {
	old, fresh := withBudgets(30, 50), withBudgets(30, 50)
	for i := range fresh.Budgets {
		fresh.Budgets[i].Burst *= 2
	}
	fresh.Budgets[29].Burst /= 8
	if e := (Journal{}).With(Author{}, old, fresh)[0].Effects; len(e.Limits) != journalLinesMax || !e.Partial || e.Limits[0].Name != fresh.Budgets[29].Name {
		t.Errorf("got %+v", e)
	}
}

func TestTheDefaultBurstOfANewLimitIsNoSettingOfItsOwn(t *testing.T) {
	perMinute := func(d *Document) { d.Sizes["api"] = Size{Period: time.Minute} }
	for name, fresh := range map[string]*Document{
		"another limit":  written("api=1").edited(perMinute),
		"the same limit": written("api=100").edited(func(d *Document) { d.Budgets[0].Shadow = true }),
	} {
		if e := (Journal{}).With(Author{}, written("api=100"), fresh)[0].Effects.Limits[0].Settings; len(e) != 1 {
			t.Errorf("%s: got %+v, want one setting", name, e)
		}
	}
}

func TestABucketInPlaceOfAWindowCanRefuseMoreOnlyIfItHoldsLessThanTheAmount(t *testing.T) {
	for burst, want := range map[int64]string{49: "any", 50: ""} {
		bucket := written("#user=50").edited(func(d *Document) { d.KeyLimits[0].Burst = burst })
		if got := refusable(t, written("#user=50"), bucket, "any"); got != want {
			t.Errorf("a burst of %d can refuse %q more", burst, got)
		}
	}
}

func TestUnblockingAKeyLimitRefusesNothingMore(t *testing.T) {
	blocked := written("#user=50").edited(func(d *Document) { d.KeyLimits[0].Default = policy.Allowed{Blocked: true} })
	if got := refusable(t, blocked, written("#user=50"), "any"); got != "" {
		t.Errorf("it can refuse %q more", got)
	}
}
