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
	if m.tab == nil || m.response.StatusCode != http.StatusSwitchingProtocols {
		return true
	}
	if m.overdrawn {
		m.x.Cut(errSpent)
		return false
	}
	for _, one := range m.gauges {
		if used := one.call.Used; used != m.turns && used != (llm.Used{}) {
			m.turns = used
			eachBudget(m.charges, func(i int) int64 { return m.tickets[i].Request.Cost }, m.tab.Settle)
			m.till.charge(m.tab, &used)
			m.overdrawn = m.tab.Exhausted()
		}
	}
	return true
}

// charge makes the keys pay for what was used so far. Only ring books it.
func (t *Till) charge(tab *keycheck.Tab, u *llm.Used) {
	if t == nil || t.price == nil {
		return
	}
	var sum pricing.Sum
	tokens := tokensOf(u)
	for _, part := range t.price.Of(&tokens, pricing.TierOf(u.Tier)) {
		sum = sum.Plus(part)
	}
	tab.Settle(policy.Priced, sum.Up())
}
