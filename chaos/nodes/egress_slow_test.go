//go:build slow

package nodes

import (
	"sync"
	"testing"
	"time"
)

func TestASmallResponseIsQuickBesideDownloadsAtAnotherNode(t *testing.T) {
	for name, tc := range map[string]struct{ classes, first string }{
		"two classes":     {twoClasses, "first"},
		"one class":       {oneClass, "batch"},
		"fair":            {oneClass + ", tenants: {fair: true}", "batch"},
		"a small reserve": {"classes: [{name: first, reserve: 2%}, {name: batch, reserve: 98%}]", "first"},
	} {
		t.Run(name, func(t *testing.T) {
			withEgress(t, tc.classes, tc.first, func(c egressCluster) {
				batch, small := c.download("batch", 0, 0), new(received)
				c.wantWithin(500*time.Millisecond, 2, 50*kB, small) // before any bucket has filled
				time.Sleep(5 * time.Second)
				_, sum := ratesDuring(func() {
					for range 10 { // the first is the first response that this node sends
						c.wantWithin(500*time.Millisecond, 1, 50*kB, small)
						time.Sleep(730 * time.Millisecond)
					}
				}, batch, small)
				c.wantLimitInUse(sum, 7*time.Second)
			})
		})
	}
}

func TestAStreamOfSmallResponsesIsQuickBesideDownloads(t *testing.T) {
	for name, tc := range map[string]struct{ classes, first string }{"two classes": {twoClasses, "first"}, "one class": {oneClass, "batch"}} {
		t.Run(name, func(t *testing.T) {
			withEgress(t, tc.classes, tc.first, func(c egressCluster) {
				batch, small := c.download("batch", 0, 0), new(received)
				time.Sleep(5 * time.Second)
				var visitors sync.WaitGroup
				_, sum := ratesDuring(func() {
					for range 600 { // 3 MB/s
						visitors.Go(func() { c.wantWithin(500*time.Millisecond, 1, 50*kB, small) })
						time.Sleep(time.Second / 60)
					}
				}, batch, small)
				visitors.Wait()
				c.wantLimitInUse(sum, 10*time.Second)
			})
		})
	}
}

func TestANamedTenantGetsItsByteLimitAndDelaysNoOtherTenant(t *testing.T) {
	for name, machines := range map[string][]int{"at one node": {0, 0, 0}, "at all nodes": {0, 1, 2}} {
		t.Run(name, func(t *testing.T) {
			withEgress(t, oneClass+", tenants: {fair: true, named: [{name: slow, limit: 1MB/s}]}", "batch", func(c egressCluster) {
				slow := c.download("slow", machines...)
				time.Sleep(3 * time.Second)
				_, alone := ratesOver(10*time.Second, slow)
				c.wantRate("the limited tenant alone", alone, 900*kB, 1100*kB)
				c.wantWithin(100*time.Millisecond, 0, 500*kB, new(received))
				other := c.download("other", 0)
				time.Sleep(3 * time.Second)
				rates, sum := ratesOver(10*time.Second, slow, other)
				c.wantRate("the limited tenant beside another", rates[0], 900*kB, 1100*kB)
				c.wantLimitInUse(sum, 10*time.Second)
			})
		})
	}
}

func TestAFairByteBudgetIsDividedByTenantAndWeight(t *testing.T) {
	for name, tc := range map[string]struct {
		tenant  string
		machine int
		want    int64
	}{
		"at one node":      {"light", 0, 5 * mB},
		"at two nodes":     {"light", 1, 5 * mB},
		"with a weight":    {"heavy", 0, 7500 * kB},
		"weight elsewhere": {"heavy", 1, 7500 * kB},
	} {
		t.Run(name, func(t *testing.T) {
			withEgress(t, oneClass+", tenants: {fair: true, named: [{name: heavy, weight: 3}]}", "batch", func(c egressCluster) {
				many, one := c.download("many", 0, 0, 0, 0, 0, 0, 0, 0), c.download(tc.tenant, tc.machine)
				time.Sleep(5 * time.Second)
				rates, sum := ratesOver(5*time.Second, many, one)
				c.wantRate("one connection beside eight", rates[1], tc.want*9/10, tc.want*11/10)
				c.wantLimitInUse(sum, 5*time.Second)
			})
		})
	}
}
