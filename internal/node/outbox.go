package node

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/model/state"
	"github.com/subak-io/subak/internal/node/netcheck"
)

// outbox implements core.Outbox, through which the core sends packets and saves its state. The main
// loop owns it.
type outbox struct {
	log     *slog.Logger
	drops   *status.Drops
	gossip  *gossip.Gossip
	state   *state.Dir  // nil without a data directory
	muted   atomic.Bool // if set, nothing is broadcast
	unsaved time.Time   // when a failure to save was last logged; zero while saving works
}

func (o *outbox) Publish(packet []byte, changed bool) {
	switch {
	case o.muted.Load():
	case len(packet) > wire.MaxPacket:
		o.drops.Count("row-by-stream") // counted as a drop, but still delivered, over a slower stream
		o.each(func(name string) { o.gossip.SendReliable(name, packet) })
	default:
		o.gossip.Publish(packet, changed)
	}
}

func (o *outbox) Spread(packet []byte) {
	o.each(func(name string) {
		if err := o.gossip.SendTo(name, packet); err != nil {
			o.drops.Count("not-sent")
		}
	})
}

func (o *outbox) each(send func(name string)) {
	if o.muted.Load() {
		return
	}
	for _, m := range o.gossip.Members() {
		if netcheck.IsLive(m) && !m.Provisional { // a provisional peer exchanges no rows
			send(m.Name)
		}
	}
}

// PublishEach implements core.EachOutbox.
func (o *outbox) PublishEach(changed bool, packet func(name string, lossy bool) []byte) {
	if !o.muted.Load() {
		o.gossip.PublishEach(changed, packet)
	}
}

// Lossy implements core.EachOutbox.
func (o *outbox) Lossy() bool { return o.gossip.Lossy() }

func (o *outbox) SendTo(name string, packet []byte) error {
	if len(packet) > wire.MaxPacket {
		o.gossip.SendReliable(name, packet)
		return nil
	}
	return o.gossip.SendTo(name, packet)
}

// Save writes the ledger's state to disk. It does nothing without a data directory.
func (o *outbox) Save(st ledger.Stored) error {
	if o.state == nil {
		return nil
	}
	err := o.state.Save(st)
	o.logSaving(err)
	return err
}

// logSaving logs the first failure to save the state, repeats the message once a minute, and logs
// the recovery.
func (o *outbox) logSaving(err error) {
	switch {
	case err == nil && o.unsaved.IsZero():
	case err == nil:
		o.unsaved = time.Time{}
		o.log.Info("the durable state is saved again")
	case time.Since(o.unsaved) >= time.Minute:
		o.unsaved = time.Now()
		o.log.Error("cannot save the durable state; free or replace the disk of cluster.data_dir", "err", err)
	}
}

// discardOutbox is the outbox of a provisional node (one that has not joined a cluster), whose
// decisions must be neither sent nor saved.
type discardOutbox struct{}

var errProvisional = errors.New("no epoch yet")

func (discardOutbox) Publish([]byte, bool)        {}
func (discardOutbox) Spread([]byte)               {}
func (discardOutbox) SendTo(string, []byte) error { return errProvisional }
func (discardOutbox) Save(ledger.Stored) error    { return nil }
