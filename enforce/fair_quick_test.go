// These tests decide on one goroutine, so the race detector would only slow them down.
//go:build !race

package enforce

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

func TestFairQuickPathChangesNoTagAndNoCount(t *testing.T) {
	play := func(quick bool) (tags []uint64, uses []TenantUse, hits int) {
		l := NewLimiter(LimiterConfig{Classes: 1, Cores: 2, Fair: []*FairConfig{{Weights: map[string]Weight{"1": 3000}}}}, 0)
		l.SetSchedule(0, sharesOf(1_000_000))
		f, rng := l.Fair(0), rand.New(rand.NewPCG(1, 2))
		f.keepTime(2 * sec)
		l.leaseNow(2*sec, 0)
		for i := range 40_000 {
			n := rng.IntN(1 + rng.IntN(8000))
			r := Request{Cost: 1 + rng.Int64N(3), Tenant: uint64(2 + n), Name: strconv.Itoa(n)}
			if quick && f.quick(2*sec, &r) {
				hits++
			} else {
				f.decide(2*sec, &r)
			}
			if tags = append(tags, f.tags.Find(r.Tenant).Value.Load()); i%10_000 == 9999 {
				f.Collect(func(u TenantUse) { uses = append(uses, u) })
				if err := f.SetRules(map[string]TenantRule{r.Name: {Weight: 500}}); err != nil {
					t.Fatal(err)
				}
			}
		}
		return tags, uses, hits
	}
	wantTags, wantUses, _ := play(false)
	if tags, uses, hits := play(true); !slices.Equal(tags, wantTags) || !slices.Equal(uses, wantUses) || hits < 5000 {
		t.Errorf("same tags: %v, same counts: %v, after %d quick decisions", slices.Equal(tags, wantTags), slices.Equal(uses, wantUses), hits)
	}
}

func TestTryAtDecidesAsDecideAt(t *testing.T) {
	for _, each := range []TenantConfig{{Rate: 1000e6, Keys: 4}, {Share: 1, Keys: 4}} {
		play := func(try bool) (admitted []bool, counts [1]Counts, hits int) {
			l := NewLimiter(LimiterConfig{Classes: 1, Cores: 2, Tenants: []TenantConfig{each}}, 0)
			rng, places := rand.New(rand.NewPCG(1, 2)), make([]Place, 10)
			l.SetSchedule(0, sharesOf(1_000_000))
			for i := range int64(20_000) {
				now, n := 2*sec+i*sec/10_000, rng.IntN(1+rng.IntN(len(places)))
				if i%1000 == 0 {
					l.SetSchedule(now, sharesOf(1_000_000+50*i))
					l.leaseNow(now, 0)
				}
				r := Request{Cost: rng.Int64N(5), Tenant: mix(uint64(n), 0)}
				hit := try && l.TryAt(now, 0, r.Cost, r.Tenant, &places[n])
				if admitted = append(admitted, hit || l.DecideAt(now, r, &places[n]).OK); hit {
					hits++
				}
			}
			l.Counts(counts[:])
			return admitted, counts, hits
		}
		want, wantCounts, _ := play(false)
		if got, counts, hits := play(true); !slices.Equal(got, want) || counts != wantCounts || hits < 2000 || counts[0].Excess == 0 {
			t.Errorf("%+v: same verdicts: %v; %+v, want %+v, after %d hits", each, slices.Equal(got, want), counts, wantCounts, hits)
		}
	}
}
