// Package keylimit lets Go programs use key limits. The limits are those of key_limits in the
// node's configuration, and a key has a single count across all frontends and nodes.
//
// Pass [Limits] to httplimit or grpclimit, which read the keys from each request as a listener
// does. Or name a limit and a key yourself:
//
//	d, err := node.Keys().Decide(ctx, keylimit.Call{Limit: "per-account"}, account)
//	if err == nil && !d.OK { /* retry after d.Reset */ }
//
// Unlike a decision for a class of a budget, a decision for a key may need one round trip to the
// node that owns the key.
package keylimit

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/internal/keylimit"
)

// ErrUnknown means that the current configuration has no key limit with that name.
var ErrUnknown = errors.New("keylimit: no such key limit")

// Limits is the handle of a node's key limits. It stays valid when the configured limits change,
// and is safe for concurrent use.
type Limits struct {
	checker *keycheck.Checker
	done    <-chan struct{}
}

// New is for use by the node, which closes done when it shuts down. Programs call Keys on their
// subak.Node instead.
func New(service *keylimit.Service, done <-chan struct{}) *Limits {
	return &Limits{keycheck.New(service, answer.Plain), done}
}

// Open starts the key limit checks of one request. It is for use by httplimit and grpclimit.
func (l *Limits) Open() keyapi.Hold {
	if hold := l.checker.Open(); hold != nil {
		return hold
	}
	return nil
}

// Call describes one piece of work.
type Call struct {
	// Limit is the name of an entry of key_limits. The entry's match conditions are ignored.
	Limit string
	// Plan is the key's plan. An unknown plan gets the limit's default.
	Plan string
	// Cost is in the limit's unit; 0 means 1.
	Cost int64
	// Estimate says that Cost is a guess, which [Decision.SetCost] will correct.
	Estimate bool
}

// Decision is the result of a [Call]. Its Binding describes the quota that refused the call, or
// else the quota with the fewest units remaining. The Binding is zero for an unlimited key, and in
// shadow mode.
type Decision struct {
	OK bool
	enforce.Binding

	hold   *keycheck.Hold // set only for an admitted call with an estimated cost
	budget string
}

// Decide admits or refuses a call, and charges its key if it is admitted. key has one element for
// each source in the limit's per setting, in that order; the element for client is an IP address.
//
// If another node's response does not arrive before ctx ends, this node decides alone, and a strict
// limit refuses. The error is [ErrUnknown], [limit.ErrClosed], or describes an invalid call.
func (l *Limits) Decide(ctx context.Context, call Call, key ...string) (d Decision, err error) {
	select {
	case <-l.done:
		return d, limit.ErrClosed
	default:
	}
	if call.Cost < 0 {
		return d, fmt.Errorf("keylimit: the cost %d is negative", call.Cost)
	}
	hold, found := l.checker.Open(), false
	if hold != nil {
		d.budget, found, err = hold.AddKey(call.Limit, call.Plan, keycheck.Cost{Units: cmp.Or(call.Cost, 1), Varies: call.Estimate}, key)
	}
	switch {
	case !found:
		err = fmt.Errorf("%w: %s", ErrUnknown, call.Limit)
	case err != nil:
		err = fmt.Errorf("keylimit: %w", err)
	default:
		if d.OK = hold.Pay(ctx); d.OK {
			hold.Finish(true)
		}
		d.Binding = hold.Result().Limit
	}
	if d.OK && call.Estimate {
		d.hold = hold
	} else {
		hold.Close()
	}
	return d, err
}

// SetCost replaces an admitted estimate by the actual cost. The difference is refunded, or becomes
// a debt of the key. Call it once. It ignores a negative cost, and calls that were refused or were
// not estimates.
func (d Decision) SetCost(cost int64) {
	if cost >= 0 {
		d.hold.Settle(d.budget, cost)
	}
}
