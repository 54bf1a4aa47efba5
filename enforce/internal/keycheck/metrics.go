package keycheck

import (
	"slices"

	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/keylimit"
)

// metrics counts a request and its result at each of its limits.
type metrics struct{ *ledger }

func (ld *ledger) metrics() metrics { return metrics{ld} }

// countMatches counts a request once at each of its limits, in its first attempt.
func (m metrics) countMatches(attempt *Attempt) {
	if m.Counted || attempt.IsRetry() && !attempt.Alone {
		return
	}
	m.Counted = true
	var last *limit
	for i := range m.items {
		it := &m.items[i]
		// Several descriptors of one Envoy call are one request, but each call of a batch is a request.
		repeats := it.limit == last && m.calls == 0
		onlyReportsCost := it.cost.Units == 0 && it.cost.Done > 0
		if it.Recent != nil && !it.outgoing && !repeats && !onlyReportsCost {
			it.Recent.All.Add()
		}
		last = it.limit
	}
}

// report updates the metrics of the limits that refused the request. It updates those of the other
// limits only if the request was admitted.
func (m metrics) report(admitted bool) {
	for i := range m.items {
		it, result := &m.items[i], keylimit.Refused
		switch why := m.refusalOf(it); {
		case why == cause.None && !admitted, it.outgoing && m.reported(i, why):
			continue
		case why == cause.None:
			result = keylimit.Admitted
		case it.Shadow || m.Shadow:
			result = keylimit.Shadowed
		case why == cause.Blocked:
			result = keylimit.Blocked
		case (why == cause.NoMajority || why == cause.NoOwner) && !m.hungUp:
			result = keylimit.NoMajority
		case why == cause.TableFull:
			result = keylimit.TableFull
		}
		if it.classes != nil || result != keylimit.Admitted {
			it.ReportClass(result, it.key, it.class)
		}
		m.countEmptyKey(it, result)
		it.RecordPlan(it.plan)
		it.Report(result, it.key, m.text[it.text.from:it.text.to], it.team || it.listed)
	}
}

// reported reports whether the metrics already include the request for the new version of a limit,
// while a configuration change is pending and both versions are checked. at is the index of the
// item for the old version.
func (m metrics) reported(at int, why cause.Cause) bool {
	return slices.ContainsFunc(m.items[:at], func(it item) bool {
		return it.Outgoing == m.items[at].Entry && (why == cause.None || m.refusalOf(&it) != cause.None)
	})
}

// countEmptyKey counts a refusal of the empty key.
func (m metrics) countEmptyKey(it *item, result keylimit.Result) {
	switch {
	case result != keylimit.Refused || it.text.from < it.text.to || it.Recent == nil:
	case m.noPreflight:
		it.Recent.EmptyRefused.Add()
	default:
		it.Recent.MaybePreflights.Add()
	}
}
