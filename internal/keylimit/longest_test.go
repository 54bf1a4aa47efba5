package keylimit_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// cluster is three nodes with the same key limits.
type cluster struct {
	t       *testing.T
	members []*keylimittest.Member
}

func newCluster(t *testing.T, delay time.Duration, limits ...policy.Limit) cluster {
	c := cluster{t, keylimittest.Three(t, delay)}
	for _, m := range c.members {
		m.Set(keylimit.NewLimits(limits, keylimit.Environment{Counter: m.Counter, Wall: time.Now}))
	}
	return c
}

// wait decides a request that has one key for each limit, and returns the longest wait among its refusals.
func (c cluster) wait(node int, texts ...string) (longest time.Duration) {
	limits := c.members[node%3].Limits()
	var charges []keylimit.Charge
	for i, e := range limits.Entries {
		charges, _ = e.AppendCharges(charges, e.Hash([]byte(texts[i])), "", 1)
	}
	began := time.Now()
	limits.Decide(c.t.Context(), charges)
	if time.Since(began) > 0 {
		time.Sleep(5 * time.Millisecond) // lets the refunds of an earlier refusal reach their owners
	}
	for _, ch := range charges {
		if !ch.OK {
			longest = max(longest, ch.Retry)
		}
	}
	return longest
}

func limitOf(name string, amounts ...policy.Amount) policy.Limit {
	l := keylimittest.Limit(1)
	l.Name, l.Default.Amounts = name, amounts
	return l
}

func TestEveryNodeReportsTheLongestWaitOfAKeysAmounts(t *testing.T) {
	amounts := []policy.Amount{{Units: 10, Period: time.Minute}, {Units: 10, Period: 12 * time.Hour}}
	for _, row := range []struct {
		name   string
		delay  time.Duration
		strict bool
	}{{"near", time.Millisecond, false}, {"far", 40 * time.Millisecond, false}, {"strict", time.Millisecond, true}} {
		for range 2 {
			slices.Reverse(amounts)
			synctest.Test(t, func(t *testing.T) {
				l := limitOf("per-key", amounts...)
				l.Strict = row.strict
				c := newCluster(t, row.delay, l)
				for i := range 60 { // later iterations are refused from the cache
					if wait := c.wait(i, "a"); wait != 0 && wait < 11*time.Hour || wait == 0 && i > 15 {
						t.Fatalf("%s, %v: request %d has a retry delay of %v", row.name, amounts, i+1, wait)
					}
					time.Sleep(100 * time.Millisecond)
				}
			})
		}
	}
}

func TestCachedRefusalDoesNotHideALimitThatWasExhaustedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, time.Millisecond, limitOf("short", policy.Amount{Units: 1, Period: time.Minute}), limitOf("long", policy.Amount{Units: 2, Period: time.Hour}))
		for k := range 6 { // so that the keys have various owners
			short, long := fmt.Sprint("short", k), fmt.Sprint("long", k)
			c.wait(0, short, long)
			for node := range 3 {
				if wait := c.wait(node, short, long); wait == 0 || wait > 61*time.Second {
					t.Fatalf("with one limit spent, node %d says %v", node, wait)
				}
			}
			if wait := c.wait(1, short+"-other", long); wait != 0 {
				t.Fatalf("refused requests have used up the other limit: %v", wait)
			}
			for node := range 3 {
				if wait := c.wait(node, short, long); wait < 59*time.Minute {
					t.Errorf("with both limits spent, node %d says %v", node, wait)
				}
			}
		}
	})
}

func TestAFloodOfRefusalsRarelyWaitsForTheOtherAmount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, time.Millisecond, limitOf("per-key", policy.Amount{Units: 1, Period: time.Minute}, policy.Amount{Units: 100, Period: time.Hour}))
		waited := 0
		for i := range 3000 {
			began := time.Now()
			c.wait(i, "a")
			if time.Since(began) > 0 {
				waited++
			}
			time.Sleep(time.Millisecond)
		}
		if waited > 150 {
			t.Errorf("%d of 3,000 refusals waited for the owner", waited)
		}
	})
}
