package scaffold

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/internal/config"
)

// checkUnits refuses a limit in bytes, tokens or milliseconds, because the file would count each request as
// one of them. The callers of the limit API state their costs.
func (p *plan) checkUnits() error {
	for _, question := range []string{Each, Limit} {
		amount := p.answers.get(question)
		if unit := config.MeasuredUnit(amount); unit != "" && p.answers.Applies(question) && !p.job.limitAPI {
			return &AnswerError{question, fmt.Sprintf("is in %s, but the job %s counts requests here", unit, p.job.Name), p.unitFix(question, amount, unit)}
		}
	}
	return nil
}

func (p *plan) unitFix(question, amount, unit string) string {
	switch {
	case unit == "tokens" && p.job.gateway:
		return "write it as --" + Tokens
	case unit == "tokens" && question == Limit:
		return "for a language model, write --job gateway --tokens " + singleQuote(amount)
	case unit == "tokens":
		return "for a language model, write --job gateway, and add a key limit to its file: {name: per-team, per: {tenant: true}, limit: " + amount + "}"
	}
	start := "leave it out"
	if p.answers.wants(Proxy) {
		start = "only the node's own proxy sees responses, so leave it out, and run without --" + Proxy
	}
	var rate config.Limit
	isQuota := rate.UnmarshalText([]byte(amount)) != nil || question == Each && rate.Period > time.Minute
	bandwidth := unit == "bytes" && !isQuota
	switch {
	case bandwidth && question == Each:
		return fmt.Sprintf("%s; then add {name: bandwidth, limit: 10GB/s, tenants: {each: %s per node}} to budgets, and egress: {budget: bandwidth} and %s to the listener. "+
			"That holds at each node", start, amount, p.tenantOfEach())
	case bandwidth:
		return fmt.Sprintf("%s; then add {name: bandwidth, limit: %s} to budgets, and egress: {budget: bandwidth} to the listener", start, amount)
	case question == Each:
		return fmt.Sprintf("%s; then write it as the key limit's amount in %s, and follow subak config check", start, SharedFile)
	}
	return fmt.Sprintf("%s; then add {name: work, limit: %s} to budgets, and %s", start, amount, config.MeasuringFix(config.Target{Budget: "work"}, unit))
}

// tenantOfEach returns the listener's field that makes the keys of --each its tenants.
func (p *plan) tenantOfEach() string {
	if p.answers.Applies(KeyHeader) {
		return "tenant: {header: " + scalar(p.answers.get(KeyHeader)) + "}"
	}
	return "tenant: {client: true}"
}
