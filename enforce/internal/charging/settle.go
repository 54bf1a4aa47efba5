package charging

import (
	"slices"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// settleLocked makes the final charges to the budgets, and charges the caller's limits for the
// actual usage. After a backend outage the caller pays nothing, not even the fixed cost per
// request.
func (m *Measurement) settleLocked(e cost.Ending) {
	now, outage, spent := m.now(), false, make([]int64, len(m.tickets))
	for i := range m.tickets {
		spent[i] = m.tickets[i].Request.Cost
	}
	var used llm.Usage
	for _, one := range m.meters {
		outcome := m.endMeter(now, one, e)
		for i := range m.tickets {
			if one.ticket == &m.tickets[i] {
				spent[i] = one.call.Spent
			}
		}
		if countsTokens(&one.variable.terms) {
			used, outage = one.call.Usage, one.call.Outage
			m.updateUsageSupport(one.variable, outcome)
		}
	}
	if outage {
		m.waiveFixed(now, m.tickets[:m.common])
		m.waiveFixed(now, m.backendTickets)
		m.keys.Waive()
	}
	eachBudget(m.charges, func(i int) int64 { return spent[i] }, m.keys.Settle)
	if m.pricer != nil {
		m.pricer.Settle(m.keys, m.tickets[0].Request.Name, used)
	}
}

func (m *Measurement) endMeter(now int64, one chargeMeter, e cost.Ending) cost.Outcome {
	one.call.Interrupted = m.interrupted
	paid, outcome := one.End(now, e)
	one.ticket.Waive(now, paid-one.call.Spent)
	counts := &one.variable.outcomes[outcome]
	counts.Units.Add(one.call.Spent)
	counts.Requests.Add(1)
	reportsLater := m.llmRequest != nil && m.llmRequest.Background
	if outcome == cost.Unreported && m.response != nil && !reportsLater && !one.variable.warned.Swap(true) {
		m.log.Warn("a response did not report its cost and was charged an estimate; further cases are only counted",
			"budget", one.variable.terms.Budget, "path", m.path, "status", m.response.StatusCode,
			"fix", "check measure and fields; OpenAI's chat streams need ask_usage: true")
	}
	return outcome
}

// waiveFixed waives the caller's charge for each ticket that has a fixed cost, and therefore no
// meter.
func (m *Measurement) waiveFixed(now int64, tickets []admit.Ticket) {
	for i := range tickets {
		if t := &tickets[i]; !slices.ContainsFunc(m.meters, func(one chargeMeter) bool { return one.ticket == t }) {
			t.Waive(now, t.Request.Cost)
		}
	}
}
