package parts

import (
	"context"
	"fmt"
	"time"

	"github.com/subak-io/subak/internal/durable"
)

// Kind identifies the durable state that a [Replicator] manages, such as the bill.
type Kind struct {
	Name, Noun string // as in [durable.Description]
	Gaps       durable.Gaps
}

// Describe implements [durable.Kind].
func (r *Replicator) Describe() durable.Description {
	return durable.Description{Name: r.cfg.Name, Noun: r.cfg.Noun, SaveEvery: sealEvery}
}

// Load implements [durable.Kind].
func (r *Replicator) Load() (durable.Loaded, error) {
	if err := r.store.Load(); err != nil {
		return durable.Loaded{}, fmt.Errorf("read %s: %w", r.cfg.Noun, err)
	}
	return durable.Loaded{Found: len(r.store.Months()) > 0, Damage: r.store.Damage()}, nil
}

// Save implements [durable.Kind].
func (r *Replicator) Save(final bool) error {
	if !r.InUse() {
		return nil
	}
	if final {
		r.handedOver.Store(r.handedOver.Load() && r.store.Open() == 0) // a request may have ended after the handover
		r.store.Close(time.Now())
	} else if r.store.cfg.Dir != "" {
		r.store.Seal(time.Now())
	}
	return r.save()
}

func (r *Replicator) save() error {
	err := r.store.Save(time.Now())
	r.saveErr.Store(&err)
	return err
}

// SaveError returns the error of the last save.
func (r *Replicator) SaveError() error {
	if err := r.saveErr.Load(); err != nil {
		return *err
	}
	return nil
}

// InUse reports whether the node has stored any counts, or expects counts from requests.
func (r *Replicator) InUse() bool {
	select {
	case <-r.store.Begun():
		return true
	default:
		return false
	}
}

// Progress implements [durable.Kind]. A node that knows of no peers does not report that it is
// waiting for their counts.
func (r *Replicator) Progress() (p durable.Progress) {
	if !r.caughtUp.Load() && r.cluster.Ready() {
		r.background.Store(true) // a node that already serves stays ready
	}
	if !r.InUse() {
		return p
	}
	p.Expected = r.caughtUp.Load()
	if months := r.store.Counted(); len(months) > 0 {
		_, end := r.store.Window(months[0])
		p.Until, p.Stored = end.AddDate(0, r.store.monthsKept()-1, 0), r.store.Stored()
		p.SaveFails = r.SaveError() != nil
	}
	if !r.caughtUp.Load() && len(r.cluster.Peers()) > 0 {
		p.Waiting, p.Background = "fetching "+r.cfg.Noun+" from the other nodes", r.background.Load()
		r.signal()
	}
	return p
}

// StopWaiting implements [durable.Kind].
func (r *Replicator) StopWaiting() { r.caughtUp.Store(true) }

// HandOver implements [durable.Kind]. It finalizes this process's counts, and sends all stored
// counts to peers that keep running.
func (r *Replicator) HandOver(ctx context.Context) error {
	r.store.Close(time.Now())
	if len(r.store.Months()) == 0 {
		return nil
	}
	_ = r.save() // the final Save retries, and reports any error
	for {
		peers := r.cluster.Peers()
		r.handedOver.Store(r.give(ctx, peers))
		switch {
		case r.handedOver.Load():
			return nil
		case !r.anySilent(peers):
			return durable.ErrNobodyStays
		case !pause(ctx, retryEvery): // retry, since a stalled peer may be the only one that keeps running
			return fmt.Errorf("no node that stays has answered: %w", ctx.Err())
		}
	}
}

// HandedOver reports whether a peer that keeps running has all of this node's counts.
func (r *Replicator) HandedOver() bool { return r.handedOver.Load() }
