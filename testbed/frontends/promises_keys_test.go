//go:build linux && frontends

package frontends

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// Each key visits all machines in turn. There are enough keys that some have a distant owner.
func keysGetTheirAmount(t *testing.T, c *cluster) string {
	const requests, interval = 20, 250 * time.Millisecond
	r := &run{cluster: c}
	keys := make([]traffic, 20)
	for k := range keys {
		offset := interval * time.Duration(k) / time.Duration(len(keys))
		for i := range requests {
			from := caller{machine: (k + i) % machines, key: fmt.Sprint("customer-", k)}
			keys[k] = append(keys[k], r.atOnce(from, 1, offset+time.Duration(i)*interval)...)
		}
	}
	r.play(t)

	var served []int
	for _, key := range keys {
		served = append(served, key.served())
	}
	least, most := slices.Min(served), slices.Max(served)
	if least != c.policy.each || most != c.policy.each {
		t.Errorf("the keys got %v, want %d each: %s", served, c.policy.each, r.requests)
	}
	if least == most {
		return fmt.Sprint(most)
	}
	return fmt.Sprintf("%d to %d", least, most)
}

// One paying key spends its amount during the warm-up, and keeps sending. Its refused requests must cost
// the budget nothing. The flood has a new key for each request, so only the budget can stop it.
func keyLimitAndBudgetBothApply(t *testing.T, c *cluster) string {
	const othersRate = 20
	r := &run{cluster: c}
	spender := r.steady(caller{machine: amsterdam, class: "paid", key: "spender"}, c.policy.each/2, warmUp+measured)
	flood := r.steady(caller{machine: newYork, class: "free"}, c.policy.flood(), warmUp+measured)
	others := r.steady(caller{machine: amsterdam, class: "paid"}, othersRate, warmUp+measured)
	r.play(t)
	if spender.served() != c.policy.each {
		t.Errorf("want %d requests of one key: %s", c.policy.each, spender)
	}
	return fmt.Sprintf("%d, %s, %s", spender.served(),
		wantRate(t, "the other paying keys", others.since(warmUp), othersRate, servedPercent),
		wantRate(t, "the flood", flood.since(warmUp), c.policy.limit-othersRate, floodPercent))
}
