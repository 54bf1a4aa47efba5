package keylimit

import (
	"sync"
	"sync/atomic"
)

// Result is the outcome of checking one request against one limit.
type Result uint8

// The results.
const (
	Admitted   Result = iota
	Refused           // the key has exhausted its limit, or the cost exceeds the limit
	Blocked           // the key is blocked
	NoMajority        // the limit is strict, and no majority confirmed the count
	TableFull         // the limit is strict, and the table had no space for a new key
	Shadowed          // refused for one of the four reasons above, but admitted because of shadow mode
	Results           // the number of results
)

// String returns the result's name in metrics.
func (r Result) String() string {
	return [Results]string{"admitted", "refused", "blocked", "no-majority", "table-full", "shadowed"}[r]
}

// Counts holds the number of requests of one limit, by result. It excludes requests that this limit
// admitted but that another limit or a budget refused.
type Counts [Results]atomic.Int64

// Registry holds the request counters of each limit by name, so that they survive configuration
// changes. The zero value is ready to use.
type Registry struct{ byName, unknownPlans sync.Map }

// Of returns the request counters of a limit. A nil Registry returns new counters on each call.
func (r *Registry) Of(limit string) *Counts {
	if r == nil {
		return &Counts{}
	}
	counts, _ := r.byName.LoadOrStore(limit, &Counts{})
	return counts.(*Counts)
}

// Refusals is notified of every refused key, including refusals in shadow mode.
type Refusals interface {
	// Refused is called on the request path, so it must be fast. text is the plaintext key. It may
	// have any length, and must not be retained. It must be treated as a secret unless public is
	// set, as it is for the name of a team.
	Refused(e *Entry, key uint64, text []byte, public bool)
}

// Report counts a decided request. text is read only if the request was not admitted.
func (e *Entry) Report(r Result, key Key, text []byte, public bool) {
	if e.Counts[r].Add(1); e.Stated {
		e.RecordStatement(key)
	}
	if r != Admitted && e.env.Refusals != nil {
		e.env.Refusals.Refused(e, key.ID, text, public)
	}
}
