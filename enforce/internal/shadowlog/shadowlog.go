// Package shadowlog delays a request's line of the access log until shadow mode has predicted its outcome.
// It is not part of package tokenwait, because enforce/limit must not depend on the access log.
package shadowlog

import (
	"strings"

	"github.com/subak-io/subak/enforce/internal/tokenwait"
	"github.com/subak-io/subak/internal/accesslog"
)

// Write writes the line once the outcome of p is known, or now if p is nil. It does not retain entry.
func Write(log *accesslog.Log, entry *accesslog.Entry, p *tokenwait.Prediction) {
	if p == nil {
		log.Write(entry)
		return
	}
	e := *entry
	for _, text := range []*string{&e.Domain, &e.Tenant, &e.Key, &e.KeyPlan} { // Envoy's service reuses their memory
		*text = strings.Clone(*text)
	}
	p.Then(func() {
		if t, source := p.Refusal(); t != nil && e.Decision == accesslog.Admitted {
			e.Decision, e.Cause = accesslog.Shadowed, t.Cause().String()
			e.Budget, e.Class = source.Budget, source.Class
			e.Tenant, e.Cost = t.Request.Name, t.Request.Cost
		}
		if log.Records(e.Decision, e.Waited) {
			log.Write(&e)
		}
	})
}
