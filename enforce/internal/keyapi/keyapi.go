// Package keyapi is what middleware knows of key limits. It lets a program that has none do
// without the counter and its libraries. Package keydoor does the work.
package keyapi

import (
	"context"
	"net/http"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/enforce/internal/cause"
)

// Keys are the key limits of a node. *keylimit.Limits is the one implementation.
type Keys interface {
	// Open returns nil while there are no key limits.
	Open() Hold
}

// Hold is what one request owes to its keys.
type Hold interface {
	// PayFor makes all keys of a request pay, or none.
	PayFor(ctx context.Context, r Request) (result Result, ok bool)
	// Finish follows a payment, and takes it back if a budget has refused the request.
	Finish(admitted bool)
	Close()
}

// Request is a request that a program serves.
type Request struct {
	HTTP           *http.Request
	TrustedHops    int
	Budget, Tenant string // may be empty
	Cost           int64
}

// Result is the limit that binds a request, and who answers for it.
type Result struct {
	Answers *answer.Class // nil if there is nothing to tell
	Limit   binding.Limit
	Cost    int64

	// The rest is set only for a key limit.
	Name    string
	Key     uint64
	Problem string // with cause.BadKey
	// Lasts says that a refusal holds whichever rule a request of the same keys meets.
	Lasts bool
}

// Refuses reports whether the limit has turned the request away.
func (t *Result) Refuses() bool { return t.Limit.Cause != cause.None }

// OutlastedBy reports whether a budget's limit would refuse a request for longer than the key limit t
// does. It compares whole seconds, as the client sees them, so that a tie names the key.
func (t *Result) OutlastedBy(budget *binding.Limit) bool {
	return budget.Cause != cause.None && !t.Limit.Cause.Final() &&
		(budget.Cause.Final() || answer.Seconds(budget.Reset) > answer.Seconds(t.Limit.Reset))
}

// Or replaces t by another limit of the same request, if the client should rather hear of that.
func (t *Result) Or(other Result) {
	if other.Answers != nil && (t.Answers == nil || admit.Binds(&other.Limit, other.Cost, &t.Limit, t.Cost)) {
		*t = other
	}
}
