package pace

import (
	"cmp"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/model/epoch"
)

func TestKindOfBudgetOnThreeNodes(t *testing.T) {
	for name, c := range map[string]struct {
		perMinute, typical          int64
		period, burst, tick         time.Duration
		fair, shared, capped, split bool
		want                        Kind
		turns                       bool
	}{
		"written per second":           {perMinute: 60, period: time.Second, shared: true, want: Fast},
		"high limit":                   {perMinute: 6000, fair: true, typical: 1, want: Fast},
		"low limit":                    {perMinute: 60, want: Slow},
		"low limit, fair":              {perMinute: 60, fair: true, want: SlowFair},
		"low limit, variable cost":     {perMinute: 600, fair: true, typical: 10, want: SlowVariableCost},
		"low limit, explicit burst":    {perMinute: 60, burst: time.Minute, fair: true, typical: 1, shared: true, want: Slow},
		"very low limit":               {perMinute: 1, want: Pooled, turns: true},
		"very low, large burst":        {perMinute: 6, burst: 2 * time.Minute, want: Slow, turns: true},
		"a request for each node":      {perMinute: 6, burst: 30 * time.Second, want: Slow, turns: true},
		"very low, short turns":        {perMinute: 6, tick: time.Second, want: Slow, turns: true},
		"very low, fair":               {perMinute: 1, fair: true, want: SlowFair, turns: true},
		"very low, variable cost":      {perMinute: 240, typical: 10, want: SlowVariableCost, turns: true},
		"deep buckets exceed a period": {perMinute: 239, fair: true, typical: 10, want: Pooled, turns: true},
		"very low, two classes":        {perMinute: 1, split: true, want: Slow},
		"shared bucket, high limit":    {perMinute: 6000, shared: true, want: SharedBucket},
		"shared bucket, very low":      {perMinute: 1, shared: true, want: SharedBucket},
		"shared bucket, capped node":   {perMinute: 1, shared: true, capped: true, want: Slow},
	} {
		doc := &epoch.Budget{Burst: cmp.Or(c.burst, enforce.DefaultBurst), Spec: allocator.Spec{
			Budget: allocator.Rate(c.perMinute) * allocator.Unit / 60, Weights: []int64{1, 1, 1}, Classes: make([]allocator.ClassSpec, 1),
		}}
		if c.fair {
			doc.Tenants = []epoch.Tenants{{Fair: &epoch.Fair{}}}
		}
		if c.capped {
			doc.Spec.Caps = [][]allocator.Rate{{1, 1, 1}}
		}
		if c.split {
			doc.Spec.Classes = make([]allocator.ClassSpec, 2)
		}
		size := epoch.Size{Period: cmp.Or(c.period, time.Minute), Typical: c.typical, SharedBucket: c.shared}
		if got := Of(doc, size, cmp.Or(c.tick, 100*time.Millisecond)); got.Kind != c.want || got.TakesTurns() != c.turns {
			t.Errorf("%s: got %+v, want kind %d and turns %v", name, got, c.want, c.turns)
		}
	}
}
