package keylimit

import (
	"sync"
	"sync/atomic"
)

// Result is what one limit made of one request.
type Result uint8

// The results.
const (
	Admitted   Result = iota
	Refused           // the key has spent its limit, or the cost is above it
	Blocked           // the key may use nothing
	NoMajority        // the limit is strict, and no majority confirmed the count
	TableFull         // the limit is strict, and there was no room for a new key
	Shadowed          // one of the four above, had the limit not been in shadow mode
	Results           // their number
)

// String returns the result's name in metrics.
func (r Result) String() string {
	return [Results]string{"admitted", "refused", "blocked", "no-majority", "table-full", "shadowed"}[r]
}

// Counts are the requests of one limit, by result. A request that something else refused is not
// among them.
type Counts [Results]atomic.Int64

// Registry keeps the counts of limits through changes of the configuration. The zero value is ready.
type Registry struct{ byName, unknownPlans sync.Map }

// Of returns the counts of a limit. A nil Tally returns new ones.
func (t *Registry) Of(limit string) *Counts {
	if t == nil {
		return &Counts{}
	}
	counts, _ := t.byName.LoadOrStore(limit, &Counts{})
	return counts.(*Counts)
}

// Refusals hears of the keys that were refused, also in shadow mode.
type Refusals interface {
	// Refused is called on the path of requests, so it must be fast. text is the key as a person
	// writes it. It may be of any length, and must not be kept. It may be a secret, unless
	// public is set, as for the name of a team.
	Refused(e *Entry, key uint64, text []byte, public bool)
}

// Report counts a decided request. text is read only if the request was not admitted.
func (e *Entry) Report(r Result, key Key, text []byte, public bool) {
	e.Counts[r].Add(1)
	if r != Admitted && e.env.Refusals != nil {
		e.env.Refusals.Refused(e, key.ID, text, public)
	}
}
