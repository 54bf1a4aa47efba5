// Package keyapi defines the interface between the Go middleware and key limits.
//
// It lets a program without key limits avoid linking the counter and its dependencies. Package
// keycheck has the implementation.
package keyapi

import (
	"context"
	"net/http"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// Keys gives access to the key limits of a node. The only implementation is *Limits in package
// enforce/limit/keylimit.
type Keys interface {
	// Open starts the checks of one request. It returns nil if there are no key limits.
	Open() Check
}

// WithoutBudgets is embedded in the implementation of Keys, so as not to add to the public API.
type WithoutBudgets bool

func (w WithoutBudgets) hasNoBudgets() bool { return bool(w) }

// Suffice reports whether keys, which may be nil, belong to a program without budgets. None of its requests can have a class.
func Suffice(keys Keys) bool {
	k, ok := keys.(interface{ hasNoBudgets() bool })
	return ok && k.hasNoBudgets()
}

// Check tracks the charges of one request to its key limits, so that they can be refunded.
type Check interface {
	// PayFor charges either all keys of the request or none. It waits a few seconds if only earlier
	// requests without a status refuse this one.
	PayFor(ctx context.Context, r Request) (result Result, ok bool)
	// Finish completes a successful PayFor. If admitted is false because a budget refused the
	// request, it refunds the keys.
	Finish(admitted bool)
	// Start returns the open holds of an admitted request, or nil if it has none. They outlive the
	// check, and the caller must end them.
	Start() OpenHolds
	Close()
}

// OpenHolds are the slots (concurrent) and the amounts (count_status) that a request holds while it
// runs. They are renewed until End. The methods are safe for concurrent use, and only the first call
// of each has an effect. They wait for the keys' owners, so that the client's next request sees the
// result at any node.
type OpenHolds interface {
	// SetStatus frees the amounts of the limits that do not count this HTTP status, and charges the
	// others.
	SetStatus(status int)
	// End frees the slots. If no status was set, the amounts stay charged, but lead to no ban.
	End()
}

// Request is an HTTP request that a Go program serves.
type Request struct {
	HTTP           *http.Request
	TrustedHops    int
	Budget, Tenant string // may be empty
	Cost           int64
	// Continued is set for a further message of an admitted stream. The stream already has its
	// holds, so the message takes no slot, and limits with count_status ignore it.
	Continued bool
}

// Result describes the most restrictive limit that applies to a request, and how to report that
// limit to the client.
type Result struct {
	Answers *answer.Class // writes the response; nil if there is no limit to report
	Limit   binding.Limit
	Cost    int64

	// The remaining fields are set only for a key limit.
	Name    string
	Key     uint64
	Problem string // the explanation for cause.BadKey
	// Lasts is set if a refusal applies to every request with the same keys, regardless of which
	// listener rule it matches.
	Lasts    bool
	Personal bool // the key tells the request's sender from the other visitors of the site
}

// Refuses reports whether the limit refused the request.
func (t *Result) Refuses() bool { return t.Limit.Cause != cause.None }

// OutlastedBy reports whether a budget would refuse the request for longer than this key limit
// does. It compares whole seconds, as the client sees them in Retry-After, and returns false for a
// tie.
func (t *Result) OutlastedBy(budget *binding.Limit) bool {
	if budget.Cause == cause.None || t.Limit.Cause.Final() { // nothing outlasts a final refusal
		return false
	}
	return budget.Cause.Final() || answer.Seconds(budget.Reset) > answer.Seconds(t.Limit.Reset)
}

// Or replaces this result by other, the result of another limit for the same request, if other is
// more restrictive.
func (t *Result) Or(other Result) {
	if other.Answers != nil && (t.Answers == nil || enforce.Binds(&other.Limit, other.Cost, &t.Limit, t.Cost)) {
		*t = other
	}
}
