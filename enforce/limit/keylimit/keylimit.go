// Package keylimit lets Go programs use key limits. The limits are those of key_limits in the
// node's configuration, and a key has a single count across all frontends and nodes.
//
// Pass [Limits] to httplimit or grpclimit, which read the keys from each request as a listener
// does. Or name a limit and a key yourself:
//
//	d, err := node.Keys().Decide(ctx, keylimit.Call{Limit: "per-account"}, account)
//	if err == nil && !d.OK { /* retry after d.Reset */ }
//	defer d.Done()
//
// [Limits.Wait] blocks until the key has capacity.
//
// Unlike a decision for a class of a budget, a decision for a key may need one round trip to the
// node that owns the key.
package keylimit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/queue"
)

// ErrUnknown means that the current configuration has no key limit with that name.
var ErrUnknown = errors.New("keylimit: no such key limit")

// Limits is the handle of a node's key limits. It stays valid when the configured limits change,
// and is safe for concurrent use.
type Limits struct {
	withoutBudgets
	checker *keycheck.Checker
	done    <-chan struct{}
	queue   *queue.Queue // of the callers of Wait
}

type withoutBudgets = keyapi.WithoutBudgets

// New is for use by the node, which closes done when it shuts down. Programs call Keys on their
// subak.Node instead.
func New(service *keylimit.Service, done <-chan struct{}) *Limits {
	return &Limits{withoutBudgets(service != nil && service.WithoutBudgets), keycheck.New(service, answer.Plain), done, new(queue.Queue)}
}

// Open starts the key limit checks of one request. It is for use by httplimit and grpclimit.
func (l *Limits) Open() keyapi.Check {
	if check := l.checker.Open(); check != nil {
		return waitingCheck{check}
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

	check *keycheck.Check // set only for an admitted call with an estimated cost
	holds *holds          // set only for an admitted call to a limit with concurrent or count_status
}

// Decide admits or refuses a call, and charges its key if it is admitted. key has one element for
// each source in the limit's per setting, in that order; the element for client is an IP address.
// For a limit without per, it has one element. Call [Decision.Done] when the work has ended.
//
// If ctx ends before the response of the key's owner arrives, the call is refused and costs nothing.
//
// The error is [ErrUnknown], [limit.ErrClosed], or describes an invalid call.
func (l *Limits) Decide(ctx context.Context, call Call, key ...string) (d Decision, err error) {
	check, err := l.open(call, key)
	if err != nil {
		return d, err
	}
	return conclude(check, call, check.Pay(ctx, keycheck.Attempt{})), nil
}

// open returns the unpaid check of a call.
func (l *Limits) open(call Call, key []string) (*keycheck.Check, error) {
	select {
	case <-l.done:
		return nil, limit.ErrClosed
	default:
	}
	if call.Cost < 0 {
		return nil, fmt.Errorf("keylimit: the cost %d is negative", call.Cost)
	}
	check := l.checker.Open()
	err := check.AddCall(keycheck.Call{Limit: call.Limit, Plan: call.Plan, Cost: cmp.Or(call.Cost, 1), Estimate: call.Estimate}, key)
	if err == nil {
		check.HoldFor = keycheck.RenewedTTL
		return check, nil
	}
	check.Close()
	if errors.Is(err, keycheck.ErrUnknown) {
		return nil, fmt.Errorf("%w: %s", ErrUnknown, call.Limit)
	}
	return nil, fmt.Errorf("keylimit: %w", err)
}

// conclude returns the decision of a check after its last Pay. The caller must not use the check again.
func conclude(check *keycheck.Check, call Call, admitted bool) Decision {
	d := Decision{OK: admitted}
	if admitted {
		check.Finish(true)
		d.holds = newHolds(check.Start())
	}
	d.Binding = check.Outcome().Result().Limit
	if admitted && call.Estimate {
		d.check = check
	} else {
		check.Close()
	}
	return d
}

// SetCost replaces an admitted estimate by the actual cost. The difference is refunded, or becomes
// a debt of the key. Call it once. It ignores a negative cost, and calls that were refused or were
// not estimates.
func (d Decision) SetCost(cost int64) {
	if cost >= 0 && d.check != nil {
		entry, _ := d.check.KeyOf(0)
		d.check.Meter().Settle(entry.CostOf, cost)
	}
}

// SetStatus reports the outcome of the work as an HTTP status. A limit with count_status refunds the
// call unless it lists that status. Only the first status counts, and only before [Decision.Done].
func (d Decision) SetStatus(status int) {
	if d.holds != nil {
		d.holds.SetStatus(status)
		runtime.KeepAlive(d.holds)
	}
}

// Done ends the work, and frees its slot in a limit with concurrent. If no status was set, the call
// stays charged, but leads to no ban under count_status. Done may be called on any Decision, and more
// than once.
func (d Decision) Done() {
	if d.holds != nil {
		d.holds.End()
		d.holds.cleanup.Stop()
	}
}

// holds is referenced only by the copies of one Decision. If the program drops them all without
// calling Done, the garbage collector ends the holds, which would otherwise be renewed forever.
type holds struct {
	keyapi.OpenHolds
	cleanup runtime.Cleanup
}

func newHolds(open keyapi.OpenHolds) *holds {
	if open == nil {
		return nil
	}
	h := &holds{OpenHolds: open}
	h.cleanup = runtime.AddCleanup(h, func(open keyapi.OpenHolds) { go open.End() }, open) // a cleanup must not block
	return h
}
