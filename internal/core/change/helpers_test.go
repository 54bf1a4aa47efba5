package change_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/simtest"
)

const removeAfter = 10 * time.Second

type edit = func(*epoch.Document)

// limitAt returns the limit of the first budget under a host's adopted epoch, in units per second.
func limitAt(h *engine.Host) int64 {
	return int64(h.Core.Document().Budgets[0].Spec.Budget / allocator.Unit)
}

func forget(names ...string) change.Change {
	ch := change.Change{Forget: map[string]uint64{}}
	for _, name := range names {
		ch.Forget[name] = 0
	}
	return ch
}

func trial(h *engine.Host, canary string, edits ...edit) change.Change {
	return change.Change{Document: simtest.Edited(h, edits...), Canary: canary}
}

func withAllowances(periods ...calendar.Period) edit {
	return func(d *epoch.Document) {
		d.Budgets[0].Allowances = nil
		for _, per := range periods {
			d.Budgets[0].Allowances = append(d.Budgets[0].Allowances, epoch.Allowance{Amount: 1e9, Per: per})
		}
	}
}

func withLongerBurst(d *epoch.Document) { d.Budgets[0].Burst += time.Second }

func wantNames(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func membersAre(h *engine.Host, names ...string) func() bool {
	return func() bool { return h.Ledger.MayEdit() && slices.Equal(h.Core.Document().NodeNames(), names) }
}

// staysUnchanged checks that no running node adopts another epoch for some time.
func staysUnchanged(c *simtest.Cluster, span time.Duration) {
	epochs := len(c.Epochs)
	c.Throughout(span, "no node creates an epoch", func() bool { return len(c.Epochs) == epochs })
}

// restartEmpty starts a host again after its disk was lost. It gets the epoch of peer.
func restartEmpty(t *testing.T, h, peer *engine.Host) {
	t.Helper()
	h.Kill()
	h.Disk = nil
	dir := ledger.NewDirectory()
	r, err := epoch.Decode(peer.Core.Epoch().ID, peer.Core.Epoch().Body, dir)
	if err != nil {
		t.Fatal(err)
	}
	h.Begin(dir, r.Epoch, r.Doc, false)
}

// childOf returns the epoch that a peer would create from parent.
func childOf(t *testing.T, parent *epoch.Record, e epoch.Edit) *epoch.Record {
	t.Helper()
	r, err := parent.Child(e, ledger.NewDirectory())
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func adopted(h *engine.Host) *epoch.Record { return h.Core.Record(h.Core.Epoch().ID) }

// deliver hands an epoch to a host, as if a peer had sent it.
func deliver(t *testing.T, h *engine.Host, e *ledger.Epoch) {
	t.Helper()
	packets, err := wire.NewEncoder(e.Root, ledger.NewDirectory(), nil).Epoch(e)
	if err != nil {
		t.Fatal(err)
	}
	h.CheckExpiry()
	for _, packet := range packets {
		h.Core.Receive(h.Reading(), "peer", packet)
	}
	h.Turn(h.Reading(), true)
}

// kindOf returns the kind of a packet, or KindUnknown for a timer.
func kindOf(p engine.Packet) wire.Kind {
	if head, err := wire.Peek(p.Data); err == nil {
		return head.Kind
	}
	return wire.KindUnknown
}

// withholdEpochs makes a host lose all packets that carry an epoch.
func withholdEpochs(h *engine.Host) {
	h.Intercept = func(p engine.Packet) bool { return kindOf(p) == wire.KindEpoch }
}

func quickRestart(cfg *core.Config) { cfg.QuickRestart = true }

func promote(h *engine.Host) error {
	h.CheckExpiry()
	defer h.Turn(h.Reading(), true)
	_, err := h.Core.Promote(h.Reading(), h.WallMillis())
	return err
}

func abandon(h *engine.Host) error {
	h.CheckExpiry()
	defer h.Turn(h.Reading(), true)
	_, err := h.Core.Abandon(h.Reading(), h.WallMillis())
	return err
}

// withOtherBudget changes a setting that no change of the first budget conflicts with.
func withOtherBudget(d *epoch.Document) { simtest.WithBudget(fmt.Sprint("b", len(d.Budgets)))(d) }
