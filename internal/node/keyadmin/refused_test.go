package keyadmin

import (
	"math/rand/v2"
	"testing"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func entry(per ...policy.From) *keylimit.Entry {
	e := &keylimit.Entry{Limit: policy.Limit{Name: "limit"}}
	for _, from := range per {
		e.Per = append(e.Per, policy.Source{From: from})
	}
	return e
}

func TestKeysThatAreRefusedOftenStandOutOfAFlood(t *testing.T) {
	var tracker RefusalTracker
	e, rng := entry(policy.Client), rand.New(rand.NewPCG(1, 2))
	often := map[uint64]int64{}
	var list []uint64
	for range 10 {
		list = append(list, rng.Uint64())
	}
	const all = 1_000_000
	for i := range all {
		key := rng.Uint64()
		if i > all/2 && rng.IntN(20) == 0 { // the frequent keys start late, and each has half a percent of the remaining refusals
			key = list[rng.IntN(len(list))]
			often[key]++
		}
		tracker.Refused(e, key, []byte("192.0.2.1"), false)
	}
	sum, top := tracker.Top(e.Name, len(list))
	if sum != all || len(top) != len(list) {
		t.Fatalf("%d refusals, %d keys", sum, len(top))
	}
	for _, k := range top {
		if want := often[k.Hash]; k.Refusals > want || k.Refusals < want*95/100 {
			t.Errorf("a key has %d refusals, want %d", k.Refusals, want)
		}
	}
	text := []byte("2001:db8::/64")
	if n := testing.AllocsPerRun(1000, func() { tracker.Refused(e, rng.Uint64(), text, false) }); n != 0 {
		t.Errorf("a refusal allocates %v times", n)
	}
}

func TestOnlyAnAddressIsKept(t *testing.T) {
	for _, c := range []struct {
		per  []policy.From
		want string
	}{{[]policy.From{policy.Client}, "text"}, {[]policy.From{policy.Header}, ""}, {[]policy.From{policy.Path}, ""}, {[]policy.From{policy.Client, policy.Cookie}, ""}} {
		var tracker RefusalTracker
		tracker.Refused(entry(c.per...), 1, []byte("text"), false)
		if _, top := tracker.Top("limit", 1); top[0].Address != c.want {
			t.Errorf("%v: got %q, want %q", c.per, top[0].Address, c.want)
		}
	}
}

func TestRefusalsExpireAfterTheirMinutes(t *testing.T) {
	var tracker RefusalTracker
	e := entry(policy.Header)
	tracker.Refused(e, 1, nil, false)
	for range RefusalMinutes - 1 {
		tracker.NextMinute()
	}
	tracker.Refused(e, 2, nil, false)
	if all, top := tracker.Top(e.Name, 9); all != 2 || len(top) != 2 {
		t.Errorf("before the end: %d, %v", all, top)
	}
	tracker.NextMinute()
	if all, top := tracker.Top(e.Name, 9); all != 1 || len(top) != 1 || top[0].Hash != 2 {
		t.Errorf("after it: %d, %v", all, top)
	}
	for range RefusalMinutes {
		tracker.NextMinute()
	}
	if tracker.find(e.Name) != nil {
		t.Error("an unused table is kept")
	}
}

func BenchmarkAFloodOfRefusedKeys(b *testing.B) {
	var tracker RefusalTracker
	e, text, key := entry(policy.Client), []byte("192.0.2.1"), uint64(1)
	for b.Loop() {
		key = key*0x9e3779b97f4a7c15 + 1
		tracker.Refused(e, key^key>>32, text, false)
	}
}
