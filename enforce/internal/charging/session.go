package charging

import (
	"net/http"

	"github.com/subak-io/subak/enforce/internal/proxy"
	"github.com/subak-io/subak/internal/gateway/llm"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

var errSpent = &proxy.Cut{Counts: proxy.CutByCharge, Why: "the session has spent what its key had left"}

// payTurnsLocked charges the usage of a WebSocket session to its key limits after each turn of the
// conversation. A session is admitted only once, and could otherwise spend many times a team's
// monthly limit. The message that exhausts a limit is still delivered, since it is paid for. The
// next message aborts the session, and the result is then false.
func (m *Measurement) payTurnsLocked() bool {
	if m.keys == nil || m.response.StatusCode != http.StatusSwitchingProtocols {
		return true
	}
	if m.overdrawn {
		m.x.Cut(errSpent)
		return false
	}
	for _, one := range m.meters {
		if used := one.call.Usage; used != m.turns && used != (llm.Usage{}) {
			m.turns = used
			eachBudget(m.charges, func(i int) int64 { return m.tickets[i].Request.Cost }, m.keys.Settle)
			m.keys.Settle(policy.Priced, m.costMeter.priceOf(&used))
			m.overdrawn = m.keys.Exhausted()
		}
	}
	return true
}
