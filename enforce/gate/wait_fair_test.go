package gate_test

import (
	"math"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// The node is one of three, and starts with a full bucket for a fairly shared limit of 60,000
// tokens a minute. Requests also pay a second budget, counted in calls, which has ample capacity
// and no fair sharing.
func TestABatchThatDrainsAFairBucketHoldsUpNoSmallTeamBesideAPlainBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate, capacity, each = 333 * allocator.Unit, 57 * 333 * int64(allocator.Unit), 100
		p := newWaitingGate(t, enforce.LimiterConfig{Burst: time.Second}, gate.Config{Wait: time.Hour})
		tokens := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, Cores: 1, LargestCost: 1000, Fair: []*tenant.FairConfig{{}}}, 0)
		for _, l := range []*enforce.Limiter{p.limiter, tokens} {
			l.Schedule().Set(0, []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{rate}}})
		}
		s := tokens.Savings()
		s.SetRoom(0, &sharedbucket.Capacity{Own: capacity, Parts: []int64{capacity}})
		s.Advise(0, sharedbucket.Advice{Whole: 3 * capacity, Period: time.Minute, Most: capacity, Rate: int64(rate), All: 3 * int64(rate), Dry: true})
		s.Deposit(0, 0, capacity)
		p.cfg.Charges = []gate.Charge{{Budget: "tokens", Class: "all", Rule: cost.Rule{Cost: each}}}
		both, err := p.Renew(p.cfg, append(p.budgets(), gate.Budgets{{Name: "tokens", Classes: []string{"all"}, Limiter: tokens}}...))
		if err != nil {
			t.Fatal(err)
		}
		defer both.Close()
		p.Gate = both

		time.Sleep(time.Second)
		p.batch(t, numbered(0, 333), http.StatusOK)
		for i := range 30 {
			time.Sleep(time.Second)
			if status, took := p.do(t.Context(), p.Gate, "small", "/small"); status != http.StatusOK || took > 0 {
				t.Errorf("call %d of the small team got %d after %v", i, status, took)
			}
		}
		p.clients.Wait()
		if left, _ := s.Level(p.now(), 0); left > sharedbucket.ReserveRequests*1000*int64(allocator.Unit) {
			t.Errorf("the batch has waited with %d micro-units in the bucket", left)
		}
	})
}
