package refusals

import (
	"cmp"
	"maps"
	"slices"

	"github.com/subak-io/subak/internal/admin/overview"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/node/keyadmin"
)

// keysReported is the number of keys of one limit that get their own cells.
const keysReported = 5

// keyTraffic is the traffic of one key limit.
type keyTraffic struct {
	results map[string]float64 // by cause; "" for admitted requests
	refused float64            // in shadow mode too
	keys    map[uint64]float64
}

func (t *tally) addKeyLimits() {
	all := map[string]*keyTraffic{}
	for c, rate := range t.rates {
		if c.source < keyResults {
			continue
		}
		if all[c.Budget] == nil {
			all[c.Budget] = &keyTraffic{results: map[string]float64{}, keys: map[uint64]float64{}}
		}
		l := all[c.Budget]
		switch c.source {
		case keyResults:
			l.results[c.Cause] = rate
		case keyRefusals:
			l.refused = rate
		default:
			l.keys[c.key] = rate
		}
	}
	for name, l := range all {
		requests := l.requests()
		t.limits = append(t.limits, requests)
		if t.deps.Embedded { // a program's calls reach no listener
			t.arrived += requests.Refused
		}
		if l.refused == 0 {
			continue
		}
		if facts, ok := t.deps.Keys.FactsOf(name); ok {
			t.addKeyCells(name, facts, l)
		}
	}
}

func (l *keyTraffic) requests() (sum api.Rates) {
	for cause, rate := range l.results {
		if cause == "" || cause == keylimit.Shadowed.String() {
			sum.Admitted += rate
		} else {
			sum.Refused += rate
		}
	}
	return sum
}

// mainCause returns the most frequent cause, apart from the given refusals of blocked keys.
func (l *keyTraffic) mainCause(blocked float64) string {
	cause, most := overview.CauseKeyLimit, l.results[keylimit.Refused.String()]
	for _, result := range []keylimit.Result{keylimit.Blocked, keylimit.NoMajority, keylimit.TableFull} {
		rate := l.results[result.String()]
		if result == keylimit.Blocked {
			rate -= blocked
		}
		if rate > most {
			cause, most = result.String(), rate
		}
	}
	return cause
}

// addKeyCells adds cells for the most refused keys, and one for the rest.
func (t *tally) addKeyCells(name string, facts keyadmin.LimitFacts, l *keyTraffic) {
	requests := l.requests()
	rest := overview.Cell{
		Subject: overview.Subject{Kind: api.OfKeyLimit, Name: name}, Allowed: facts.Allowed, Refused: l.refused, Offered: requests.Admitted + requests.Refused,
		Shadow: facts.Shadow || l.results[keylimit.Shadowed.String()] > requests.Refused,
	}
	if facts.IsRule { // a rule counts only its refusals, and also those of a listener in shadow mode
		rest.Offered, rest.Shadow = t.arrived, facts.Shadow || !t.callsRefused
	}
	hashes := slices.SortedFunc(maps.Keys(l.keys), func(a, b uint64) int { return cmp.Or(cmp.Compare(l.keys[b], l.keys[a]), cmp.Compare(a, b)) })
	var blocked float64
	reported := keysReported
	if t.focus == (question{rest.Subject, true}) {
		reported = api.RefusedKeysMax
	}
	for _, hash := range hashes[:min(len(hashes), reported)] {
		key, cell := facts.OfKey(hash, overview.Span), rest
		cell.Key = overview.Key{Fingerprint: key.Fingerprint, Text: key.Text, Empty: key.Empty, Listed: key.Listed}
		cell.Allowed, cell.Refused, cell.Cause = key.Allowed, l.keys[hash], l.mainCause(l.results[keylimit.Blocked.String()])
		if key.Blocked {
			cell.Cause = overview.CauseBlocked
			blocked += cell.Refused
		}
		t.cells = append(t.cells, byClass(cell, key.Classes)...)
		rest.Refused -= cell.Refused
	}
	rest.Cause = l.mainCause(blocked)
	if overview.Notable(rest.Refused, l.refused) {
		t.cells = append(t.cells, rest)
	}
}

// byClass divides a key's refusals among its classes. Those are counted only once the key is watched, so they
// give the proportions, and not the rate.
func byClass(cell overview.Cell, classes []api.ClassRates) (cells []overview.Cell) {
	var refused float64
	for _, c := range classes {
		refused += c.Refused
	}
	if refused == 0 {
		return []overview.Cell{cell}
	}
	for _, c := range classes {
		if c.Refused > 0 {
			own, scale := cell, cell.Refused/refused
			own.Class, own.Refused, own.Offered = c.Name, scale*c.Refused, scale*(c.Admitted+c.Refused)
			cells = append(cells, own)
		}
	}
	return cells
}
