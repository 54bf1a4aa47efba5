package frontend

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

// snippetFault is a reason to generate a proxy's files again.
type snippetFault int

const (
	abandonsChecks snippetFault = iota
	otherKeyLimits
	cannotAsk
	snippetFaults // the number of faults
)

// describe returns the alarm's fault, and how long the alarm outlasts the fault's latest sign. That is
// short for a fault that shows in every poll for quotas.
func (f snippetFault) describe() (_ fault.Fault, lasts time.Duration) {
	switch f {
	case abandonsChecks:
		return fault.Fault{
			What: "a proxy gives up on checks before the node has decided them, so requests over a limit may pass",
			Fix: "run subak snippet again, or copy the files from the proxy's guide again, and reload the proxy. " +
				"They wait 1.5 s, and state that in the check's URL as ?timeout=1500ms. The alarm ends 10 minutes after the last such check",
		}, 10 * time.Minute
	case otherKeyLimits:
		return fault.Fault{
			What: "a proxy's snippet was written for other key limits, so some may not apply there",
			Fix:  "run subak snippet again, add the lines that it names, and reload the proxy",
		}, 10 * time.Second
	case cannotAsk:
		return fault.Fault{
			What: "a proxy with quotas refuses requests without asking its node, so pages and batches break far below the limit",
			Fix:  "run subak snippet again, also with --lua if you have copied the module, use the lines that it names, and reload the proxy",
		}, 10 * time.Second
	}
	panic(fmt.Sprintf("frontend: snippet fault %d has no description", f))
}

// snippetAlarm holds the recent faults of one listener's proxies. It is safe for concurrent use.
type snippetAlarm struct {
	until [snippetFaults]atomic.Int64 // on the lease clock; 0 if the fault was never seen
}

// raise records a sign of a fault.
func (a *snippetAlarm) raise(f snippetFault, now int64) {
	_, lasts := f.describe()
	a.until[f].Store(now + int64(lasts))
}

// problems describes the recent faults.
func (a *snippetAlarm) problems(now int64) (all []fault.Fault) {
	for f := range snippetFaults {
		if until := a.until[f].Load(); until != 0 && now < until {
			problem, _ := f.describe()
			all = append(all, problem)
		}
	}
	return all
}

// snippetAlarms reports the proxies whose files are outdated. The caller holds the manager's lock.
func (m *Manager) snippetAlarms() []api.Alarm {
	problems := m.deps.credentials.problems(m.deps.Now())
	for _, d := range m.listeners {
		for _, f := range d.kind.outdated.problems(d.kind.deps.Now()) {
			problems = append(problems, f.WithPrefix("at listener %s, ", d.kind.cfg.Name))
		}
	}
	return api.AlarmOf(api.AlarmSnippet, problems...)
}
