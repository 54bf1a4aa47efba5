package config

import (
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/model/epoch"
)

func (a *Adapt) inEpoch() epoch.Adapt {
	if a == nil {
		return epoch.Adapt{}
	}
	return epoch.Adapt{MinPPM: int64(a.Min), Latency: a.Latency}
}

func (k *checker) adapt(path string, a *Adapt) {
	if a == nil {
		return
	}
	between(k.Report, path+".min", a.Min, Whole/1000, Whole*99/100, "write 5%")
	if a.Latency != 0 {
		between(k.Report, path+".latency", a.Latency, time.Millisecond, epoch.MaxAdaptLatency, "write 500ms, or remove it to have it measured")
	}
}

// adapting warns if a budget has adapt, which lowers its limit when the origin is overloaded, but
// no listener in the file sees the origin's responses. This is not an error, because another node's
// listeners or a Go program may report the responses.
func (d *linter) adapting() {
	c := d.c
	if len(c.Listeners)+len(c.Envoy) == 0 {
		return
	}
	for i, b := range c.Budgets {
		watches := func(l Listener) bool { return l.watches(b.Name) }
		if b.Adapt != nil && !slices.ContainsFunc(c.Listeners, watches) {
			d.warnf(fmt.Sprintf("budgets[%d].adapt", i), "no listener in this file sees the origin's responses, so the entire limit stays in force unless another node or a Go program reports them; "+
				"give a listener of this budget backends, and a probe.path if no requests pass through it")
		}
	}
}

// watches reports whether the listener proxies requests that are charged to the budget, and so can
// observe the backend's responses to them.
func (l *Listener) watches(budget string) bool {
	names := func(c Charge) bool { return c.Budget == budget }
	proxies := len(l.Backends) > 0
	return proxies && (slices.Contains(l.charged(), budget) || l.hasCharge(names))
}

// hasCharge reports whether a charge of the listener, of a backend or of a rule matches.
func (l *Listener) hasCharge(matches func(Charge) bool) bool {
	return slices.ContainsFunc(l.Charges, matches) || slices.ContainsFunc(l.BackendCharges(), matches) ||
		slices.ContainsFunc(l.Rules, func(r ClassRule) bool { return slices.ContainsFunc(r.Charges, matches) })
}
