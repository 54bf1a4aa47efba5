package keylimit

import (
	"context"
	"sync"
	"time"
)

const (
	// RenewedTTL is the TTL of a [RenewedHold]. It bounds how long the slots of a crashed node stay
	// taken.
	RenewedTTL = 10 * time.Second
	// RenewInterval leaves time for two more renewals after one that fails.
	RenewInterval = 3 * time.Second
	// settleTimeout bounds how long a response is delayed for the owner of its key. A settlement
	// that takes longer is still delivered.
	settleTimeout = 3 * time.Second
)

// RenewedHold is a hold that a timer renews until it is settled.
type RenewedHold struct {
	hold    Hold
	service *Service
	takenIn *Limits
	settled sync.Once

	mu    sync.Mutex
	timer *time.Timer // nil once the hold is settled; guarded by mu
}

// KeepRenewing starts to renew the hold of the charges, which were decided under the limits takenIn.
// It returns nil if none of them is held.
func (s *Service) KeepRenewing(takenIn *Limits, charges []Charge) *RenewedHold {
	hold := HoldOf(charges)
	if hold.Empty() {
		return nil
	}
	r := &RenewedHold{hold: hold, service: s, takenIn: takenIn}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.timer = time.AfterFunc(RenewInterval, r.renew)
	return r
}

// renew ignores a failure: the request continues either way, and the next renewal may succeed.
func (r *RenewedHold) renew() {
	r.mu.Lock()
	open := r.timer != nil
	if open {
		r.timer.Reset(RenewInterval)
	}
	r.mu.Unlock()
	if open {
		r.withLimits(func(ctx context.Context, l *Limits) { _, _ = l.Renew(ctx, r.hold, RenewedTTL) })
	}
}

// Settle ends the hold with its request's HTTP status, or with 0 to leave the amounts charged. Only
// the first call has an effect. It ignores a failure, because the hold then expires. r may be nil.
func (r *RenewedHold) Settle(status int) {
	if r == nil {
		return
	}
	r.settled.Do(func() {
		r.mu.Lock()
		r.timer.Stop()
		r.timer = nil
		r.mu.Unlock()
		r.withLimits(func(ctx context.Context, l *Limits) {
			if status == 0 {
				_, _ = l.Settle(ctx, r.hold, KeepCost)
			} else {
				_, _ = l.SettleStatus(ctx, r.hold, status)
			}
		})
	})
}

// withLimits runs an operation on the node's current limits, because a request can outlast the
// counter that admitted it. If all limits were removed, that counter may have stopped, so the
// operation does not wait for it.
func (r *RenewedHold) withLimits(operation func(context.Context, *Limits)) {
	ctx, cancel := context.WithTimeout(context.Background(), settleTimeout)
	defer cancel()
	limits := r.service.Limits()
	if limits == nil {
		limits = r.takenIn
		cancel()
	}
	operation(ctx, limits)
}
