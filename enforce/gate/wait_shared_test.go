package gate_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// newModelWaitingGate returns a waitingGate that also charges the tokens of language model calls.
func newModelWaitingGate(t *testing.T, limiter enforce.LimiterConfig) *waitingGate {
	return newWaitingGate(t, limiter, gate.Config{Wait: time.Hour, Charges: []gate.Charge{
		{Budget: "origin", Class: "all", Rule: cost.Rule{Cost: 1, Max: 10_000, Measure: cost.Tokens, Estimate: cost.ByModel}},
	}})
}

// join gives the limiter a shared bucket that holds one minute's capacity, and deposits tokens in
// it.
func (p *waitingGate) join(tokens int64) {
	const rate, capacity = 10 * int64(allocator.Unit), 600 * int64(allocator.Unit)
	s := p.limiter.Savings()
	s.SetRoom(p.now(), &sharedbucket.Capacity{Own: capacity, Parts: []int64{capacity}})
	s.Advise(0, sharedbucket.Advice{Whole: capacity, Period: time.Minute, Most: capacity, Rate: rate, All: rate})
	s.Deposit(p.now(), 0, tokens*int64(allocator.Unit))
}

func (p *waitingGate) chat(t *testing.T, team string, maxTokens int) time.Duration {
	body := fmt.Sprintf(`{"model":"m","max_tokens":%d,"messages":[]}`, maxTokens)
	r, w, began := httptest.NewRequest(http.MethodPost, "/v1/chat/completions?"+team, strings.NewReader(body)), httptest.NewRecorder(), time.Now()
	r.Header.Set("X-Team", team)
	r.Header.Set("Content-Type", "application/json")
	p.ServeHTTP(w, r)
	if w.Code != http.StatusOK {
		t.Errorf("%s got %d: %s", team, w.Code, w.Body)
	}
	return time.Since(began)
}

func TestALargeCallWaitingForASharedBucketBlocksNoSmallOne(t *testing.T) {
	for _, fair := range []*tenant.FairConfig{nil, {}} {
		synctest.Test(t, func(t *testing.T) {
			p := newModelWaitingGate(t, enforce.LimiterConfig{Fair: []*tenant.FairConfig{fair}})
			p.join(100)
			p.clients.Go(func() {
				if took := p.chat(t, "docs", 400); took < 20*time.Second || took > time.Minute {
					t.Errorf("fair %v: the large call took %v", fair != nil, took)
				}
			})
			for _, team := range []string{"search", "docs"} {
				time.Sleep(time.Second)
				if took := p.chat(t, team, 1); took > time.Second {
					t.Errorf("fair %v: a small call of %s took %v", fair != nil, team, took)
				}
			}
			p.clients.Wait()
		})
	}
}

func TestTeamsThatWaitTakeTurnsByTokensAndNotByCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newModelWaitingGate(t, enforce.LimiterConfig{})
		p.join(0)
		for team, tokens := range map[string]int{"long": 300, "short": 100} {
			for range 12 {
				p.clients.Go(func() { p.chat(t, team, tokens) })
			}
		}
		p.clients.Wait()
		if first := strings.Join(p.reached[:12], " "); strings.Count(first, "short") < 8 {
			t.Errorf("the first were %s", first)
		}
	})
}
