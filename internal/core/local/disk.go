package local

import (
	"time"

	"github.com/subak-io/subak/allocator/ledger"
)

// Disk persists the ledger's state for the node's next incarnation.
//
// A gossip row must not be sent until the state that it depends on is saved (rule "save-first").
// But a full disk should not stop the node's gossip and leave its capacity unused. So the disk is
// tested before the ledger makes any new commitment, and while the disk fails, the ledger makes
// none.
type Disk struct {
	node    *Node
	write   func(ledger.Stored) error
	saved   uint64 // the version on disk
	failing bool
	probed  int64
}

// probeFor is how long the result of a probe is trusted.
const probeFor = int64(time.Second)

// NewDisk returns a disk that saves through write.
func NewDisk(node *Node, write func(ledger.Stored) error) *Disk {
	return &Disk{node: node, write: write}
}

// Save writes the state, and reports to both the ledger and the caller whether that succeeded.
func (d *Disk) Save() bool {
	ok := d.write(d.node.Ledger.Stored()) == nil
	if ok {
		d.saved = d.node.Ledger.StoredVersion()
		d.node.Ledger.Saved()
	}
	d.failing = !ok
	d.node.Ledger.Hold(!ok)
	return ok
}

// Probe tests the disk by saving, unless it was probed within probeFor.
func (d *Disk) Probe(now int64) {
	if d.probed == 0 || now-d.probed >= probeFor {
		d.probed = now
		d.Save()
	}
}

// Retry probes a disk that is failing.
func (d *Disk) Retry(now int64) {
	if d.failing {
		d.Probe(now)
	}
}

// Failing reports whether the last save failed.
func (d *Disk) Failing() bool { return d.failing }

// Behind reports whether the ledger has state that is not on disk.
func (d *Disk) Behind() bool { return d.node.Ledger.StoredVersion() != d.saved }
