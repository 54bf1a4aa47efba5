package envoy_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/ratelimit/tree"
)

func TestBehindATreeAnAdmittedCallHasTheRemainderOfItsClosestLimit(t *testing.T) {
	open := envoy.Config{Name: "envoys", OnUnknown: gate.UnknownAllow}
	both := describe(entry("user", "vip"))
	for _, row := range []struct {
		name        string
		cfg         envoy.Config
		d           *descriptor
		key         int64
		want, field string
	}{
		{"a key alone", open, key("a"), 5, "4 of 5 per-key", `"per-key";r=4;t=60`},
		{"a key with less left than the tree", open, both, 5, "4 of 5 per-key", `"per-key";r=4;t=60`},
		{"a key with more", open, both, 1000, "49 of 50 ", ""},
		{"a class alone", rules(), web(), 1000, "99 of 100 origin/low", `"origin/low";r=99;t=1`},
	} {
		res := ask(t, newFixture(t, 100, 100).treed(t, row.cfg, keylimittest.New(t, true, keylimittest.Limit(row.key)), 50), edge(row.d))
		wantCodes(t, res, "+ +")
		st := res.GetStatuses()[0]
		got := fmt.Sprintf("%d of %d %s", st.GetLimitRemaining(), st.GetCurrentLimit().GetRequestsPerUnit(), st.GetCurrentLimit().GetName())
		if got != row.want || header(res, "ratelimit") != row.field {
			t.Errorf("%s: %q and the field %q, want %q and %q", row.name, got, header(res, "ratelimit"), row.want, row.field)
		}
	}
}

func TestAKeysRefusalNamesAClassThatRefusesForLonger(t *testing.T) {
	w := newFixture(t, 100, 100)
	s := w.keyed(rules(), keylimittest.New(t, true, keylimittest.Limit(1)))
	const rate = allocator.Unit / 200
	wantCodes(t, ask(t, s, edge(key("a"))), "+ +")
	w.lim.Schedule().Set(w.now.Load(), []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{0, rate}}})
	var byClass *response
	for i := range 6 {
		byClass = ask(t, s, edge(key(fmt.Sprint(i))))
	}
	res := ask(t, s, edge(key("a")))
	wantCodes(t, res, "- -")
	if wait := header(res, "retry-after"); len(wait) != 3 || wait != header(byClass, "retry-after") || header(res, "ratelimit") != header(byClass, "ratelimit") {
		t.Errorf("got %v\nwant %v", res, byClass)
	}
}

func TestATreesRefusalNamesAKeyLimitThatRefusesForLonger(t *testing.T) {
	for period, want := range map[time.Duration]string{48 * time.Hour: "- -- 172800", time.Minute: "- -+ "} {
		limit := keylimittest.Limit(2)
		limit.Default.Amounts[0].Period = period
		n := keylimittest.New(t, true, limit)
		s := newFixture(t, 100, 100).treed(t, envoy.Config{Name: "envoys", OnUnknown: gate.UnknownAllow}, n, 1)
		wantCodes(t, ask(t, s, edge(vip(), key("a"))), "+ ++")
		wantCodes(t, ask(t, s, edge(vip(), key("a"))), "- -+")
		wantCodes(t, ask(t, s, edge(key("a"))), "+ +") // the previous call was not charged to the key
		res := ask(t, s, edge(vip(), key("a")))
		if got := signs(res) + " " + header(res, "retry-after"); got != want || n.Count(keylimit.Refused) != 0 {
			t.Errorf("2 in %v beside 1 a day: got %q and %d refusals of the key, want %q and none", period, got, n.Count(keylimit.Refused), want)
		}
	}
}

func TestATreesRefusalNamesAClassThatRefusesForLonger(t *testing.T) {
	w := newFixture(t, 100, 100)
	n := keylimittest.New(t, true, keylimittest.Limit(1000))
	s := w.treedFor(t, rules(), n, tree.RateLimit{Unit: "second", Requests: 1})
	const rate = allocator.Unit / 200
	wantCodes(t, ask(t, s, edge(vip(), web())), "+ ++")
	w.lim.Schedule().Set(w.now.Load(), []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{0, rate}}})
	var byClass *response
	for range 6 {
		byClass = ask(t, s, edge(web()))
	}
	res := ask(t, s, edge(vip(), web()))
	if wait := header(res, "retry-after"); len(wait) != 3 || wait != header(byClass, "retry-after") {
		t.Errorf("got %v\nwant the wait of %v", res, byClass)
	}
}
