package charging

import (
	"net/http"

	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/proxy"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

var errSpent = &proxy.Cut{Counts: proxy.CutByCharge, Why: "the session has spent what its key had left"}

// payTurnsLocked makes the keys of a WebSocket session pay as it goes. A session is admitted once,
// and could otherwise outspend a team's month many times. It returns false if it has cut the
// session: not with the message that spent the rest, which is paid for, but with the next.
func (m *Measurement) payTurnsLocked() bool {
	if m.hold == nil || m.response.StatusCode != http.StatusSwitchingProtocols {
		return true
	}
	if m.overdrawn {
		m.x.Cut(errSpent)
		return false
	}
	for _, one := range m.meters {
		if used := one.call.Usage; used != m.turns && used != (llm.Usage{}) {
			m.turns = used
			eachBudget(m.charges, func(i int) int64 { return m.tickets[i].Request.Cost }, m.hold.Settle)
			m.costMeter.chargeSoFar(m.hold, &used)
			m.overdrawn = m.hold.Exhausted()
		}
	}
	return true
}

// chargeSoFar makes the keys pay for what was used so far. Only ring books it.
func (t *CostMeter) chargeSoFar(hold *keycheck.Tab, u *llm.Usage) {
	if t == nil || t.price == nil {
		return
	}
	var sum pricing.Sum
	tokens := tokensOf(u)
	for _, part := range t.price.Costs(&tokens, pricing.TierOf(u.Tier)) {
		sum = sum.Plus(part)
	}
	hold.Settle(policy.Priced, sum.CeilMicro())
}
