package scenarios

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

// lent returns the rate that h lends to the named node, according to h's newest gossip row.
func (h *host) lent(to string) allocator.Rate {
	id := h.id(to)
	var s ledger.Status
	h.Core.Ledger().Status(h.Reading(), &s)
	for _, x := range s.Loans {
		if x.Budget == 0 && x.From == h.id(h.Name) && x.To == id {
			return x.Amount
		}
	}
	return 0
}

func TestAFullDiskChangesNothingThatWasInForce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 60, fiveNodes)
	w.start()
	w.hosts[0].load[1] = 20_000
	w.run(3 * time.Second)
	full := w.hosts[1]
	full.DiskFull, full.published = true, 0
	low := 100.0
	w.during = func() { low = min(low, w.hosts[0].percent()) }
	w.run(30 * time.Second)
	if low < 99 || full.published < 140 {
		t.Errorf("the busy node fell to %.1f %%, the one with the full disk published %d rows in 150 ticks", low, full.published)
	}
}

func TestWithAFullDiskANodeLendsToNoNewNameAndGoesOn(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 61, fiveNodes)
	w.start()
	w.hosts[0].load[1] = 20_000
	w.run(3 * time.Second)
	full := w.hosts[1]
	full.DiskFull, full.published = true, 0
	w.hosts[0].load[1], w.hosts[2].load[1] = 0, 20_000 // n1 never lent to n2
	w.run(10 * time.Second)
	if failing, silent := full.Core.Unsaved(); !failing || silent {
		t.Errorf("failing %v, silent %v; want it to fail and to speak", failing, silent)
	}
	if got, want := w.hosts[2].share(), w.limit-full.base(); full.lent("n2") != 0 || got < want*99/100 || full.published < 40 {
		t.Errorf("lends %d to n2, which has %d of %d; published %d rows", full.lent("n2"), got, want, full.published)
	}
	full.DiskFull = false
	w.until(3*time.Second, "once the disk is free n2 has the whole budget", func() bool { return w.hosts[2].percent() >= 99 })
}

func TestWithAFullDiskANewIncarnationOfAPeerIsIgnoredAndServiceContinues(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 62, fiveNodes)
	w.start()
	w.hosts[0].load[1] = 20_000
	w.run(3 * time.Second)
	full, peer := w.hosts[1], w.hosts[3]
	full.DiskFull = true
	peer.Kill()
	peer.Start(false)
	w.until(5*time.Second, "the restarted node lends its base again", func() bool { return peer.lent("n0") > peer.base()*9/10 })
	if full.drops["unsaved"] == 0 || full.lent("n0") < full.base()*9/10 {
		t.Errorf("drops %v, lends %d: want the new incarnation ignored and the loan in force", full.drops, full.lent("n0"))
	}
	if _, silent := full.Core.Unsaved(); silent {
		t.Error("the node with the full disk fell silent")
	}
	full.DiskFull = false
	w.run(2 * time.Second)
	if failing, _ := full.Core.Unsaved(); failing || full.drops["unsaved"] == 0 {
		t.Error("the disk is free, and it does not save")
	}
	w.until(2*time.Second, "everything is shared again", func() bool { return w.hosts[0].percent() >= 99 })
}

// A backup of a node's data directory is restored after a crash. The backup lacks the loans that
// the node granted later, so the node must discard it.
func TestAnOldCopyOfTheStateLeadsToAStartWithoutState(t *testing.T) {
	t.Parallel()
	recognised := 0
	for seed := range uint64(12) {
		w := newWorld(t, 300+seed, fiveNodes)
		w.jitter, w.loss = 60*time.Millisecond, float64(seed%3)*0.2
		w.start()
		w.run(2 * time.Second)
		victim := w.hosts[seed%5]
		old := *victim.Disk
		victim.Kill() // adds an incarnation that is not in the backup
		victim.Start(false)
		w.run(5 * time.Second)
		w.hosts[(seed+1)%5].load[1] = 20_000 // this node gets loans that are not in the backup
		w.run(3 * time.Second)
		victim.Kill()
		victim.Disk = &old
		victim.Start(false)
		// The node exchanges state with a peer by push/pull before it can send its first gossip
		// row.
		peer := w.hosts[(seed+2)%5]
		if seed%2 == 0 {
			victim.Core.ReceiveState(victim.Reading(), peer.Name, peer.Core.State())
			if victim.drops["memory-outdated"] == 0 {
				t.Errorf("seed %d: not recognised on joining", 300+seed)
			}
		}
		w.run(time.Second)
		if victim.drops["memory-outdated"] > 0 {
			recognised++
		}
		w.loss = 0
		w.until(8*time.Second, "the base of the node is back in use", func() bool { return w.hosts[(seed+1)%5].percent() >= 99 })
	}
	t.Logf("recognised in %d of 12 runs", recognised)
	if recognised == 12 {
		t.Error("recognised in all runs: the test does not test what happens otherwise")
	}
}
