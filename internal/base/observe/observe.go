// Package observe is what a node sees of its frontends and limits, for the views that operators read.
//
// counter.go counts the requests that a rule or limit matches.
package observe

import (
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/base/forwarding"
)

// Frontend is a listener. An Envoy frontend and the limit API have some of the methods. All methods are safe for concurrent use.
type Frontend interface {
	// Decisions visits the frontend's cumulative counts of requests. It may visit a Decision several times.
	Decisions(visit func(Decision, int64))
	Rules() Rules
	// Faults describes the problems of the frontend's backends.
	Faults() []fault.Fault
	// SharedAddress reports a proxy whose clients all share the count of its address.
	SharedAddress() (forwarding.Finding, bool)
}

// Decision identifies a count of requests.
type Decision struct {
	// Budget and Class are "" for the counts of a frontend as a whole. A listener has those only for
	// the requests that it turns away before any limit sees them.
	Budget, Class string
	// Cause is "" for requests that were admitted.
	Cause string
}

// Refused is the Cause of a count that distinguishes none.
const Refused = "refused"

// Rules has the counters of a frontend's rules, in the order of its configuration. It is immutable.
type Rules struct {
	Counters []*Counter
	// Describe is called only for the rules that are shown, because there may be thousands.
	Describe func(index int) Rule
}

// Rule describes a rule, without anything that may be a secret.
type Rule struct {
	Place string // in the frontend's configuration, such as rules[2]
	Match string
	// Class is the class that the rule assigns, if any. It tells apart rules whose values Match hides.
	Class string
}

// Successor hands the counters of a frontend's rules on to its next configuration, so that a reload
// keeps the counts of the rules whose conditions stay. The zero value has no counters.
type Successor struct{ byMatch map[string][]*Counter }

// Next returns a counter for each rule of the next configuration, given a text that identifies each rule's conditions.
func (s Successor) Next(matches []string) (counters []*Counter, next Successor) {
	next.byMatch = make(map[string][]*Counter, len(matches))
	for _, match := range matches {
		counter := new(Counter)
		if earlier := len(next.byMatch[match]); earlier < len(s.byMatch[match]) {
			counter = s.byMatch[match][earlier]
		}
		counters, next.byMatch[match] = append(counters, counter), append(next.byMatch[match], counter)
	}
	return counters, next
}
