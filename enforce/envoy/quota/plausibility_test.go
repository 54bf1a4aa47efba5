package quota

import (
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/envoyproxy/go-control-plane/envoy/service/rate_limit_quota/v3"

	"github.com/subak-io/subak/allocator"
)

func TestAnEnvoysReportIsCappedToAPlausibleCount(t *testing.T) {
	const limit, span = 1000, 15 // units a second, and seconds with an assignment
	for name, c := range map[string]struct {
		shadow, first bool
		allowed       uint64
		cut, alarm    bool
	}{
		"what its quota allowed":      {allowed: 100},
		"another node's quota":        {first: true, allowed: 5 * limit},
		"more than the limit":         {allowed: 50 * limit, cut: true, alarm: true},
		"a fallback":                  {first: true, allowed: 50 * limit, cut: true},
		"more than any fallback":      {first: true, allowed: 1 << 40, cut: true, alarm: true},
		"shadow mode after a restart": {shadow: true, first: true, allowed: 50 * limit},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var cuts []Cut
				l := serveWith(t, Config{Shadow: c.shadow}, func(d *Deps) {
					d.Limit = func(string) allocator.Rate { return limit * allocator.Unit }
					d.OnCut = func(c Cut) { cuts = append(cuts, c) }
				})
				stream := l.open(t)
				go func() {
					for _, err := stream.Recv(); err == nil; _, err = stream.Recv() {
					}
				}()
				report := func(allowed, denied uint64) {
					if err := stream.Send(&pb.RateLimitQuotaUsageReports{
						Domain: "edge", BucketQuotaUsages: []*pb.RateLimitQuotaUsageReports_BucketQuotaUsage{usage(high, allowed, denied)},
					}); err != nil {
						t.Fatal(err)
					}
					time.Sleep(time.Second)
				}
				for i := 0; i < span && !c.first; i++ {
					report(0, 100)
				}
				report(c.allowed, 0)
				l.mu.Lock()
				defer l.mu.Unlock()
				if cut := l.planner.counters.cut > 0; cut != c.cut || len(cuts) > 0 != c.alarm {
					t.Fatalf("cut: %v; OnCut got %+v", cut, cuts)
				}
				if c.alarm && (cuts[0].Reported <= cuts[0].Believed || cuts[0].Believed > span*limit) {
					t.Errorf("OnCut got %+v", cuts[0])
				}
			})
		})
	}
}
