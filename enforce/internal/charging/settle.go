package charging

import (
	"slices"

	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// settleLocked makes the final charges, and leaves the caller with what it has spent of each. An
// outage costs it nothing, not even the call.
func (m *Measurement) settleLocked(e cost.Ending) {
	now, outage, spent := m.now(), false, make([]int64, len(m.tickets))
	for i := range m.tickets {
		spent[i] = m.tickets[i].Request.Cost
	}
	var used llm.Used
	for _, one := range m.gauges {
		outcome := m.endGauge(now, one, e)
		for i := range m.tickets {
			if one.ticket == &m.tickets[i] {
				spent[i] = one.call.Spent
			}
		}
		if countsTokens(&one.tariff.terms) {
			used, outage = one.call.Used, one.call.Outage
			m.learnAsking(one.tariff, outcome)
		}
	}
	if outage {
		m.forgiveFixed(now, m.tickets[:m.common])
		m.forgiveFixed(now, m.own)
		m.tab.Waive()
	}
	eachBudget(m.charges, func(i int) int64 { return spent[i] }, m.tab.Settle)
	m.till.ring(m.tab, m.tickets[0].Request.Name, used)
}

func (m *Measurement) endGauge(now int64, one gauge, e cost.Ending) cost.Outcome {
	one.call.Stranded = m.stranded
	paid, outcome := one.End(now, e)
	one.ticket.Waive(now, paid-one.call.Spent)
	counts := &one.tariff.outcomes[outcome]
	counts.Units.Add(one.call.Spent)
	if counts.Requests.Add(1) == 1 && outcome == cost.Unreported && m.response != nil {
		m.log.Warn("an answer did not state its cost and paid an estimate; further ones are only counted",
			"budget", one.tariff.terms.Budget, "path", m.path, "status", m.response.StatusCode,
			"fix", "check measure and fields; OpenAI's chat streams need ask_usage: true")
	}
	return outcome
}

// forgiveFixed forgives all of those tickets that no gauge measures.
func (m *Measurement) forgiveFixed(now int64, tickets []admit.Ticket) {
	for i := range tickets {
		if t := &tickets[i]; !slices.ContainsFunc(m.gauges, func(one gauge) bool { return one.ticket == t }) {
			t.Waive(now, t.Request.Cost)
		}
	}
}
